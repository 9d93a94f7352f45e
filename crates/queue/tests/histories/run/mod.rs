//! Runs the processes of a history, and records what they and the store see.

mod other_client;
mod reader;
mod store;
mod warnings;
mod worker;
mod writers;

use std::cell::Cell;
use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use s3mq_queue::{Error, Queue, StartAt};
use s3mq_testkit::bucket::{Bucket, Connection, Frozen, Of};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::history::{Ending, History, MILLISECOND, Role, SECOND};
use crate::record::{Id, Record};

pub(crate) use reader::READER_WINDOW_BYTES;
pub(crate) use worker::NACK_DELAY;

/// A process that takes longer hangs.
const DEADLINE: Duration = Duration::from_secs(400);
/// Requests take most of a simulation's time, so consumers poll rarely.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

struct World {
    history: History,
    bucket: Arc<Mutex<Bucket<Record>>>,
    /// How many producers and maintainers have yet to end, not counting the busy producers.
    writers_left: Cell<usize>,
}

/// One process's way to the queue. Dropping it ends the process.
struct Client {
    connection: Arc<Connection<Record>>,
    queue: Queue,
}

/// Runs a history. Afterwards, a last worker takes what is left, and two readers read the table.
pub(crate) fn run(history: &History) -> Record {
    let roles = history.processes.iter().map(|process| &process.role);
    let world = Rc::new(World {
        history: history.clone(),
        bucket: Arc::default(),
        writers_left: Cell::new(roles.filter(|role| role.is_brief_writer()).count()),
    });
    s3mq_testkit::run_seeded(history.seed, async {
        let _recording = warnings::record_in(&world.bucket);
        if timeout(DEADLINE, run_all(&world)).await.is_err() {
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
}

async fn run_process(world: Rc<World>, number: usize) {
    let process = &world.history.processes[number];
    let round_trip = process.round_trip;
    sleep(process.starts_at).await;
    match &process.role {
        Role::Producer(producer) => writers::produce(&world, round_trip, number, producer).await,
        Role::Maintainer(maintainer) => writers::maintain(&world, round_trip, maintainer).await,
        Role::Workers(workers) => {
            for worker in workers {
                worker::work(&world, round_trip, *worker).await;
            }
        }
        Role::Reader(start) => reader::read(&world, round_trip, *start).await,
        Role::OtherClient(operation) => other_client::operate(&world, number, *operation).await,
        Role::Outage(length) => world.refuse_requests(*length).await,
        Role::LostFile => world.lose_newest_file(),
    }
    if process.role.is_brief_writer() {
        world.writers_left.update(|left| left - 1);
    }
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
        let builder = Queue::builder("s3://s3mq/t")
            .option("endpoint_url", connection.serve())
            .option("access_key_id", "key")
            .option("secret_access_key", "secret")
            .option("region", "us-east-1")
            .notifications(false);
        let queue = builder.open().await.unwrap();
        Client { connection, queue }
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
        record.note(format!("the store loses {:?}", file.messages));
        for id in file.messages {
            record.message(id).is_in_lost_file = true;
        }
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
        self.connection.freeze(Frozen::Now);
    }
}
