//! How a run gets its leader and its workers. The leader creates the manifest, which only one
//! process can do. Each worker that sees it writes a hello. The leader lists these until it has
//! enough. A hello outlives its worker, so the leader then calls the roll, and writes into the
//! manifest which of the answering workers it has chosen. Nobody joins later.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::PutMode;
use rustix::process::{Resource, getrlimit};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use uuid::Uuid;

use super::run::{FLEET, MANIFEST, Run};
use super::{HEARTBEAT, HeartbeatMonitor, POLL, no_heartbeat, pause};
use crate::exit::Failure;
use crate::model::fleet::{Host, Side};
use crate::output::console::warn;
use crate::system::machine::Machine;

const HELLOS: &str = "fleet/hello";

/// While a run waits, the roll is called again after this many polls.
const POLLS_OF_A_CALL: u32 = 10;

/// How many hellos or answers are read at a time.
const READS: usize = 64;

#[derive(Clone, Serialize, Deserialize)]
struct Manifest {
    /// Every build must be able to read this field.
    build: String,
    id: Uuid,
    leader: String,
    beat: u64,
    /// The number of the latest roll call.
    #[serde(default)]
    call: u64,
    phase: Phase,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Phase {
    Gathering,
    Running(Vec<Uuid>),
    Ended,
}

/// A worker's hello. It replaces the hello of an earlier process with the same name.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Registration {
    /// Every build must be able to read this field.
    build: String,
    pub(super) id: Uuid,
    pub(super) only: Option<Side>,
    /// Whether the worker was given an address of Kafka.
    pub(crate) has_kafka: bool,
    pub(crate) host: Host,
}

/// A hello, as the leader knows it.
struct Offer {
    e_tag: Option<String>,
    /// The worker's hello; `None` if the worker is refused.
    hello: Option<Registration>,
    /// The latest roll call that its worker has answered, or that came before the hello.
    answered: u64,
    /// When the last listing without this hello was sent. A recent hello is as good as an answer.
    written_after: Instant,
}

/// Whether a character is the same in a key as in a name.
fn is_plain(character: char) -> bool {
    character.is_ascii_alphanumeric() || "-_.".contains(character)
}

fn own_name() -> String {
    let host = sysinfo::System::host_name().unwrap_or_default();
    format!(
        "{}-{}",
        host.replace(|character| !is_plain(character), "-"),
        std::process::id()
    )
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
            has_kafka: false,
            host,
        }
    }

    pub(crate) fn parse_name(name: &str) -> Result<String, &'static str> {
        match (1..=128).contains(&name.len()) && name.chars().all(is_plain) {
            true => Ok(name.to_owned()),
            false => Err("must be 1 to 128 letters, digits, `-`, `_` or `.`"),
        }
    }

    pub(super) fn takes(&self, side: Side) -> bool {
        self.only.is_none_or(|only| only == side)
    }

    fn object(&self) -> String {
        format!("{HELLOS}/{}.json", self.host.name)
    }

    /// The object with the number of the last roll call that this worker has answered.
    fn answer(&self) -> String {
        format!("{FLEET}/{}/present.json", self.id)
    }

    /// Whether the hello of this name is this process's; `None` if none was found.
    async fn is_stored(&self, run: &Run) -> Result<Option<bool>, Failure> {
        Ok(run
            .poll::<Value>(&self.object())
            .await?
            .map(|hello| hello["id"] == self.id.to_string()))
    }

    /// Waits until the leader has chosen this worker, and returns what to call the leader.
    pub(super) async fn join(&self, run: &Run, timeout: Duration) -> Result<String, Failure> {
        let first = first_manifest(run, timeout).await?;
        if first["phase"] == "gathering" {
            // The hello is written even if the builds differ, so that the leader can say why the
            // worker is missing.
            run.write(&self.object(), self).await?;
        }
        if first["build"] != self.build {
            return Err(Failure::usage(format!(
                "{run} is led by s3mq {}, and this is {}; use one build on all hosts",
                build_of(&first),
                self.build
            )));
        }
        let (mut pulse, mut answered) = (HeartbeatMonitor::default(), 0);
        let problem = loop {
            let Some(Manifest {
                leader,
                beat,
                call,
                phase,
                ..
            }) = run.read(MANIFEST).await?
            else {
                break format!("{run} was deleted; choose another --run");
            };
            let leader = format!("the leader {leader}");
            match phase {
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
                Phase::Gathering if pulse.has_stopped(beat) => break no_heartbeat(&leader),
                Phase::Gathering if self.is_stored(run).await? == Some(false) => {
                    break format!(
                        "another worker has joined as {}; give each its own --name",
                        self.host.name
                    );
                }
                Phase::Gathering => {
                    if std::mem::replace(&mut answered, call) != call {
                        run.write(&self.answer(), &call).await?;
                    }
                    pause(POLL).await;
                }
            }
        };
        // `s3mq clean` removes whatever this leaves.
        let _ = self.withdraw(run).await;
        Err(Failure::runtime(problem))
    }

    pub(super) async fn withdraw(&self, run: &Run) -> Result<(), Failure> {
        let mut objects = vec![run.key(&self.answer())];
        if self.is_stored(run).await? == Some(true) {
            objects.push(run.key(&self.object()));
        }
        run.bucket.delete(objects).await
    }
}

