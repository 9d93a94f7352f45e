//! The producer of single messages. Callers add to the open batch; a task closes it by the
//! [`Cadence`] and appends it. While the task waits for the store, the next batch fills, and then
//! callers wait.

mod added_columns;
mod batches;
mod paced;
mod rows;
mod task;

use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use s3mq_clock::{Anchor, monotonic_ns};
use s3mq_rows::{RowBuilder, Schema};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{Notify, OwnedMutexGuard, SetOnce};
use tokio::task::{coop, yield_now};

use self::added_columns::AddedColumns;
use self::batches::{Batches, Outcome};
use self::paced::EpochReport;
pub use self::paced::PacedProducer;
pub(super) use self::task::Epochs;
use super::prometheus::{Registration, Registry};
use super::{Error, ErrorKind, ProducerMetrics};
use crate::data::batch::Batch;
use crate::data::rows::leaves;
use crate::log::lake::Lake;
use crate::produce::batcher::Batcher;
use crate::produce::cadence::Cadence;
use crate::produce::patience::Patience;
use crate::retention::Rounds;
use crate::storage::Freezes;

/// [`QueueProducer::send_some`] fills a batch in this many parts, so that little of the batch stays
/// unused.
const PARTS: usize = 16;

/// For how long senders may keep a runtime of one thread from committing.
const YIELD_INTERVAL_NS: u64 = 1_000_000;

/// Sends messages, and commits them in the order in which they were taken. Tasks may share it.
///
/// Call [`close`](QueueProducer::close) at the end. A producer that is dropped commits the rest in
/// the background: errors go unnoticed, and the end of the runtime cuts it off. After a failure of
/// the store, every call returns that error, unless it [continues after an
/// outage](super::ProducerBuilder::continue_after_outage).
#[derive(Debug)]
pub struct QueueProducer(
    Arc<Shared>,
    #[expect(dead_code, reason = "it acts when dropped")] Registration,
);

/// The promise that a message is committed. Await it to learn that, or drop it:
/// [`QueueProducer::flush`] and [`QueueProducer::close`] report every failure too.
///
/// After an error, the message may still have been committed, if the store's answer was lost: once,
/// and not after a later message of this producer. The confirmation stays failed.
#[derive(Clone, Debug)]
pub struct Confirmation {
    outcome: Outcome,
    /// The outcomes of earlier batches that this confirmation also covers.
    earlier: Vec<Outcome>,
}

/// What has become of the messages that a producer has taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MessageCounts {
    /// The sum of the other three counts.
    pub sent: u64,
    pub committed: u64,
    pub pending: u64,
    pub failed: u64,
}

#[derive(Debug)]
pub(super) struct Rules {
    pub patience: Patience,
    pub interval: Duration,
    pub is_in_group: bool,
    pub max_batch_bytes: usize,
    pub has_keys: bool,
    /// The table's schema, if its messages are rows.
    pub schema: Option<Schema>,
    pub anchor: Anchor,
    /// The table's place, bound to the table.
    pub lake: Lake,
    /// For how long a batch waits for a store that is away; `None` if an outage ends the producer.
    pub message_timeout: Option<Duration>,
}

#[derive(Debug)]
struct Shared {
    rules: Rules,
    added_columns: AddedColumns,
    /// The approximate bytes that a row takes beyond its JSON, which may leave out any number of
    /// nulls; 0 if messages are bytes.
    row_bytes: usize,
    state: Mutex<State>,
    /// Wakes the task.
    changed: Notify,
    /// Callers that wait for room take turns by this lock.
    line: Arc<tokio::sync::Mutex<()>>,
    /// Wakes the caller whose turn it is.
    has_room: Notify,
    /// When a sender has to yield next; `None` if the runtime has other threads.
    yield_at_ns: Option<AtomicU64>,
    /// How the task ended.
    outcome: SetOnce<Result<(), Error>>,
    epoch: EpochReport,
}

