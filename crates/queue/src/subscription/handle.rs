//! What a consumer and its handlers share: acknowledgements, refusals and statistics.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::attempts::Failure;
use super::burials::Burials;
use super::messages::Messages;
use super::progress::{Progress, TimedWait};
use super::slots::Slots;
use super::{SubscriptionOptions, SubscriptionType, directory};
use crate::consume::position::Position;
use crate::error::CoreError;
use crate::lease::Lease;
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::storage::Cause;

/// How often a lease that has run out is looked at. Nothing notifies of a late renewal.
pub(super) const LEASE_POLL: Duration = Duration::from_millis(20);

/// Why nothing was delivered for a while.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    EnumIter,
    IntoStaticStr,
    schemars::JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum WaitReason {
    /// There were no messages.
    Data,
    /// They were being fetched.
    Reads,
    /// No handler had permits: processing takes longer than producing.
    Permits,
    /// The handler for the next key had no permits, and others had: few keys have most of the messages. Or messages
    /// backed off, and later ones of their keys waited.
    Keys,
    /// Too much was unacknowledged: more gaps than `max_ack_holes`, or all that may be fetched.
    Acknowledgements,
    /// The lease was not renewed in time.
    Lease,
}

/// What a consumer of a subscription has done since it was opened.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Activity {
    /// Messages that it acknowledged.
    pub acknowledged: u64,
    /// Deliveries of messages that had been delivered before.
    pub redelivered: u64,
    /// Messages that went to the dead-letter table.
    pub dead_lettered: u64,
    /// Messages that were dispatched to its handlers and aren't acknowledged.
    pub unacknowledged: u64,
    /// Those of them that were refused and aren't delivered again yet.
    pub awaiting_redelivery: u64,
    /// Versions that were removed from the table before their messages were acknowledged.
    pub removed_versions: u64,
    /// How often it saved its acknowledgements.
    pub cursor_writes: u64,
    /// How often nothing was delivered for a while.
    pub waits: u64,
    /// How long nothing was delivered, in seconds, by the reason.
    pub waited_seconds: BTreeMap<WaitReason, f64>,
}

impl Activity {
    /// Nothing was delivered for this time.
    pub(super) fn waited(&mut self, reason: WaitReason, time: Duration) {
        *self.waited_seconds.entry(reason).or_default() += time.as_secs_f64();
    }
}

/// What a consumer and its handlers share. [`crate::Subscription`] and [`crate::Receiver`] dereference to it.
#[derive(Debug)]
pub struct SubscriptionHandle {
    pub(crate) name: SubscriptionName,
    pub(crate) lake: Lake,
    pub(super) options: SubscriptionOptions,
    pub(super) slots: Arc<Mutex<Slots>>,
    pub(super) lease: Lease,
    /// Why this member no longer follows the assignment.
    pub(super) failure: OnceLock<CoreError>,
    /// Notified of acknowledgements, refusals, new slots, new permits and dropped receivers.
    pub(super) changed: Notify,
    pub(crate) progress: Arc<Mutex<Progress>>,
    pub(super) burials: Burials,
    /// How many messages the waiting handlers ask for.
    pub(super) permits: AtomicUsize,
}

/// Counts a handler as waiting until it is dropped.
pub(super) struct WaitingHandler<'a>(&'a AtomicUsize, usize);

impl Drop for WaitingHandler<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, SeqCst);
    }
}

/// What a consumer counts beside its [`Activity`].
#[derive(Debug, Default)]
pub(crate) struct Deliveries {
    pub delivered: u64,
    pub refused: u64,
    pub oldest_unacknowledged: Option<Duration>,
    pub permits: usize,
}

impl SubscriptionHandle {
    /// Acknowledges messages: they are not delivered again once that is saved, which is after `ack_interval` or
    /// [`SubscriptionHandle::flush`]. Returns how many were not acknowledged before.
    pub fn ack(&self, messages: &Messages) -> u64 {
        let new = self.slots.lock().ack(messages);
        self.acknowledged(new)
    }

