//! Runs the processes of a history, and records what they and the store see.

mod backup;
mod damage;
mod other_client;
mod preview;
mod reader;
mod store;
mod warnings;
mod worker;
mod writers;

use std::cell::{Cell, RefCell};
use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use s3mq_queue::{Error, Queue, StartAt};
use s3mq_testkit::bucket::{Bucket, Connection, Frozen, Ledger, Of};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::history::{Ending, History, MILLISECOND, Process, Role, SECOND};
use crate::record::{Cost, Id, Record};

pub(crate) use reader::READER_WINDOW_BYTES;
pub(crate) use worker::NACK_DELAY;

/// A history hangs if it takes this much longer than its pauses.
const DEADLINE: Duration = Duration::from_secs(600);
/// Requests take most of a simulation's time, so consumers poll rarely.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

struct World {
    history: History,
    bucket: Arc<Mutex<Bucket<Record>>>,
    /// How many producers and maintainers have yet to end, not counting the busy producers.
    writers_left: Cell<usize>,
    backups: RefCell<Vec<backup::QueueCopy>>,
    round_starts: RefCell<Vec<preview::RoundStart>>,
}

/// One process's way to the queue. Dropping it ends the process.
struct Client {
    connection: Arc<Connection<Record>>,
    queue: Queue,
    has_ended: Rc<Cell<bool>>,
}

/// Runs a history. Afterwards, a last worker takes what is left, and two readers read the table.
pub(crate) fn run(history: &History) -> Record {
    let roles = history.processes.iter().map(|process| &process.role);
    let world = Rc::new(World {
        history: history.clone(),
        bucket: Arc::default(),
        backups: RefCell::default(),
        round_starts: RefCell::default(),
        writers_left: Cell::new(roles.filter(|role| role.is_brief_writer()).count()),
    });
    world.bucket.lock().log_listing_time = history.log_listing_time;
    s3mq_testkit::run_seeded(history.seed, async {
        let _recording = warnings::record_in(&world.bucket);
        if history.has_low_thresholds {
            s3mq_testkit::lower_thresholds();
        }
        let pauses = history.processes.iter().map(Process::last_wakes_at).max();
        let deadline = pauses.unwrap_or_default() + DEADLINE;
        if timeout(deadline, run_all(&world)).await.is_err() {
            world.fail("the history never ends");
        }
        std::mem::take(&mut *world.record())
    })
}

async fn run_all(world: &Rc<World>) {
    let operator = world.connect(MILLISECOND).await;
    let creator = operator.queue.producer().open().await.unwrap();
    creator.close().await.unwrap();

    let mut processes = JoinSet::new();
    for number in 0..world.history.processes.len() {
        processes.spawn_local(run_process(world.clone(), number));
    }
    // A panic is in the record already.
    while processes.join_next().await.is_some() {}

    worker::drain(world, &operator.queue).await;
    for start in [StartAt::Earliest, StartAt::Snapshot] {
        reader::read(world, MILLISECOND, start).await;
    }

    // The warnings of a copied queue say nothing about the original.
    let warnings = std::mem::take(&mut world.record().warnings);
    for copy in world.backups.take() {
        if let Err(problem) = copy.restore_and_use(world).await {
            world.fail(format!("a restored queue fails: {problem}"));
        }
    }
    check_previews(world).await;
    world.record().warnings = warnings;
}

/// Previews and repeats a few of the history's rounds, which are evenly spread.
async fn check_previews(world: &World) {
    const MAX_PREVIEWS: usize = 3;
    // The cutoffs must lie at least the shortest retention back.
    sleep(20 * SECOND).await;
    let has_lost_file = world
        .record()
        .messages
        .values()
        .any(|one| one.is_in_lost_file);
    let starts = world.round_starts.take();
    let step = starts.len().div_ceil(MAX_PREVIEWS).max(1);
    for start in starts
        .into_iter()
        .skip(world.history.seed as usize % step)
        .step_by(step)
    {
        if let Err(problem) = start.check_preview(has_lost_file).await {
            world.fail(format!("a preview is wrong: {problem}"));
        }
    }
}

