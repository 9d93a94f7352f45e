//! The order of messages, in the log, in snapshots and behind failures.

use std::collections::BTreeMap;

use s3mq_queue::{Position, SubscriptionType};

use super::{Checked, Oracle};
use crate::history::{Answer, MILLISECOND};
use crate::record::{Id, Moment, NEVER};

pub(super) fn readers(oracle: &Oracle<'_>) -> Checked {
    for reading in &oracle.record.readings {
        check_sequence(oracle, &reading.messages, reading.opening.start)?;
    }
    Ok(())
}

/// Messages first come in the order of the queue, or of their key, as the subscription's type says.
pub(super) fn first_deliveries(oracle: &Oracle<'_>) -> Checked {
    let record = oracle.record;
    let subscription_type = oracle.history.subscription_type;
    if subscription_type == SubscriptionType::Shared {
        return Ok(());
    }
    // A failure or a burial lets other keys pass.
    let has_failure = record.deliveries.iter().any(|delivery| {
        oracle.failure_of(delivery).is_some() || delivery.answer == Answer::BuryRow
    });
    let is_by_key = has_failure || subscription_type == SubscriptionType::KeyShared;

    let mut sequences = BTreeMap::<_, Vec<_>>::new();
    for (index, delivery) in record.deliveries.iter().enumerate() {
        let message = &record.messages[&delivery.id];
        if oracle.is_tracked(message) && message.deliveries[0] == index {
            let key = if is_by_key { &message.key } else { &None };
            let sequence = sequences.entry(key).or_default();
            sequence.push((delivery.id, delivery.position));
        }
    }
    for sequence in sequences.values() {
        check_sequence(oracle, sequence, oracle.subscription_opening().start)?;
    }
    Ok(())
}

/// A sole consumer delivers nothing once its successor has begun, not even from its memory.
pub(super) fn owners(oracle: &Oracle<'_>) -> Checked {
    if oracle.history.subscription_type.has_members() {
        return Ok(());
    }
    let mut replaced = Vec::new();
    for [earlier, later] in oracle.record.deliveries.array_windows() {
        if earlier.life != later.life {
            replaced.push(earlier.life);
        }
        require!(
            !replaced.contains(&later.life),
            "w{} gets {:?} at {:?}",
            later.life,
            later.id,
            later.at
        );
    }
    Ok(())
}

/// Checks the messages of a consumer that has started at this moment.
fn check_sequence(oracle: &Oracle<'_>, sequence: &[(Id, Position)], started: Moment) -> Checked {
    let record = oracle.record;
    let mut earlier = Vec::new();
    for (id, position) in sequence {
        let message = &record.messages[id];
        if oracle.has_two_positions(message) && !is_in_snapshot(position) {
            continue;
        }
        // Without its log entry, compaction goes by a message's time too.
        let merged_at = message.merged_at.unwrap_or(NEVER);
        let is_merged = merged_at < started && merged_at < message.cleaned_at.unwrap_or(NEVER);
        let seen = Seen {
            id: *id,
            sent_at: message.sent_at,
            committed_at: message.committed_at(),
            is_placed_by_log: is_merged || !is_in_snapshot(position),
        };
        if let Some(passing) = earlier.iter().find(|other| seen.must_precede(other)) {
            return Err(format!("{:?} comes before {id:?}", passing.id));
        }
        earlier.push(seen);
    }
    Ok(())
}

/// The data files of a snapshot are numbered from 2^30 or from 2^31.
fn is_in_snapshot(position: &Position) -> bool {
    position.file >= 1 << 30
}

/// A message in a sequence.
struct Seen {
    id: Id,
    sent_at: Moment,
    committed_at: Moment,
    /// Whether the message's place follows from the log. Otherwise it follows from a clock.
    is_placed_by_log: bool,
}

impl Seen {
    fn must_precede(&self, other: &Self) -> bool {
        let has_same_writer = self.id.process == other.id.process;
        if has_same_writer || (self.is_placed_by_log && other.is_placed_by_log) {
            return self.committed_at < other.committed_at;
        }
        // Clocks order only the messages that weren't on their way at the same time.
        self.committed_at + 5 * MILLISECOND < other.sent_at
    }
}

/// After a message has failed, no later message with its key is delivered before it.
pub(super) fn failures(oracle: &Oracle<'_>) -> Checked {
    let record = oracle.record;
    if oracle.history.subscription_type == SubscriptionType::Shared {
        return Ok(());
    }
    for refused in &record.deliveries {
        let message = &record.messages[&refused.id];
        let Some(failed_at) = oracle.failure_of(refused) else {
            continue;
        };
        let holds_key = oracle.counts_as_keyed(message) && !oracle.is_last_attempt(refused);
        if !holds_key || !oracle.is_tracked(message) || message.may_be_lost() {
            continue;
        }
        let own = record.deliveries_of(message);
        // The worker that has refused the message holds its key during the retry too.
        let held_until = match own.iter().find(|one| one.at > refused.at) {
            Some(retry) if oracle.sole_life(&(refused.at..retry.at)).is_some() => {
                oracle.end_of(retry)
            }
            Some(retry) => retry.at,
            None => NEVER,
        };
        for other in &record.deliveries {
            let is_taken_along = own.iter().any(|one| one.at == other.at);
            let passes = (failed_at..held_until).contains(&other.at)
                && !is_taken_along
                && other.position > refused.position
                && record.messages[&other.id].key == message.key;
            require!(
                !passes || oracle.is_done(message, other.at),
                "{:?} passes {:?} at {:?}",
                other.id,
                refused.id,
                other.at
            );
        }
    }
    Ok(())
}
