//! The consumer without a subscription.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use futures::FutureExt;
use parking_lot::Mutex;

use super::metrics::warn_if_no_table;
use super::prometheus::Registration;
use super::{ConsumerMetrics, Error, Message, MessageBatch, Queue, check_duration, resolve};
use crate::consume::consumer::Consumer;
use crate::consume::discovery::Poll;
use crate::consume::options::ConsumerOptions;
use crate::consume::received::{Received, ReceivedBatch};
use crate::consume::start_at::StartAt;
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::subscription::{ConsumerProgress, DeliveryStats, TimedWait, WaitReason};
use crate::table::open::open_if_there;
use crate::table::reading::Reading;

/// The options of a [`QueueConsumer`].
///
/// ```no_run
/// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
/// use s3mq_queue::StartAt;
///
/// let consumer = queue.consumer().start(StartAt::Latest).open().await?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct ConsumerBuilder {
    pub(super) queue: Queue,
    pub(super) start: StartAt,
    pub(super) options: ConsumerOptions,
    pub(super) warns_of_missing_table: bool,
}

impl ConsumerBuilder {
    pub(super) fn new(queue: Queue) -> Self {
        Self {
            queue,
            start: StartAt::default(),
            options: ConsumerOptions {
                with_keys: true,
                with_earlier_ends: false,
                reading: Reading::WHOLE,
                ..ConsumerOptions::default()
            },
            warns_of_missing_table: true,
        }
    }

    /// The position to start reading at; the oldest message by default. If a start time lies before
    /// the oldest message, a warning is logged.
    pub fn start(mut self, start: StartAt) -> Self {
        self.options.from_snapshot = start == StartAt::Snapshot;
        Self { start, ..self }
    }

    /// The producers' commit interval; 1 s by default. It sets how often the log is polled until
    /// the consumer can predict the commits.
    pub fn commit_interval(mut self, interval: Duration) -> Self {
        // Without this minimum, a commit interval of zero would make the consumer poll an idle log
        // every millisecond.
        self.options.poll = Poll::Adaptive {
            expected: interval.max(Duration::from_millis(10)),
        };
        self
    }

    /// Polls the log at this fixed interval, instead of when a commit is due or notified.
    pub fn poll_interval(mut self, interval: Duration) -> Self {
        self.options.poll = Poll::Fixed { interval };
        self
    }

    /// The limit on the bytes of prefetched data files. By default it starts at 64 MiB, and grows
    /// up to 224 MiB as long as that raises the throughput.
    ///
    /// A Parquet page is always in memory as a whole. So a limit below the size of a producer's
    /// batch, which is up to 8 MiB by default, can be exceeded by that batch.
    pub fn max_inflight_bytes(mut self, bytes: usize) -> Self {
        self.options.widens = false;
        self.initial_inflight_bytes(bytes)
    }

    /// Sets the initial limit on bytes in flight, instead of 64 MiB. The limit may still grow.
    #[doc(hidden)]
    pub fn initial_inflight_bytes(mut self, bytes: usize) -> Self {
        self.options.max_inflight_bytes = bytes.max(1);
        self
    }

    /// Names the column that holds each row's key, for a table that has no key column set. The
    /// column must not be a struct, an array or a map.
    pub fn key(mut self, column: &str) -> Self {
        self.options.reading.key = Some(column.to_owned());
        self
    }

    /// Whether a table with a column `data` delivers whole rows, or only the values of that column
    /// without its nulls. By default, it delivers rows if another writer has created it with
    /// further columns.
    pub fn rows(mut self, rows: bool) -> Self {
        self.options.reading.choose_rows(rows);
        self
    }

    /// Reads past a version in which another writer removed rows, instead of failing. The rows that
    /// the version adds are delivered, so rewritten rows come again.
    pub fn ignore_removes(mut self, ignore_removes: bool) -> Self {
        self.options.ignore_removes = ignore_removes;
        self
    }

