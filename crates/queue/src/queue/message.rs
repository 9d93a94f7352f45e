//! A received message.

use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;

use crate::consume::position::Position;
use crate::consume::received::BatchPart;
use crate::subscription::{Messages, SubscriptionHandle};

/// A message. It owns its bytes, so keeping it holds up nothing once it is acknowledged.
///
/// Dropping a subscription's message before [`ack`](Message::ack) is a [`nack`](Message::nack), so an early return or a panic
/// doesn't hold up the subscription.
#[derive(Debug)]
pub struct Message {
    data: Vec<u8>,
    key: Option<String>,
    position: Position,
    commit_time: Option<SystemTime>,
    redeliveries: u32,
    generation: u64,
    /// `None` once it is acknowledged or refused, and without a subscription.
    unsettled: Mutex<Option<Unsettled>>,
}

struct Unsettled(Arc<SubscriptionHandle>, Messages);

/// Leaves out the subscription and the whole batch.
impl std::fmt::Debug for Unsettled {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Unsettled")
    }
}

impl Message {
    /// The messages of a part of a batch.
    pub(super) fn of_part<'a>(part: &BatchPart<'a>) -> impl Iterator<Item = Self> + use<'a> {
        let (batch, commit_time) = (part.batch, part.batch.commit_time());
        let messages = part.messages().zip(part.keys()).zip(part.messages.clone());
        messages.map(move |((data, key), index)| Self {
            data: data.to_vec(),
            key: key.map(str::to_owned),
            position: batch.position_of(index),
            commit_time,
            redeliveries: 0,
            generation: 0,
            unsettled: Mutex::new(None),
        })
    }

    /// The messages of a subscription's delivery.
    pub(super) fn of_delivery(delivery: &Messages, subscription: &Arc<SubscriptionHandle>) -> Vec<Self> {
        let (redeliveries, generation) = (delivery.redeliveries, delivery.generation);
        let settleable = |(index, mut message): (usize, Self)| {
            let alone = delivery.clone().split_at(index).1.split_at(1).0;
            message.unsettled = Mutex::new(Some(Unsettled(subscription.clone(), alone)));
            (message.redeliveries, message.generation) = (redeliveries, generation);
            message
        };
        Self::of_part(&delivery.part()).enumerate().map(settleable).collect()
    }

    /// Its content.
    pub fn data(&self) -> &[u8] {
        &self.data
    }

    /// Its key, if it has one.
    pub fn key(&self) -> Option<&str> {
        self.key.as_deref()
    }

    /// Its place in the table.
    pub fn position(&self) -> Position {
        self.position
    }

    /// When it was committed, by its writer's clock; `None` if the log doesn't say.
    pub fn commit_time(&self) -> Option<SystemTime> {
        self.commit_time
    }

    /// How often its subscription delivered it before. After a crash, one delivery may be missing.
    pub fn redeliveries(&self) -> u32 {
        self.redeliveries
    }

    /// A fencing token, which grows when another consumer of its subscription takes over. Of two consumers that process the
    /// same message, the one with the lower generation has lost it.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Acknowledges it. That is durable after the subscription's next `ack_interval`, `flush` or `close`; after a crash
    /// before that, it is delivered again. Only the first `ack` or `nack` counts, and none without a subscription.
    pub fn ack(&self) {
        if let Some(Unsettled(subscription, alone)) = self.unsettled.lock().take() {
            subscription.ack(&alone);
        }
    }

    /// Refuses it: it is delivered again after the subscription's `nack_delay`, or to the next consumer.
    pub fn nack(&self) {
        if let Some(Unsettled(subscription, alone)) = self.unsettled.lock().take() {
            subscription.nack(alone);
        }
    }
}

impl Drop for Message {
    fn drop(&mut self) {
        self.nack();
    }
}
