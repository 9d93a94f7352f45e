//! How a delivery ends: with an acknowledgement, a failure or a dead letter.

use std::time::Duration;

use tokio::time::Instant;

use super::{DeliverySchedule, RedeliveryCause, ScheduledRedelivery};
use crate::subscription::SubscriptionType;
use crate::subscription::cursor::FailureKind;
use crate::subscription::messages::Messages;

impl DeliverySchedule {
    /// Acknowledges messages. Returns how many were not acknowledged before.
    #[inline]
    pub(crate) fn ack(&mut self, messages: &Messages) -> u64 {
        self.key_order.acknowledged(messages);
        if !self.redelivery.is_empty() {
            messages.by_slot(|slot, offsets, _| self.redelivery.remove(slot, &offsets));
        }
        let new = self.slots.ack(messages);
        self.counts.acknowledged += new;
        new
    }

    /// Schedules messages for redelivery after `delay`, or else after the delay in the options.
    /// Later messages with the same keys wait for them.
    pub(crate) fn fail(
        &mut self,
        failure: FailureKind,
        mut messages: Messages,
        delay: Option<Duration>,
    ) {
        messages.failure = failure;
        self.schedule_redelivery(RedeliveryCause::Refusal, messages, delay);
    }

    /// Like [`Self::fail`], for messages that a handler has dropped without an ack or a nack.
    pub(crate) fn fail_dropped(&mut self, failure: FailureKind, mut messages: Messages) {
        messages.failure = failure;
        self.schedule_redelivery(RedeliveryCause::Drop, messages, None);
    }

    fn schedule_redelivery(
        &mut self,
        cause: RedeliveryCause,
        messages: Messages,
        delay: Option<Duration>,
    ) {
        self.counts.refused += messages.len() as u64;
        if self.has_timed_out(&messages) {
            return;
        }

        let backoff = messages.backoff(delay, &self.options);
        if self.options.max_redeliveries.is_some() {
            self.slots.note_failed(&messages);
        }
        self.slots.clear_pending(&messages);

        self.hold_keys_of_failed(&messages);
        if let Some(wait) = backoff {
            self.save_backoff(&messages, wait);
        }
        self.postpone(cause, messages, backoff.unwrap_or(self.options.nack_delay));
    }

    /// Whether the ack timeout has already failed this delivery. Its messages may have been delivered
    /// again, so only an acknowledgement still counts.
    pub(super) fn has_timed_out(&self, delivery: &Messages) -> bool {
        self.options.ack_timeout.is_some() && !self.redelivery.is_before_ack_timeout(delivery)
    }

    /// Records the end of a backoff in the cursor, for the slot's next owner.
    fn save_backoff(&mut self, messages: &Messages, wait: Duration) {
        if wait.is_zero() {
            return;
        }

        let due_seconds = self.due_times.after(wait);
        for run in messages.runs() {
            for part in self.slots.unacknowledged_parts(&run) {
                self.slots.back_off(&part, due_seconds);
            }
        }
    }

    /// Queues messages for redelivery after `wait`.
    pub(super) fn postpone(&mut self, cause: RedeliveryCause, messages: Messages, wait: Duration) {
        let at = Instant::now() + wait;
        // Copy the messages before splitting them into runs, so that they can be redelivered as one
        // batch.
        let messages = self.detach_from_file(messages);
        // Skip the messages that another handler has acknowledged after an ack timeout.
        for run in messages.runs() {
            for part in self.slots.unacknowledged_parts(&run) {
                self.redelivery
                    .insert(ScheduledRedelivery { at, cause }, part);
            }
        }
    }

    /// Like [`Self::hold_keys`], for messages that were delivered. Later messages with their keys
    /// may already be in the consumer's buffer.
    pub(super) fn hold_keys_of_failed(&mut self, messages: &Messages) {
        self.has_held_keys = true;
        self.hold_keys(messages);
    }

    /// Holds the keys of the messages whose ack timeout has passed since the last call.
    #[inline]
    pub(super) fn hold_keys_of_timed_out(&mut self) {
        if self.options.ack_timeout.is_some() {
            for run in self.redelivery.newly_timed_out() {
                self.hold_keys_of_failed(&run);
            }
        }
    }

    /// Holds back later messages with the same keys until these messages are acknowledged, unless
    /// the subscription is `shared`.
    pub(super) fn hold_keys(&mut self, messages: &Messages) {
        if self.options.subscription_type == SubscriptionType::Shared {
            return;
        }
        for run in messages.runs() {
            for part in self.slots.unacknowledged_parts(&run) {
                self.key_order.hold(&part);
            }
        }
    }

    /// Dead-letters messages at a handler's request. Returns the runs to add to the dead-letter
    /// table.
    pub(crate) fn dead_letter(&mut self, messages: Messages) -> Vec<Messages> {
        // Hold the key until the dead letter is committed. Otherwise a later message with that key
        // could be acknowledged and saved first, and after a crash the buried message would come
        // again, out of order.
        self.hold_keys_of_failed(&messages);
        self.claim_for_dead_letters(&messages.redelivered())
    }

    /// Returns the refused runs that become dead letters before the consumer closes. With a
    /// `max_redeliveries` of 0, a program expects them there without running another consumer.
    pub(crate) fn claim_refused_for_dead_letters(&mut self) -> Vec<Messages> {
        if self.options.max_redeliveries != Some(0) {
            return Vec::new();
        }
        let refused = self
            .redelivery
            .runs(RedeliveryCause::Refusal)
            .map(|(_, run)| run);
        let dead: Vec<_> = refused
            .filter(|run| run.failure == FailureKind::Refused)
            .cloned()
            .collect();
        dead.into_iter()
            .flat_map(|run| self.claim_for_dead_letters(&run.redelivered()))
            .collect()
    }

    /// Returns the runs that this consumer may turn into dead letters, and cancels their
    /// redelivery. Their slots are not released until the dead letters are committed. Messages of
    /// a revoked slot are left to the slot's next owner.
    pub(super) fn claim_for_dead_letters(&mut self, messages: &Messages) -> Vec<Messages> {
        let runs: Vec<_> = messages
            .runs()
            .filter(|run| self.slots.delivers(run))
            .collect();
        let unacknowledged: Vec<_> = runs
            .iter()
            .flat_map(|run| self.slots.unacknowledged_parts(run))
            .collect();
        for run in unacknowledged {
            self.slots.mark_pending(&run);
            self.redelivery.remove(run.slot(), &run.offsets());
        }
        runs
    }

    /// Records that these messages are in the dead-letter table.
    pub(crate) fn mark_dead_lettered(&mut self, messages: &Messages) {
        self.counts.dead_lettered += messages.len() as u64;
        self.ack(messages);
    }

    /// Decrements the delivery count of messages that never reached a handler.
    pub(super) fn undo_delivery(&mut self, messages: &Messages) {
        messages.by_slot(|slot, offsets, _| {
            if self.slots.is_pending(slot, &offsets) {
                self.redelivery.remove(slot, &offsets);
                self.slots.undo_delivery(slot, offsets);
            }
        });
    }
}
