//! The consumer of a subscription.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::metrics::warn_if_no_table;
use super::prometheus::{Page, Registration, Registry, SubscriptionFigures};
use super::{
    ConsumerBuilder, ConsumerMetrics, Error, Message, MessageBatch, Queue, check_duration, name_of,
};
use crate::consume::options::ConsumerOptions;
use crate::consume::position::Position;
use crate::consume::received::Received;
use crate::consume::start_at::StartAt;
use crate::error::CoreError;
use crate::lease::Lease;
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::storage::Needs;
use crate::subscription::{
    Activity, CloseReason, Delivery, StoredSubscription, Subscription, SubscriptionHandle,
    SubscriptionMonitor, SubscriptionOptions, SubscriptionStats, SubscriptionType,
};

/// How many messages are buffered at a time for a caller that receives them one by one.
const AHEAD: usize = 64;
/// How often the backlog is counted for Prometheus.
const BACKLOG_INTERVAL: Duration = Duration::from_secs(5);

/// The options of a [`QueueSubscription`].
///
/// ```no_run
/// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
/// use std::time::Duration;
/// use s3mq_queue::SubscriptionType;
///
/// let billing = queue
///     .subscription("billing")
///     .subscription_type(SubscriptionType::KeyShared)
///     .max_backoff(Duration::from_secs(60))
///     .max_redeliveries(10)
///     .open()
///     .await?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct SubscriptionBuilder {
    name: String,
    pub(super) reading: ConsumerBuilder,
    subscription_type: Option<SubscriptionType>,
    needs_table: bool,
    pub(super) options: SubscriptionOptions,
}

impl SubscriptionBuilder {
    pub(super) fn new(queue: Queue, name: &str) -> Self {
        let reading = ConsumerBuilder::new(queue);
        let options = SubscriptionOptions::default();
        Self {
            name: name.to_owned(),
            reading,
            subscription_type: None,
            needs_table: false,
            options,
        }
    }

    /// How the subscription's messages are divided among its consumers; this can't be changed
    /// later. By default, an existing subscription keeps its type, and a new subscription is
    /// `Exclusive`.
    pub fn subscription_type(self, subscription_type: SubscriptionType) -> Self {
        Self {
            subscription_type: Some(subscription_type),
            ..self
        }
    }

    /// The start position of a new subscription; the oldest message by default. An existing
    /// subscription resumes where it stopped. To move it, use [`Queue::seek`].
    pub fn start(self, start: StartAt) -> Self {
        Self {
            reading: self.reading.start(start),
            ..self
        }
    }

    /// The delay before a refused message is redelivered; 1 s by default.
    ///
    /// Later messages of the same key wait until the refused one is acknowledged or a dead letter,
    /// except with `Shared`. Messages that the program has already received can't be held back.
    pub fn nack_delay(mut self, delay: Duration) -> Self {
        self.options.nack_delay = delay;
        self
    }

    /// Turns on exponential backoff: the [`nack_delay`](Self::nack_delay) doubles with each
    /// delivery of a message, up to `longest`. By default the delay is constant.
    pub fn max_backoff(mut self, longest: Duration) -> Self {
        self.options.max_backoff = Some(longest);
        self
    }

    /// Delivers a message again if it isn't acknowledged within this time. By default such a
    /// message is delivered again only when another consumer takes over. After a timeout, later
    /// messages of the same key wait as they do for a refused message.
    pub fn ack_timeout(mut self, timeout: Duration) -> Self {
        self.options.ack_timeout = Some(timeout);
        self
    }

    /// How often a message is redelivered before it moves to [`Queue::dead_letters`]; unlimited by
    /// default. With a limit, messages that fail together are redelivered in ever smaller batches,
    /// and singly on their last attempt. A message that crashes its consumers can take four crashes
    /// to become a dead letter, even with a lower limit.
    pub fn max_redeliveries(mut self, redeliveries: u32) -> Self {
        self.options.max_redeliveries = Some(redeliveries);
        self
    }

    /// The longest time between two saves of acknowledgements; 1 s by default, and never more than
    /// a third of the lease.
    pub fn ack_interval(mut self, interval: Duration) -> Self {
        self.options.ack_interval = interval;
        self
    }

