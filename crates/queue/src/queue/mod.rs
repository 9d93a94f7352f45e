//! The main API, or "front door": a [`Queue`], and the producers, consumers and subscriptions that
//! it opens.
//!
//! The layers below work with whole batches, private options and `CoreError`. This layer turns them
//! into single messages, builders and one [`Error`]. A builder checks its options when it opens,
//! and the store is checked before the first write. Committing, following the log and redelivery
//! are left to `produce`, `consume` and `subscription`.
//!
//! Sending and receiving are cancel safe. They must also make progress if they are cancelled again
//! and again, because the Python package interrupts its waits to check for signals.
//!
//! The only types of a dependency in this API are Arrow's, for rows.

#[doc(hidden)]
pub mod admin;
mod consumer;
#[doc(hidden)]
pub mod deltalake_client;
mod error;
mod maintenance;
#[doc(hidden)]
pub mod measure;
mod message;
mod metrics;
mod options;
mod preflight;
mod producer;
mod producer_builder;
mod prometheus;
mod receipt;
mod subscription;
mod transactional;

use std::sync::Arc;
use std::time::Duration;

use s3mq_rows::Schema;

pub use self::consumer::{ConsumerBuilder, ConsumerControl, QueueConsumer};
pub use self::error::Error;
pub use self::maintenance::MaintenanceBuilder;
pub use self::message::{Message, MessageBatch};
pub use self::metrics::{ConsumerMetrics, ProducerMetrics, StoreMetrics};
pub use self::options::QueueBuilder;
use self::preflight::Preflights;
pub use self::producer::{Confirmation, QueueProducer};
pub use self::producer_builder::ProducerBuilder;
use self::prometheus::Registry;
pub use self::prometheus::prometheus_text;
pub use self::receipt::Receipt;
pub use self::subscription::{
    QueueSubscription, Statistics, SubscriptionBuilder, SubscriptionControl,
};
pub use self::transactional::{TransactionalProducer, TransactionalProducerBuilder};
use crate::consume::options::Start;
use crate::consume::position::Position;
use crate::consume::start_at::StartAt;
use crate::error::CoreError;
use crate::error::ErrorKind;
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::storage::Requests;
use crate::subscription::{
    delete_subscription, list_subscriptions, seek_position, seek_snapshot, seek_subscription,
    subscription_stats,
};
use crate::table::checkpoint::{CheckpointOptions, make_checkpoint, requests_for};
use crate::table::clean::delete_tables;
use crate::table::last_checkpoint::last_checkpoint;
use crate::table::open::open_if_there;
use crate::table::reading::Reading;

/// A connection to the queue at one path of a store. Cloning is cheap, and clones share their
/// connections. A queue needs a tokio runtime.
///
/// ```no_run
/// # async fn f() -> Result<(), s3mq_queue::Error> {
/// use s3mq_queue::Queue;
///
/// let queue = Queue::open("s3://my-bucket/orders").await?;
/// let producer = queue.producer().open().await?;
/// producer.send("paid").await?;
/// producer.close().await?;
///
/// let mut consumer = queue.consumer().open().await?;
/// let message = consumer.receive().await?;
/// println!("{}", String::from_utf8_lossy(message.data()));
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct Queue {
    lake: Lake,
    preflights: Arc<Preflights>,
    registry: Arc<Registry>,
}

impl Queue {
    /// Connects to the queue at `s3://BUCKET/PATH`, or at a `PATH` within the bucket of
    /// `MINIO_S3_BUCKET` or `AWS_S3_BUCKET`. Fails unless the store answers and accepts the
    /// credentials. The table need not exist yet.
    ///
    /// If `MINIO_S3_ENDPOINT` is set, that is the store, with the keys in `MINIO_S3_ACCESS_KEY` and
    /// `MINIO_S3_SECRET_ACCESS_KEY`. Otherwise the standard `AWS_*` variables and profiles apply.
    ///
    /// ```no_run
    /// # async fn f() -> Result<(), s3mq_queue::Error> {
    /// use s3mq_queue::Queue;
    ///
    /// let orders = Queue::open("s3://my-bucket/orders").await?;
    /// let refunds = Queue::open("refunds").await?; // The environment names the bucket.
    /// # Ok(()) }
    /// ```
    pub async fn open(url: &str) -> Result<Self, Error> {
        Self::builder(url).open().await
    }

