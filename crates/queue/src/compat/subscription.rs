//! Subscriptions.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use super::{ConsumerOptions, Lake, SubscriptionError};
use crate::consume::options::Start;
use crate::consume::position::Position;
use crate::subscription::{self, Delivery, Messages, SubscriptionHandle, SubscriptionStats};
use crate::subscription_spec::{SubscriptionName, SubscriptionType};

/// Options of a consumer of a subscription.
#[derive(Clone, Debug)]
pub struct SubscriptionOptions {
    /// The type of the subscription. It can't be changed later.
    pub subscription_type: SubscriptionType,
    /// How the table is read; `start` is where a new subscription begins.
    pub consumer: ConsumerOptions,
    /// How long the messages of a crashed or frozen consumer stay reserved for it.
    pub lease: Duration,
    /// The longest time between two saves of acknowledgements; never more than a third of `lease`.
    pub ack_interval: Duration,
    /// The delay before refused messages are redelivered.
    pub nack_delay: Duration,
    /// How long a handler may keep a message before it is redelivered. With `None`, the message is
    /// redelivered only when another consumer takes over.
    pub ack_timeout: Option<Duration>,
    /// How often a message is redelivered before it goes to the table `{table}-dead-letter`; `None`
    /// means unlimited.
    pub max_redeliveries: Option<u32>,
    /// The limit on gaps between acknowledged messages. Above it, no new messages are delivered.
    pub max_ack_holes: usize,
    /// Messages in one delivery, at most.
    pub max_entries: usize,
    /// Bytes in one delivery, at most. A larger message is delivered alone.
    pub max_read_bytes: usize,
}

impl Default for SubscriptionOptions {
    fn default() -> Self {
        with_fields! {
            subscription::SubscriptionOptions::default() =>
            subscription_type, lease, ack_interval, nack_delay, ack_timeout, max_redeliveries,
            max_ack_holes, max_entries, max_read_bytes;
            consumer: ConsumerOptions::default()
        }
    }
}

impl SubscriptionOptions {
    /// The PUTs, GETs and LISTs a second that this many consumers send to maintain a subscription's
    /// state, while messages are flowing. These rates don't depend on the number of messages.
    pub fn requests_a_second(&self, consumers: u16) -> [f64; 3] {
        let options = subscription::SubscriptionOptions {
            subscription_type: self.subscription_type,
            lease: self.lease,
            ack_interval: self.ack_interval,
            ..Default::default()
        };
        options.requests_a_second(consumers)
    }
}

impl From<(SubscriptionOptions, &Lake)> for subscription::SubscriptionOptions {
    fn from((options, lake): (SubscriptionOptions, &Lake)) -> Self {
        with_fields! {
            options =>
            subscription_type, lease, ack_interval, nack_delay, ack_timeout, max_redeliveries,
            max_ack_holes, max_entries, max_read_bytes;
            consumer: (options.consumer, lake).into(), ..Self::default()
        }
    }
}

/// A consumer of a subscription. Call [`Subscription::close`] to release the subscription. Dropping
/// the consumer is like a crash: others take over only when its lease has expired.
#[derive(Debug)]
pub struct Subscription(subscription::Subscription);

impl Deref for Subscription {
    type Target = SubscriptionHandle;

    fn deref(&self) -> &SubscriptionHandle {
        &self.0
    }
}

impl Subscription {
    /// Opens a consumer, and creates the subscription if it doesn't exist. If another consumer
    /// holds the subscription, an `exclusive` consumer is refused as soon as the holder renews its
    /// lease, and a `failover` consumer waits. A `shared` or `key_shared` consumer joins the
    /// others.
    ///
    /// # Errors
    /// See [`SubscriptionError`].
    pub async fn open(
        lake: &Lake,
        name: SubscriptionName,
        options: SubscriptionOptions,
    ) -> Result<Self, SubscriptionError> {
        let inner =
            subscription::Subscription::open(&lake.inner, name, (options, lake).into()).await?;
        Ok(Self(inner))
    }

    /// Returns the handle that this consumer shares with its handlers. It stays usable after
    /// [`Subscription::dispatch`].
    pub fn handle(&self) -> Arc<SubscriptionHandle> {
        self.0.handle()
    }

    /// Waits for the next messages, and returns at most `max`. Redeliveries have priority. After a
    /// second of continuous redeliveries, they alternate with new messages. Cancel safe.
    ///
    /// # Errors
    /// When the queue fails, or another consumer has taken over. Nothing is delivered after that.
    pub async fn receive(&mut self, max: usize) -> Result<Delivery, SubscriptionError> {
        Ok(self.0.receive(max).await?)
    }

    /// Dispatches messages to this many receivers, each with a queue of `queue_size` messages.
    /// Types other than `shared` and `key_shared` always have one receiver.
    pub fn dispatch(self, receivers: usize, queue_size: usize) -> (Dispatcher, Vec<Receiver>) {
        let (dispatcher, receivers) = self.0.dispatch(receivers, queue_size);
        let receivers = receivers.into_iter().map(Receiver).collect();
        (Dispatcher(dispatcher), receivers)
    }

