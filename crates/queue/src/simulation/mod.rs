//! The whole queue in one thread on a paused clock: producers, a subscription, retention and
//! `clean`, while processes freeze and die, the store fails, files rot, and clocks disagree. A seed
//! decides what happens and when, and gives the same requests every time. Any change of the queue's
//! requests changes what a seed does, so a race that a seed has found is kept as a history in
//! `cases`, and not as the seed's number.
//!
//! Ordinary features meet in `tests/histories`. This simulation has what those histories can't
//! express: tables and subscriptions that are deleted, frozen processes, and wrong clocks.
//!
//! `S3MQ_SIMULATION_SEEDS=FIRST..END` chooses the seeds.

mod cases;
mod columns;
mod consumers;
mod handlers;
mod ledger;
mod metrics;
mod notifications;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt, TryFutureExt};
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use s3mq_seam::random;
use s3mq_testkit::bucket::{Counts, Frozen, Objects, Of};
use s3mq_testkit::{run_seeded, seeds};
use tokio::task::JoinHandle;
use tokio::time::{Instant, advance, sleep, timeout};

use crate::SubscriptionType::{Exclusive, Failover, KeyShared, Shared};
use crate::admin::*;
use crate::consume::consumer::Consumer;
use crate::consume::options::ConsumerOptions;
use crate::consume::options::Start;
use crate::consume::received::Received;
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::measure::*;
use crate::produce::options::ProducerOptions;
use crate::produce::producer::Producer;
use crate::produce::transactions::{Transaction, TransactionWriter};
use crate::retention::maintain;
use crate::storage::{Config, Store};
use crate::subscription::{Delivery, Messages};
use crate::subscription::{
    Subscription, SubscriptionOptions, delete_subscription, list_subscriptions, seek_subscription,
    subscription_stats,
};
use crate::table::bench_lock::{lock_out_benches, lock_prefix};
use crate::table::checkpoint::make_checkpoint;
use crate::table::clean::delete_tables;
use crate::table::marker::mark_directory;
use crate::*;

type Bucket = s3mq_testkit::bucket::Bucket<ledger::Ledger>;
type Connection = s3mq_testkit::bucket::Connection<ledger::Ledger>;

const SECOND: Duration = Duration::from_secs(1);
const RETENTION: Duration = Duration::from_secs(60);
const LONG_LEASE: Duration = Duration::from_secs(45);
/// The number of steps in a random history.
const STEPS: usize = 16;
/// How far the clock of the store or of a producer may be from that of the other hosts.
const SKEWS_MS: [i64; 3] = [-360_000, 0, 360_000];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Producer,
    Consumer,
    Maintainer,
}

/// What a round of retention does with old messages that a subscription hasn't acknowledged.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Unacknowledged {
    Keep,
    Expire,
}

/// A simulated process: a task with its own connection to the bucket.
struct Process {
    role: Role,
    lake: Lake,
    connection: Arc<Connection>,
    task: JoinHandle<Result<(), String>>,
    /// Whether the process may end with an error, for example because it was frozen. An outage of
    /// the store is no excuse.
    may_fail: bool,
}

/// The bucket and the processes of one simulation. A history is a sequence of calls on it.
struct World {
    random: SmallRng,
    bucket: Arc<Mutex<Bucket>>,
    /// The table as the operator reaches it. The operator is never frozen.
    lake: Lake,
    subscription_type: SubscriptionType,
    /// Whether the subscription has dead letters. Without them, refused messages stay for ever, and
    /// are spread over more data files than a consumer can hold in memory.
    has_dead_letters: bool,
    lease: Duration,
    processes: Vec<Process>,
    next_message: u64,
    /// What has happened so far, for the report of a failure.
    history: Vec<String>,
}

/// The name of the simulated subscription.
fn name() -> SubscriptionName {
    "s".parse().unwrap()
}

/// Opens a new connection to the bucket. All timeouts of the client are `timeout`.
async fn connect(bucket: &Arc<Mutex<Bucket>>, timeout: Duration) -> (Arc<Connection>, Store) {
    let connection = Connection::open(bucket);
    let config = Config::of_server(&connection.serve(), "s3mq", "key", "secret").unwrap();
    let config = config.with_timeouts(timeout, timeout, timeout);
    let store = Store::connect(config).await.unwrap();
    (connection, store)
}

/// Opens a new connection to the table `t`.
async fn table(bucket: &Arc<Mutex<Bucket>>) -> (Arc<Connection>, Lake) {
    // Freezing stops only a process's requests, and not its timers. So the timeouts must be longer
    // than any freeze.
    table_with_timeouts(bucket, 86_400 * SECOND).await
}

