//! Hosts as tasks on a paused clock, around a bucket in memory that is about as slow as S3.
//!
//! The paused clock and the seeded randomness are those of `s3mq_testkit`. This world adds what a
//! fleet needs:
//!
//! - Each worker has a wall clock of its own, which may be wrong by a known offset.
//! - Each host has its distance from the bucket, and each worker its load.
//! - A test can kill one host, stop it, or cut it off from the bucket.
//! - Roles are stubs, and requests go straight to a map without an S3 client. So one test
//!   can afford hundreds of workers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use async_trait::async_trait;
use bytes::Bytes;
use object_store::path::Path as Key;
use object_store::{ObjectMeta, PutMode};
use tokio::task::JoinHandle;

use super::stub::{StubRole, run_sweep};
use super::*;
use crate::base::system::machine::CpuUsage;
use crate::results::events::{Purpose, Requests};
use crate::results::hosts::{HostFacts, RateHosts, RoundTrips};
use crate::run::launch::Worker;
use crate::run::launch::fleet::bucket::Bucket;
use crate::spec::role::Role;
use s3mq_queue::storage::RequestRow;

pub(super) const BUILD: &str = "1.0";
pub(super) const JOIN_TIMEOUT: Duration = Duration::from_secs(300);
/// The bucket's median request times.
pub(super) const PUT_MS: u64 = 30;
pub(super) const GET_MS: u64 = 14;

#[derive(Default)]
pub(super) struct World {
    pub(super) objects: Mutex<BTreeMap<Key, Bytes>>,
    /// Every body that was written since a test set this to `Some`.
    pub(super) written: Mutex<Option<String>>,
    pub(super) requests: Mutex<Requests>,
    pub(super) is_down: AtomicBool,
    /// Whether the hosts take the bucket for MinIO, and read beacons by LIST.
    pub(super) locks_keys: AtomicBool,
    /// Whether every other GET of a key by a host is answered with 404, and every other listing is
    /// empty.
    pub(super) is_forgetful: AtomicBool,
    /// When each producer's schedule started, by the true clock.
    pub(super) starts_ns: Mutex<Vec<u64>>,
}

/// What differs between hosts.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Site {
    pub(super) ahead_us: i64,
    /// What the host's distance adds to each request and to each answer.
    pub(super) outward_ms: u64,
    pub(super) back_ms: u64,
    /// The share of the processors' time that other programs take.
    pub(super) busy_share: f64,
}

impl Site {
    pub(super) fn round_trips(self) -> RoundTrips {
        let distance_ms = self.outward_ms + self.back_ms;
        RoundTrips {
            producer_us: 2_000 * (PUT_MS + distance_ms),
            consumer_us: 2_000 * (GET_MS + distance_ms),
        }
    }
}

/// A worker's launcher, which runs stub roles on a machine with a given load.
struct StubLauncher {
    world: Arc<World>,
    cpu: CpuUsage,
}

#[async_trait]
impl Launcher for StubLauncher {
    fn start(&self, role: &Role) -> std::io::Result<Box<dyn Worker>> {
        Ok(Box::new(StubRole::start(role, self.world.clone())))
    }

    async fn end_rate(&self) -> Result<RateHosts, Failure> {
        let host = HostFacts {
            worker: None,
            access: Default::default(),
            cpu: Some(self.cpu.clone()),
        };
        Ok(RateHosts {
            hosts: vec![host],
            fleet: None,
        })
    }
}

/// One host's way to the bucket.
struct Connection {
    site: Site,
    world: Arc<World>,
    is_cut: Arc<AtomicBool>,
    requests: Mutex<Requests>,
    /// The keys and prefixes whose last answer was wrong.
    forgotten: Mutex<BTreeSet<Key>>,
}

impl Connection {
    /// Decides whether this request for a key or a prefix wrongly finds nothing.
    fn forgets(&self, key: &Key) -> bool {
        if !self.world.is_forgetful.load(Relaxed) {
            return false;
        }
        let mut forgotten = locked(&self.forgotten);
        let was_forgotten = forgotten.remove(key);
        if !was_forgotten {
            forgotten.insert(key.clone());
        }
        !was_forgotten
    }

