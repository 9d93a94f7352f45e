//! The leader's side of [joining](super::join): it claims a run, gathers workers, and releases the
//! run at the end.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::PutMode;
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use uuid::Uuid;

use super::join::{HELLOS, Registration, build_of, own_name};
use super::link::retry_if_hung;
use super::manifest::{Manifest, Phase};
use super::run::{FLEET, ListedObject, MANIFEST, RunPrefix};
use super::{GRACE, HEARTBEAT, POLL, pause};
use crate::base::exit::Failure;
use crate::console::advice::on_same_store;
use crate::console::terminal::eprint_warning;
use crate::results::fleet::Side;

/// While a run waits, the roll is called again after this many polls.
const POLLS_PER_CALL: u32 = 10;

/// How many hellos or answers are read at a time.
const CONCURRENT_READS: usize = 64;

/// A worker's hello, and the leader's evidence that the worker is alive.
struct Offer {
    e_tag: Option<String>,
    /// The worker's hello; `None` if the worker is refused.
    hello: Option<Registration>,
    /// The latest roll call that the worker has answered. A new hello counts as an answer to the
    /// roll call that was current when the leader read the hello.
    answered_call: u64,
    /// When the leader requested the last listing that lacked this hello. If this time is recent,
    /// the worker counts as alive without answering a roll call.
    written_after: Instant,
}

/// The offers so far, by the names of their objects.
type Offers = BTreeMap<String, Offer>;

/// The leadership of a run. The manifest has a heartbeat until this is dropped.
pub(super) struct Claim {
    run: RunPrefix,
    manifest: watch::Sender<Manifest>,
    heartbeat: JoinSet<()>,
}