async fn run_process(world: Rc<World>, number: usize) {
    let process = &world.history.processes[number];
    let round_trip = process.round_trip;
    sleep(process.starts_at).await;
    match &process.role {
        Role::Producer(producer) => writers::produce(&world, round_trip, number, producer).await,
        Role::Maintainer(maintainer) => writers::maintain(&world, round_trip, maintainer).await,
        Role::Cron(cron) => writers::maintain_on_schedule(&world, round_trip, *cron).await,
        Role::Backup(plan) => backup::take(&world, *plan).await,
        Role::Workers(workers) => {
            for worker in workers {
                worker::work(&world, round_trip, *worker).await;
            }
        }
        Role::Reader(start) => reader::read(&world, round_trip, *start).await,
        Role::OtherClient(operation) => other_client::operate(&world, number, *operation).await,
        Role::Outage(length) => world.refuse_requests(*length).await,
        Role::LostFile => world.lose_newest_file(),
        Role::DamagedCheckpoint => damage::damage_newest_checkpoint(&world).await,
    }
    if process.role.is_brief_writer() {
        world.writers_left.update(|left| left - 1);
    }
}

async fn open_queue(connection: &Arc<Connection<impl Ledger>>) -> Queue {
    let builder = Queue::builder("s3://s3mq/t")
        .option("endpoint_url", connection.serve())
        .option("access_key_id", "key")
        .option("secret_access_key", "secret")
        .option("region", "us-east-1")
        .notifications(false);
    builder.open().await.unwrap()
}

impl World {
    fn record(&self) -> MappedMutexGuard<'_, Record> {
        MutexGuard::map(self.bucket.lock(), |bucket| &mut bucket.ledger)
    }

    /// Records something that must not happen in any history.
    fn fail(&self, problem: impl Display) {
        let mut record = self.record();
        record.note(&problem);
        record.errors.push(problem.to_string());
    }

    async fn connect(&self, round_trip: Duration) -> Client {
        let connection = Connection::open(&self.bucket);
        // The simulated network adds a millisecond of its own.
        connection.set_round_trip(round_trip - MILLISECOND);
        let queue = open_queue(&connection).await;
        Client {
            connection,
            queue,
            has_ended: Rc::default(),
        }
    }

    async fn refuse_requests(&self, length: Duration) {
        let began = self.record().note(format!("an outage of {length:?}"));
        self.record().outages.push(began..began + length);
        self.bucket.lock().outage = Some((503, "ServiceUnavailable", Of::All));
        sleep(length).await;
        self.bucket.lock().outage = None;
    }

    fn lose_newest_file(&self) {
        let files = self.record().live_files.clone().into_iter();
        let newest = files.max_by_key(|(_, file)| file.add["modificationTime"].as_i64());
        let Some((path, file)) = newest else {
            return;
        };
        self.bucket.lock().objects.remove(&format!("t/{path}"));
        let mut record = self.record();
        record.stored_files.remove(&format!("t/{path}"));
        record.note(format!("the store loses {:?}", file.messages));
        for id in file.messages {
            record.message(id).is_in_lost_file = true;
        }
    }

    /// Runs an operation of a client, and records its requests.
    async fn count_requests<T>(
        &self,
        client: &Client,
        operation: &'static str,
        work: impl Future<Output = T>,
    ) -> T {
        let began = self.record().now();
        let before = client.connection.requests_sent();
        let result = work.await;
        let cost = Cost {
            operation,
            span: began..self.record().now(),
            requests: client.connection.requests_sent() - before,
        };
        self.record().costs.push(cost);
        result
    }

    /// Names a received message, and checks that it is whole.
    fn identify(&self, content: &[u8]) -> Id {
        let id = Id::of(content);
        if self.record().message(id).bytes != content.len() {
            self.fail(format!("{id:?} arrives with {} bytes", content.len()));
        }
        id
    }
}

impl Client {
    /// Ends the process. `close` owns its producer or consumer, and runs only if the ending asks
    /// for that. Returns the result of a `close` that has finished.
    async fn end(
        self,
        ending: Ending,
        close: impl Future<Output = Result<(), Error>>,
    ) -> Option<Result<(), Error>> {
        match ending {
            Ending::Close(_) => Some(close.await),
            Ending::KillWhileClosing(time) => timeout(time, close).await.ok(),
            Ending::Kill => None,
            Ending::Exit => {
                drop(close);
                sleep(SECOND / 10).await;
                None
            }
        }
    }
}

impl Drop for Client {
    /// The process's tasks may live on, but none of their requests reaches the store.
    fn drop(&mut self) {
        self.has_ended.set(true);
        self.connection.freeze(Frozen::Now);
    }
}