fn build_of(object: &Value) -> &str {
    object["build"].as_str().unwrap_or("of an unknown build")
}

async fn first_manifest(run: &Run, timeout: Duration) -> Result<Value, Failure> {
    let began = Instant::now();
    while began.elapsed() <= timeout {
        if let Some(manifest) = run.poll(MANIFEST).await? {
            return Ok(manifest);
        }
        pause(POLL).await;
    }
    Err(Failure::runtime(format!(
        "{run} got no leader within {} s; start `s3mq bench` with the same --run, or raise --join-timeout-seconds",
        timeout.as_secs_f64()
    )))
}

/// The leadership of a run. The manifest has a heartbeat until this is dropped.
pub(super) struct Claim {
    run: Run,
    manifest: watch::Sender<Manifest>,
    heartbeat: JoinSet<()>,
}

impl Claim {
    pub(super) async fn take(run: &Run, build: &str) -> Result<Self, Failure> {
        let (build, id) = (build.to_owned(), s3mq_seam::random::id());
        let manifest = Manifest {
            build,
            id,
            leader: own_name(),
            beat: 0,
            call: 0,
            phase: Phase::Gathering,
        };
        run.put(MANIFEST, &manifest, PutMode::Create).await?;
        // The answer doesn't say who won: a retry is refused after its own first attempt.
        check_leader(run, id).await?;
        let (manifest, changes) = watch::channel(manifest);
        Ok(Self {
            run: run.clone(),
            manifest,
            heartbeat: JoinSet::from_iter([beat(run.clone(), changes)]),
        })
    }

    /// Fails if the run was deleted, as it can be while its leader is frozen.
    pub(super) async fn check(&self) -> Result<(), Failure> {
        let id = self.manifest.borrow().id;
        check_leader(&self.run, id).await
    }

