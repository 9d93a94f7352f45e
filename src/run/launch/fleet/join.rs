//! How a run gets its leader and its workers. The leader creates the manifest, which only one
//! process can do. Each worker that sees the manifest registers by writing an object, its "hello".
//! The leader lists the hellos until it has enough. A hello remains after its worker has died, so
//! the leader then holds a roll call, which live workers answer. It chooses among those workers,
//! and writes its choice into the manifest. No worker can join later.
//!
//! This module has the worker's steps, and [`claim`](super::claim) has the leader's.

use std::time::Duration;

use rustix::process::{Resource, getrlimit};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::Instant;
use uuid::Uuid;

use super::manifest::{Manifest, Phase};
use super::run::{FLEET, MANIFEST, RunPrefix};
use super::{HeartbeatMonitor, POLL, no_heartbeat, pause};
use crate::base::exit::Failure;
use crate::base::system::machine::Machine;
use crate::results::fleet::{Host, Side};
use crate::results::hosts::StoreAccess;

/// The directory in which each worker writes its registration, called its "hello".
pub(super) const HELLOS: &str = "fleet/hello";

/// The object that a worker writes to register for a run, called its "hello". It overwrites the
/// hello of an earlier process with the same name.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Registration {
    /// The worker's build of s3mq. Every build must be able to read this field.
    build: String,
    pub(super) id: Uuid,
    /// Restricts the worker to producers or to consumers; `None` if it runs both.
    pub(super) only: Option<Side>,
    /// Kafka's address in words, if the worker was given one.
    pub(crate) kafka: Option<String>,
    pub(crate) host: Host,
    pub(crate) access: StoreAccess,
}

/// The process that wrote the registration which is stored under a worker's name.
#[derive(PartialEq)]
enum HelloOwner {
    ThisProcess,
    AnotherProcess,
    NotFound,
}

/// Whether an object's key can hold this character without escaping it.
fn is_safe_in_key(character: char) -> bool {
    character.is_ascii_alphanumeric() || "-_.".contains(character)
}

/// The default name of this process: its host's name and its process id.
pub(super) fn own_name() -> String {
    let host = s3mq_system::host_name().unwrap_or_default();
    let host = host.replace(|character| !is_safe_in_key(character), "-");
    format!("{host}-{}", std::process::id())
}

impl Registration {
    pub(crate) fn new(build: &str, name: Option<String>, only: Option<Side>) -> Self {
        let host = Host {
            name: name.unwrap_or_else(own_name),
            machine: Machine::this(),
            cpu_quota: s3mq_limits::cpu_quota().map(|quota| quota.processors),
            max_open_files: getrlimit(Resource::Nofile).current,
        };
        Self {
            build: build.to_owned(),
            id: s3mq_seam::random::id(),
            only,
            kafka: None,
            host,
            access: StoreAccess::default(),
        }
    }

    /// Parses the value of `--name`.
    pub(crate) fn parse_name(name: &str) -> Result<String, &'static str> {
        if (1..=128).contains(&name.len()) && name.chars().all(is_safe_in_key) {
            Ok(name.to_owned())
        } else {
            Err("must be 1 to 128 letters, digits, `-`, `_` or `.`")
        }
    }

    pub(super) fn takes(&self, side: Side) -> bool {
        self.only.is_none_or(|only| only == side)
    }

    fn hello_object(&self) -> String {
        format!("{HELLOS}/{}.json", self.host.name)
    }

    /// The name of the object in which this worker answers the leader's roll calls. It contains the
    /// number of the latest call that was answered.
    pub(super) fn answer_object(&self) -> String {
        format!("{FLEET}/{}/present.json", self.id)
    }

    async fn hello_owner(&self, run: &RunPrefix) -> Result<HelloOwner, Failure> {
        match run.poll::<Value>(&self.hello_object()).await? {
            Some(hello) if hello["id"] == self.id.to_string() => Ok(HelloOwner::ThisProcess),
            Some(_) => Ok(HelloOwner::AnotherProcess),
            None => Ok(HelloOwner::NotFound),
        }
    }

    /// Waits until the leader has chosen this worker. Returns the leader's name for error messages.
    pub(super) async fn join(&self, run: &RunPrefix, timeout: Duration) -> Result<String, Failure> {
        let first = first_manifest(run, timeout).await?;
        if first["phase"] == "gathering" {
            // Register even if the builds differ, so that the leader can tell the user why this
            // worker can't join.
            run.write(&self.hello_object(), self).await?;
        }
        if first["build"] != self.build {
            return Err(Failure::usage(format!(
                "{run} is led by s3mq {}, and this is {}; use one build on all hosts",
                build_of(&first),
                self.build
            )));
        }
        self.answer_roll_calls(run).await
    }

    /// Answers roll calls until this worker is chosen, and returns the leader's name. If the worker
    /// can no longer be chosen, it withdraws and fails.
    async fn answer_roll_calls(&self, run: &RunPrefix) -> Result<String, Failure> {
        let mut heartbeat = HeartbeatMonitor::default();
        let mut answered_call = 0;
        let problem = loop {
            let Some(manifest) = run.read::<Manifest>(MANIFEST).await? else {
                break format!("{run} was deleted; choose another --run");
            };
            let leader = format!("the leader {}", manifest.leader);
            match manifest.phase {
                Phase::Gathering => {}
                Phase::Running(members) if members.contains(&self.id) => return Ok(leader),
                Phase::Running(members) => {
                    break format!(
                        "{run} already has its {} workers, and nobody can join later",
                        members.len()
                    );
                }
                Phase::Ended => {
                    break format!(
                        "{run} is over; see the output of {leader}, or choose another --run"
                    );
                }
            }

            if heartbeat.has_stopped(manifest.beat) {
                break no_heartbeat(&leader);
            }
            if self.hello_owner(run).await? == HelloOwner::AnotherProcess {
                break format!(
                    "another worker has joined as {}; give each its own --name",
                    self.host.name
                );
            }
            if manifest.call != answered_call {
                answered_call = manifest.call;
                run.write(&self.answer_object(), &answered_call).await?;
            }
            pause(POLL).await;
        };

        // If the withdrawal fails, `s3mq clean` removes the objects.
        let _ = self.withdraw(run).await;
        Err(Failure::runtime(problem))
    }

    /// Deletes this worker's answer to the roll call. Also deletes its registration, unless another
    /// process with the same name has overwritten it.
    pub(super) async fn withdraw(&self, run: &RunPrefix) -> Result<(), Failure> {
        let mut objects = vec![run.key(&self.answer_object())];
        if self.hello_owner(run).await? == HelloOwner::ThisProcess {
            objects.push(run.key(&self.hello_object()));
        }
        run.bucket.delete(objects).await
    }
}

/// Returns the build of s3mq that wrote a manifest or a worker's registration.
pub(super) fn build_of(object: &Value) -> &str {
    object["build"].as_str().unwrap_or("of an unknown build")
}

/// Waits for the manifest to appear. It stays untyped, because another build may have written it.
async fn first_manifest(run: &RunPrefix, timeout: Duration) -> Result<Value, Failure> {
    let began = Instant::now();
    while began.elapsed() <= timeout {
        if let Some(manifest) = run.poll(MANIFEST).await? {
            return Ok(manifest);
        }
        pause(POLL).await;
    }
    Err(Failure::runtime(format!(
        "{run} got no leader within {} s; start `s3mq bench` with the same --run, or raise \
         --join-timeout-seconds",
        timeout.as_secs_f64()
    )))
}