async fn table_with_timeouts(
    bucket: &Arc<Mutex<Bucket>>,
    timeout: Duration,
) -> (Arc<Connection>, Lake) {
    let (connection, store) = connect(bucket, timeout).await;
    let lake = Lake::new(&store, "t".parse().unwrap()).unwrap();
    (connection, lake.without_notifications())
}

/// The program of a simulated producer, which sends these messages in batches of three.
async fn send_numbers(
    lake: &Lake,
    options: ProducerOptions,
    numbers: Range<u64>,
    pause: Duration,
) -> Result<(), CoreError> {
    let mut producer = Producer::open(lake, options).await?;
    for first in numbers.step_by(3) {
        let mut batch = Batch::default();
        for number in first..first + 3 {
            batch.push(ledger::message(number).as_bytes());
            batch.push_key(number % 7);
        }
        producer.append(batch).await?;
        sleep(pause).await;
    }
    producer.finish().await?;
    Ok(())
}

/// Requires that a finished producer's messages are all committed in order, unless its table was
/// deleted.
fn require_committed(ledger: &mut ledger::Ledger, lake: &Lake, numbers: Range<u64>) {
    let versions: Vec<_> = numbers
        .clone()
        .map(|number| ledger.committed.get(&number).copied())
        .collect();
    // `None` sorts first, so a sorted list that begins with `Some` lacks no message.
    let is_whole = versions[0].is_some() && versions.is_sorted();
    let is_deleted = ledger.table.as_deref() != lake.table_id();
    ledger.require(is_whole || is_deleted, || {
        format!("{numbers:?} were sent, and are in {versions:?}")
    });
}

impl World {
    /// Starts `run` as a new process, and gives it a moment to begin.
    async fn start<F, E: ToString>(
        &mut self,
        role: Role,
        frozen: Frozen,
        run: impl FnOnce(Lake) -> F,
    ) where
        F: Future<Output = Result<(), E>> + Send + 'static,
    {
        self.history
            .push(format!("start {role:?}, frozen: {frozen:?}"));
        let (connection, lake) = table(&self.bucket).await;
        let lacks_a_table = role == Role::Maintainer && self.bucket.lock().ledger.table.is_none();
        connection.freeze(frozen);

        let lake = lake.bound_to_one_table();
        let run = run(lake.clone());
        let task = tokio::spawn(async move { run.await.map_err(|error| error.to_string()) });
        self.processes.push(Process {
            role,
            lake,
            connection,
            task,
            may_fail: frozen != Frozen::No || lacks_a_table,
        });
        sleep(SECOND / 10).await;
    }

    /// Starts a producer of a few batches, which it sends a second apart.
    async fn produce(&mut self, frozen: Frozen) {
        let batches = self.random.random_range(1..8);
        self.produce_batches(frozen, batches, SECOND).await;
    }

    /// Starts a producer of this many batches of three messages.
    async fn produce_batches(&mut self, frozen: Frozen, batches: u64, pause: Duration) {
        let numbers = self.next_message..self.next_message + 3 * batches;
        self.next_message = numbers.end;

        let wall_us = s3mq_clock::wall_us() + 1_000 * SKEWS_MS.choose(&mut self.random).unwrap();
        let options = ProducerOptions {
            anchor: format!("{wall_us}:{}:host", s3mq_clock::monotonic_ns())
                .parse()
                .unwrap(),
            group_commit: self.random.random_bool(0.5).then_some(pause),
            columns: vec![OptionalColumn::Key],
            checkpoint_interval: if self.random.random_bool(0.2) { 5 } else { 0 },
            ..ProducerOptions::default()
        };

        let bucket = self.bucket.clone();
        let run = async move |lake: Lake| {
            send_numbers(&lake, options, numbers.clone(), pause).await?;
            require_committed(&mut bucket.lock().ledger, &lake, numbers);
            Ok::<_, CoreError>(())
        };
        self.start(Role::Producer, frozen, run).await;
    }

    /// Starts a round of retention, which may or may not keep unacknowledged messages.
    async fn maintain(&mut self, frozen: Frozen) {
        let unacknowledged = if self.random.random_bool(0.5) {
            Unacknowledged::Keep
        } else {
            Unacknowledged::Expire
        };
        self.maintain_with(frozen, unacknowledged).await;
    }

