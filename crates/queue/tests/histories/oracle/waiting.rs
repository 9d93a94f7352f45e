//! Which messages wait, for how long, and what the warnings say about them.

use std::ops::Range;
use std::time::Duration;

use s3mq_queue::SubscriptionType;

use super::{Checked, Oracle};
use crate::history::{Answer, MILLISECOND, SECOND};
use crate::record::{Delivery, Life, Message, Moment, overlap};
use crate::run::NACK_DELAY;

/// A backoff is handed over in whole seconds of the store's clock, which is known to a second.
const HAND_OVER_PRECISION: Duration = Duration::from_millis(2_500);
const BACKOFF_WARNING: &str = "messages that back off after an earlier failure: ";

/// A refused message waits for its delay. A backoff also survives a clean change of workers.
pub(super) fn delays(oracle: &Oracle<'_>) -> Checked {
    for (id, message) in oracle.tracked_messages() {
        for [refused, next] in oracle.record.deliveries_of(message).array_windows() {
            if !oracle.is_refused(refused) || oracle.is_last_attempt(refused) {
                continue;
            }
            let backoff = oracle.backoff_of(refused);
            let has_one_owner = oracle.sole_life(&(refused.at..next.at)).is_some();
            let least = if has_one_owner {
                backoff.unwrap_or(NACK_DELAY).saturating_sub(MILLISECOND)
            } else if oracle.is_backoff_handed_over(refused, next.at) {
                backoff
                    .unwrap_or_default()
                    .saturating_sub(HAND_OVER_PRECISION)
            } else {
                continue;
            };
            let waited = next.at.saturating_sub(refused.answered_at);
            require!(
                waited >= least,
                "{id:?} comes again after {waited:?}, at {:?}",
                next.at
            );
        }
    }
    Ok(())
}

/// If the only worker gets nothing for long, every open message has a reason to wait.
pub(super) fn free_messages(oracle: &Oracle<'_>) -> Checked {
    let record = oracle.record;
    let opening = oracle.subscription_opening();
    for silence in record.lives.iter().flat_map(|life| &life.silences) {
        let recently = silence.start.saturating_sub(6 * SECOND)..silence.end;
        let is_disturbed = oracle.has_takeover_in(silence)
            || oracle.has_outage_in(&recently)
            || oracle.may_isolate_in(silence)
            || record.has_cleanup_in(&(opening.start..silence.end));
        if is_disturbed || oracle.sole_life(silence).is_none() {
            continue;
        }
        for (id, message) in oracle.tracked_messages() {
            let is_open = message.committed_at() < silence.start
                && oracle.is_owed(message, &opening)
                && !message.may_be_lost()
                && !oracle.is_done(message, silence.end);
            require!(
                !is_open || oracle.has_reason_to_wait(message, silence.start),
                "{id:?} waits through {silence:?}"
            );
        }
    }
    Ok(())
}

/// The warning about backoffs counts the messages that an earlier worker has left in one.
pub(super) fn warnings(oracle: &Oracle<'_>) -> Checked {
    let record = oracle.record;
    if record
        .messages
        .values()
        .any(|one| oracle.has_two_positions(one))
    {
        return Ok(());
    }
    for warning in &record.warnings {
        let Some(rest) = warning.text.strip_prefix(BACKOFF_WARNING) else {
            continue;
        };
        let said: usize = rest.split(';').next().unwrap().parse().unwrap();
        let sole_life = oracle.sole_life(&(warning.at..warning.at + MILLISECOND));
        let has_all_slots = sole_life.is_some_and(|life| oracle.sole_life(&life.span).is_some());

        let mut least = 0;
        let mut most = 0;
        for message in record.messages.values() {
            let Some(last) = oracle.last_delivery(message, warning.at) else {
                continue;
            };
            let Some(backoff) = oracle.backoff_of(last) else {
                continue;
            };
            let due = last.answered_at + backoff;
            most += usize::from(warning.at < due + HAND_OVER_PRECISION);
            let is_certain = has_all_slots
                && oracle.life_of(last).span.end < warning.at
                && oracle.is_backoff_handed_over(last, warning.at)
                && !message.may_be_lost()
                && !oracle.is_done(message, warning.at);
            least += usize::from(is_certain && warning.at + HAND_OVER_PRECISION < due);
        }
        require!(
            (least..=most).contains(&said),
            "{least} to {most} messages back off at {:?}, and the warning counts {said}",
            warning.at
        );
    }
    Ok(())
}