    /// Counts a request, waits for any outage to end, and applies `act` between two delays.
    async fn send<T>(
        &self,
        purpose: Purpose,
        act: impl FnOnce(&mut BTreeMap<Key, Bytes>) -> T,
    ) -> Result<T, Failure> {
        let row = RequestRow {
            purpose,
            attempts: 1,
            failed: 0,
            throttled: 0,
            bytes_sent: 0,
            bytes_received: 0,
        };
        let request = Requests { rows: vec![row] };
        locked(&self.requests).add(&request);
        locked(&self.world.requests).add(&request);

        while self.is_cut.load(Relaxed) || self.world.is_down.load(Relaxed) {
            sleep(POLL).await;
        }
        let median_ms = if purpose == Purpose::DataGet {
            GET_MS
        } else {
            PUT_MS
        };
        sleep(one_way_delay(median_ms) + Duration::from_millis(self.site.outward_ms)).await;
        let answer = act(&mut locked(&self.world.objects));
        sleep(one_way_delay(median_ms) + Duration::from_millis(self.site.back_ms)).await;
        Ok(answer)
    }
}

/// A random delay from a quarter to three quarters of a request's median time.
fn one_way_delay(median_ms: u64) -> Duration {
    let min_ms = median_ms / 4;
    let max_ms = median_ms - min_ms;
    Duration::from_millis(min_ms + s3mq_seam::random::number() % (max_ms - min_ms + 1))
}

/// An object's entry in a listing. The body serves as its ETag.
fn listing_entry(key: &Key, body: &Bytes) -> ObjectMeta {
    ObjectMeta {
        location: key.clone(),
        last_modified: Default::default(),
        size: body.len() as u64,
        e_tag: Some(String::from_utf8_lossy(body).into_owned()),
        version: None,
    }
}

#[async_trait]
impl Bucket for Connection {
    async fn get(&self, key: &Key) -> Result<Option<Bytes>, Failure> {
        self.send(Purpose::DataGet, |objects| {
            let body = objects.get(key)?;
            if self.forgets(key) {
                return None;
            }
            Some(body.clone())
        })
        .await
    }

    async fn put(&self, key: &Key, body: Bytes, mode: PutMode) -> Result<(), Failure> {
        if let Some(written) = &mut *locked(&self.world.written) {
            *written += &String::from_utf8_lossy(&body);
        }
        self.send(Purpose::DataPut, |objects| {
            if mode == PutMode::Overwrite || !objects.contains_key(key) {
                objects.insert(key.clone(), body);
            }
        })
        .await
    }

    async fn list(&self, prefix: &Key) -> Result<Vec<ObjectMeta>, Failure> {
        self.send(Purpose::List, |objects| {
            if self.forgets(prefix) {
                return Vec::new();
            }
            objects
                .iter()
                .filter(|(key, _)| key.prefix_matches(prefix))
                .map(|(key, body)| listing_entry(key, body))
                .collect()
        })
        .await
    }

    async fn delete(&self, keys: Vec<Key>) -> Result<(), Failure> {
        self.send(Purpose::Delete, |objects| {
            for key in &keys {
                objects.remove(key);
            }
        })
        .await
    }

    fn locks_keys(&self) -> bool {
        self.world.locks_keys.load(Relaxed)
    }

    fn requests(&self) -> Requests {
        locked(&self.requests).clone()
    }

    fn stall_timeout(&self) -> Duration {
        Duration::from_secs(120)
    }
}

/// A leader or a worker.
pub(super) struct Process<T> {
    pub(super) task: JoinHandle<T>,
    pub(super) stop: CancellationToken,
    pub(super) is_cut: Arc<AtomicBool>,
}

impl<T> Process<T> {
    pub(super) async fn ends_within(self, seconds: u64) -> T {
        tokio::time::timeout(Duration::from_secs(seconds), self.task)
            .await
            .expect("it goes on")
            .unwrap()
    }
}

impl World {
    pub(super) fn new() -> Arc<Self> {
        Arc::default()
    }

