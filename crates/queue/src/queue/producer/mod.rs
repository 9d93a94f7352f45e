//! The producer of single messages. It commits messages in the order in which it accepted them, and
//! resolves each [`Confirmation`] once.
//!
//! Callers share one `Batcher` behind a lock, and add to its open batch. The producer's `task`
//! closes that batch when the `Cadence` says so, and appends it. While the task waits for the
//! store, the next batch fills. Once that batch is full, backpressure makes callers wait in line.
//! The bench's pacer uses a separate batcher, and hands over closed batches (`paced`).
//!
//! Bytes and rows take the same path. A producer looks for columns that others have added only
//! after it has refused a row (`added_columns`). It then closes its batch, so each data file has
//! one schema.
//!
//! A producer that continues after an outage first commits an end of stream for the failed epoch.
//! That commit fences the failed epoch, which can then commit nothing more.
//!
//! Encoding, uploading and committing are left to `produce`.

mod added_columns;
mod admission;
mod batches;
mod confirmation;
mod grouping;
mod paced;
mod rows;
mod state;
mod task;
mod unconfirmed;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use parking_lot::Mutex;
use s3mq_clock::Anchor;
use s3mq_rows::{RowBuilder, Schema};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{Notify, SetOnce};

use self::added_columns::AddedColumns;
use self::admission::Size;
pub use self::confirmation::Confirmation;
use self::paced::EpochReport;
pub use self::paced::PacedProducer;
use self::state::State;
pub(super) use self::task::Epochs;
pub use self::unconfirmed::Unconfirmed;
use super::prometheus::{Registration, Registry};
use super::{Error, ErrorKind, ProducerMetrics};
use crate::data::batch::Batch;
use crate::data::rows::leaves;
use crate::log::lake::Lake;
use crate::produce::patience::CloseDeadline;
use crate::retention::RetentionTask;

/// Sends messages, and commits them in the order in which it accepted them. Several tasks may share
/// one producer.
///
/// Call [`close`](QueueProducer::close) at the end. A producer that is dropped commits its
/// remaining messages in the background. Errors then go unnoticed, and messages are lost if the
/// runtime ends first.
///
/// After a failure of the store, every call returns that error, unless the producer [continues
/// after an outage](super::ProducerBuilder::continue_after_outage).
///
/// ```no_run
/// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
/// let producer = queue.producer().open().await?;
/// for number in 0..1000 {
///     producer.send(format!("order {number}")).await?;
/// }
/// producer.close().await?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct QueueProducer {
    shared: Arc<Shared>,
    /// Keeps the producer on the metrics page.
    _registration: Registration,
}

/// The numbers of messages that a producer has accepted, by their state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MessageCounts {
    /// The sum of the other three counts.
    pub sent: u64,
    pub committed: u64,
    pub pending: u64,
    pub failed: u64,
}

/// The settings of a producer, which are fixed once it is open.
#[derive(Debug)]
pub(super) struct Rules {
    pub patience: CloseDeadline,
    pub interval: Duration,
    /// Whether the user has turned group commit on.
    pub is_in_group: bool,
    pub max_batch_bytes: usize,
    pub has_keys: bool,
    /// The table's schema, if its messages are rows.
    pub schema: Option<Schema>,
    pub anchor: Anchor,
    /// The handle on the table. It is bound to the table's id, so it refuses any other table.
    pub lake: Lake,
    /// How long a batch waits during an outage before it fails; `None` if an outage ends the
    /// producer.
    pub message_timeout: Option<Duration>,
}

/// The state that senders share with the producer's task.
#[derive(Debug)]
struct Shared {
    rules: Rules,
    added_columns: AddedColumns,
    /// An estimate of the bytes that a row takes beyond the length of its JSON; 0 if messages are
    /// bytes. Null columns take memory too, although the JSON may leave them out.
    row_bytes: usize,
    state: Mutex<State>,
    /// Wakes the task.
    changed: Notify,
    /// Under backpressure, senders queue on this fair lock.
    turns: Arc<tokio::sync::Mutex<()>>,
    /// Wakes the first waiting sender when the open batch may have room again.
    has_room: Notify,
    /// When a sender has to yield next; `None` if the runtime has other threads.
    yield_at_ns: Option<AtomicU64>,
    /// How the task ended.
    outcome: SetOnce<Result<(), Error>>,
    epoch: EpochReport,
}