#[derive(Debug)]
struct State {
    batcher: Batcher,
    /// What the confirmations of the open batch wait for.
    outcome: Outcome,
    /// When the open batch got its first message, in running time.
    opened_at: Duration,
    /// The turn of a caller that has found no room. While the turn lives, no other caller may go
    /// first.
    waiting: Weak<OwnedMutexGuard<()>>,
    /// Whether the batch is full or flushed, and doesn't wait for the end of its interval.
    is_urgent: bool,
    /// Whether no more messages are taken.
    is_closed: bool,
    closed: Batches,
    /// How many failed messages a flush has reported.
    reported: u64,
    /// How many messages were pending when the producer failed.
    abandoned: u64,
    /// Detects when the process was frozen. Only a producer with a `message_timeout` reads the
    /// clock often enough for that.
    freezes: Freezes,
}

/// The size of the messages of one call.
#[derive(Clone, Copy, Debug, Default)]
struct Size {
    count: usize,
    bytes: usize,
    key_bytes: usize,
}

#[inline]
fn check_size(bytes: usize) -> Result<(), Error> {
    let limit = QueueProducer::MAX_SEND_BYTES;
    match bytes > limit {
        true => Err(Error::invalid(format!(
            "{bytes} bytes are more than can be sent at once, {limit}"
        ))),
        false => Ok(()),
    }
}

/// The task's hold on the producer. However the task ends, by a panic or with its runtime too, no
/// more messages are taken.
struct Running(Arc<Shared>);

impl Drop for Running {
    fn drop(&mut self) {
        if !self.0.outcome.initialized() {
            self.0.end(Err(Error::new(
                ErrorKind::Closed,
                "the producer has panicked, or its runtime has ended",
            )));
        }
    }
}

impl QueueProducer {
    /// The most bytes of one message, or of all messages in one call of
    /// [`send_all`](Self::send_all).
    pub const MAX_SEND_BYTES: usize = Batch::MAX_BYTES / 2;

    /// Starts the producer's task. The `rounds` of retention end with the producer.
    pub(super) fn start(
        epochs: Epochs,
        rules: Rules,
        rounds: Option<Rounds>,
        registry: &Arc<Registry>,
    ) -> Self {
        let (now_ns, interval_ns) = (monotonic_ns(), rules.interval.as_nanos() as u64);
        let passed_ns = match rules.is_in_group {
            true => Cadence::into_shared_interval_ns(&rules.anchor, now_ns, interval_ns),
            false => 0,
        };
        let cadence = Cadence::new(now_ns.saturating_sub(passed_ns), interval_ns);
        let state = Mutex::new(State {
            batcher: Batcher::new(
                Batch::new(rules.schema.as_ref()),
                cadence,
                rules.max_batch_bytes,
            ),
            outcome: Outcome::default(),
            opened_at: Duration::ZERO,
            waiting: Weak::new(),
            is_urgent: false,
            is_closed: false,
            closed: Batches::new(epochs.tip.version),
            reported: 0,
            abandoned: 0,
            freezes: Freezes::default(),
        });
        let (changed, has_room, outcome) = (Notify::new(), Notify::new(), SetOnce::new());
        let columns = rules
            .schema
            .iter()
            .flat_map(|schema| schema.arrow().fields());
        let row_bytes = columns.map(|column| 8 * leaves(column.data_type())).sum();
        let has_one_thread = Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread;
        let (line, yield_at_ns) = (Arc::default(), has_one_thread.then(AtomicU64::default));
        let shared = Arc::new(Shared {
            rules,
            added_columns: AddedColumns::new(epochs.tip),
            row_bytes,
            state,
            changed,
            line,
            has_room,
            yield_at_ns,
            outcome,
            epoch: EpochReport::default(),
        });
        let running = Running(shared.clone());
        tokio::spawn(async move {
            let outcome = running.0.run(epochs).await;
            if let Some(rounds) = rounds {
                rounds
                    .end(outcome.is_ok().then_some(&running.0.rules.patience))
                    .await;
            }
            running.0.end(outcome);
        });
        let (source, table) = (shared.clone(), shared.rules.lake.describe());
        Self(
            shared,
            registry.register(move |page| page.add_producer(&table, &source.metrics())),
        )
    }