impl Claim {
    /// Creates the manifest. Fails if another leader has done so first.
    pub(super) async fn take(run: &RunPrefix, build: &str) -> Result<Self, Failure> {
        let id = s3mq_seam::random::id();
        let manifest = Manifest {
            build: build.to_owned(),
            id,
            leader: own_name(),
            beat: 0,
            call: 0,
            phase: Phase::Gathering,
        };
        run.put(MANIFEST, &manifest, PutMode::Create).await?;
        // Read the manifest back to see who won. A refused PUT proves nothing, because the store
        // also refuses our retry if our first attempt has succeeded.
        check_leader(run, id).await?;

        let (manifest, changes) = watch::channel(manifest);
        let mut heartbeat = JoinSet::new();
        heartbeat.spawn(write_heartbeats(run.clone(), changes));
        Ok(Self {
            run: run.clone(),
            manifest,
            heartbeat,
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
        let began = Instant::now();
        let mut offers = Offers::new();
        let mut call = 0;
        let mut polls_since_call = 0;
        let mut listed_at = began;
        loop {
            let previous_listing = listed_at;
            listed_at = Instant::now();
            let has_new = self
                .read_offers(&mut offers, call, previous_listing)
                .await?;

            let may_be_complete = has_new && offers.len() >= count;
            if may_be_complete || polls_since_call == POLLS_PER_CALL {
                call += 1;
                polls_since_call = 0;
                self.manifest.send_modify(|manifest| manifest.call = call);
            } else {
                polls_since_call += 1;
                self.read_answers(&mut offers, call).await?;
            }

            if let Ok(chosen) = choose_workers(present_since(&offers, call), count) {
                let ids = chosen.iter().map(|hello| hello.id).collect();
                self.manifest
                    .send_modify(|manifest| manifest.phase = Phase::Running(ids));
                return Ok(chosen);
            }

            let required_call = required_call(call, began.elapsed(), timeout);
            if began.elapsed() >= timeout
                && let Err(lack) = choose_workers(present_since(&offers, required_call), count)
            {
                return Err(Failure::runtime(format!(
                    "after {} s, {} has {lack}; start `s3mq worker` with the same --run, or \
                     raise --join-timeout-seconds",
                    timeout.as_secs_f64(),
                    self.run
                )));
            }
            pause(POLL).await;
        }
    }

    /// Reads the hellos that are new or replaced, and returns whether there are any. A known hello
    /// is kept even if the listing lacks it, because only the roll call shows who is gone.
    async fn read_offers(
        &self,
        offers: &mut Offers,
        call: u64,
        written_after: Instant,
    ) -> Result<bool, Failure> {
        let mut listed = self.run.list_once(HELLOS).await?;
        listed.retain(|object| {
            let known = offers.get(&object.name);
            known.is_none_or(|offer| offer.e_tag != object.e_tag)
        });

        let new_offers: Vec<_> = stream::iter(listed)
            .map(|object| self.read_offer(object, call, written_after))
            .buffer_unordered(CONCURRENT_READS)
            .try_collect()
            .await?;
        let has_new = new_offers.iter().any(Option::is_some);
        offers.extend(new_offers.into_iter().flatten());
        Ok(has_new)
    }

    /// Reads a listed hello as an entry of [`Offers`]; `None` if the hello isn't found.
    async fn read_offer(
        &self,
        object: ListedObject,
        call: u64,
        written_after: Instant,
    ) -> Result<Option<(String, Offer)>, Failure> {
        let ListedObject { name, e_tag } = object;
        let Some(hello) = self.run.poll(&format!("{HELLOS}/{name}")).await? else {
            return Ok(None);
        };
        let offer = Offer {
            e_tag,
            hello: self.parse_hello(&name, hello)?,
            answered_call: call,
            written_after,
        };
        Ok(Some((name, offer)))
    }

    /// Polls the answer of each worker that has yet to answer the roll call `call`.
    async fn read_answers(&self, offers: &mut Offers, call: u64) -> Result<(), Failure> {
        let mut awaited: Vec<_> = offers
            .values_mut()
            .filter(|offer| offer.answered_call < call)
            .collect();
        for offers in awaited.chunks_mut(CONCURRENT_READS) {
            try_join_all(offers.iter_mut().map(|offer| self.read_answer(offer))).await?;
        }
        Ok(())
    }

    async fn read_answer(&self, offer: &mut Offer) -> Result<(), Failure> {
        let Some(hello) = &offer.hello else {
            return Ok(());
        };
        if let Some(call) = self.run.poll(&hello.answer_object()).await? {
            offer.answered_call = offer.answered_call.max(call);
        }
        Ok(())
    }

    /// Parses the hello of this name. Warns and returns `None` if the worker is of another build.
    fn parse_hello(&self, name: &str, hello: Value) -> Result<Option<Registration>, Failure> {
        if hello["build"] != self.manifest.borrow().build {
            let name = name.trim_end_matches(".json");
            let build = build_of(&hello);
            eprint_warning(&format!(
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
        let clean_up = async {
            self.heartbeat.join_next().await;
            self.check().await?;
            self.run.delete_directory(FLEET).await
        };
        let outcome = tokio::time::timeout(GRACE, clean_up).await;
        if !matches!(outcome, Ok(Ok(_))) {
            eprint_warning(&format!(
                "objects of {} may be left; `{}` removes them",
                self.run,
                on_same_store("s3mq clean", &["run"])
            ));
        }
    }
}

/// The roll call that workers must have answered to keep the leader waiting beyond its `timeout`.
/// Workers that joined just in time may not have answered the `latest` call yet, so the previous
/// call is enough during a grace period.
fn required_call(latest: u64, waited: Duration, timeout: Duration) -> u64 {
    if waited < timeout.saturating_add(GRACE) {
        latest.saturating_sub(1)
    } else {
        latest
    }
}

/// The workers that have answered the roll call `call` or a later one, or whose hello is recent.
fn present_since(offers: &Offers, call: u64) -> Vec<&Registration> {
    offers
        .values()
        .filter(|offer| offer.answered_call >= call || offer.written_after.elapsed() < HEARTBEAT)
        .filter_map(|offer| offer.hello.as_ref())
        .collect()
}

/// Chooses `count` workers that together can produce and consume. The error completes the sentence
/// "the run has …".
fn choose_workers(
    mut hellos: Vec<&Registration>,
    count: usize,
) -> Result<Vec<Registration>, String> {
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

    while hellos.len() > count {
        hellos.remove(least_needed(&hellos));
    }
    for side in [Side::Producer, Side::Consumer] {
        if workers_taking(side, &hellos) == 0 {
            return Err(format!("no worker that takes a {side}"));
        }
    }
    Ok(hellos.into_iter().cloned().collect())
}

/// The index of the surplus worker to leave out. It is taken from the side that has more workers.
/// Workers that take both sides are left out last.
fn least_needed(hellos: &[&Registration]) -> usize {
    (0..hellos.len())
        .max_by_key(|&index| match hellos[index].only {
            Some(side) => workers_taking(side, hellos),
            None => 0,
        })
        .unwrap_or_default()
}

fn workers_taking(side: Side, hellos: &[&Registration]) -> usize {
    hellos.iter().filter(|hello| hello.takes(side)).count()
}

/// Fails unless the stored manifest has this `id`.
async fn check_leader(run: &RunPrefix, id: Uuid) -> Result<(), Failure> {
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
        "{run} {problem}; choose another --run, or free this one with `{}`",
        on_same_store("s3mq clean --results", &["run"])
    )))
}

/// Writes the manifest at each change and heartbeat, until the run has ended.
async fn write_heartbeats(run: RunPrefix, mut changes: watch::Receiver<Manifest>) {
    for beat in 1.. {
        let _ = tokio::time::timeout(HEARTBEAT, changes.changed()).await;
        let manifest = Manifest {
            beat,
            ..changes.borrow_and_update().clone()
        };
        // A failure is ignored here. If it lasts, the leader's other requests report it.
        let _ = retry_if_hung(&run, || write_if_leading(&run, &manifest)).await;
        if manifest.phase == Phase::Ended {
            return;
        }
    }
}

/// Writes the manifest, unless the run was deleted or has another leader.
async fn write_if_leading(run: &RunPrefix, manifest: &Manifest) -> Result<(), Failure> {
    check_leader(run, manifest.id).await?;
    run.write(MANIFEST, manifest).await
}
