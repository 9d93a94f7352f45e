//! No message is skipped silently, and no loss is made up.

use std::collections::BTreeSet;

use s3mq_queue::admin::Loss;

use super::{Checked, Oracle};
use crate::record::{Message, NEVER, Reading};

/// A reader gets each message once that was in the table when it started.
pub(super) fn readers(oracle: &Oracle<'_>) -> Checked {
    let messages = &oracle.record.messages;
    for reading in &oracle.record.readings {
        let mut received = BTreeSet::new();
        for (id, _) in &reading.messages {
            let is_new = received.insert(id);
            require!(
                is_new || oracle.has_two_positions(&messages[id]),
                "{id:?} comes twice"
            );
        }
        if reading.has_fallen_behind {
            let was_overtaken = oracle
                .record
                .has_cleanup_in(&(reading.needs_log_since..NEVER));
            require!(was_overtaken, "a reader misses versions that it needs");
            continue;
        }
        for (id, message) in messages {
            let is_owed = message.committed_at() < reading.opening.start
                && oracle.is_owed(message, &reading.opening);
            require!(
                !is_owed || received.contains(id) || is_reported(message, &reading.losses),
                "the reader of {:?} never gets {id:?}",
                reading.opening.start
            );
        }
    }
    Ok(())
}

/// In the end, each message is acknowledged, a dead letter, or reported as lost.
pub(super) fn subscription(oracle: &Oracle<'_>) -> Checked {
    let opening = match oracle.record.sought_at {
        Some(sought_at) => sought_at..NEVER,
        None => oracle.subscription_opening(),
    };
    let lives = oracle.record.lives.iter();
    let losses: Vec<Loss> = lives.flat_map(|life| life.losses.clone()).collect();
    for (id, message) in &oracle.record.messages {
        let is_handled = oracle.is_done(message, NEVER) || message.is_received_after_seek;
        if is_handled || !oracle.is_owed(message, &opening) {
            continue;
        }
        require!(is_reported(message, &losses), "{id:?} is skipped silently");

        let is_taken_by_retention = !message.is_in_lost_file && !message.is_cleaned_by_other_client;
        require!(
            !(is_taken_by_retention && oracle.history.keeps_unacknowledged),
            "retention hasn't kept {id:?}"
        );
    }
    Ok(())
}

/// Whether the message is beyond reach, and a loss of that kind was reported.
fn is_reported(message: &Message, losses: &[Loss]) -> bool {
    losses.iter().any(|loss| match loss {
        Loss::File { .. } => message.is_in_lost_file,
        _ => message.cleaned_at.is_some(),
    })
}

/// A lost file is one that the store has lost, and lost versions were cleaned away.
pub(super) fn reports(oracle: &Oracle<'_>) -> Checked {
    let record = oracle.record;
    let lost = record.messages.values().filter(|one| one.is_in_lost_file);
    let lost = lost.count() as u64;
    let of_workers = record.lives.iter().flat_map(|life| &life.losses);
    let of_readers = record.readings.iter().flat_map(|reading| &reading.losses);
    for loss in of_workers.chain(of_readers) {
        let is_real = match loss {
            Loss::File { messages } => (1..=lost).contains(&messages.unwrap_or(lost)),
            Loss::Versions(count) => (1..=record.cleaned_entries.len() as u64).contains(count),
        };
        require!(is_real, "{loss:?} is reported");
    }

    // A reader meets the lost file once, and knows its number of messages.
    let is_added_again = record
        .messages
        .values()
        .any(|one| oracle.has_two_positions(one));
    for Reading { losses, .. } in &record.readings {
        let is_exact = losses
            .iter()
            .all(|loss| matches!(loss, Loss::File { messages } if *messages == Some(lost)));
        require!(
            is_exact && (losses.len() <= 1 || is_added_again),
            "{lost} messages are reported as {losses:?}"
        );
    }
    Ok(())
}