impl Oracle<'_> {
    /// The worker that lives in this time, if there is exactly one.
    pub(super) fn sole_life(&self, span: &Range<Moment>) -> Option<&Life> {
        let mut lives = self
            .record
            .lives
            .iter()
            .filter(|life| overlap(&life.span, span));
        match (lives.next(), lives.next()) {
            (Some(life), None) => Some(life),
            _ => None,
        }
    }

    fn has_takeover_in(&self, span: &Range<Moment>) -> bool {
        let mut lives = self.record.lives.iter();
        lives.any(|life| {
            let longest_lease = SubscriptionType::default_lease(life.span.end - life.span.start);
            // Taking over from a killed coordinator takes two leases.
            let mut takeover = life.span.end..life.span.end + 2 * longest_lease;
            // A worker that was cut off from the store begins to watch the leases anew.
            for outage in &self.record.outages {
                if overlap(outage, &takeover) {
                    takeover.end = takeover.end.max(outage.end + 2 * longest_lease);
                }
            }
            life.closed.is_none() && overlap(&takeover, span)
        })
    }

    /// Whether a message may be waiting to be tried alone while a handler is busy. A message that
    /// was refused by itself is known to be bad, and needs no such trial.
    fn may_isolate_in(&self, span: &Range<Moment>) -> bool {
        let deliveries = &self.record.deliveries;
        let is_handler_busy = deliveries.iter().any(|delivery| {
            let has_limit = self.life_of(delivery).worker.max_redeliveries.is_some();
            has_limit && overlap(&(delivery.at..self.end_of(delivery)), span)
        });
        let has_suspect = deliveries.iter().any(|delivery| {
            let has_limit = self.life_of(delivery).worker.max_redeliveries.is_some();
            let is_known = has_limit && delivery.is_alone() && self.counts_as_nack(delivery);
            let is_clear =
                self.is_answered_in_time(delivery) && (is_known || delivery.answer.settles());
            self.end_of(delivery) < span.end && !is_clear
        });
        is_handler_busy && (has_suspect || self.has_crash_in(&(Duration::ZERO..span.end)))
    }

    /// Whether a failure leads to no trial alone. After a drop, only the last attempt is one.
    fn counts_as_nack(&self, delivery: &Delivery) -> bool {
        if delivery.answer != Answer::Drop {
            return delivery.answer.is_nack();
        }
        let lives = self.record.lives.iter();
        let mut limits = lives.filter_map(|life| life.worker.max_redeliveries);
        limits.all(|limit| delivery.redeliveries + 1 < limit) && !self.may_be_undone(delivery)
    }

    /// Whether a message is with a handler, backs off, or is behind a failed message of its key.
    fn has_reason_to_wait(&self, message: &Message, since: Moment) -> bool {
        if self.is_busy(message, since) {
            return true;
        }
        if !self.counts_as_keyed(message) {
            return false;
        }
        let mut others = self.record.messages.values();
        others.any(|other| other.key == message.key && self.holds_key(other, since))
    }

    /// Whether the message waits for a failed one with the same key, or like it without a key.
    pub(super) fn counts_as_keyed(&self, message: &Message) -> bool {
        match self.history.subscription_type {
            SubscriptionType::Shared => false,
            SubscriptionType::KeyShared => message.key.is_some(),
            _ => true,
        }
    }

    fn holds_key(&self, message: &Message, since: Moment) -> bool {
        let mut deliveries = self.record.deliveries_of(message).into_iter();
        deliveries.any(|one| self.failure_of(one).is_some()) && self.is_busy(message, since)
    }

    /// Whether a handler has the message after this moment, or its backoff lasts beyond it.
    fn is_busy(&self, message: &Message, since: Moment) -> bool {
        self.record
            .deliveries_of(message)
            .into_iter()
            .any(|delivery| {
                let due = self.end_of(delivery) + self.backoff_of(delivery).unwrap_or_default();
                delivery.at <= since && since < due
            })
    }
}
