//! Promises about the table: commits, expiry, checkpoints, and the memory to read it.

use std::collections::BTreeSet;

use super::{Checked, Oracle};
use crate::history::{LARGE_BYTES, SECOND};
use crate::record::{Id, overlap};
use crate::run::READER_WINDOW_BYTES;

/// A message is committed at most once, after its predecessor, and where its producer says.
pub(super) fn commits(oracle: &Oracle<'_>) -> Checked {
    let messages = &oracle.record.messages;
    for (id, message) in messages {
        let versions: Vec<u64> = message.commits.iter().map(|one| one.version).collect();
        require!(versions.len() <= 1, "{id:?} is in {versions:?}");
        require!(
            versions.is_empty() || !message.has_surely_failed,
            "{id:?} has surely failed, and is in {versions:?}"
        );
        if let Some(confirmed) = message.confirmed_in {
            require!(
                versions == [confirmed],
                "{id:?} is confirmed in {confirmed}, and is in {versions:?}"
            );
        }
        if let Some(number) = id.number.checked_sub(1) {
            let previous = &messages[&Id { number, ..*id }];
            require!(
                previous.committed_at() <= message.committed_at(),
                "{id:?} is committed before its predecessor"
            );
        }
    }
    Ok(())
}

/// No message expires early, and a round leaves none that is too old.
pub(super) fn expiry(oracle: &Oracle<'_>) -> Checked {
    // The store tells its own time and that of an object in whole seconds.
    let precision = 2 * SECOND;
    let retention = oracle.history.retention;
    for (id, message) in &oracle.record.messages {
        if let Some(expired_at) = message.expired_at {
            // A file's age counts from the first attempt of its commit.
            let age = expired_at - message.committed_at() + message.commit_delay;
            require!(age + precision >= retention, "{id:?} expires after {age:?}");
        }
        // Consumers get the message for as long as the log has its entry.
        if let Some(cleaned_at) = message.cleaned_at
            && !message.is_cleaned_by_other_client
        {
            let age = cleaned_at - message.committed_at();
            require!(
                age + precision >= retention,
                "{id:?} leaves the log after {age:?}"
            );
        }
    }

    // A file that seems to be missing keeps the files around it from expiring.
    let has_lost_file = oracle
        .record
        .messages
        .values()
        .any(|one| one.is_in_lost_file);
    if oracle.history.keeps_unacknowledged || has_lost_file {
        return Ok(());
    }
    for round in &oracle.record.rounds {
        let mut warnings = oracle.record.warnings.iter();
        let has_failed = warnings.any(|one| one.text.starts_with("a round of retention failed"));
        if !round.slack.is_zero() && (has_failed || !oracle.record.outages.is_empty()) {
            continue;
        }
        for (id, message) in &oracle.record.messages {
            // A merged file is no younger than its compaction.
            let dated_at = message.merged_at.unwrap_or(message.committed_at());
            let is_due = dated_at + retention + precision + round.slack < round.span.start;
            let is_gone = message
                .absences
                .iter()
                .any(|gone| overlap(gone, &round.span));
            require!(!is_due || is_gone, "{id:?} outlives {round:?}");
        }
    }
    Ok(())
}

/// However short its life, a producer that closes leaves a recent checkpoint.
pub(super) fn checkpoints(oracle: &Oracle<'_>) -> Checked {
    let interval = oracle.history.checkpoint_interval.unwrap_or(1_000) as usize;
    // In a long log, the distance grows to a twentieth of the versions, in whole intervals.
    let twentieth = (oracle.record.latest_version as usize).div_ceil(20);
    let mut distance = twentieth.next_multiple_of(interval);
    // A due checkpoint is skipped while the previous one still waits for its listings.
    if !oracle.history.log_listing_time.is_zero() {
        distance *= 2;
    }
    for &entries in &oracle.record.entries_to_open {
        require!(
            entries <= distance + 2,
            "opening reads {entries} entries, with an interval of {interval}"
        );
    }
    Ok(())
}

/// A batch is decoded as a whole, and may take twice the window. A Parquet page is never split in
/// memory, and the messages of one commit may share a page.
pub(super) fn memory(oracle: &Oracle<'_>) -> Checked {
    let readings = &oracle.record.readings;
    for batch in readings.iter().flat_map(|reading| &reading.batches) {
        let mut bytes = 0;
        let mut versions = BTreeSet::new();
        for id in batch {
            let message = &oracle.record.messages[id];
            bytes += message.bytes;
            versions.extend(message.commits.first().map(|commit| commit.version));
        }
        require!(
            bytes <= 2 * READER_WINDOW_BYTES + LARGE_BYTES || versions.len() == 1,
            "a reader decodes {bytes} bytes at once"
        );
    }
    Ok(())
}