    /// How long the messages of a crashed or frozen consumer stay reserved for it; 100 ms at least.
    /// By default, that is a tenth of the time since the consumer's last message, from 3 s to 45 s.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.options.lease = lease;
        self.options.longest_lease = lease;
        self
    }

    /// See [`ConsumerBuilder::commit_interval`].
    pub fn commit_interval(self, interval: Duration) -> Self {
        Self {
            reading: self.reading.commit_interval(interval),
            ..self
        }
    }

    /// See [`ConsumerBuilder::poll_interval`].
    pub fn poll_interval(self, interval: Duration) -> Self {
        Self {
            reading: self.reading.poll_interval(interval),
            ..self
        }
    }

    /// See [`ConsumerBuilder::max_inflight_bytes`]. A data file counts until each of its messages
    /// is acknowledged or refused. Copies of refused messages have a separate limit of the same
    /// size.
    pub fn max_inflight_bytes(self, bytes: usize) -> Self {
        Self {
            reading: self.reading.max_inflight_bytes(bytes),
            ..self
        }
    }

    #[doc(hidden)]
    pub fn initial_inflight_bytes(self, bytes: usize) -> Self {
        Self {
            reading: self.reading.initial_inflight_bytes(bytes),
            ..self
        }
    }

    /// See [`ConsumerBuilder::key`]. The subscription stores its key column, and refuses consumers
    /// that name a different column. `KeyShared` needs this option if a table of rows has no key
    /// column set.
    pub fn key(self, column: &str) -> Self {
        Self {
            reading: self.reading.key(column),
            ..self
        }
    }

    /// See [`ConsumerBuilder::rows`]. This option changes how positions are numbered, so a
    /// subscription keeps the value that it was created with.
    pub fn rows(self, rows: bool) -> Self {
        Self {
            reading: self.reading.rows(rows),
            ..self
        }
    }

    /// See [`ConsumerBuilder::ignore_removes`].
    pub fn ignore_removes(self, ignore_removes: bool) -> Self {
        Self {
            reading: self.reading.ignore_removes(ignore_removes),
            ..self
        }
    }

    /// See [`ConsumerBuilder::skip_change_commits`]. Set this option on each consumer of the
    /// subscription. A skipped version counts as acknowledged.
    pub fn skip_change_commits(self, skip: bool) -> Self {
        Self {
            reading: self.reading.skip_change_commits(skip),
            ..self
        }
    }

    /// See [`ConsumerBuilder::keys`].
    #[doc(hidden)]
    pub fn keys(self, keys: bool) -> Self {
        Self {
            reading: self.reading.keys(keys),
            ..self
        }
    }

    /// Opens the consumer, and creates the subscription if it doesn't exist. If there is already a
    /// consumer, `Exclusive` fails with [`ErrorKind::InUse`](crate::ErrorKind::InUse), `Failover`
    /// waits here until that consumer ends, and the other types share the messages with it.
    pub async fn open(self) -> Result<QueueSubscription, Error> {
        self.open_or_stand_by(|| {}).await
    }

    /// Like [`open`](Self::open). A `Failover` consumer calls `on_standby` each time it finds that
    /// another consumer holds the lease.
    #[doc(hidden)]
    pub async fn open_or_stand_by(
        self,
        on_standby: impl Fn() + Sync,
    ) -> Result<QueueSubscription, Error> {
        let name = name_of(&self.name)?;
        let consumer = self.reading.checked()?;
        self.check_durations()?;

        let lake = self.reading.queue.lake.bound_to_one_table();
        let subscription = self.subscribe(&lake, &name, consumer, &on_standby).await?;

        let monitor = Arc::new(SubscriptionMonitor::new(&lake, name).into());
        let control = SubscriptionControl {
            handle: subscription.handle(),
            monitor,
            backlog: Arc::default(),
        };
        if self.reading.warns_of_missing_table {
            warn_if_no_table(&lake);
        }
        let registry = &self.reading.queue.registry;
        let source = control.clone();
        Ok(QueueSubscription {
            subscription,
            _registration: registry.register(move |page| source.add_to(page)),
            counting: JoinSet::from_iter([control.clone().count_backlog(registry.clone())]),
            control,
            failure: None,
        })
    }

    /// Makes opening fail if there is no table yet, for `s3mq receive`.
    #[doc(hidden)]
    pub fn needs_table(self, needs_table: bool) -> Self {
        Self {
            needs_table,
            ..self
        }
    }

    fn subscribe<'a>(
        &'a self,
        lake: &'a Lake,
        name: &'a SubscriptionName,
        mut consumer: ConsumerOptions,
        on_standby: &'a (dyn Fn() + Sync),
    ) -> BoxFuture<'a, Result<Subscription, Error>> {
        Box::pin(async move {
            let reads = Box::pin(async {
                let located = self.reading.start.locate(lake).await?;
                consumer.start = located.start;
                let stored = StoredSubscription::read(lake, name).await?;
                // An existing subscription ignores the start.
                if let Some(before_oldest) = located.before_oldest
                    && stored.subscription_type().is_none()
                {
                    tracing::warn!("{before_oldest}");
                }
                Ok(stored)
            });
            // A subscriber's access policy may allow PUTs only for the subscription's objects.
            let mut stored = self
                .reading
                .queue
                .beside_preflight(Needs::Read, reads)
                .await?;
            if self.needs_table && stored.opened().is_none() {
                return Err(CoreError::NoTable(lake.describe()).into());
            }
            stored.delete_if_stale(lake, name).await?;

            let subscription_type = self.subscription_type.or(stored.subscription_type());
            let mut options = SubscriptionOptions {
                subscription_type: subscription_type.unwrap_or_default(),
                consumer,
                ..self.options.clone()
            };
            let opening =
                Subscription::open_stored(lake, name.clone(), options.clone(), stored, on_standby);
            match opening.await {
                // Another consumer has created the subscription meanwhile.
                Err(CoreError::OtherType { existing, .. }) if self.subscription_type.is_none() => {
                    options.subscription_type = existing;
                    Ok(Subscription::open(lake, name.clone(), options).await?)
                }
                opened => Ok(opened?),
            }
        })
    }

    fn check_durations(&self) -> Result<(), Error> {
        let SubscriptionOptions {
            lease,
            ack_interval,
            nack_delay,
            ack_timeout,
            ..
        } = self.options;
        let least = Duration::from_millis(1);
        check_duration("lease", lease, Lease::MIN_DURATION)?;
        check_duration("ack_interval", ack_interval, least)?;
        if let Some(timeout) = ack_timeout {
            check_duration("ack_timeout", timeout, least)?;
        }
        check_duration("nack_delay", nack_delay, Duration::ZERO)?;
        if let Some(longest) = self.options.max_backoff {
            check_duration("with max_backoff, nack_delay", nack_delay, least)?;
            check_duration("max_backoff", longest, nack_delay)?;
        }
        Ok(())
    }
}

