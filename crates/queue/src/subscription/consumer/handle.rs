//! The handle through which a consumer and its handlers acknowledge messages, refuse them, and read
//! statistics.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::sleep;

use super::progress::{Activity, ConsumerProgress, TimedWait, WaitReason, age};
use crate::consume::position::Position;
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::subscription::cursor::FailureKind;
use crate::subscription::dead_letters::DeadLetters;
use crate::subscription::directory;
use crate::subscription::messages::Messages;
use crate::subscription::ownership::{LEASE_POLL, SlotOwner};

/// The state that a consumer shares with its handlers.
#[derive(Debug)]
pub(crate) struct SubscriptionHandle {
    pub(super) owner: Arc<SlotOwner>,
    pub(crate) progress: Arc<Mutex<ConsumerProgress>>,
    pub(super) dead_letters: DeadLetters,
    /// How many messages the program is waiting for.
    pub(super) permits: AtomicUsize,
    /// The latest version before the consumer took its lease; `None` if there was no table yet.
    pub(crate) latest_version: Option<u64>,
}

/// A guard that counts a handler as waiting.
pub(super) struct WaitingHandler<'a> {
    all_permits: &'a AtomicUsize,
    own_permits: usize,
}

impl Drop for WaitingHandler<'_> {
    fn drop(&mut self) {
        self.all_permits.fetch_sub(self.own_permits, SeqCst);
    }
}

/// A consumer's delivery statistics that [`Activity`] doesn't include.
#[derive(Debug, Default)]
pub(crate) struct DeliveryStats {
    pub delivered: u64,
    pub refused: u64,
    pub oldest_unacknowledged: Option<Duration>,
    pub permits: usize,
}

impl SubscriptionHandle {
    pub(crate) fn name(&self) -> &SubscriptionName {
        &self.owner.name
    }

    pub(crate) fn lake(&self) -> &Lake {
        &self.owner.lake
    }

    /// Acknowledges messages, and returns how many were not acknowledged before. The
    /// acknowledgement is saved after `ack_interval`, or by [`SubscriptionHandle::flush`]. From
    /// then on, the messages are not delivered again.
    pub(crate) fn ack(&self, messages: &Messages) -> u64 {
        let mut schedule = self.owner.schedule.lock();
        let new = schedule.ack(messages);
        if schedule.is_waiting {
            drop(schedule);
            self.owner.changed.notify_one();
        }
        new
    }

    /// Refuses messages (a negative acknowledgement). They are delivered again after `nack_delay`,
    /// or to the next consumer. With `max_redeliveries`, messages that were refused together come
    /// again in smaller batches.
    pub(crate) fn nack(&self, messages: Messages) {
        self.fail(FailureKind::Refused.of(&messages), messages, None);
    }

    /// Schedules messages for redelivery after `delay`, or else after the delay in the options.
    /// Later messages with the same keys wait for them.
    pub(crate) fn fail(&self, failure: FailureKind, messages: Messages, delay: Option<Duration>) {
        self.owner.schedule.lock().fail(failure, messages, delay);
        self.owner.changed.notify_one();
    }

    /// Schedules the redelivery of messages that a handler has dropped without an ack or a nack.
    pub(crate) fn fail_dropped(&self, failure: FailureKind, messages: Messages) {
        self.owner.schedule.lock().fail_dropped(failure, messages);
        self.owner.changed.notify_one();
    }

    /// Queues delivered messages for the dead-letter table.
    pub(crate) fn dead_letter(&self, messages: Messages, reason: &str) {
        let runs = self.owner.schedule.lock().dead_letter(messages);
        self.dead_letters.queue(runs, Some(reason));
    }

    /// Undoes the delivery of messages that the application never got.
    pub(crate) fn take_back(&self, messages: Messages) {
        self.owner.schedule.lock().take_back(messages);
        self.owner.changed.notify_one();
    }

    /// Saves all acknowledgements.
    pub(crate) async fn save(&self) -> Result<(), CoreError> {
        self.owner.lease.flush().await
    }

    /// While this is set, no save begins.
    pub(crate) fn set_saving_paused(&self, is_paused: bool) {
        self.owner.lease.set_paused(is_paused);
    }

    /// Writes the pending dead letters to their table, and saves all acknowledgements.
    pub(crate) async fn save_with_dead_letters(&self) -> Result<(), CoreError> {
        if self.dead_letters.are_waiting() {
            // Save the acknowledgements first, in case the dead-letter table fails or hangs.
            self.save().await?;
            self.dead_letters.add_waiting().await?;
        }
        self.save().await
    }

    /// The position before which this consumer has acknowledged all of its messages.
    pub(crate) fn mark_delete_position(&self) -> Position {
        self.owner.schedule.lock().mark_delete().unwrap_or_default()
    }