/// Estimates the memory of a row whose values are all null.
fn row_overhead_bytes(schema: &Schema) -> usize {
    let columns = schema.arrow().fields().iter();
    columns.map(|column| 8 * leaves(column.data_type())).sum()
}

#[inline]
pub(super) fn check_size(bytes: usize) -> Result<(), Error> {
    let limit = QueueProducer::MAX_SEND_BYTES;
    if bytes > limit {
        return Err(Error::invalid(format!(
            "{bytes} bytes are more than can be sent at once, {limit}"
        )));
    }
    Ok(())
}

/// Fails unless the table takes messages with keys.
pub(super) fn check_keys(lake: &Lake, has_rows: bool, has_key_column: bool) -> Result<(), Error> {
    if has_rows {
        return Err(Error::invalid(
            "a row has its key in a column; send it without one".to_owned(),
        ));
    }
    if !has_key_column {
        return Err(Error::no_keys(lake));
    }
    Ok(())
}

/// Ends the producer when its task ends, even if the task panics or its runtime shuts down.
/// Otherwise callers could add messages that nobody commits.
struct TaskGuard {
    shared: Arc<Shared>,
}

impl Drop for TaskGuard {
    fn drop(&mut self) {
        if !self.shared.outcome.initialized() {
            self.shared
                .abort("the producer has panicked, or its runtime has ended");
        }
    }
}

impl QueueProducer {
    /// The most bytes of one message, or of all messages in one call of
    /// [`send_all`](Self::send_all).
    pub const MAX_SEND_BYTES: usize = Batch::MAX_BYTES / 2;

    /// Starts the producer's task. `rounds` is the background retention, which stops with the
    /// producer.
    pub(super) fn start(
        epochs: Epochs,
        rules: Rules,
        rounds: Option<RetentionTask>,
        registry: &Arc<Registry>,
    ) -> Self {
        let state = State::new(&rules, &epochs);
        let row_bytes = rules.schema.as_ref().map_or(0, row_overhead_bytes);
        let has_one_thread = Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread;
        let shared = Arc::new(Shared {
            rules,
            added_columns: AddedColumns::new(epochs.tip),
            row_bytes,
            state: Mutex::new(state),
            changed: Notify::new(),
            turns: Arc::default(),
            has_room: Notify::new(),
            yield_at_ns: has_one_thread.then(AtomicU64::default),
            outcome: SetOnce::new(),
            epoch: EpochReport::default(),
        });

        let guard = TaskGuard {
            shared: shared.clone(),
        };
        s3mq_seam::spawn(async move {
            let outcome = guard.shared.run(epochs).await;
            if let Some(rounds) = rounds {
                // A producer that has failed doesn't wait for retention to finish.
                let patience = outcome.is_ok().then_some(&guard.shared.rules.patience);
                rounds.end(patience).await;
            }
            guard.shared.end(outcome);
        });

        let source = shared.clone();
        let table = shared.rules.lake.describe();
        let registration =
            registry.register(move |page| page.add_producer(&table, &source.metrics()));
        Self {
            shared,
            _registration: registration,
        }
    }

    /// Buffers a message, and returns before it is committed. If the store is several batches
    /// behind, backpressure makes callers wait in line. Cancel safe: a call that is dropped sends
    /// nothing.
    ///
    /// For a table of rows, the message is a row as a JSON object. If it doesn't fit the
    /// [schema](Self::schema), the call fails with [`ErrorKind::Invalid`], and the producer goes
    /// on.
    ///
    /// ```no_run
    /// # async fn f(producer: s3mq_queue::QueueProducer) -> Result<(), s3mq_queue::Error> {
    /// let confirmation = producer.send("paid").await?; // The producer has taken the message.
    /// confirmation.await?; // The message is committed.
    /// # Ok(()) }
    /// ```
    pub async fn send(&self, data: impl AsRef<[u8]>) -> Result<Confirmation, Error> {
        self.shared.cooperate().await;
        if let Some(confirmation) = self.shared.try_add(None, data.as_ref()) {
            return Ok(confirmation);
        }
        Box::pin(self.send_all([(None, data.as_ref())])).await
    }