    /// Takes a message, and returns before it is committed. It waits only if the store is several
    /// batches behind, and then callers take turns. Cancel safe: a call that is dropped sends
    /// nothing.
    ///
    /// For a table of rows, the message is a row as a JSON object. If it doesn't fit the
    /// [schema](Self::schema), the call fails with [`ErrorKind::Invalid`], and the producer goes
    /// on.
    pub async fn send(&self, data: impl AsRef<[u8]>) -> Result<Confirmation, Error> {
        self.0.cooperate().await;
        if let Some(confirmation) = self.0.try_add(None, data.as_ref()) {
            return Ok(confirmation);
        }
        Box::pin(self.send_all([(None, data.as_ref())])).await
    }

    /// Like [`send`](Self::send), with a key. A `key_shared` subscription delivers the messages of
    /// a key in order.
    pub async fn send_keyed(
        &self,
        key: &str,
        data: impl AsRef<[u8]>,
    ) -> Result<Confirmation, Error> {
        self.0.cooperate().await;
        if let Some(confirmation) = self.0.try_add(Some(key), data.as_ref()) {
            return Ok(confirmation);
        }
        Box::pin(self.send_all([(Some(key), data.as_ref())])).await
    }

    /// Like [`send`](Self::send) for several messages, each a pair of key and content. They are
    /// committed together or not at all.
    pub async fn send_all<'a, Messages>(&self, messages: Messages) -> Result<Confirmation, Error>
    where
        Messages: IntoIterator<Item = (Option<&'a str>, &'a [u8])> + Clone,
    {
        let shared = &self.0;
        let (mut count, mut bytes, mut key_bytes, mut has_keys) = (0, 0, 0, false);
        for (key, data) in messages.clone() {
            count += 1;
            bytes += data.len() + shared.row_bytes;
            key_bytes += key.map_or(0, str::len);
            has_keys |= key.is_some();
        }
        let has_rows = shared.rules.schema.is_some();
        if has_keys && has_rows {
            return Err(Error::invalid(
                "a row has its key in a column; send it without one".to_owned(),
            ));
        }
        if has_keys && !shared.rules.has_keys {
            return Err(Error::no_keys(&shared.rules.lake));
        }
        if has_rows {
            let push = move |rows: &mut RowBuilder| {
                rows::push_json(
                    rows,
                    count,
                    messages.clone().into_iter().map(|(_, json)| json),
                )
            };
            return self
                .admit_rows(
                    Size {
                        count,
                        bytes,
                        key_bytes,
                    },
                    push,
                )
                .await;
        }
        let push = |batch: &mut Batch| {
            messages
                .into_iter()
                .for_each(|(key, data)| batch.push_keyed(key, data));
            Ok(())
        };
        self.admit(
            Size {
                count,
                bytes,
                key_bytes,
            },
            push,
        )
        .await
    }

    /// Waits for room in the open batch, and has `push` add the messages. If that fails, it must
    /// have added none.
    async fn admit(
        &self,
        size: Size,
        push: impl FnOnce(&mut Batch) -> Result<(), Error>,
    ) -> Result<Confirmation, Error> {
        let shared = &self.0;
        check_size(size.bytes + size.key_bytes)?;
        shared.cooperate().await;
        if let Some(mut state) = shared.lock_with_room(size) {
            return state.add(size, push);
        }
        // Boxed, so that the future of each call is small and cheap to move.
        Box::pin(self.admit_in_turn(size, push)).await
    }