    /// The position before which all consumers have acknowledged everything, according to their
    /// saved cursors.
    pub(crate) fn saved_mark_delete(&self) -> BoxFuture<'_, Result<Position, CoreError>> {
        Box::pin(async move {
            let saved = directory::read(&self.owner.lake, &self.owner.name).await?;
            Ok(saved.state.mark_delete())
        })
    }

    /// Whether everything up to `version` is acknowledged. Other members' messages count too, since
    /// this consumer gets them if those members crash.
    pub(crate) async fn is_acknowledged_through(&self, version: u64) -> Result<bool, CoreError> {
        let is_own_done;
        let has_all_slots;
        {
            let schedule = self.owner.schedule.lock();
            let mark = schedule.mark_delete().unwrap_or_default();
            is_own_done = mark.version > version;
            let mut slots = 0..self.owner.options.subscription_type.slots();
            has_all_slots = slots.all(|slot| schedule.has(slot));
        }

        if has_all_slots {
            return Ok(is_own_done);
        }
        if !is_own_done && !self.is_standby() {
            return Ok(false);
        }

        self.save().await?;
        Ok(self.saved_mark_delete().await?.version > version)
    }

    /// Whether this consumer is assigned no messages, and waits to take over from another consumer.
    pub(crate) fn is_standby(&self) -> bool {
        self.owner.schedule.lock().mark_delete().is_none()
    }

    /// How many streams have ended since a consumer last finished.
    pub(crate) fn ended_streams(&self) -> u64 {
        self.owner.schedule.lock().ended.streams
    }

    /// Makes the next consumer count the ended streams from 0.
    pub(crate) fn forget_ended_streams(&self) {
        self.owner.schedule.lock().ended.is_counted = true;
    }

    pub(crate) fn last_version_with_data(&self) -> u64 {
        self.owner.schedule.lock().last_version_with_data
    }

    /// Whether a stream has ended, and consumers have acknowledged everything in the table.
    pub(crate) fn has_drained(&self) -> BoxFuture<'_, Result<bool, CoreError>> {
        Box::pin(async move {
            let (mark_delete, ended) = {
                let schedule = self.owner.schedule.lock();
                if schedule.has_unacknowledged() {
                    return Ok(false);
                }
                (schedule.mark_delete(), schedule.ended.version)
            };
            if mark_delete.is_some_and(|mark| mark.version <= ended) {
                return Ok(false);
            }
            let mark_delete = if self.owner.options.subscription_type.has_members() {
                self.saved_mark_delete().await?
            } else {
                mark_delete.unwrap_or_default()
            };
            if mark_delete.version <= ended {
                return Ok(false);
            }
            let next_entry = self.owner.lake.read_entry(mark_delete.version).await?;
            Ok(next_entry.is_none())
        })
    }

    /// How many messages this consumer has acknowledged. Cheap, unlike
    /// [`SubscriptionHandle::activity`].
    pub(crate) fn acknowledged_messages(&self) -> u64 {
        self.owner.schedule.lock().counts.acknowledged
    }

    /// Returns this consumer's cumulative statistics. The cost of this call grows with the number
    /// of refused messages, so don't call it for each message.
    pub(crate) fn activity(&self) -> Activity {
        let schedule = self.owner.schedule.lock();
        let (unacknowledged, awaiting_redelivery) = schedule.unacknowledged();
        let cursor_writes = self.owner.lease.writes();
        let progress = self.progress.lock();
        let waited = progress.waited().into_iter();
        let waited_seconds = waited
            .filter(|(_, time)| !time.is_zero())
            .map(|(reason, time)| (reason, time.as_secs_f64()));
        Activity {
            acknowledged: schedule.counts.acknowledged,
            redelivered: schedule.counts.redelivered,
            dead_lettered: schedule.counts.dead_lettered,
            unacknowledged,
            awaiting_redelivery,
            cursor_writes,
            waited_seconds: waited_seconds.collect(),
            ..progress.activity
        }
    }

    pub(crate) fn deliveries(&self) -> DeliveryStats {
        let schedule = self.owner.schedule.lock();
        DeliveryStats {
            delivered: schedule.counts.delivered,
            refused: schedule.counts.refused,
            oldest_unacknowledged: schedule.oldest_unacknowledged().map(age),
            permits: self.permits.load(SeqCst),
        }
    }

    pub(super) fn waiting_handler(&self, max: usize) -> WaitingHandler<'_> {
        let permits = max
            .min(self.owner.options.max_entries)
            .clamp(1, u16::MAX.into());
        self.permits.fetch_add(permits, SeqCst);
        WaitingHandler {
            all_permits: &self.permits,
            own_permits: permits,
        }
    }

    /// Waits until this consumer's lease is valid. An expired lease is not an error yet, since a
    /// pending renewal may still succeed. Fails once the renewal has failed, for example because
    /// the store's requests have timed out.
    pub(super) async fn wait_for_lease(&self) -> Result<(), CoreError> {
        while !self.owner.has_lease()? {
            let _wait = TimedWait::new(&self.progress, WaitReason::Lease);
            sleep(LEASE_POLL).await;
        }
        Ok(())
    }
}