    /// Waits for `count` workers that are alive, and admits them.
    pub(super) async fn gather(
        &self,
        count: usize,
        timeout: Duration,
    ) -> Result<Vec<Registration>, Failure> {
        let (began, mut offers, mut call, mut polls) = (Instant::now(), BTreeMap::new(), 0, 0);
        let mut listed = began;
        loop {
            let last_listed = std::mem::replace(&mut listed, Instant::now());
            let has_new = self.read_offers(&mut offers, call, last_listed).await?;
            if (has_new && offers.len() >= count) || polls == POLLS_OF_A_CALL {
                (call, polls) = (call + 1, 0);
                self.manifest.send_modify(|manifest| manifest.call = call);
            } else {
                polls += 1;
                self.read_answers(&mut offers, call).await?;
            }
            let present_since = |call: u64| -> Vec<_> {
                let present = offers.values().filter(|offer| {
                    offer.answered >= call || offer.written_after.elapsed() < HEARTBEAT
                });
                present.filter_map(|offer| offer.hello.as_ref()).collect()
            };
            if let Ok(chosen) = choose(present_since(call), count) {
                let ids = chosen.iter().map(|hello| hello.id).collect();
                self.manifest
                    .send_modify(|manifest| manifest.phase = Phase::Running(ids));
                return Ok(chosen);
            }
            // Workers that came in time may still answer the latest call.
            let is_awaited = began.elapsed() < timeout.saturating_add(super::GRACE);
            if began.elapsed() >= timeout
                && let Err(lack) =
                    choose(present_since(call.saturating_sub(is_awaited.into())), count)
            {
                return Err(Failure::runtime(format!(
                    "after {} s, {} has {lack}; start `s3mq worker` with the same --run, or raise --join-timeout-seconds",
                    timeout.as_secs_f64(),
                    self.run
                )));
            }
            pause(POLL).await;
        }
    }

    /// Reads the hellos that are new or replaced, and returns whether there are any. A hello that
    /// isn't listed stays: only the roll call says who is gone.
    async fn read_offers(
        &self,
        offers: &mut BTreeMap<String, Offer>,
        call: u64,
        written_after: Instant,
    ) -> Result<bool, Failure> {
        let mut listed = self.run.poll_names(HELLOS).await?;
        listed.retain(|(name, e_tag)| offers.get(name).is_none_or(|offer| offer.e_tag != *e_tag));
        let reads = stream::iter(listed).map(|(name, e_tag)| async move {
            let Some(hello) = self.run.poll(&format!("{HELLOS}/{name}")).await? else {
                return Ok(None);
            };
            let offer = Offer {
                e_tag,
                hello: self.accept(&name, hello)?,
                answered: call,
                written_after,
            };
            Ok::<_, Failure>(Some((name, offer)))
        });
        let new: Vec<_> = reads.buffer_unordered(READS).try_collect().await?;
        let has_new = new.iter().any(Option::is_some);
        offers.extend(new.into_iter().flatten());
        Ok(has_new)
    }

    async fn read_answers(
        &self,
        offers: &mut BTreeMap<String, Offer>,
        call: u64,
    ) -> Result<(), Failure> {
        let mut awaited: Vec<_> = offers
            .values_mut()
            .filter(|offer| offer.answered < call)
            .collect();
        for offers in awaited.chunks_mut(READS) {
            try_join_all(offers.iter_mut().map(|offer| self.read_answer(offer))).await?;
        }
        Ok(())
    }

    async fn read_answer(&self, offer: &mut Offer) -> Result<(), Failure> {
        if let Some(hello) = &offer.hello {
            offer.answered = offer
                .answered
                .max(self.run.poll(&hello.answer()).await?.unwrap_or(0));
        }
        Ok(())
    }

    /// The hello of this name; `None` if it is refused.
    fn accept(&self, name: &str, hello: Value) -> Result<Option<Registration>, Failure> {
        if hello["build"] != self.manifest.borrow().build {
            let (name, build) = (name.trim_end_matches(".json"), build_of(&hello));
            warn(&format!(
                "worker {name} is refused: it is s3mq {build}; use one build on all hosts"
            ));
            return Ok(None);
        }
        serde_json::from_value(hello)
            .map_err(|error| self.run.damaged(&format!("{HELLOS}/{name}"), error))
    }

