//! The metrics of producers and consumers, counted since they were opened. Reading these metrics
//! sends no request.

use std::collections::BTreeMap;
use std::time::Duration;

use super::producer::MessageCounts;
use crate::log::lake::Lake;
use crate::storage::{Requests, Store};
use crate::subscription::{Activity, ConsumerProgress, DeliveryStats, WaitReason};

/// The metrics of a producer.
///
/// ```no_run
/// # async fn f(producer: s3mq_queue::QueueProducer) -> Result<(), s3mq_queue::Error> {
/// let metrics = producer.metrics();
/// println!("{} of {} messages wait for their commit", metrics.pending, metrics.sent);
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProducerMetrics {
    /// Messages that the producer has accepted. Each is pending, failed or committed.
    pub sent: u64,
    /// Sent messages that wait for their commit.
    pub pending: u64,
    /// Sent messages whose confirmation has failed.
    pub failed: u64,
    /// Whether the producer takes part in [group commit](crate::ProducerBuilder::group_commit) now.
    pub group_commit: bool,
    /// The metrics of the producer's connection to the store.
    pub store: StoreMetrics,
}

/// The metrics of a consumer. Without a subscription, the counts of acknowledgements and
/// redeliveries stay 0.
///
/// ```no_run
/// # async fn f(consumer: s3mq_queue::QueueConsumer) -> Result<(), s3mq_queue::Error> {
/// let metrics = consumer.metrics();
/// println!("{} messages delivered, {:?} behind", metrics.delivered, metrics.lag);
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConsumerMetrics {
    /// Messages that the program has received, including redeliveries.
    pub delivered: u64,
    /// Deliveries of messages that had been delivered before.
    pub redelivered: u64,
    /// Messages that were acknowledged, including the buried ones.
    pub acknowledged: u64,
    /// Deliveries that ended by a refusal or a dropped message.
    pub refused: u64,
    /// Messages that went to the dead letters, by `bury` or after `max_redeliveries`.
    pub buried: u64,
    /// Messages that were delivered or held back and aren't acknowledged. The count includes up to
    /// 63 messages that are about to be delivered.
    pub unacknowledged: u64,
    /// Unacknowledged messages that wait for their redelivery, or for a refused message with the
    /// same key.
    pub awaiting_redelivery: u64,
    /// The time since the oldest unacknowledged message was committed, by its writer's clock.
    pub oldest_unacknowledged: Option<Duration>,
    /// The time since the last delivered data file was committed; zero once the consumer has caught
    /// up.
    pub lag: Duration,
    /// How many messages the program is waiting for; 0 while it is busy, and `usize::MAX` for any
    /// number.
    pub permits: usize,
    /// Why the program is currently waiting for messages; `None` if it isn't waiting.
    pub waiting_for: Option<WaitReason>,
    /// How long nothing was delivered, for each reason. `Permits` is the time in which the program
    /// was busy, and wasn't asking for messages.
    pub waited: BTreeMap<WaitReason, Duration>,
    /// False while the consumer waits for the table to be created.
    pub has_table: bool,
    /// The metrics of the consumer's connection to the store.
    pub store: StoreMetrics,
}

/// The metrics of a [`Queue`](super::Queue)'s connection. Everything that the queue opens shares
/// this connection.
///
/// ```no_run
/// # async fn f(producer: s3mq_queue::QueueProducer) -> Result<(), s3mq_queue::Error> {
/// let store = producer.metrics().store;
/// if !store.is_answering {
///     eprintln!("the store is away; its outages add up to {:?}", store.unanswered);
/// }
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreMetrics {
    /// False if the last attempt got no answer or a temporary error, or if requests have been
    /// unanswered for a second.
    pub is_answering: bool,
    /// The store's cumulative outage: all outages of more than a second, plus the current wait for
    /// an answer.
    pub unanswered: Duration,
    /// See [`Queue::requests`](super::Queue::requests).
    pub requests: Requests,
}

impl ProducerMetrics {
    pub(super) fn new(counts: &MessageCounts, group_commit: bool, store: &Store) -> Self {
        let MessageCounts {
            sent,
            pending,
            failed,
            ..
        } = *counts;
        Self {
            sent,
            pending,
            failed,
            group_commit,
            store: StoreMetrics::new(store),
        }
    }
}

impl ConsumerMetrics {
    pub(super) fn new(
        activity: &Activity,
        deliveries: &DeliveryStats,
        progress: &ConsumerProgress,
        lake: &Lake,
    ) -> Self {
        Self {
            delivered: deliveries.delivered,
            redelivered: activity.redelivered,
            acknowledged: activity.acknowledged,
            refused: deliveries.refused,
            buried: activity.dead_lettered,
            unacknowledged: activity.unacknowledged,
            awaiting_redelivery: activity.awaiting_redelivery,
            oldest_unacknowledged: deliveries.oldest_unacknowledged,
            lag: progress.lag(),
            // No batch can have `isize::MAX` messages, so such a request means "unlimited".
            permits: if deliveries.permits >= isize::MAX as usize {
                usize::MAX
            } else {
                deliveries.permits
            },
            waiting_for: progress.waiting_for(),
            waited: progress.waited(),
            has_table: lake.table_id().is_some(),
            store: StoreMetrics::new(lake.store()),
        }
    }
}

impl StoreMetrics {
    pub(super) fn new(store: &Store) -> Self {
        let availability = store.availability();
        Self {
            is_answering: availability.is_answering(),
            unanswered: availability.unanswered(),
            requests: store.requests(),
        }
    }
}

/// Warns if there is no table yet. A consumer of a misspelled table would otherwise just seem idle.
pub(super) fn warn_if_no_table(lake: &Lake) {
    if lake.table_id().is_none() {
        tracing::warn!(
            "there is no table at {} yet; waiting for it",
            lake.describe()
        );
    }
}