    fn connect(self: &Arc<Self>, site: Site, is_cut: Arc<AtomicBool>) -> RunPrefix {
        let connection = Connection {
            site,
            world: self.clone(),
            is_cut,
            requests: Mutex::default(),
            forgotten: Mutex::default(),
        };
        RunPrefix::new(connection, &"runs/a".parse().unwrap())
    }

    pub(super) fn run(self: &Arc<Self>) -> RunPrefix {
        self.connect(Site::default(), Arc::default())
    }

    pub(super) fn keys(&self) -> Vec<String> {
        locked(&self.objects)
            .keys()
            .map(|key| key.as_ref().replace("runs/a/_s3mq/", ""))
            .collect()
    }

    /// Starts a host with a connection of its own.
    pub(super) fn spawn<F: Future + 'static>(
        self: &Arc<Self>,
        site: Site,
        host: impl FnOnce(RunPrefix, CancellationToken) -> F,
    ) -> Process<F::Output> {
        let stop = CancellationToken::new();
        let is_cut = Arc::default();
        let run = self.connect(site, Arc::clone(&is_cut));
        Process {
            task: tokio::task::spawn_local(host(run, stop.clone())),
            stop,
            is_cut,
        }
    }

    pub(super) fn worker(self: &Arc<Self>, name: &str) -> Process<String> {
        self.worker_with(Registration::new(BUILD, Some(name.to_owned()), None), 0)
    }

    /// A worker whose clock is ahead. It returns its error or an empty text.
    pub(super) fn worker_with(
        self: &Arc<Self>,
        hello: Registration,
        ahead_us: i64,
    ) -> Process<String> {
        self.worker_at(
            Site {
                ahead_us,
                ..Site::default()
            },
            hello,
        )
    }

    pub(super) fn worker_at(
        self: &Arc<Self>,
        site: Site,
        mut hello: Registration,
    ) -> Process<String> {
        hello.access.round_trips = Some(site.round_trips());
        let clock = format!(
            "{}:{}:boot",
            s3mq_clock::wall_us() + site.ahead_us,
            s3mq_clock::monotonic_ns()
        );
        let launcher = StubLauncher {
            world: self.clone(),
            cpu: CpuUsage {
                boot_id: hello.host.name.clone(),
                processors: vec![0],
                busy_share: site.busy_share,
                available_seconds: 20.0,
                own_seconds: 0.0,
            },
        };
        self.spawn(site, |run, stop| async move {
            let clock = clock.parse().unwrap();
            match work(&run, &hello, &launcher, clock, JOIN_TIMEOUT, &stop).await {
                Ok(()) => String::new(),
                Err(failure) => failure.message,
            }
        })
    }

    /// A bench of two rates. It returns the finished ones, and its error or an empty text.
    pub(super) fn leader(self: &Arc<Self>, workers: usize, flags: &str) -> Process<SweepOutcome> {
        self.leader_at(Site::default(), workers, flags)
    }

    pub(super) fn leader_at(
        self: &Arc<Self>,
        site: Site,
        workers: usize,
        flags: &str,
    ) -> Process<SweepOutcome> {
        let directory = tempfile::Builder::new()
            .prefix("private")
            .tempdir()
            .unwrap();
        let flags = flags.to_owned();
        self.spawn(site, |run, stop| async move {
            let gathered =
                Leader::gather_workers(run, BUILD, workers, JOIN_TIMEOUT, None, &stop).await;
            match gathered {
                Ok(leader) => run_sweep(&flags, directory.path(), leader, stop).await,
                Err(failure) => SweepOutcome {
                    steps: Vec::new(),
                    error: failure.message,
                },
            }
        })
    }

    /// Waits until a host begins to write a body with these words.
    pub(super) async fn until_written(&self, words: &str) {
        loop {
            let written = locked(&self.written).replace(String::new());
            if written.is_some_and(|written| written.contains(words)) {
                return;
            }
            sleep(Duration::from_millis(1)).await;
        }
    }

    /// Waits until this many producers have started their schedules.
    pub(super) async fn started(&self, producers: usize) {
        for _ in 0..6_000 {
            if locked(&self.starts_ns).len() >= producers {
                return;
            }
            sleep(Duration::from_millis(100)).await;
        }
        panic!("the producers did not start");
    }
}