    /// Like `admit`, for a caller that may have to wait.
    async fn admit_in_turn(
        &self,
        size: Size,
        push: impl FnOnce(&mut Batch) -> Result<(), Error>,
    ) -> Result<Confirmation, Error> {
        let shared = &self.0;
        let mut turn = None;
        'waiting: loop {
            // This future gets every notification from its creation on.
            let has_room = shared.has_room.notified();
            'taking: {
                let mut state = shared.state.lock();
                if state.is_closed {
                    break 'waiting;
                }
                if turn.is_none() && state.has_line() {
                    break 'taking;
                }
                if shared.has_room_for(&mut state, size) {
                    return state.add(size, push);
                }
                state.is_urgent = true;
                state.waiting = turn.as_ref().map(Arc::downgrade).unwrap_or_default();
                shared.changed.notify_one();
            }
            match turn {
                None => turn = Some(Arc::new(shared.line.clone().lock_owned().await)),
                Some(_) => has_room.await,
            }
        }
        drop(turn);
        Err(self.failed().await)
    }

    /// Like [`send_all`](Self::send_all), but takes only as many messages from the front as fit a
    /// part of a batch. Returns how many it took: at least one, if there is any. Calling it until
    /// none is left keeps batches within their size limit, and so bounds the memory.
    pub async fn send_some<'a, Messages>(
        &self,
        messages: Messages,
    ) -> Result<(usize, Confirmation), Error>
    where
        Messages: Iterator<Item = (Option<&'a str>, &'a [u8])> + Clone,
    {
        let mut bytes = 0;
        let fit = messages
            .clone()
            .take(Cadence::MAX_BATCH_MESSAGES / PARTS)
            .take_while(|(key, data)| {
                bytes += data.len() + self.0.row_bytes + key.map_or(0, str::len);
                bytes <= self.0.rules.max_batch_bytes / PARTS
            });
        let count = fit.count().max(messages.clone().take(1).count());
        let first = messages.take(count);
        if self.schema().is_some() && first.clone().all(|(key, _)| key.is_none()) {
            return self.send_some_json(first).await;
        }
        Ok((count, self.send_all(first).await?))
    }

    /// Commits what was sent without waiting for the end of the interval, and returns once it is
    /// committed.
    ///
    /// A producer that [continues after an outage](super::ProducerBuilder::continue_after_outage)
    /// reports here the messages that have failed since a flush last did so. Tasks that share the
    /// producer learn of their own failures from their confirmations.
    pub async fn flush(&self) -> Result<(), Error> {
        let (last, sent, reported) = {
            let mut state = self.0.state.lock();
            state.is_urgent = !state.batcher.batch.is_empty();
            (state.last_outcome(), state.counts().sent, state.reported)
        };
        self.0.changed.notify_one();
        last.wait().await;
        let mut state = self.0.state.lock();
        if state.closed.committed_first >= sent {
            return Ok(());
        }
        if let Some(ended) = self.0.outcome.get().filter(|_| state.abandoned > 0) {
            return ended.clone();
        }
        state.reported = state.closed.failed;
        state.failures_after(reported)
    }

    /// Commits what was sent and the end of the stream, and checks that the log still has them.
    /// Takes no more messages. Fails if any message has failed, also one that a flush has reported.
    /// It also waits up to 30 s for a checkpoint or a round of retention that is due.
    pub async fn close(&self) -> Result<(), Error> {
        self.0.close();
        self.0.outcome.wait().await.clone()
    }

    /// Limits how long from now `close` waits for a checkpoint or a round of retention.
    #[doc(hidden)]
    pub fn end_upkeep_within(&self, time: Duration) {
        self.0.rules.patience.end_within(time);
    }

    /// Waits until the producer has failed or is closed, and returns the error that
    /// [`send`](Self::send) then returns.
    pub async fn failed(&self) -> Error {
        let outcome = self.0.outcome.wait().await.clone();
        outcome
            .err()
            .unwrap_or_else(|| Error::new(ErrorKind::Closed, "the producer is closed"))
    }

    /// How many messages, counted from the first, are known to be committed. The count stops at the
    /// first failed message.
    pub fn committed_messages(&self) -> u64 {
        self.0.state.lock().closed.committed_first
    }

    /// How many messages were taken and aren't known to be committed. This leaves out messages that
    /// the producer gave up to continue after an outage.
    pub fn pending_messages(&self) -> u64 {
        let state = self.0.state.lock();
        state.counts().pending + state.abandoned
    }

    /// This producer's metrics. Sends no request.
    pub fn metrics(&self) -> ProducerMetrics {
        self.0.metrics()
    }
}