    /// Like [`Queue::open`], with options that take precedence over the environment variables.
    ///
    /// ```no_run
    /// # async fn f() -> Result<(), s3mq_queue::Error> {
    /// use s3mq_queue::Queue;
    ///
    /// let queue = Queue::builder("orders").option("bucket", "my-bucket").open().await?;
    /// # Ok(()) }
    /// ```
    pub fn builder(url: &str) -> QueueBuilder {
        QueueBuilder::new(url)
    }

    /// Creates a queue for the `s3mq` command, which connects and runs the preflight by itself.
    pub(crate) fn from_checked(lake: Lake) -> Self {
        Self {
            registry: Registry::new(&lake),
            lake,
            preflights: Arc::new(Preflights::Passed),
        }
    }

    /// The table's URL, as `s3://BUCKET/PATH`.
    pub fn url(&self) -> String {
        self.lake.describe()
    }

    /// Returns a builder for a producer.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
    /// let producer = queue.producer().open().await?;
    /// # Ok(()) }
    /// ```
    pub fn producer(&self) -> ProducerBuilder {
        ProducerBuilder::new(self.clone())
    }

    /// Returns a builder for a producer that commits its messages together with the program's
    /// progress, so that each input is processed exactly once. The progress is a number for each of
    /// these `identifiers`, which must stay the same across restarts.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
    /// let mut producer = queue.transactional_producer(["import/lines"]).open().await?;
    /// producer.send("the first line")?;
    /// producer.commit([("import/lines", 1)]).await?;
    /// # Ok(()) }
    /// ```
    pub fn transactional_producer(
        &self,
        identifiers: impl IntoIterator<Item = impl Into<String>>,
    ) -> TransactionalProducerBuilder {
        let identifiers = identifiers.into_iter().map(Into::into).collect();
        TransactionalProducerBuilder::new(self.producer(), identifiers)
    }

    /// Returns a builder for a consumer that gets all messages and writes nothing to the store.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
    /// let consumer = queue.consumer().open().await?;
    /// # Ok(()) }
    /// ```
    pub fn consumer(&self) -> ConsumerBuilder {
        ConsumerBuilder::new(self.clone())
    }

    /// Returns a builder for a consumer of the named subscription. A subscription stores which
    /// messages are acknowledged. A name has up to 100 letters, digits, `-`, `_` and `.`.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
    /// let billing = queue.subscription("billing").open().await?;
    /// # Ok(()) }
    /// ```
    pub fn subscription(&self, name: &str) -> SubscriptionBuilder {
        SubscriptionBuilder::new(self.clone(), name)
    }

    /// The queue of the messages that were [buried](Message::bury) or exceeded
    /// [`SubscriptionBuilder::max_redeliveries`], at `PATH-dead-letter`.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
    /// let mut consumer = queue.dead_letters()?.consumer().open().await?;
    /// let message = consumer.receive().await?;
    /// if let Some(letter) = message.dead_letter() {
    ///     println!("{} gave up: {}", letter.subscription, letter.reason);
    /// }
    /// # Ok(()) }
    /// ```
    pub fn dead_letters(&self) -> Result<Self, Error> {
        let prefix = self.lake.dead_letter_prefix().map_err(Error::invalid)?;
        let lake = Lake::new(self.lake.store(), prefix)?;
        Ok(Self {
            lake,
            ..self.clone()
        })
    }