    /// Skips a version in which another writer deleted, updated or restored rows, instead of
    /// failing. No row is then delivered twice. New rows of such a version are skipped too, so each
    /// skipped version is logged as a warning. This option overrides
    /// [`ignore_removes`](Self::ignore_removes).
    pub fn skip_change_commits(mut self, skip: bool) -> Self {
        self.options.skip_change_commits = skip;
        self
    }

    /// Whether keys are read. The `s3mq` command turns this off to save time if it doesn't print
    /// keys.
    #[doc(hidden)]
    pub fn keys(mut self, keys: bool) -> Self {
        self.options.with_keys = keys;
        self
    }

    /// Validates and returns the options. The caller still has to resolve the start position.
    pub(super) fn checked(&self) -> Result<ConsumerOptions, Error> {
        let (name, interval) = match self.options.poll {
            Poll::Adaptive { expected } => ("commit_interval", expected),
            Poll::Fixed { interval } => ("poll_interval", interval),
        };
        check_duration(name, interval, Duration::from_millis(1))?;
        Ok(self.options.clone())
    }

    /// Like [`Self::checked`], with the start position in the log of `lake`.
    pub(super) async fn resolved(&self, lake: &Lake) -> Result<ConsumerOptions, Error> {
        let mut options = self.checked()?;
        options.start = resolve(self.start, lake).await?;
        Ok(options)
    }

    /// Opens the consumer. If there is no table yet, receiving logs a warning and waits for one.
    pub async fn open(self) -> Result<QueueConsumer, Error> {
        let lake = self.queue.lake.bound_to_one_table();
        let options = self.resolved(&lake).await?;
        let consumer = Consumer::open(&lake, options).await?;
        if let Some(file) = consumer.rewritten() {
            file.warn(&lake);
        }
        let table = lake.describe();
        let progress = Mutex::new(ConsumerProgress::new());
        let control = ConsumerControl(Arc::new(Counters {
            lake,
            progress,
            delivered: 0.into(),
            permits: 0.into(),
        }));
        let source = control.clone();
        Ok(QueueConsumer {
            consumer,
            control,
            _registration: self
                .queue
                .registry
                .register(move |page| page.add_consumer(&table, &source.metrics())),
            warns_of_missing_table: self.warns_of_missing_table,
            current: None,
            last_version: u64::MAX,
            has_retractions: false,
            failure: None,
        })
    }
}

/// Receives all messages of a queue, in the order of their commits. All of its calls are cancel
/// safe.
///
/// After an error of the kind [`ErrorKind::Lost`](crate::ErrorKind::Lost) the consumer goes on.
/// Any other error is returned by all later calls.
///
/// ```no_run
/// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
/// let mut consumer = queue.consumer().open().await?;
/// for _ in 0..10 {
///     let message = consumer.receive().await?;
///     println!("{}", String::from_utf8_lossy(message.data()));
/// }
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct QueueConsumer {
    pub(super) consumer: Consumer,
    control: ConsumerControl,
    _registration: Registration,
    /// Whether the next wait warns of a missing table. Only the first one does.
    warns_of_missing_table: bool,
    current: Option<CurrentBatch>,
    /// The consumer ends after this version; `u64::MAX` if it never ends.
    last_version: u64,
    has_retractions: bool,
    /// The error that has ended the consumer, which all later calls return.
    failure: Option<Error>,
}

/// The batch whose messages are being handed to the program.
#[derive(Debug)]
struct CurrentBatch {
    batch: Arc<ReceivedBatch>,
    /// The index of the next message.
    next: usize,
}

impl QueueConsumer {
    /// Waits for the next message.
    ///
    /// ```no_run
    /// # async fn f(mut consumer: s3mq_queue::QueueConsumer) -> Result<(), s3mq_queue::Error> {
    /// let message = consumer.receive().await?;
    /// # Ok(()) }
    /// ```
    pub async fn receive(&mut self) -> Result<Message, Error> {
        if let Some(message) = self.try_receive() {
            return Ok(message);
        }
        // Boxed, so that the future of each call is small and cheap to move.
        Box::pin(self.receive_batch(1))
            .await
            .map(MessageBatch::into_only)
    }