/// A consumer of a subscription. Each message is delivered at least once, until it is
/// [acknowledged](Message::ack). Receiving is cancel safe.
///
/// Call [`close`](QueueSubscription::close) at the end. Dropping the consumer is like a crash: the
/// last acknowledgements are lost, and others take over when its lease has ended.
///
/// After an error of the kind [`ErrorKind::Lost`](crate::ErrorKind::Lost) the consumer goes on.
/// After any other error, it delivers nothing more.
///
/// ```no_run
/// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
/// let mut billing = queue.subscription("billing").open().await?;
/// for _ in 0..10 {
///     let message = billing.receive().await?;
///     println!("{}", String::from_utf8_lossy(message.data()));
///     message.ack();
/// }
/// billing.close().await?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct QueueSubscription {
    subscription: Subscription,
    control: SubscriptionControl,
    _registration: Registration,
    /// Counts the backlog for Prometheus.
    counting: JoinSet<()>,
    failure: Option<Error>,
}

impl QueueSubscription {
    /// Waits for the next message. Redeliveries come before new messages.
    ///
    /// ```no_run
    /// # async fn f(mut subscription: s3mq_queue::QueueSubscription)
    /// # -> Result<(), s3mq_queue::Error> {
    /// let message = subscription.receive().await?;
    /// println!("{} bytes", message.data().len());
    /// message.ack();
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
    /// # async fn f(mut subscription: s3mq_queue::QueueSubscription)
    /// # -> Result<(), s3mq_queue::Error> {
    /// use std::time::Duration;
    ///
    /// while let Some(message) = subscription.receive_timeout(Duration::from_secs(5)).await? {
    ///     println!("{} bytes", message.data().len());
    ///     message.ack();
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
        if self.failure.is_some() {
            return None;
        }
        let only = self.subscription.try_receive(1)?;
        Some(Message::delivered(only, &self.control.handle))
    }

    /// Waits for messages, and returns up to `max` messages of one data file. A batch is also
    /// limited to 1,000 messages and 5 MiB.
    ///
    /// ```no_run
    /// # async fn f(mut subscription: s3mq_queue::QueueSubscription)
    /// # -> Result<(), s3mq_queue::Error> {
    /// let batch = subscription.receive_batch(100).await?;
    /// println!("{} messages", batch.len());
    /// batch.ack();
    /// # Ok(()) }
    /// ```
    pub async fn receive_batch(&mut self, max: usize) -> Result<MessageBatch, Error> {
        loop {
            match self.receive_stamped(max).await? {
                Received::Batch(batch) => return Ok(batch),
                Received::Lost(file) => return Err(Error::lost_file(&file)),
                Received::End(_) => {}
            }
        }
    }

    /// Like [`receive_batch`](Self::receive_batch), but also returns the ends of streams, and lost
    /// files with their sequence numbers.
    #[doc(hidden)]
    pub async fn receive_stamped(&mut self, max: usize) -> Result<Received<MessageBatch>, Error> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        let ahead = if max > 1 { max } else { AHEAD };
        match self.subscription.receive_ahead(max.max(1), ahead).await {
            Ok(Delivery::Messages(messages)) => {
                let batch = MessageBatch::delivered(messages, &self.control.handle);
                Ok(Received::Batch(batch))
            }
            Ok(Delivery::Lost(file)) => Ok(Received::Lost(file)),
            Ok(Delivery::End(end)) => Ok(Received::End(end)),
            Ok(Delivery::Removed(gone)) => Err(Error::lost_versions(gone)),
            Err(error) => Err(self.failure.insert(error.into()).clone()),
        }
    }

    /// Saves all acknowledgements, and commits the buried messages to the dead-letter table. Both
    /// are durable when this returns.
    ///
    /// ```no_run
    /// # async fn f(subscription: s3mq_queue::QueueSubscription, message: s3mq_queue::Message)
    /// # -> Result<(), s3mq_queue::Error> {
    /// message.ack();
    /// subscription.flush().await?; // The acknowledgement now outlasts a crash.
    /// # Ok(()) }
    /// ```
    pub async fn flush(&self) -> Result<(), Error> {
        self.control.flush().await
    }

    /// Like [`Queue::statistics`], but a later call reads only what has changed. Acknowledgements
    /// count once they are saved.
    pub async fn statistics(&self) -> Result<Statistics, Error> {
        self.control.statistics().await
    }

    /// The latest version when opening began; `None` if there was no table yet.
    #[doc(hidden)]
    pub fn latest_version(&self) -> Option<u64> {
        self.control.handle.latest_version
    }

    /// Whether everything up to this version is acknowledged, for `s3mq receive`.
    #[doc(hidden)]
    pub async fn is_acknowledged_through(&self, version: u64) -> Result<bool, Error> {
        Ok(self.control.handle.is_acknowledged_through(version).await?)
    }

    /// This consumer's metrics. Sends no request.
    pub fn metrics(&self) -> ConsumerMetrics {
        self.control.metrics()
    }

    /// Returns a handle through which other tasks can flush and read metrics while the consumer
    /// waits for a message.
    pub fn control(&self) -> SubscriptionControl {
        self.control.clone()
    }

    /// Saves all acknowledgements, and releases the subscription. Other consumers then get the
    /// unacknowledged messages.
    ///
    /// ```no_run
    /// # async fn f(subscription: s3mq_queue::QueueSubscription, message: s3mq_queue::Message)
    /// # -> Result<(), s3mq_queue::Error> {
    /// message.ack();
    /// subscription.close().await?;
    /// # Ok(()) }
    /// ```
    pub async fn close(self) -> Result<(), Error> {
        self.close_with(CloseReason::Finished).await
    }

    /// Like [`close`](Self::close), for a program that was interrupted or has failed.
    ///
    /// ```no_run
    /// # async fn f(subscription: s3mq_queue::QueueSubscription) -> Result<(), s3mq_queue::Error> {
    /// use s3mq_queue::CloseReason;
    ///
    /// subscription.close_with(CloseReason::Interrupted).await?;
    /// # Ok(()) }
    /// ```
    pub async fn close_with(mut self, reason: CloseReason) -> Result<(), Error> {
        self.counting.abort_all();
        Ok(self.subscription.close_with(reason).await?)
    }
}