    /// Like [`send`](Self::send), with a key. A `key_shared` subscription delivers the messages of
    /// a key in order.
    ///
    /// ```no_run
    /// # async fn f(producer: s3mq_queue::QueueProducer) -> Result<(), s3mq_queue::Error> {
    /// producer.send_keyed("ann", "ordered").await?;
    /// producer.send_keyed("ann", "paid").await?;
    /// # Ok(()) }
    /// ```
    pub async fn send_keyed(
        &self,
        key: &str,
        data: impl AsRef<[u8]>,
    ) -> Result<Confirmation, Error> {
        self.shared.cooperate().await;
        if let Some(confirmation) = self.shared.try_add(Some(key), data.as_ref()) {
            return Ok(confirmation);
        }
        Box::pin(self.send_all([(Some(key), data.as_ref())])).await
    }

    /// Like [`send`](Self::send) for several messages, each a pair of key and content. They are
    /// committed together or not at all.
    ///
    /// ```no_run
    /// # async fn f(producer: s3mq_queue::QueueProducer) -> Result<(), s3mq_queue::Error> {
    /// let transfer = [(Some("ann"), "-5".as_bytes()), (Some("bob"), "+5".as_bytes())];
    /// producer.send_all(transfer).await?;
    /// # Ok(()) }
    /// ```
    pub async fn send_all<'a, Messages>(&self, messages: Messages) -> Result<Confirmation, Error>
    where
        Messages: IntoIterator<Item = (Option<&'a str>, &'a [u8])> + Clone,
    {
        let shared = &self.shared;
        let mut size = Size::default();
        let mut has_keys = false;
        for (key, data) in messages.clone() {
            size.count += 1;
            size.bytes += data.len() + shared.row_bytes;
            size.key_bytes += key.map_or(0, str::len);
            has_keys |= key.is_some();
        }

        let has_rows = shared.rules.schema.is_some();
        if has_keys {
            check_keys(&shared.rules.lake, has_rows, shared.rules.has_keys)?;
        }

        if has_rows {
            let push = move |rows: &mut RowBuilder| {
                let lines = messages.clone().into_iter().map(|(_, json)| json);
                rows::push_json(rows, size.count, lines)
            };
            return self.admit_rows(size, push).await;
        }
        let push = |batch: &mut Batch| {
            for (key, data) in messages {
                batch.push_keyed(key, data);
            }
            Ok(())
        };
        self.admit(size, push).await
    }