    /// Like [`receive`](Self::receive), but returns `None` if no message came in this time.
    ///
    /// ```no_run
    /// # async fn f(mut consumer: s3mq_queue::QueueConsumer) -> Result<(), s3mq_queue::Error> {
    /// use std::time::Duration;
    ///
    /// while let Some(message) = consumer.receive_timeout(Duration::from_secs(5)).await? {
    ///     println!("{} bytes", message.data().len());
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn receive_timeout(&mut self, timeout: Duration) -> Result<Option<Message>, Error> {
        if let Some(message) = self.try_receive() {
            return Ok(Some(message));
        }
        match Box::pin(tokio::time::timeout(timeout, self.receive())).await {
            Ok(received) => received.map(Some),
            Err(_elapsed) => Ok(None),
        }
    }

    /// Returns the next message if it was already fetched. The Python package uses this call, which
    /// needs no runtime and fetches nothing.
    #[doc(hidden)]
    pub fn try_receive(&mut self) -> Option<Message> {
        let current = self.current.as_mut()?;
        let index = current.next;
        if index >= current.batch.len() {
            return None;
        }
        self.control.0.add_delivered(1);
        current.next += 1;
        Some(Message::read(&current.batch, index))
    }

    /// Waits for messages, and returns up to `max` consecutive messages of one data file.
    ///
    /// ```no_run
    /// # async fn f(mut consumer: s3mq_queue::QueueConsumer) -> Result<(), s3mq_queue::Error> {
    /// let batch = consumer.receive_batch(1000).await?;
    /// for data in batch.data() {
    ///     println!("{} bytes", data.len());
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn receive_batch(&mut self, max: usize) -> Result<MessageBatch, Error> {
        loop {
            if let Some(failure) = &self.failure {
                return Err(failure.clone());
            }
            // An exhausted batch is dropped here, so that it stops counting towards the prefetch
            // limits.
            if let Some(CurrentBatch { batch, next }) = self.current.take()
                && next < batch.len()
            {
                let end = batch.len().min(next.saturating_add(max.max(1)));
                let messages = MessageBatch::read(batch.clone(), next..end);
                self.current = Some(CurrentBatch { batch, next: end });
                self.control.0.add_delivered(end - next);
                return Ok(messages);
            }

            match self.next(max).await {
                Ok(Some(Received::Batch(batch))) if batch.version <= self.last_version => {
                    self.control.0.progress.lock().note_batch(&batch);
                    self.has_retractions |= batch.retractions > 0;
                    self.current = Some(CurrentBatch {
                        batch: Arc::new(batch),
                        next: 0,
                    });
                }
                Ok(Some(Received::Lost(file))) if file.version <= self.last_version => {
                    return Err(Error::lost_file(&file));
                }
                Ok(Some(Received::End(_))) => {}
                Ok(_) => self.failure = Some(Error::last_version_received()),
                Err(error) => self.failure = Some(error.into()),
            }
        }
    }

    /// Waits for the table's next item, and records the reason for the wait in the metrics.
    pub(super) async fn next(&mut self, max: usize) -> Result<Option<Received>, CoreError> {
        let Counters {
            lake,
            progress,
            permits,
            ..
        } = &*self.control.0;
        permits.store(max.max(1), Relaxed);

        let must_wait = self.consumer.find_next().now_or_never().is_none();
        if must_wait {
            if std::mem::take(&mut self.warns_of_missing_table) {
                warn_if_no_table(lake);
            }
            // Without a subscription, `Acknowledgements` means that the batches which the program
            // still holds have used up the in-flight limits.
            let reason = if self.consumer.is_full() {
                WaitReason::Acknowledgements
            } else {
                WaitReason::Data
            };
            let _wait = TimedWait::new(progress, reason);
            if self.consumer.catch_up().await {
                progress.lock().note_caught_up();
            }
            self.consumer.find_next().await;
        }

        let _wait = self
            .consumer
            .is_fetching()
            .then(|| TimedWait::new(progress, WaitReason::Reads));
        self.consumer.next_or_nothing().await
    }

