//! Subscriptions with several handlers in one process, and their state as `s3mq stats` shows it.

use std::ops::Deref;
use std::sync::Arc;

use super::SubscriptionSettings;
use crate::queue::{Error, Queue, name_of};
use crate::subscription::{
    Delivery, Dispatcher, Receiver, Subscription, SubscriptionHandle, SubscriptionMonitor,
    SubscriptionStats,
};
use crate::subscription_spec::SubscriptionName;

#[doc(hidden)]
impl Queue {
    /// Consumes a subscription, and creates it if there is none.
    pub async fn subscription_with(
        &self,
        name: SubscriptionName,
        settings: SubscriptionSettings,
    ) -> Result<OpenSubscription, Error> {
        let subscription = Subscription::open(&self.lake, name, settings).await?;
        Ok(OpenSubscription(subscription))
    }

    /// Creates a monitor of a subscription. Sends no request.
    pub fn monitor(&self, subscription: &str) -> Result<Monitor, Error> {
        let name = name_of(subscription)?;
        Ok(Monitor(SubscriptionMonitor::new(&self.lake, name)))
    }
}

/// A consumer of a subscription, before and after it dispatches to its handlers.
#[derive(Debug)]
pub struct OpenSubscription(Subscription);

impl OpenSubscription {
    /// What the handlers share.
    pub fn handle(&self) -> Arc<SubscriptionHandle> {
        self.0.handle()
    }

    /// Dispatches messages to an inbox of `inbox_size` messages for each handler.
    pub fn dispatch(self, handlers: usize, inbox_size: usize) -> (Dispatch, Vec<Inbox>) {
        let handle = self.handle();
        let (dispatcher, receivers) = self.0.dispatch(handlers, inbox_size);
        let inboxes = receivers.into_iter().map(Inbox).collect();
        (Dispatch { dispatcher, handle }, inboxes)
    }

    /// Saves all acknowledgements, and gives the subscription back.
    pub async fn close(self) -> Result<(), Error> {
        Ok(self.0.close().await?)
    }

    /// Like [`close`](Self::close), for a consumer that has seen all streams end. The next consumer
    /// counts ended streams from 0 again.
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

    /// The free places in this inbox that the dispatcher knows of.
    pub fn permits(&self) -> usize {
        self.0.permits()
    }
}

/// Follows the state of a subscription. A later call reads only what has changed.
#[derive(Debug)]
pub struct Monitor(SubscriptionMonitor);

impl Monitor {
    /// The subscription's state now.
    pub async fn stats(&mut self) -> Result<SubscriptionStats, Error> {
        Ok(self.0.stats().await?)
    }

    /// How many committed messages aren't acknowledged.
    pub async fn backlog(&mut self) -> Result<u64, Error> {
        Ok(self.0.backlog().await?)
    }
}
