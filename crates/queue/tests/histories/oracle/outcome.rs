//! What the manual says about the end of one delivery.

use std::time::Duration;

use s3mq_queue::CloseReason;

use super::Oracle;
use crate::history::Answer;
use crate::record::{Delivery, Life, Message, Moment, NEVER};
use crate::run::NACK_DELAY;

impl Oracle<'_> {
    pub(super) fn life_of(&self, delivery: &Delivery) -> &Life {
        &self.record.lives[delivery.life]
    }

    /// When the ack timeout of a delivery passes.
    pub(super) fn timeout_of(&self, delivery: &Delivery) -> Moment {
        match self.life_of(delivery).worker.ack_timeout {
            // Moments are up to a few microseconds later than the clock.
            Some(timeout) => delivery.at + timeout - Duration::from_micros(500),
            None => NEVER,
        }
    }

    pub(super) fn is_answered_in_time(&self, delivery: &Delivery) -> bool {
        delivery.answered_at < self.timeout_of(delivery)
    }

    /// When a delivery stops being its handler's.
    pub(super) fn end_of(&self, delivery: &Delivery) -> Moment {
        let life = self.life_of(delivery);
        let worker_ended = life.stopped_at.min(life.span.end);
        delivery
            .answered_at
            .min(self.timeout_of(delivery))
            .min(worker_ended)
    }

    /// Whether a failed delivery has certainly used up an attempt.
    pub(super) fn must_count(&self, delivery: &Delivery) -> bool {
        let life = self.life_of(delivery);
        if !self.has_saved(life) {
            return false;
        }
        if life.worker.max_redeliveries.is_none() {
            return true;
        }
        if self.is_answered_in_time(delivery) {
            return !self.may_be_undone(delivery);
        }
        self.timeout_of(delivery) < life.stopped_at || life.closed == Some(CloseReason::Failed)
    }

    /// Whether an ordinary `close` has cut a delivery off, so that it uses up no attempt.
    pub(super) fn must_not_count(&self, delivery: &Delivery) -> bool {
        let life = self.life_of(delivery);
        let is_cut_off = delivery.answered_at == NEVER && self.timeout_of(delivery) > life.span.end;
        is_cut_off
            && self.has_saved(life)
            && life.worker.max_redeliveries.is_some()
            && life.closed != Some(CloseReason::Failed)
    }

    /// Whether the handler has dropped the message, which its worker's interruption may have caused.
    pub(super) fn may_be_undone(&self, delivery: &Delivery) -> bool {
        let life = self.life_of(delivery);
        delivery.answer == Answer::Drop && life.closed == Some(CloseReason::Interrupted)
    }

    /// Whether the handler has given the message back before its ack timeout.
    pub(super) fn is_refused(&self, delivery: &Delivery) -> bool {
        self.is_answered_in_time(delivery) && !delivery.answer.settles()
    }

    /// The moment from which the worker knows that a delivery was refused or has timed out.
    pub(super) fn failure_of(&self, delivery: &Delivery) -> Option<Moment> {
        if self.is_refused(delivery) {
            return Some(delivery.answered_at);
        }
        let timeout = self.life_of(delivery).worker.ack_timeout?;
        let timed_out_at = delivery.at + timeout;
        (!self.is_answered_in_time(delivery)).then_some(timed_out_at)
    }

    /// Whether a failure of this delivery makes its message a dead letter.
    pub(super) fn is_last_attempt(&self, delivery: &Delivery) -> bool {
        let limit = self.life_of(delivery).worker.max_redeliveries;
        delivery.is_alone() && limit.is_some_and(|limit| delivery.redeliveries >= limit)
    }

    /// The backoff that follows a delivery; `None` if there is none.
    pub(super) fn backoff_of(&self, delivery: &Delivery) -> Option<Duration> {
        if !self.is_refused(delivery) || self.is_last_attempt(delivery) {
            return None;
        }
        if let Answer::NackAfter(delay) = delivery.answer {
            return Some(delay);
        }
        let longest = self.life_of(delivery).worker.max_backoff?;
        Some(longest.min(NACK_DELAY * (1 << delivery.redeliveries.min(10))))
    }

    /// Whether the backoff of a delivery still binds other workers at this moment.
    pub(super) fn is_backoff_handed_over(&self, delivery: &Delivery, moment: Moment) -> bool {
        !self.has_crash_in(&(delivery.at..moment)) && !self.may_be_undone(delivery)
    }

    pub(super) fn last_delivery(&self, message: &Message, before: Moment) -> Option<&Delivery> {
        let mut deliveries = self.record.deliveries_of(message).into_iter();
        deliveries.rfind(|delivery| delivery.at < before)
    }

    /// Whether a handler has acknowledged the message by this moment, or it is a dead letter.
    pub(super) fn is_done(&self, message: &Message, moment: Moment) -> bool {
        let mut deliveries = self.record.deliveries_of(message).into_iter();
        message.is_dead_letter_at(moment)
            || deliveries.any(|one| one.answer.acknowledges() && one.answered_at < moment)
    }
}

impl Delivery {
    /// Whether no other message shares the blame if this delivery fails.
    pub(super) fn is_alone(&self) -> bool {
        self.batch_size == 1 || matches!(self.answer, Answer::NackRow | Answer::BuryRow)
    }
}