    /// Marks the run as ended, and deletes what the coordination wrote.
    pub(super) async fn release(mut self) {
        self.manifest
            .send_modify(|manifest| manifest.phase = Phase::Ended);
        let released = async {
            self.heartbeat.join_next().await;
            self.check().await?;
            self.run.empty(FLEET).await
        };
        if !matches!(
            tokio::time::timeout(super::GRACE, released).await,
            Ok(Ok(_))
        ) {
            warn(&format!(
                "objects of {} may be left; `s3mq clean` removes them",
                self.run
            ));
        }
    }
}

/// Chooses `count` workers that can both produce and consume, or says what the run has instead.
fn choose(mut hellos: Vec<&Registration>, count: usize) -> Result<Vec<Registration>, String> {
    if hellos.len() < count {
        let names: Vec<_> = hellos
            .iter()
            .map(|hello| hello.host.name.as_str())
            .collect();
        let names = if names.is_empty() {
            String::new()
        } else {
            format!(" ({})", names.join(", "))
        };
        return Err(format!("{} of its {count} workers{names}", hellos.len()));
    }
    // Each surplus worker is taken from the side that has more.
    while hellos.len() > count {
        let peers = |only: Option<Side>| {
            only.map(|side| hellos.iter().filter(|hello| hello.takes(side)).count())
        };
        let surplus = (0..hellos.len()).max_by_key(|&index| peers(hellos[index].only));
        hellos.remove(surplus.unwrap_or_default());
    }
    match [Side::Producer, Side::Consumer]
        .into_iter()
        .find(|&side| !hellos.iter().any(|hello| hello.takes(side)))
    {
        Some(side) => Err(format!("no worker that takes a {side}")),
        None => Ok(hellos.into_iter().cloned().collect()),
    }
}

async fn check_leader(run: &Run, id: Uuid) -> Result<(), Failure> {
    let problem = match run.read::<Value>(MANIFEST).await? {
        Some(manifest) if manifest["id"] == id.to_string() => return Ok(()),
        Some(manifest) if manifest["phase"] == "ended" => "is over".to_owned(),
        Some(manifest) => format!(
            "has another leader, {}",
            manifest["leader"].as_str().unwrap_or("unnamed")
        ),
        None => "was deleted".to_owned(),
    };
    Err(Failure::runtime(format!(
        "{run} {problem}; choose another --run, or free this one with `s3mq clean --results --run`"
    )))
}

/// Writes the manifest at each change and heartbeat, until the run has ended.
async fn beat(run: Run, mut changes: watch::Receiver<Manifest>) {
    for beat in 1.. {
        let _ = tokio::time::timeout(HEARTBEAT, changes.changed()).await;
        let manifest = Manifest {
            beat,
            ..changes.borrow_and_update().clone()
        };
        let write = || async {
            check_leader(&run, manifest.id).await?;
            run.write(MANIFEST, &manifest).await
        };
        // The leader's other requests report a failure that lasts.
        let _ = super::link::retry_if_hung(&run, write).await;
        if manifest.phase == Phase::Ended {
            return;
        }
    }
}

pub(super) async fn is_over(run: &Run) -> bool {
    matches!(
        run.read(MANIFEST).await,
        Ok(Some(Manifest {
            phase: Phase::Ended,
            ..
        }))
    )
}

/// Watches the manifest of a run that hasn't ended, and fails if it changes.
pub(super) async fn refuse_live(run: &Run) -> Result<(), Failure> {
    let (mut first, mut pulse) = (None, HeartbeatMonitor::default());
    while let Some(body) = run.get(MANIFEST).await? {
        let manifest: Value = serde_json::from_slice(&body).unwrap_or_default();
        if manifest["phase"] == "ended" || pulse.has_stopped(0) {
            break;
        }
        if *first.get_or_insert_with(|| body.clone()) != body {
            let leader = manifest["leader"].as_str().unwrap_or_default();
            return Err(Failure::runtime(format!(
                "{run} is still in progress; wait, or stop its leader {leader}"
            )));
        }
        pause(POLL).await;
    }
    Ok(())
}