    /// Like [`send_all`](Self::send_all), but takes only the first messages, up to a fraction of a
    /// batch's size. Returns how many it took, which is at least one unless there are none. Call it
    /// until no message is left. That keeps batches within their size limit, and so bounds the
    /// memory.
    ///
    /// ```no_run
    /// # async fn f(producer: s3mq_queue::QueueProducer) -> Result<(), s3mq_queue::Error> {
    /// let lines = vec!["paid"; 1_000_000];
    /// let mut rest = lines.as_slice();
    /// while !rest.is_empty() {
    ///     let messages = rest.iter().map(|line| (None, line.as_bytes()));
    ///     let (count, _confirmation) = producer.send_some(messages).await?;
    ///     rest = &rest[count..];
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn send_some<'a, Messages>(
        &self,
        messages: Messages,
    ) -> Result<(usize, Confirmation), Error>
    where
        Messages: Iterator<Item = (Option<&'a str>, &'a [u8])> + Clone,
    {
        let count = self.shared.count_for_part(messages.clone());
        let first = messages.take(count);
        if self.schema().is_some() && first.clone().all(|(key, _)| key.is_none()) {
            return self.send_some_json(first).await;
        }
        Ok((count, self.send_all(first).await?))
    }

    /// Commits all sent messages without waiting for the end of the commit interval. Returns once
    /// they are committed.
    ///
    /// If the producer [continues after an outage](super::ProducerBuilder::continue_after_outage),
    /// this call returns an error for the failed messages that no earlier flush has reported. Tasks
    /// that share the producer learn of their own failures from their confirmations.
    ///
    /// ```no_run
    /// # async fn f(producer: s3mq_queue::QueueProducer) -> Result<(), s3mq_queue::Error> {
    /// producer.send("ordered").await?;
    /// producer.send("paid").await?;
    /// producer.flush().await?; // Both messages are committed.
    /// # Ok(()) }
    /// ```
    pub async fn flush(&self) -> Result<(), Error> {
        let (last, sent, reported) = {
            let mut state = self.shared.state.lock();
            state.is_urgent = !state.batcher.batch.is_empty();
            state.hurry();
            (state.last_outcome(), state.counts().sent, state.reported)
        };
        self.shared.changed.notify_one();
        last.wait().await;

        let mut state = self.shared.state.lock();
        if state.closed.committed_first >= sent {
            return Ok(());
        }
        if let Some(ended) = self.shared.outcome.get()
            && state.abandoned > 0
        {
            return state.with_doubt(ended);
        }
        state.reported = state.closed.failed;
        state.failures_after(reported)
    }

    /// Stops taking messages, commits the remaining messages and the end of the stream, and checks
    /// that the log still has the commits. Fails if any message has failed, even if a flush has
    /// already reported that. The call also waits up to 30 s for a checkpoint or a round of
    /// retention that is due.
    ///
    /// ```no_run
    /// # async fn f(producer: s3mq_queue::QueueProducer) -> Result<(), s3mq_queue::Error> {
    /// if let Err(error) = producer.close().await {
    ///     eprintln!("stopped after {} messages: {error}", producer.committed_messages());
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn close(&self) -> Result<(), Error> {
        self.shared.close();
        let outcome = self.shared.outcome.wait().await;
        self.shared.state.lock().with_doubt(outcome)
    }

    /// Sets a deadline, `time` from now, after which `close` stops waiting for a checkpoint or a
    /// round of retention.
    #[doc(hidden)]
    pub fn end_upkeep_within(&self, time: Duration) {
        self.shared.rules.patience.end_within(time);
    }

    /// Waits until the producer has failed or is closed, and returns the error that
    /// [`send`](Self::send) then returns.
    pub async fn failed(&self) -> Error {
        match self.shared.outcome.wait().await {
            Ok(()) => Error::new(ErrorKind::Closed, "the producer is closed"),
            Err(error) => error.clone().with_doubt(false),
        }
    }

    /// How many messages, counted from the first, are known to be committed. The count stops at the
    /// first failed message.
    pub fn committed_messages(&self) -> u64 {
        self.shared.state.lock().closed.committed_first
    }

    /// How many accepted messages aren't known to be committed. If the producer continues after an
    /// outage, the messages that failed in the outage aren't counted.
    pub fn pending_messages(&self) -> u64 {
        let state = self.shared.state.lock();
        state.counts().pending + state.abandoned
    }

    /// This producer's metrics. Sends no request.
    pub fn metrics(&self) -> ProducerMetrics {
        self.shared.metrics()
    }
}

impl Drop for QueueProducer {
    fn drop(&mut self) {
        let was_closed = self.shared.close();
        if was_closed {
            return;
        }
        let pending = self.pending_messages();
        if pending > 0 {
            tracing::warn!(
                "a producer was dropped with {pending} messages that aren't committed; close it \
                 first"
            );
        }
    }
}

impl Shared {
    fn metrics(&self) -> ProducerMetrics {
        let state = self.state.lock();
        let counts = state.counts();
        let group_commit = match &state.grouping {
            Some(grouping) => grouping.membership.is_member(),
            None => self.rules.is_in_group,
        };
        drop(state);
        ProducerMetrics::new(&counts, group_commit, self.rules.lake.store())
    }

    /// Stops accepting messages. Returns whether the producer was closed already.
    fn close(&self) -> bool {
        let was_closed = self.state.lock().close();
        self.changed.notify_one();
        was_closed
    }

    /// Fails all pending messages without waiting for the pipeline, which may still commit any
    /// batch that it has.
    fn abort(&self, reason: &str) {
        self.state.lock().closed.offered_until = Arc::new(AtomicU64::new(u64::MAX));
        self.end(Err(Error::new(ErrorKind::Closed, reason)));
    }

    /// Stops accepting messages, and records the task's outcome. If the outcome is an error, all
    /// pending messages fail with it.
    fn end(&self, outcome: Result<(), Error>) {
        let mut state = self.state.lock();
        state.is_closed = true;
        // Set the producer's outcome first. A caller that sees its confirmation fail must find that
        // the producer has ended.
        let _ = self.outcome.set(outcome.clone());
        if let Err(error) = &outcome {
            if !state.batcher.batch.is_empty() {
                state.close_batch();
            }
            let batches: Vec<_> = state.closed.unconfirmed().collect();
            state.abandoned_batches.extend(batches);
            state.abandoned += state.closed.pending();
            state.closed.fail_until(Duration::MAX, error);
        }
        self.has_room.notify_waiters();
    }
}