impl Drop for QueueProducer {
    fn drop(&mut self) {
        if !self.0.close()
            && let pending @ 1.. = self.pending_messages()
        {
            tracing::warn!(
                "a producer was dropped with {pending} messages that aren't committed; close it first"
            );
        }
    }
}

impl Confirmation {
    /// Whether the message is known to be committed by now.
    pub fn is_committed(&self) -> bool {
        is_committed(&self.outcome) && self.earlier.iter().all(is_committed)
    }

    /// Waits like the confirmation itself, and returns the version of the table that has added the
    /// message. That is the `version` of its [`Position`](crate::Position).
    pub async fn version(&self) -> Result<u64, Error> {
        let version = self.outcome.wait().await;
        for outcome in &self.earlier {
            outcome.wait().await.clone()?;
        }
        version.clone()
    }

    /// Combines this confirmation with a `later` one. The result fails if either fails, and has the
    /// version of `later`. If a producer continues after an outage, the commit of a message says
    /// nothing about earlier ones.
    #[must_use]
    pub fn and(self, later: Self) -> Self {
        let mut earlier = self.earlier;
        earlier.extend([self.outcome].into_iter().chain(later.earlier));
        earlier.retain(|outcome| !is_committed(outcome) && !Arc::ptr_eq(outcome, &later.outcome));
        Self {
            outcome: later.outcome,
            earlier,
        }
    }
}

fn is_committed(outcome: &Outcome) -> bool {
    matches!(outcome.get(), Some(Ok(_)))
}

impl IntoFuture for Confirmation {
    type Output = Result<(), Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.version().await.map(drop) })
    }
}

impl State {
    /// Whether callers wait for room.
    #[inline]
    fn has_line(&self) -> bool {
        self.waiting.strong_count() > 0
    }

    /// Has `push` add messages of this size to the open batch.
    #[inline]
    fn add(
        &mut self,
        size: Size,
        push: impl FnOnce(&mut Batch) -> Result<(), Error>,
    ) -> Result<Confirmation, Error> {
        push(&mut self.batcher.batch)?;
        self.batcher.key_bytes += size.key_bytes;
        Ok(Confirmation {
            outcome: self.last_outcome(),
            earlier: Vec::new(),
        })
    }

    /// The outcome of the last pending message, or a success if none is pending.
    #[inline]
    fn last_outcome(&self) -> Outcome {
        if self.batcher.batch.is_empty() {
            self.closed.last_outcome()
        } else {
            self.outcome.clone()
        }
    }

    /// Whether the batch is to be closed. `is_held_up` says that an earlier batch is still too far
    /// from its commit.
    fn is_due(&mut self, is_held_up: bool) -> bool {
        !self.batcher.batch.is_empty()
            && (self.is_urgent || self.is_closed || self.batcher.is_due(monotonic_ns(), is_held_up))
    }

    fn close_batch(&mut self) {
        self.is_urgent = false;
        let (batch, now) = (self.batcher.close(), self.running_time());
        self.closed
            .push(batch, std::mem::take(&mut self.outcome), now);
    }

    /// The time on a clock that stands still while the process is frozen.
    fn running_time(&mut self) -> Duration {
        self.freezes.running_time(monotonic_ns())
    }