/// A handle through which other tasks can use a [`QueueSubscription`] while it is receiving. Cheap
/// to clone.
///
/// ```no_run
/// # async fn f(mut subscription: s3mq_queue::QueueSubscription)
/// # -> Result<(), s3mq_queue::Error> {
/// let control = subscription.control();
/// let message = subscription.receive().await?;
/// let handler = tokio::spawn(async move {
///     message.ack();
///     control.flush().await
/// });
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct SubscriptionControl {
    pub(super) handle: Arc<SubscriptionHandle>,
    monitor: Arc<tokio::sync::Mutex<SubscriptionMonitor>>,
    /// The last count of the backlog, for Prometheus; `None` if counting failed.
    backlog: Arc<Mutex<Option<u64>>>,
}

impl SubscriptionControl {
    /// See [`QueueSubscription::flush`].
    pub async fn flush(&self) -> Result<(), Error> {
        Ok(Box::pin(self.handle.save_with_dead_letters()).await?)
    }

    /// While this is set, no acknowledgement is saved, and the lease isn't renewed.
    #[doc(hidden)]
    pub fn set_saving_paused(&self, is_paused: bool) {
        self.handle.set_saving_paused(is_paused);
    }

    /// The first version that has messages of this consumer which aren't acknowledged. Sends no
    /// request.
    #[doc(hidden)]
    pub fn first_open_version(&self) -> u64 {
        self.handle.mark_delete_position().version
    }