    /// Acknowledges all messages up to the last of these, in table order.
    pub(crate) fn ack_up_to(&self, messages: &Messages) -> Result<u64, CoreError> {
        let subscription_type = self.options.subscription_type;
        if subscription_type.has_members() {
            return Err(CoreError::NotCumulative { name: self.name.clone(), subscription_type });
        }
        let new = self.slots.lock().ack_cumulative(messages);
        Ok(self.acknowledged(new))
    }

    fn acknowledged(&self, new: u64) -> u64 {
        self.progress.lock().activity.acknowledged += new;
        self.changed.notify_one();
        new
    }

    /// Refuses messages (a negative acknowledgement): they are delivered again after `nack_delay`, or to the next consumer.
    /// With `max_redeliveries`, several come again in smaller batches.
    pub fn nack(&self, messages: Messages) {
        self.fail(Failure::Refused.of(&messages), messages, None);
    }

    /// Has messages come again after `delay`, or as the options say. A delay and a backoff keep the order of their keys.
    pub(crate) fn fail(&self, failure: Failure, messages: Messages, delay: Option<Duration>) {
        let SubscriptionOptions { nack_delay, max_backoff, max_redeliveries, .. } = self.options;
        let messages = Messages { failure, ..messages };
        let doubled = || nack_delay.saturating_mul(2u32.saturating_pow(messages.redeliveries));
        let backoff = delay.or_else(|| max_backoff.map(|longest| doubled().min(longest)));
        let is_dead = |limit| messages.clone().redelivered().are_exhausted(limit);
        let delay = match backoff {
            None => nack_delay,
            // There is no further attempt to wait for.
            Some(_) if max_redeliveries.is_some_and(is_dead) => Duration::ZERO,
            Some(backoff) => backoff,
        };
        let mut slots = self.slots.lock();
        slots.nack(&messages, Instant::now() + delay);
        if backoff.is_some() {
            self.hold_keys(&mut slots, &messages);
        }
        self.changed.notify_one();
    }

    /// Has later messages with the keys of these wait, if the subscription has an order.
    pub(super) fn hold_keys(&self, slots: &mut Slots, messages: &Messages) {
        if self.options.subscription_type != SubscriptionType::Shared {
            slots.hold_keys(messages);
        }
    }

    /// Undoes the count of a delivery that the program never got, before the consumer closes.
    pub(crate) fn take_back(&self, messages: &Messages) {
        self.slots.lock().take_back(messages);
    }

    /// Saves all acknowledgements.
    pub(crate) async fn save(&self) -> Result<(), CoreError> {
        self.lease.flush().await
    }

    /// The position before which this consumer has acknowledged all of its messages.
    pub fn mark_delete_position(&self) -> Position {
        self.slots.lock().mark_delete().unwrap_or_default()
    }

