//! Redeliveries, their count and their limit.

use super::{Checked, Oracle};
use crate::history::Answer;
use crate::record::{Delivery, NEVER, overlap};

/// A crash loses the latest deliveries, so this many may be needed whatever the limit is.
const CRASHES_TO_FIND_A_MESSAGE: u32 = 4;

/// A message has one handler at a time, and doesn't come again once it is settled.
pub(super) fn repeats(oracle: &Oracle<'_>) -> Checked {
    for (id, message) in oracle.tracked_messages() {
        for [previous, next] in oracle.record.deliveries_of(message).array_windows() {
            if previous.life != next.life && !oracle.has_saved(oracle.life_of(previous)) {
                continue;
            }
            let at = next.at;
            require!(
                oracle.end_of(previous) < at,
                "two handlers have {id:?} at {at:?}"
            );
            // A frozen worker may lose its lease, and with it its unsaved acknowledgements.
            let may_freeze = oracle.life_of(previous).worker.freeze.is_some();
            if may_freeze && oracle.has_outage_in(&(previous.at..at)) {
                continue;
            }
            // A slot is handed over at the ack timeout, even if its dead letter is still on its way.
            let timeout = oracle.timeout_of(previous);
            let is_buried_late = previous.answer == Answer::BuryRow
                && message.is_dead_letter_at(NEVER)
                && !message.is_dead_letter_at(timeout);
            let is_settled = previous.answer.settles()
                && oracle.is_answered_in_time(previous)
                && !is_buried_late;
            require!(!is_settled, "{id:?} is settled, and comes again at {at:?}");
        }
    }
    Ok(())
}

/// `redeliveries` is the number of attempts that a message has used up.
pub(super) fn counts(oracle: &Oracle<'_>) -> Checked {
    for (id, message) in oracle.tracked_messages() {
        let mut least = 0;
        let mut most = 0;
        for delivery in oracle.record.deliveries_of(message) {
            let Delivery {
                redeliveries, at, ..
            } = *delivery;
            // Around a crash, deliveries are counted in advance or on suspicion.
            let is_exact = !oracle.has_crash_in(&(message.committed_at()..at));
            require!(
                redeliveries >= least && (redeliveries <= most || !is_exact),
                "{id:?} has {redeliveries} redeliveries at {at:?}, instead of {least} to {most}"
            );
            if oracle.must_count(delivery) {
                least = redeliveries + 1;
            }
            most = redeliveries + u32::from(!oracle.must_not_count(delivery));
        }
    }
    Ok(())
}

/// The last attempt is made alone, and no other follows it.
pub(super) fn limits(oracle: &Oracle<'_>) -> Checked {
    for (id, message) in oracle.tracked_messages() {
        let mut previous_limit = None;
        let mut is_exhausted = false;
        let mut crashes = 0;
        for delivery in oracle.record.deliveries_of(message) {
            let limit = oracle.life_of(delivery).worker.max_redeliveries;
            if limit != previous_limit {
                previous_limit = limit;
                is_exhausted = false;
                crashes = 0;
            }
            let Some(limit) = limit else { continue };

            let at = delivery.at;
            require!(!is_exhausted, "{id:?} gets an attempt too many at {at:?}");
            if delivery.redeliveries >= limit.max(1) {
                require!(delivery.batch_size == 1, "{id:?} isn't alone at {at:?}");
                is_exhausted = oracle.must_count(delivery);
            }

            crashes += u32::from(delivery.answer == Answer::Crash);
            require!(
                crashes <= CRASHES_TO_FIND_A_MESSAGE.max(limit + 1) || !oracle.is_relay(),
                "{id:?} crashes {crashes} workers"
            );
        }
    }
    Ok(())
}

/// A message becomes a dead letter once, after it was buried or has failed by itself often enough.
pub(super) fn dead_letters(oracle: &Oracle<'_>) -> Checked {
    let lives = oracle.record.lives.iter();
    let lowest_limit = lives.filter_map(|life| life.worker.max_redeliveries).min();
    for (id, message) in oracle.tracked_messages() {
        let copies = message.dead_lettered_at.len();
        require!(copies <= 1, "{id:?} is a dead letter {copies} times");

        let deliveries = oracle.record.deliveries_of(message);
        let is_buried = deliveries.iter().any(|one| one.answer == Answer::BuryRow);
        if copies == 0 || is_buried {
            continue;
        }
        let has_failed_last_attempt = deliveries.iter().any(|delivery| {
            let is_last = lowest_limit.is_some_and(|limit| delivery.redeliveries >= limit);
            is_last && delivery.is_alone() && delivery.answer != Answer::Ack
        });
        // A process that is killed from outside looks as if its message had crashed it.
        let lifetime = message.committed_at()..message.dead_lettered_at[0];
        let is_blamed = oracle.record.lives.iter().any(|life| {
            let is_killed = !oracle.has_saved(life) && !life.has_crashed_on_message;
            is_killed && overlap(&life.span, &lifetime) && life.worker.max_redeliveries.is_some()
        });
        require!(
            has_failed_last_attempt || is_blamed,
            "{id:?} is a dead letter"
        );
    }
    Ok(())
}

impl Oracle<'_> {
    /// Whether the workers follow each other with one limit, and only messages make them crash.
    fn is_relay(&self) -> bool {
        let (_draining, lives) = self.record.lives.split_last().unwrap();
        lives.array_windows().all(|[life, next]| {
            life.span.end < next.span.start
                && life.worker.max_redeliveries == next.worker.max_redeliveries
                && (life.has_crashed_on_message || self.has_saved(life))
        })
    }
}