    /// See [`QueueSubscription::statistics`].
    pub async fn statistics(&self) -> Result<Statistics, Error> {
        Ok(Statistics::of(self.monitor.lock().await.stats().await?))
    }

    /// See [`QueueSubscription::metrics`].
    pub fn metrics(&self) -> ConsumerMetrics {
        self.metrics_with(&self.handle.activity())
    }

    fn metrics_with(&self, activity: &Activity) -> ConsumerMetrics {
        let deliveries = self.handle.deliveries();
        ConsumerMetrics::new(
            activity,
            &deliveries,
            &self.handle.progress.lock(),
            self.handle.lake(),
        )
    }

    fn add_to(&self, page: &mut Page) {
        let activity = self.handle.activity();
        let name = &self.handle.name().to_string();
        let figures = SubscriptionFigures {
            name,
            backlog: *self.backlog.lock(),
            cursor_writes: activity.cursor_writes,
            waits: activity.waits,
        };
        page.add_subscription(
            &self.handle.lake().describe(),
            &self.metrics_with(&activity),
            &figures,
        );
    }

    /// Counts the backlog regularly, once the metrics page has been requested. Of several failures
    /// in a row, only the first is logged.
    async fn count_backlog(self, registry: Arc<Registry>) {
        registry.until_watched().await;
        let mut has_failed = false;
        loop {
            let counted = self
                .monitor
                .lock()
                .await
                .backlog()
                .await
                .map_err(Error::from);
            if !has_failed && let Err(error) = &counted {
                tracing::warn!(
                    "subscription {}: the backlog is not known: {error}",
                    self.handle.name()
                );
            }
            has_failed = counted.is_err();
            *self.backlog.lock() = counted.ok();
            tokio::time::sleep(BACKLOG_INTERVAL).await;
        }
    }
}

/// The state of a subscription.
///
/// ```no_run
/// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
/// let statistics = queue.statistics("billing").await?;
/// if statistics.consumers == 0 {
///     println!("{} messages wait for a consumer", statistics.backlog);
/// }
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Statistics {
    /// How the subscription's messages are divided among its consumers.
    pub subscription_type: SubscriptionType,
    /// Committed messages that aren't acknowledged.
    pub backlog: u64,
    /// Messages of the backlog that were delivered. For each consumer, the count includes up to 63
    /// messages that are about to be delivered.
    pub unacknowledged: u64,
    /// All messages before this position are acknowledged.
    pub acknowledged_until: Position,
    /// The number of versions from `acknowledged_until` to the latest.
    pub versions_behind: u64,
    /// How many consumers hold a lease. A crashed one counts until 10 s after its lease has run
    /// out.
    pub consumers: usize,
}

impl Statistics {
    pub(super) fn of(stats: SubscriptionStats) -> Self {
        Self {
            subscription_type: stats.subscription_type,
            backlog: stats.backlog,
            unacknowledged: stats.unacknowledged,
            acknowledged_until: stats.mark_delete_position,
            versions_behind: stats.versions_behind,
            consumers: stats.consumers,
        }
    }
}