    /// The position before which all consumers have acknowledged everything, as they have saved it.
    pub(crate) fn saved_mark_delete(&self) -> BoxFuture<'_, Result<Position, CoreError>> {
        Box::pin(async move { Ok(directory::read(&self.lake, &self.name).await?.0.mark_delete()) })
    }

    /// Whether everything up to `version` is acknowledged. What other members have counts too: it comes to this one if they
    /// have crashed.
    pub(crate) async fn is_acknowledged_through(&self, version: u64) -> Result<bool, CoreError> {
        let is_own_done = self.mark_delete_position().version > version;
        if !self.options.subscription_type.has_members() || !(is_own_done || self.is_standby()) {
            return Ok(is_own_done);
        }
        self.save().await?;
        Ok(self.saved_mark_delete().await?.version > version)
    }

    /// Whether this consumer has no part of the subscription, and waits to take over from another.
    pub fn is_standby(&self) -> bool {
        self.slots.lock().mark_delete().is_none()
    }

    /// How many streams have ended since a consumer last finished ([`crate::Subscription::finish`]).
    pub fn ended_streams(&self) -> u64 {
        self.slots.lock().ended.streams
    }

    /// Whether a stream has ended, and consumers have acknowledged everything in the table.
    pub(crate) fn has_drained(&self) -> BoxFuture<'_, Result<bool, CoreError>> {
        Box::pin(async move {
            let (mark_delete, ended) = {
                let slots = self.slots.lock();
                if slots.has_unacknowledged() {
                    return Ok(false);
                }
                (slots.mark_delete(), slots.ended.version)
            };
            if mark_delete.is_some_and(|mark| mark.version <= ended) {
                return Ok(false);
            }
            let mark_delete = match self.options.subscription_type.has_members() {
                true => self.saved_mark_delete().await?,
                false => mark_delete.unwrap_or_default(),
            };
            Ok(mark_delete.version > ended && self.lake.read_entry(mark_delete.version).await?.is_none())
        })
    }

    /// How many messages this consumer has acknowledged. Cheap, unlike [`SubscriptionHandle::activity`].
    pub fn acknowledged_messages(&self) -> u64 {
        self.progress.lock().activity.acknowledged
    }

    /// What this consumer has done so far. Its time grows with the number of refused messages, so don't call it for each
    /// message.
    pub fn activity(&self) -> Activity {
        let (unacknowledged, awaiting_redelivery) = self.slots.lock().unacknowledged();
        let cursor_writes = self.lease.writes();
        Activity {
            unacknowledged,
            awaiting_redelivery,
            cursor_writes,
            ..self.progress.lock().activity.clone()
        }
    }

    pub(crate) fn deliveries(&self) -> Deliveries {
        let slots = self.slots.lock();
        Deliveries {
            delivered: slots.delivered,
            refused: slots.refused,
            oldest_unacknowledged: slots.oldest_unacknowledged(),
            permits: self.permits.load(SeqCst),
        }
    }

    pub(super) fn waiting_handler(&self, max: usize) -> WaitingHandler<'_> {
        let permits = max.min(self.options.max_entries).clamp(1, u16::MAX.into());
        self.permits.fetch_add(permits, SeqCst);
        WaitingHandler(&self.permits, permits)
    }

    pub(super) fn has_waiting_handler(&self) -> bool {
        self.permits.load(SeqCst) > 0
    }

    /// The next messages for a handler; `None` if its queue is empty. `left` grows by how many left the queue.
    pub(super) async fn next(
        &self,
        queue: &mut VecDeque<Messages>,
        max: usize,
        left: &mut usize,
    ) -> Result<Option<Messages>, CoreError> {
        if queue.is_empty() {
            return Ok(None);
        }
        self.wait_for_lease().await?;
        let redeliver_at = self.options.ack_timeout.map(|timeout| Instant::now() + timeout);
        let next = self.slots.lock().deliver(queue, max, redeliver_at, left);
        if let Some(messages) = next.as_ref().filter(|messages| messages.redeliveries > 0) {
            self.progress.lock().activity.redelivered += messages.len() as u64;
        }
        Ok(next)
    }

    /// Waits while the lease has run out and may still be renewed: until the store's timeouts end a renewal.
    pub(super) async fn wait_for_lease(&self) -> Result<(), CoreError> {
        while !self.has_lease()? {
            let _wait = TimedWait::new(&self.progress, WaitReason::Lease);
            sleep(LEASE_POLL).await;
        }
        Ok(())
    }

    /// Whether the lease is held now. Fails if it can't be renewed any more.
    pub(super) fn has_lease(&self) -> Result<bool, CoreError> {
        if let Some(failure) = self.failure.get() {
            return Err(failure.clone());
        }
        if self.lease.is_held() {
            return Ok(true);
        }
        let Some(over) = self.lease.is_over().or_else(|| self.lease.failure()) else { return Ok(false) };
        let store = self.lake.store();
        Err(match over {
            CoreError::LeaseStore { key, error } if error.cause == Cause::Stalled => {
                let what = format!("PUT of {}", self.lake.describe_key(&key));
                self.lake.stalled(what, store.config().stall_timeout)
            }
            over => over,
        })
    }
}