    /// Starts a round of retention, unless a round is still running.
    async fn maintain_with(&mut self, frozen: Frozen, unacknowledged: Unacknowledged) {
        if self.running(Role::Maintainer).next().is_some() {
            return;
        }

        let options = RetentionOptions {
            retention: RETENTION,
            deleted_file_retention: RetentionOptions::MIN_DELETED_FILE_RETENTION,
            compact: self.random.random_bool(0.3),
            files_a_commit: 3,
            keep_unacknowledged: unacknowledged == Unacknowledged::Keep,
            clear_append_only: false,
        };
        let is_kept = options.keep_unacknowledged
            && subscription_stats(&self.lake, &name())
                .await
                .is_ok_and(|stats| stats.read_position.version > 0);
        self.bucket.lock().ledger.is_kept = is_kept;
        self.start(Role::Maintainer, frozen, async move |lake| {
            maintain(&lake, &options).map_ok(drop).await
        })
        .await;
    }

    fn running(&mut self, role: Role) -> impl Iterator<Item = &mut Process> {
        self.processes
            .iter_mut()
            .filter(move |process| process.role == role && !process.task.is_finished())
    }

    /// Freezes the oldest `count` running processes of a role.
    fn freeze(&mut self, role: Role, how: Frozen, count: usize) {
        let which = if count == 1 { "a" } else { "each" };
        self.history
            .push(format!("freeze {which} {role:?}: {how:?}"));
        if role == Role::Consumer {
            self.bucket.lock().ledger.may_redeliver = true;
        }
        for process in self.running(role).take(count) {
            process.connection.freeze(how);
            process.may_fail = true;
        }
    }

    /// Kills the oldest `count` running processes of a role. They are frozen first, so that their
    /// background tasks can send nothing more.
    fn kill(&mut self, role: Role, count: usize) {
        self.freeze(role, Frozen::Now, count);
        self.history.push(format!("kill {role:?}"));
        let running = self.processes.extract_if(.., |process| {
            process.role == role && !process.task.is_finished()
        });
        for process in running.take(count) {
            process.task.abort();
        }
    }

    /// Lets all frozen processes go on.
    async fn thaw(&mut self) {
        self.history.push("thaw".to_owned());
        for process in &self.processes {
            process.connection.freeze(Frozen::No);
        }
        sleep(SECOND).await;
    }

    /// Records an event after which any running process may fail, and messages may come again.
    fn upset(&mut self, what: &str) {
        self.history.push(what.to_owned());
        self.bucket.lock().ledger.may_redeliver = true;
        for process in &mut self.processes {
            process.may_fail = true;
        }
    }

    /// Lets so much time pass that retention deletes what was stored before.
    async fn age(&mut self) {
        for wait in [660 * SECOND, RETENTION + SECOND] {
            self.upset("all hosts sleep");
            advance(wait).await;
            self.produce(Frozen::No).await;
            self.maintain(Frozen::No).await;
            sleep(SECOND).await;
        }
    }

    /// Deletes the table, as `s3mq clean` does.
    async fn clean(&mut self) {
        self.upset("clean");
        let had_table = self.bucket.lock().ledger.table.is_some();
        self.bucket.lock().ledger.forget_table();
        let cleaned = delete_tables(std::slice::from_ref(&self.lake)).await;

        // A consumer that has yet to see a table goes on with the next, until it finds its
        // subscription deleted.
        let has_surviving_consumer = self
            .running(Role::Consumer)
            .any(|process| process.lake.table_id().is_none());
        if has_surviving_consumer {
            self.bucket.lock().ledger.was_subscription_deleted = true;
        }

        // `clean` may refuse because of such a consumer, or if a frozen producer hasn't marked what
        // it left.
        let may_refuse = !had_table || has_surviving_consumer;
        let ledger = &mut self.bucket.lock().ledger;
        ledger.require(cleaned.is_ok() || may_refuse, || {
            format!("clean: {cleaned:?}")
        });
    }

    /// Deletes the subscription while its consumers are frozen. They must not bring it back when
    /// they go on.
    async fn delete_subscription(&mut self, how: Frozen) {
        // A consumer that is still opening the subscription may rightly create it again, so all
        // consumers get the time to finish opening. That includes waiting out the lease of a killed
        // consumer.
        self.thaw().await;
        sleep(self.lease + 5 * SECOND).await;
        self.freeze(Role::Consumer, how, usize::MAX);
        sleep(2 * SECOND).await;

        self.upset("delete the subscription");
        self.bucket.lock().ledger.is_kept = false;
        self.bucket.lock().ledger.was_subscription_deleted = true;

        if delete_subscription(&self.lake, &name()).await.is_ok() {
            self.thaw().await;
            let left = list_subscriptions(&self.lake).await.unwrap_or_default();
            self.bucket.lock().ledger.require(left.is_empty(), || {
                "a deleted subscription is back".to_owned()
            });
        }
    }