    /// Makes receiving end after the messages that are committed now. It then fails with
    /// [`ErrorKind::Closed`](crate::ErrorKind::Closed).
    ///
    /// ```no_run
    /// # async fn f(mut consumer: s3mq_queue::QueueConsumer) -> Result<(), s3mq_queue::Error> {
    /// use s3mq_queue::ErrorKind;
    ///
    /// consumer.end_at_latest().await?;
    /// loop {
    ///     match consumer.receive().await {
    ///         Ok(message) => println!("{} bytes", message.data().len()),
    ///         Err(error) if error.kind() == ErrorKind::Closed => break,
    ///         Err(error) => return Err(error),
    ///     }
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn end_at_latest(&mut self) -> Result<(), Error> {
        match open_if_there(&self.control.0.lake).await? {
            Some(table) => self.end_after(table.version),
            None => {
                self.failure
                    .get_or_insert_with(Error::last_version_received);
            }
        }
        Ok(())
    }

    /// The id of the table that this consumer reads; `None` until there is a table. Save it with
    /// any position, since a new table may reuse the path.
    pub fn table_id(&self) -> Option<&str> {
        self.control.0.lake.table_id()
    }

    /// The latest version when the consumer was opened; `None` if there was no table.
    pub fn latest_version(&self) -> Option<u64> {
        self.consumer.latest()
    }

    /// This consumer's metrics. Sends no request.
    pub fn metrics(&self) -> ConsumerMetrics {
        self.control.metrics()
    }

    /// Returns a handle through which other tasks can read the metrics while the consumer waits for
    /// a message.
    pub fn control(&self) -> ConsumerControl {
        self.control.clone()
    }
}

/// A handle through which other tasks can use a [`QueueConsumer`] while it is receiving. Cheap to
/// clone.
///
/// ```no_run
/// # async fn f(mut consumer: s3mq_queue::QueueConsumer) -> Result<(), s3mq_queue::Error> {
/// let control = consumer.control();
/// tokio::spawn(async move { println!("lag: {:?}", control.metrics().lag) });
/// let message = consumer.receive().await?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct ConsumerControl(Arc<Counters>);

#[derive(Debug)]
struct Counters {
    lake: Lake,
    progress: Mutex<ConsumerProgress>,
    delivered: AtomicU64,
    /// How many messages the last call asked for.
    permits: AtomicUsize,
}

impl Counters {
    /// Adds to the count of delivered messages. A load and a store suffice, since the consumer is
    /// the only writer.
    fn add_delivered(&self, messages: usize) {
        let delivered = self.delivered.load(Relaxed) + messages as u64;
        self.delivered.store(delivered, Relaxed);
    }
}

impl ConsumerControl {
    /// See [`QueueConsumer::metrics`].
    pub fn metrics(&self) -> ConsumerMetrics {
        let Counters {
            lake,
            progress,
            delivered,
            permits,
        } = &*self.0;
        let progress = progress.lock();
        let permits = if progress.waiting_for().is_some() {
            permits.load(Relaxed)
        } else {
            0
        };
        let deliveries = DeliveryStats {
            delivered: delivered.load(Relaxed),
            permits,
            ..DeliveryStats::default()
        };
        ConsumerMetrics::new(&progress.activity, &deliveries, &progress, lake)
    }
}

/// Calls for `s3mq receive`.
#[doc(hidden)]
impl QueueConsumer {
    pub fn first_version(&self) -> u64 {
        self.consumer.first_version()
    }

    /// The versions that the log no longer has, before its earliest remaining version.
    pub fn missing_history(&self) -> Option<RangeInclusive<u64>> {
        self.consumer.missing_history()
    }

    /// Makes receiving fail with [`ErrorKind::Closed`](crate::ErrorKind::Closed) once this version
    /// is delivered. The version must exist.
    pub fn end_after(&mut self, version: u64) {
        self.last_version = version;
        self.consumer.ask();
    }

    /// Whether rows with `diff < 0` were left out so far.
    pub fn has_retractions(&self) -> bool {
        self.has_retractions
    }
}
