//! Hosts as tasks on a paused clock, around a bucket in memory that is about as slow as S3.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};

use async_trait::async_trait;
use bytes::Bytes;
use object_store::path::Path as Key;
use object_store::{ObjectMeta, PutMode};
use tokio::task::JoinHandle;

use super::*;
use crate::bench::simulation::{config_of, run_sweep};
use crate::launch::fake::{Actor, Fake};
use crate::launch::fleet::bucket::Bucket;
use crate::launch::fleet::protocol::files_of;
use crate::model::events::{Event, Purpose, RequestRow, Requests};
use crate::model::role::Kind;
use crate::transport::memory::Memory;

pub(super) const BUILD: &str = "1.0";
pub(super) const JOIN: Duration = Duration::from_secs(300);
/// The bucket's median request times.
pub(super) const PUT_MS: u64 = 30;
pub(super) const GET_MS: u64 = 14;

#[derive(Default)]
pub(super) struct World {
    pub(super) objects: Mutex<BTreeMap<Key, Bytes>>,
    /// Every body that was written.
    pub(super) written: Mutex<Option<String>>,
    pub(super) requests: Mutex<Requests>,
    pub(super) is_down: AtomicBool,
    /// Whether every other GET of a key by a host is answered with 404, and every other listing is
    /// empty.
    pub(super) is_forgetful: AtomicBool,
    /// When each producer's schedule started, by the true clock.
    pub(super) starts_ns: Mutex<Vec<u64>>,
}

/// One host's way to the bucket.
struct Connection {
    world: Arc<World>,
    is_cut: Arc<AtomicBool>,
    requests: Mutex<Requests>,
    /// The keys and prefixes whose last answer was wrong.
    forgotten: Mutex<BTreeSet<Key>>,
}

impl Connection {
    fn forgets(&self, key: &Key) -> bool {
        let mut forgotten = locked(&self.forgotten);
        self.world.is_forgetful.load(Relaxed)
            && !forgotten.remove(key)
            && forgotten.insert(key.clone())
    }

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
        let ms = if purpose == Purpose::DataGet {
            GET_MS
        } else {
            PUT_MS
        };
        let one_way = || {
            sleep(Duration::from_millis(
                ms / 4 + s3mq_seam::random::number() % (ms - 2 * (ms / 4) + 1),
            ))
        };
        one_way().await;
        let answer = act(&mut locked(&self.world.objects));
        one_way().await;
        Ok(answer)
    }
}

