//! Subscriptions with several handlers in one process, and their state as `s3mq stats` shows it.

use std::ops::Deref;
use std::sync::Arc;

use super::SubscriptionOptions;
use crate::queue::{Error, Queue, name_of};
use crate::subscription::{
    Delivery, Dispatcher, Messages, Receiver, Subscription, SubscriptionHandle,
    SubscriptionMonitor, SubscriptionStats,
};
use crate::subscription_spec::SubscriptionName;

#[doc(hidden)]
impl Queue {
    /// Opens a consumer of the named subscription. Creates the subscription if it doesn't exist.
    pub async fn subscription_with(
        &self,
        name: SubscriptionName,
        settings: SubscriptionOptions,
    ) -> Result<OpenSubscription, Error> {
        let subscription = Subscription::open(&self.lake, name, settings).await?;
        Ok(OpenSubscription(subscription))
    }

    /// Like [`Self::subscription_with`]. A `failover` consumer calls `on_standby` each time it
    /// finds that another consumer holds the lease.
    pub async fn subscription_or_standby(
        &self,
        name: SubscriptionName,
        settings: SubscriptionOptions,
        on_standby: impl Fn() + Sync,
    ) -> Result<OpenSubscription, Error> {
        let opening = Subscription::open_or_stand_by(&self.lake, name, settings, &on_standby);
        Ok(OpenSubscription(opening.await?))
    }

    /// Creates a monitor of a subscription. Sends no request.
    pub fn monitor(&self, subscription: &str) -> Result<Monitor, Error> {
        let name = name_of(subscription)?;
        Ok(Monitor(SubscriptionMonitor::new(&self.lake, name)))
    }
}

/// An open consumer of a subscription that isn't dispatching messages at the moment.
#[derive(Debug)]
pub struct OpenSubscription(Subscription);

impl Deref for OpenSubscription {
    type Target = SubscriptionHandle;

    fn deref(&self) -> &SubscriptionHandle {
        &self.0
    }
}

impl OpenSubscription {
    /// Returns the handle that this consumer shares with its handlers.
    pub fn handle(&self) -> Arc<SubscriptionHandle> {
        self.0.handle()
    }

    /// Waits for the next messages, and returns at most `max`. Cancel safe.
    pub async fn receive(&mut self, max: usize) -> Result<Delivery, Error> {
        Ok(self.0.receive(max).await?)
    }

    /// Dispatches messages to an inbox of `inbox_size` messages for each handler.
    pub fn dispatch(self, handlers: usize, inbox_size: usize) -> (Dispatch, Vec<Inbox>) {
        let handle = self.handle();
        let (dispatcher, receivers) = self.0.dispatch(handlers, inbox_size);
        let inboxes = receivers.into_iter().map(Inbox).collect();
        (Dispatch { dispatcher, handle }, inboxes)
    }

    /// Saves all acknowledgements, and releases the subscription's lease.
    pub async fn close(self) -> Result<(), Error> {
        Ok(self.0.close().await?)
    }

    /// Like [`close`](Self::close), but also resets the count of ended streams, so that the next
    /// consumer waits for new streams to end. Call it once all producers have ended their streams.
    pub async fn finish(self) -> Result<(), Error> {
        Ok(self.0.finish().await?)
    }
}

/// The task that fills the inboxes.
#[derive(Debug)]
pub struct Dispatch {
    dispatcher: Dispatcher,
    handle: Arc<SubscriptionHandle>,
}

impl Dispatch {
    /// Whether a stream has ended, and consumers have acknowledged everything in the table.
    pub async fn has_drained(&self) -> Result<bool, Error> {
        Ok(self.handle.has_drained().await?)
    }

    /// The latest version in which this consumer has found messages, for itself or for others.
    pub fn last_version_with_data(&self) -> u64 {
        self.handle.last_version_with_data()
    }

    /// Stops the task, or returns the error that has stopped it.
    pub async fn end(self) -> Result<OpenSubscription, Error> {
        Ok(OpenSubscription(self.dispatcher.end().await?))
    }
}

/// The messages that wait for one handler.
#[derive(Debug)]
pub struct Inbox(Receiver);

impl Deref for Inbox {
    type Target = SubscriptionHandle;

    fn deref(&self) -> &SubscriptionHandle {
        &self.0
    }
}

impl Inbox {
    /// Waits for the next messages, and returns at most `max`. Cancel safe.
    pub async fn receive(&mut self, max: usize) -> Result<Delivery, Error> {
        Ok(self.0.receive(max).await?)
    }

    /// Undoes the delivery of these messages, before the consumer closes.
    pub fn take_back(&self, messages: &Messages) {
        self.0.undo_delivery(messages);
    }

    /// The number of further messages that the dispatcher may send to this inbox.
    pub fn permits(&self) -> usize {
        self.0.permits()
    }
}

/// Reads a subscription's statistics repeatedly. Each call reads only the changes since the last.
#[derive(Debug)]
pub struct Monitor(SubscriptionMonitor);

impl Monitor {
    /// The subscription's state now. Fails if one of its objects is damaged.
    pub async fn stats(&mut self) -> Result<SubscriptionStats, Error> {
        Ok(self.0.checked_stats().await?)
    }

    /// How many committed messages aren't acknowledged.
    pub async fn backlog(&mut self) -> Result<u64, Error> {
        Ok(self.0.backlog().await?)
    }
}