    /// The columns of the queue's table if producers send rows to it; `None` if they send bytes, or
    /// there is no table.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
    /// if let Some(schema) = queue.schema().await? {
    ///     println!("{}", schema.to_json());
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn schema(&self) -> Result<Option<Schema>, Error> {
        let lake = self.lake.bound_to_one_table();
        let Some(table) = open_if_there(&lake).await? else {
            return Ok(None);
        };
        let mut reading = Reading::ANY;
        let layout = reading.layout(&lake, &table.protocol, &table.metadata)?;
        Ok(layout.rows().map(|rows| rows.schema.clone()))
    }

    /// The id of the table that is at the queue's path now; `None` if there is no table. A table
    /// that is deleted and created again gets a new id, and its positions begin again.
    /// [`QueueConsumer::table_id`] gives the id to save with a consumer's positions.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue, saved: &str) -> Result<(), s3mq_queue::Error> {
    /// let is_replaced = queue.table_id().await?.as_deref() != Some(saved);
    /// # Ok(()) }
    /// ```
    pub async fn table_id(&self) -> Result<Option<String>, Error> {
        let lake = self.lake.bound_to_one_table();
        open_if_there(&lake).await?;
        Ok(lake.table_id().map(str::to_owned))
    }

    /// Returns a builder for one round of retention, which expires the messages that are older than
    /// `retention`. That must be at least 10 s. A producer with [`ProducerBuilder::retention`] runs
    /// such rounds by itself.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
    /// use std::time::Duration;
    ///
    /// queue.maintenance(Duration::from_secs(86_400)).run().await?;
    /// # Ok(()) }
    /// ```
    pub fn maintenance(&self, retention: Duration) -> MaintenanceBuilder {
        MaintenanceBuilder::new(self.clone(), retention)
    }

    /// Writes a checkpoint of the latest version, and returns that version. Producers write
    /// checkpoints by themselves, unless their [`ProducerBuilder::checkpoint_interval`] is 0. Fails
    /// if s3mq didn't create the table.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
    /// let version = queue.checkpoint().await?;
    /// # Ok(()) }
    /// ```
    pub async fn checkpoint(&self) -> Result<u64, Error> {
        let lake = self.lake.bound_to_one_table();
        let Some(table) = open_if_there(&lake).await? else {
            return Err(CoreError::NoTable(lake.describe()).into());
        };
        let version = table.version;
        let previous = last_checkpoint(&lake).await?.unwrap_or(0);
        let options = CheckpointOptions {
            requests_at_once: requests_for(version.saturating_sub(previous)),
            ..CheckpointOptions::default()
        };
        let (_requests, made) = make_checkpoint(&lake, version, options).await;
        made?;
        Ok(version)
    }

    /// Deletes the queue with its messages and subscriptions. The
    /// [dead letters](Self::dead_letters) stay, and so does every object that s3mq didn't write.
    /// Fails if s3mq didn't create the table, and succeeds if the path is empty.
    ///
    /// Programs that still use the queue stop with an error, even a bench. An idle consumer may
    /// need a minute to notice, and this call waits up to 75 s for that.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
    /// queue.dead_letters()?.delete().await?;
    /// queue.delete().await?;
    /// # Ok(()) }
    /// ```
    pub async fn delete(&self) -> Result<(), Error> {
        match delete_tables(std::slice::from_ref(&self.lake)).await {
            Err(CoreError::Foreign { .. } | CoreError::ForeignTable(_)) => Err(Error::new(
                ErrorKind::Unsupported,
                format!(
                    "{} has no queue that s3mq created, so nothing was deleted; check the path",
                    self.url()
                ),
            )),
            deleted => Ok(deleted?),
        }
    }

    /// The names of the queue's subscriptions.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
    /// for name in queue.subscriptions().await? {
    ///     println!("{name}");
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn subscriptions(&self) -> Result<Vec<String>, Error> {
        let names = list_subscriptions(&self.lake).await?;
        Ok(names.iter().map(ToString::to_string).collect())
    }