#[async_trait]
impl Bucket for Connection {
    async fn get(&self, key: &Key) -> Result<Option<Bytes>, Failure> {
        self.send(Purpose::DataGet, |objects| {
            objects.get(key).filter(|_| !self.forgets(key)).cloned()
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
        let entry = |(key, body): (&Key, &Bytes)| ObjectMeta {
            location: key.clone(),
            last_modified: Default::default(),
            size: body.len() as u64,
            e_tag: Some(String::from_utf8_lossy(body).into_owned()),
            version: None,
        };
        self.send(Purpose::List, |objects| {
            let forgets = self.forgets(prefix);
            objects
                .iter()
                .filter(|(key, _)| !forgets && key.prefix_matches(prefix))
                .map(entry)
                .collect()
        })
        .await
    }

    async fn delete(&self, keys: Vec<Key>) -> Result<(), Failure> {
        self.send(Purpose::Delete, |objects| {
            keys.iter().for_each(|key| drop(objects.remove(key)))
        })
        .await
    }

    fn locks_keys(&self) -> bool {
        false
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
        LazyLock::force(&RECORDED);
        Arc::default()
    }

    fn connect(self: &Arc<Self>, is_cut: Arc<AtomicBool>) -> Run {
        Run::new(
            Connection {
                world: self.clone(),
                is_cut,
                requests: Mutex::default(),
                forgotten: Mutex::default(),
            },
            &"runs/a".parse().unwrap(),
        )
    }

    pub(super) fn run(self: &Arc<Self>) -> Run {
        self.connect(Arc::default())
    }

    pub(super) fn keys(&self) -> Vec<String> {
        locked(&self.objects)
            .keys()
            .map(|key| key.as_ref().replace("runs/a/_s3mq/", ""))
            .collect()
    }

    pub(super) fn spawn<F: Future + 'static>(
        self: &Arc<Self>,
        host: impl FnOnce(Run, CancellationToken) -> F,
    ) -> Process<F::Output> {
        let (stop, is_cut) = (CancellationToken::new(), Arc::default());
        Process {
            task: tokio::task::spawn_local(host(self.connect(Arc::clone(&is_cut)), stop.clone())),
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
        let clock = format!(
            "{}:{}:boot",
            s3mq_clock::wall_us() + ahead_us,
            s3mq_clock::monotonic_ns()
        );
        let world = self.clone();
        self.spawn(|run, stop| async move {
            let launcher = Fake(|actor| replay(actor, world.clone()));
            let worked = work(&run, &hello, &launcher, clock.parse().unwrap(), JOIN, &stop).await;
            worked
                .err()
                .map(|failure| failure.message)
                .unwrap_or_default()
        })
    }

    /// A bench of two rates. It returns the finished ones, and its error or an empty text.
    pub(super) fn leader(
        self: &Arc<Self>,
        workers: usize,
        flags: &str,
    ) -> Process<(Vec<StepReport>, String)> {
        let directory = tempfile::Builder::new()
            .prefix("private")
            .tempdir()
            .unwrap();
        let mut config = config_of(flags, directory.path());
        config.info.store = "http://private:9000".to_owned();
        self.spawn(|run, stop| async move {
            let leader = match Leader::gather_workers(run, BUILD, workers, JOIN, None, &stop).await
            {
                Ok(leader) => Box::new(leader),
                Err(failure) => return (Vec::new(), failure.message),
            };
            let swept = run_sweep(&config, &Memory::default(), &*leader, &stop).await;
            leader.end().await;
            drop(directory);
            swept
        })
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

/// What a real role reported and wrote. Real producers follow the real clock, so they can't run
/// here themselves.
struct Recording {
    kind: Kind,
    events: Vec<Event>,
    files: Vec<Vec<u8>>,
}

static RECORDED: LazyLock<Vec<Recording>> = LazyLock::new(|| {
    std::thread::spawn(|| s3mq_testkit::run(record()))
        .join()
        .unwrap()
});

async fn record() -> Vec<Recording> {
    let (memory, recorded, directory) = (
        Memory::default(),
        Arc::<Mutex<Vec<_>>>::default(),
        tempfile::tempdir().unwrap(),
    );
    let launcher = Fake(|actor: Actor| {
        let (memory, recorded) = (memory.clone(), recorded.clone());
        async move {
            let role = actor.role.clone();
            let events = actor.record(memory).await;
            let files = files_of(&role)
                .iter()
                .map(|(_, path)| fs::read(crate::output::partial_name(path)).unwrap())
                .collect();
            locked(&recorded).push(Recording {
                kind: role.kind,
                events,
                files,
            });
        }
    });
    assert_eq!(
        run_sweep(
            &config_of("", directory.path()),
            &memory,
            &launcher,
            &CancellationToken::new()
        )
        .await
        .1,
        ""
    );
    std::mem::take(&mut *locked(&recorded))
}

/// Reports progress for ten seconds, and then what a real role did.
async fn replay(mut actor: Actor, world: Arc<World>) {
    let recording = RECORDED
        .iter()
        .find(|recording| recording.kind == actor.role.kind)
        .unwrap();
    actor.say(Event::Ready);
    if actor.role.kind == Kind::Producer {
        let start_ns = actor.start_ns().await;
        sleep(Duration::from_nanos(start_ns - s3mq_clock::monotonic_ns())).await;
        locked(&world.starts_ns).push(start_ns);
    }
    for _ in 0..10 {
        sleep(Duration::from_secs(1)).await;
        actor.say(Event::progress(0, Duration::ZERO));
    }
    for ((_, path), bytes) in files_of(&actor.role).iter().zip(&recording.files) {
        fs::write(path, bytes).unwrap();
    }
    recording
        .events
        .iter()
        .filter(|event| !matches!(event, Event::Ready))
        .for_each(|event| actor.say(event.clone()));
}
