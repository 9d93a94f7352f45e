//! What a subscription's consumer needs beyond the documented calls, if it measures: the limits that
//! a bench can vary, and the progress by which it knows when to end.

use crate::queue::{
    ConsumerBuilder, Error, QueueSubscription, SubscriptionBuilder, SubscriptionControl,
};
use crate::subscription::Activity;

#[doc(hidden)]
impl SubscriptionBuilder {
    /// Takes all options for reading the table from the builder of a consumer.
    pub fn reading(mut self, reading: ConsumerBuilder) -> Self {
        self.reading = reading;
        self
    }

    /// The limit on gaps between acknowledged messages. Above it, no new messages are delivered.
    pub fn max_ack_holes(mut self, holes: usize) -> Self {
        self.options.max_ack_holes = holes;
        self
    }

    /// The most messages and bytes in one batch. A larger message is delivered alone.
    pub fn max_delivery(mut self, messages: usize, bytes: usize) -> Self {
        self.options.max_entries = messages;
        self.options.max_read_bytes = bytes;
        self
    }
}

#[doc(hidden)]
impl QueueSubscription {
    /// Like [`close`](Self::close), but also resets the count of ended streams, so that the next
    /// consumer waits for new streams to end. Call it once all producers have ended their streams.
    pub async fn finish(self) -> Result<(), Error> {
        self.control().handle.forget_ended_streams();
        self.close().await
    }
}

#[doc(hidden)]
impl SubscriptionControl {
    /// The cost of this call grows with the number of refused messages.
    pub fn activity(&self) -> Activity {
        self.handle.activity()
    }

    /// How many messages this consumer has acknowledged.
    pub fn acknowledged_messages(&self) -> u64 {
        self.handle.acknowledged_messages()
    }

    /// Whether this consumer is assigned no messages, and waits to take over from another consumer.
    pub fn is_standby(&self) -> bool {
        self.handle.is_standby()
    }

    /// The latest version in which this consumer has found messages, for itself or for others.
    pub fn last_version_with_data(&self) -> u64 {
        self.handle.last_version_with_data()
    }

    /// How many streams have ended since a consumer last finished.
    pub fn ended_streams(&self) -> u64 {
        self.handle.ended_streams()
    }

    /// Whether a stream has ended, and consumers have acknowledged everything in the table.
    pub async fn has_drained(&self) -> Result<bool, Error> {
        Ok(self.handle.has_drained().await?)
    }
}