    /// The state of a subscription, as its consumers last saved it. This call caches nothing, and
    /// takes dozens of GETs. For repeated calls, use [`QueueSubscription::statistics`].
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
    /// let backlog = queue.statistics("billing").await?.backlog;
    /// # Ok(()) }
    /// ```
    pub async fn statistics(&self, subscription: &str) -> Result<Statistics, Error> {
        let name = name_of(subscription)?;
        let stats = subscription_stats(&self.lake, &name).await?;
        Ok(Statistics::of(stats))
    }

    /// Moves a subscription that has no consumer. All messages before the returned position count
    /// as acknowledged, and all others are delivered, even if they were acknowledged before.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
    /// use std::time::Duration;
    /// use s3mq_queue::StartAt;
    ///
    /// // Deliver the last hour again.
    /// queue.seek("billing", StartAt::Age(Duration::from_secs(3600))).await?;
    /// # Ok(()) }
    /// ```
    pub async fn seek(&self, subscription: &str, to: StartAt) -> Result<Position, Error> {
        let name = name_of(subscription)?;
        let lake = self.lake.bound_to_one_table();
        if to == StartAt::Snapshot {
            return Ok(seek_snapshot(&lake, &name).await?);
        }
        let start = resolve(to, &lake).await?;
        Ok(seek_subscription(&lake, &name, start).await?)
    }

    /// Like [`seek`](Self::seek), but takes a [`Message::position`]. The message at that position
    /// is delivered next.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue, message: s3mq_queue::Message)
    /// # -> Result<(), s3mq_queue::Error> {
    /// queue.seek_position("billing", message.position()).await?;
    /// # Ok(()) }
    /// ```
    pub async fn seek_position(&self, subscription: &str, to: Position) -> Result<Position, Error> {
        Ok(seek_position(&self.lake, &name_of(subscription)?, to).await?)
    }

    /// Deletes a subscription that has no consumer.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
    /// queue.delete_subscription("billing").await?;
    /// # Ok(()) }
    /// ```
    pub async fn delete_subscription(&self, subscription: &str) -> Result<(), Error> {
        Ok(delete_subscription(&self.lake, &name_of(subscription)?).await?)
    }

    /// The requests that this queue and its producers and consumers have sent to the store,
    /// including retries. Requests for checkpoints aren't counted.
    pub fn requests(&self) -> Requests {
        self.lake.store().requests()
    }

    /// Reports a producer's metrics as zeros to Prometheus, until the returned guard is dropped.
    /// `s3mq send` needs this, because it opens its producer late.
    #[doc(hidden)]
    pub fn expect_producer(&self) -> impl Send + Sync + use<> {
        let store = StoreMetrics::new(self.lake.store());
        let table = self.url();
        let idle = ProducerMetrics {
            sent: 0,
            pending: 0,
            failed: 0,
            group_commit: false,
            store,
        };
        self.registry
            .register(move |page| page.add_producer(&table, &idle))
    }
}

fn name_of(subscription: &str) -> Result<SubscriptionName, Error> {
    subscription.parse().map_err(|problem| {
        Error::invalid(format!(
            "the subscription's name {subscription:?}: {problem}"
        ))
    })
}

/// Resolves a start time to a version, and warns if the log doesn't reach back to that time.
async fn resolve(start: StartAt, lake: &Lake) -> Result<Start, Error> {
    let resolved = start.locate(lake).await?;
    if let Some(before_oldest) = resolved.before_oldest {
        tracing::warn!("{before_oldest}");
    }
    Ok(resolved.start)
}

/// The longest duration of an option. Timers overflow with much longer ones.
const MAX_DURATION: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Fails if an option's duration is below `least` or above [`MAX_DURATION`].
fn check_duration(option: &str, given: Duration, least: Duration) -> Result<(), Error> {
    if !(least..=MAX_DURATION).contains(&given) {
        return Err(Error::invalid(format!(
            "{option} is {given:?}; it must be from {least:?} to 100 years"
        )));
    }
    Ok(())
}