    /// Makes the store fail in a random way for up to seven seconds.
    async fn outage(&mut self) {
        let kinds = [
            (503, "ServiceUnavailable", Of::All),
            (503, "SlowDown", Of::Writes),
            (409, "ConditionalRequestConflict", Of::Writes),
            (404, "", Of::All),
            (404, "", Of::Reads),
            (404, "NoSuchKey", Of::ReadsOfDataFiles),
        ];
        let kind = kinds.choose(&mut self.random).copied();
        let length = SECOND * self.random.random_range(5..70) / 10;

        self.history.push(format!("{kind:?} for {length:?}"));
        self.bucket.lock().outage = kind;
        sleep(length).await;
        self.bucket.lock().outage = None;
        sleep(SECOND).await;
    }

    /// Damages a random data file of the table.
    fn damage(&mut self) {
        self.history.push("a data file rots".to_owned());
        let Bucket {
            objects, ledger, ..
        } = &mut *self.bucket.lock();
        ledger.damage(objects, |files| self.random.random_range(0..files));
    }

    /// Removes the processes that have ended, and checks that each failure has an excuse.
    fn collect(&mut self) {
        for process in self
            .processes
            .extract_if(.., |process| process.task.is_finished())
        {
            let Err(error) = process.task.now_or_never().unwrap().unwrap() else {
                continue;
            };
            self.history
                .push(format!("{:?} ends: {error}", process.role));

            let ledger = &mut self.bucket.lock().ledger;
            let is_excused = process.may_fail || ledger.table.is_none() || ledger.has_strayed;
            // Nothing excuses a process that reports its table as replaced while the table exists.
            let is_false_alarm =
                error.contains("made anew") && process.lake.table_id() == ledger.table.as_deref();
            ledger.require(is_excused && !is_false_alarm, || {
                format!("a healthy process ends: {error}")
            });
        }
    }

    /// Takes one random step of a history.
    async fn step(&mut self) {
        let roles = [Role::Producer, Role::Consumer];
        let role = *roles.choose(&mut self.random).unwrap();
        let freezing_points = [
            Frozen::BeforeAPut,
            Frozen::BeforeACommit,
            Frozen::AfterAPut,
            Frozen::Now,
        ];
        let how = *freezing_points.choose(&mut self.random).unwrap();

        match self.random.random_range(0..28) {
            0..5 => self.produce(Frozen::No).await,
            5..9 => self.consume().await,
            9..12 => self.freeze(role, how, 1),
            12 => self.produce(how).await,
            13 => self.thaw().await,
            14 => self.kill(role, 1),
            15 => self.outage().await,
            16 => self.maintain(Frozen::No).await,
            17 => self.maintain(how).await,
            18 => self.age().await,
            19 => self.delete_subscription(how).await,
            // A backlog, for a consumer that comes later or is frozen.
            20 => self.produce_batches(Frozen::No, 30, SECOND / 100).await,
            21 => self.damage(),
            // An outage while a backlog is being read.
            22 => {
                self.produce_batches(Frozen::No, 10, SECOND / 100).await;
                self.consume().await;
                self.outage().await;
            }
            23..26 => self.work().await,
            _ => self.clean().await,
        }
        sleep(SECOND * self.random.random_range(0..15) / 10).await;
        self.collect();
    }

    /// Lets all producers end, and kills the consumers.
    async fn stop_all(&mut self) {
        self.bucket.lock().unlisted = Default::default();
        self.thaw().await;
        self.until("producers and retention to end", |world| {
            world
                .processes
                .iter()
                .all(|process| process.role == Role::Consumer)
        })
        .await;
        self.kill(Role::Consumer, usize::MAX);
    }

    /// Has a new consumer take the rest, and cleans up.
    async fn end(&mut self) {
        self.stop_all().await;
        self.consume().await;
        self.until("all messages to come, or a gap to be reported", |world| {
            let Bucket {
                objects, ledger, ..
            } = &*world.bucket.lock();
            ledger.missing().is_empty() || (ledger.has_gap(objects) && world.processes.is_empty())
        })
        .await;

        self.kill(Role::Consumer, usize::MAX);
        self.clean().await;
        let Bucket {
            objects, ledger, ..
        } = &mut *self.bucket.lock();
        let left: Vec<_> = objects.keys().filter(|key| key.starts_with("t/")).collect();
        // A killed producer may leave files without a log or a marker, which `clean` doesn't touch.
        let has_killed = self.history.iter().any(|step| step == "kill Producer");
        let is_unmarked = has_killed && left.iter().all(|key| !key.contains("_delta_log"));
        ledger.require(left.is_empty() || is_unmarked, || {
            format!("clean leaves {left:?}")
        });
    }