    /// Saves all acknowledgements, even after an earlier error, and releases the subscription.
    /// Other consumers then get the unacknowledged messages.
    ///
    /// # Errors
    /// As [`SubscriptionHandle::flush`], and if dead letters can't be added.
    pub async fn close(self) -> Result<(), SubscriptionError> {
        Ok(self.0.close().await?)
    }

    /// Like [`Subscription::close`], but also resets the count of ended streams for the next
    /// consumer. Call it once all producers have ended their streams.
    ///
    /// # Errors
    /// As [`SubscriptionHandle::flush`].
    pub async fn finish(self) -> Result<(), SubscriptionError> {
        Ok(self.0.finish().await?)
    }
}

impl SubscriptionHandle {
    /// Acknowledges all messages up to the last of these, in table order. Returns how many were not
    /// acknowledged before.
    ///
    /// # Errors
    /// For the types `shared` and `key_shared`: other consumers have some of these messages.
    pub fn ack_cumulative(&self, messages: &Messages) -> Result<u64, SubscriptionError> {
        Ok(self.ack_up_to(messages)?)
    }

    /// Saves all acknowledgements. They are durable when this returns.
    ///
    /// # Errors
    /// When the store fails, or another consumer has taken over.
    pub async fn flush(&self) -> Result<(), SubscriptionError> {
        Ok(self.save().await?)
    }

    /// The position before which all consumers have acknowledged everything, according to their
    /// saved cursors.
    ///
    /// # Errors
    /// When the store fails, or the subscription was deleted.
    pub async fn acknowledged_until(&self) -> Result<Position, SubscriptionError> {
        Ok(self.saved_mark_delete().await?)
    }

    /// Whether a stream has ended, and consumers have acknowledged everything in the table. Sends
    /// requests, unless this consumer knows of something unacknowledged.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn is_drained(&self) -> Result<bool, SubscriptionError> {
        Ok(self.has_drained().await?)
    }
}

/// Dispatches the messages of a subscription to several receivers.
#[derive(Debug)]
pub struct Dispatcher(subscription::Dispatcher);

impl Dispatcher {
    /// Stops dispatching. Receivers may be dropped after that; the next consumer gets what they
    /// didn't acknowledge.
    ///
    /// # Errors
    /// The error that stopped the dispatcher before, if any.
    pub async fn end(self) -> Result<Subscription, SubscriptionError> {
        Ok(Subscription(self.0.end().await?))
    }
}

/// The queue of one handler.
#[derive(Debug)]
pub struct Receiver(subscription::Receiver);

impl Deref for Receiver {
    type Target = SubscriptionHandle;

    fn deref(&self) -> &SubscriptionHandle {
        &self.0
    }
}

impl Receiver {
    /// Waits for the next messages, and returns at most `max`. Cancel safe.
    ///
    /// # Errors
    /// When the queue fails, or another consumer has taken over. If the error says that the
    /// dispatcher has ended, [`Dispatcher::end`] returns the reason.
    pub async fn receive(&mut self, max: usize) -> Result<Delivery, SubscriptionError> {
        Ok(self.0.receive(max).await?)
    }

    /// The number of further messages that the dispatcher may send to this receiver.
    pub fn permits(&self) -> usize {
        self.0.permits()
    }
}

/// Reads a subscription's statistics repeatedly. It caches its counts, so each call reads only the
/// changes since the last.
#[derive(Debug)]
pub struct SubscriptionMonitor(subscription::SubscriptionMonitor);

impl SubscriptionMonitor {
    /// Creates a monitor. Sends no request.
    pub fn new(lake: &Lake, name: SubscriptionName) -> Self {
        Self(subscription::SubscriptionMonitor::new(&lake.inner, name))
    }

    /// The subscription's state now.
    ///
    /// # Errors
    /// When there is no such subscription, or the store fails.
    pub async fn stats(&mut self) -> Result<SubscriptionStats, SubscriptionError> {
        Ok(self.0.stats().await?)
    }
}

/// Reads a subscription's statistics. For repeated calls, use a [`SubscriptionMonitor`].
///
/// # Errors
/// When there is no such subscription, or the store fails.
pub async fn subscription_stats(
    lake: &Lake,
    name: &SubscriptionName,
) -> Result<SubscriptionStats, SubscriptionError> {
    SubscriptionMonitor::new(lake, name.clone()).stats().await
}

/// Lists the subscriptions of a table.
///
/// # Errors
/// When there is neither a subscription nor a table, or the store fails.
pub async fn list_subscriptions(lake: &Lake) -> Result<Vec<SubscriptionName>, SubscriptionError> {
    Ok(subscription::list_subscriptions(&lake.inner).await?)
}

/// Moves the cursor of a subscription that has no consumer.
///
/// # Errors
/// When there is no such subscription, it has a consumer, or the store fails.
pub async fn seek_subscription(
    lake: &Lake,
    name: &SubscriptionName,
    start: Start,
) -> Result<Position, SubscriptionError> {
    Ok(subscription::seek_subscription(&lake.inner, name, start).await?)
}

/// Deletes a subscription that has no consumer.
///
/// # Errors
/// When there is no such subscription, it has a consumer, or the store fails.
pub async fn delete_subscription(
    lake: &Lake,
    name: &SubscriptionName,
) -> Result<(), SubscriptionError> {
    Ok(subscription::delete_subscription(&lake.inner, name).await?)
}