    /// Whether there is no message to commit, and none will come.
    fn is_done(&self) -> bool {
        self.is_closed && self.counts().pending == 0
    }

    fn counts(&self) -> MessageCounts {
        let Batches {
            committed, failed, ..
        } = self.closed;
        let pending = self.closed.pending() + self.batcher.batch.len() as u64;
        MessageCounts {
            sent: committed + pending + failed,
            committed,
            pending,
            failed,
        }
    }

    /// Fails if more than `reported` messages have failed.
    fn failures_after(&self, reported: u64) -> Result<(), Error> {
        match self.closed.failed.saturating_sub(reported) {
            0 => Ok(()),
            failed => self
                .closed
                .last_error
                .clone()
                .map_or(Ok(()), |error| Err(error.for_messages(failed))),
        }
    }
}

impl Shared {
    fn metrics(&self) -> ProducerMetrics {
        let counts = self.state.lock().counts();
        ProducerMetrics::new(&counts, self.rules.lake.store())
    }

    /// Adds one message of bytes, unless it has to wait or is refused. This fast path avoids the
    /// futures of `send_all`.
    #[inline]
    fn try_add(&self, key: Option<&str>, data: &[u8]) -> Option<Confirmation> {
        if self.rules.schema.is_some() || key.is_some() && !self.rules.has_keys {
            return None;
        }
        let size = Size {
            count: 1,
            bytes: data.len(),
            key_bytes: key.map_or(0, str::len),
        };
        check_size(size.bytes + size.key_bytes).ok()?;
        let push = |batch: &mut Batch| {
            batch.push_keyed(key, data);
            Ok(())
        };
        self.lock_with_room(size)?.add(size, push).ok()
    }

    /// Returns the locked state if messages of this size may be added at once.
    #[inline]
    fn lock_with_room(&self, size: Size) -> Option<MutexGuard<'_, State>> {
        let mut state = self.state.lock();
        (!state.is_closed && !state.has_line() && self.has_room_for(&mut state, size))
            .then_some(state)
    }

    /// Whether the open batch takes messages of this size. An empty batch takes any size, and its
    /// interval begins.
    #[inline]
    fn has_room_for(
        &self,
        state: &mut State,
        Size {
            count,
            bytes,
            key_bytes,
        }: Size,
    ) -> bool {
        if state.batcher.batch.is_empty() {
            state.batcher.cadence.start_interval(monotonic_ns());
            state.opened_at = state.running_time();
            self.changed.notify_one();
            return true;
        }
        state.batcher.fits(count, bytes, key_bytes)
    }

    /// Lets the producer's tasks run beside a sender that never waits.
    async fn cooperate(&self) {
        coop::consume_budget().await;
        // The budget counts calls, however long the sender computes between them.
        if let Some(yield_at_ns) = &self.yield_at_ns
            && monotonic_ns() >= yield_at_ns.load(Relaxed)
        {
            yield_now().await;
            yield_at_ns.store(monotonic_ns() + YIELD_INTERVAL_NS, Relaxed);
        }
    }

    /// Takes no more messages. Returns whether the producer was closed already.
    fn close(&self) -> bool {
        let was_closed = std::mem::replace(&mut self.state.lock().is_closed, true);
        self.changed.notify_one();
        was_closed
    }

    /// Takes no more messages, and fails those that are left.
    fn end(&self, outcome: Result<(), Error>) {
        let mut state = self.state.lock();
        state.is_closed = true;
        // Set the outcome before the confirmations, so that whoever sees one fail finds the
        // producer ended.
        let _ = self.outcome.set(outcome.clone());
        if let Err(error) = &outcome {
            if !state.batcher.batch.is_empty() {
                state.close_batch();
            }
            state.abandoned = state.closed.pending();
            state.closed.fail_until(Duration::MAX, error);
        }
        self.has_room.notify_waiters();
    }
}