    /// Waits until `is_done` holds, and records a problem if that takes too long.
    async fn until(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + 100 * SECOND + 3 * self.lease;
        while !is_done(self) && Instant::now() < deadline {
            sleep(SECOND / 2).await;
            self.collect();
        }

        let is_done = is_done(self);
        let ledger = &mut self.bucket.lock().ledger;
        let missing = ledger.missing();
        ledger.require(is_done, || {
            format!("waited in vain for {what}; missing: {missing:?}")
        });
    }
}

/// Runs a history, in which `seed % 4` chooses the type of the subscription. Returns the bucket as
/// it is in the end, or what went wrong.
fn simulate(seed: u64, history: impl AsyncFn(&mut World)) -> Result<Bucket, String> {
    run_seeded(seed, in_a_new_world(seed, history))
}

async fn in_a_new_world(seed: u64, history: impl AsyncFn(&mut World)) -> Result<Bucket, String> {
    let mut random = SmallRng::seed_from_u64(seed);
    let bucket = Arc::<Mutex<Bucket>>::default();
    bucket.lock().ahead_ms = *SKEWS_MS.choose(&mut random).unwrap();
    let subscription_type = [Exclusive, Failover, Shared, KeyShared][seed as usize % 4];
    let (_, lake) = table(&bucket).await;
    let mut world = World {
        random,
        bucket,
        lake,
        subscription_type,
        has_dead_letters: true,
        lease: SubscriptionOptions::default().lease,
        processes: Vec::new(),
        next_message: 0,
        history: Vec::new(),
    };

    let run = async {
        history(&mut world).await;
        world.end().await;
    };
    let has_ended = timeout(20_000 * SECOND, run).await.is_ok();

    let mut bucket = std::mem::take(&mut *world.bucket.lock());
    bucket.ledger.require(has_ended, || "it hangs".to_owned());
    match bucket.ledger.problems.first() {
        None => Ok(bucket),
        Some(problem) => Err(format!(
            "seed {seed} ({subscription_type}): {problem}\n    {}",
            world.history.join("\n    ")
        )),
    }
}

/// A history whose settings and steps are all drawn from the seed.
async fn at_random(world: &mut World) {
    world.bucket.lock().is_a_cluster = world.random.random_bool(0.5);
    world.bucket.lock().written_behind_ms = world.random.random_range(-8_000..8_000);
    // Only `shared` may lack dead letters. In the other types, a refused message would then hold
    // back later messages for ever.
    world.has_dead_letters = world.subscription_type != Shared || world.random.random_bool(0.75);
    let has_long_leases = world.random.random_bool(0.3);
    if has_long_leases {
        world.lease = LONG_LEASE;
    }

    for _ in 0..STEPS {
        world.step().await;
        // Now and then, wait so long that a lease may run out.
        if has_long_leases && world.random.random_bool(0.15) {
            sleep(LONG_LEASE * world.random.random_range(5..20) / 10).await;
        }
    }

    if world.random.random_bool(0.5) {
        world.stop_all().await;
        world.drain_with_a_worker().await;
    }
}

#[test]
fn seeds_nothing_is_lost_while_tables_stores_and_processes_come_and_go() {
    let seeds = seeds(0..4);
    let mut messages = 0;
    let mut failures = Vec::new();
    let mut sent = Counts::default();
    for seed in seeds.clone() {
        match simulate(seed, at_random) {
            Ok(Bucket {
                ledger, requests, ..
            }) => {
                messages += ledger.acknowledged.union(&ledger.dead_letters).count();
                sent.add(&requests);
            }
            Err(failure) => failures.push(failure),
        }
    }
    println!(
        "seeds {seeds:?}: {messages} messages, {sent:?}, {} seeds failed",
        failures.len()
    );
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "slow"]
fn a_seed_gives_the_same_requests_every_time() {
    for seed in seeds(20..23).take(12) {
        let [first, second] = [(); 2].map(|()| simulate(seed, at_random).unwrap().requests);
        assert!(first.len() > 100, "seed {seed}: {first:?}");
        assert_eq!(
            first
                .iter()
                .zip(&second)
                .find(|(first, second)| first != second),
            None,
            "seed {seed}"
        );
        assert_eq!(first.len(), second.len(), "seed {seed}");
    }
}
