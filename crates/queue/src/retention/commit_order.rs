//! The order in which batches were committed. A checkpoint has only their times, by the clocks of
//! their producers, and sequence numbers order only the batches of one epoch. So the log is read
//! backwards until the remaining batches all belong to one epoch.

use std::collections::BTreeMap;

use super::age::streams;
use crate::error::CoreError;
use crate::log::entries::Entries;
use crate::log::entry::{Entry, LiveFile, ProducerEpoch};
use crate::log::lake::Lake;

/// Limits how many entries are requested beyond the last one that is needed.
const ENTRIES_AT_ONCE: u64 = 128;

/// The batches of each epoch whose commits haven't been found yet, in the order of their messages.
type Unplaced<'a> = BTreeMap<ProducerEpoch, Vec<&'a LiveFile>>;

/// Sorts batches that the table has at `version`. Batches whose entries are gone come first, by
/// their times.
pub(super) async fn sort<'a>(
    lake: &Lake,
    version: u64,
    batches: Vec<&'a LiveFile>,
) -> Result<Vec<&'a LiveFile>, CoreError> {
    let mut unplaced = Unplaced::new();
    for files in streams(batches) {
        if let Some(origin) = files[0].origin {
            unplaced.insert(origin.by, files);
        }
    }

    let mut newest_first = Vec::new();
    let mut oldest_read = version + 1;
    'log: while unplaced.len() > 1 && oldest_read > 0 {
        let versions = oldest_read.saturating_sub(ENTRIES_AT_ONCE)..oldest_read;
        let mut entries = Entries::new(lake, versions.rev());
        while unplaced.len() > 1
            && let Some(read) = entries.next().await?
        {
            let Ok(Some(entry)) = read.parse() else {
                break 'log;
            };
            oldest_read = read.version;
            // A RESTORE adds old files again, in any order.
            if !entry.is_restore {
                place_batches(&entry, &mut unplaced, &mut newest_first);
            }
        }
    }

    let mut sorted = sort_by_time(unplaced);
    sorted.extend(newest_first.into_iter().rev());
    Ok(sorted)
}

/// Moves the batches that `entry` adds, and any later batches of their epochs, to `newest_first`.
fn place_batches<'a>(
    entry: &Entry,
    unplaced: &mut Unplaced<'a>,
    newest_first: &mut Vec<&'a LiveFile>,
) {
    for added in entry.adds.iter().rev().filter_map(|add| add.origin) {
        let Some(files) = unplaced.get_mut(&added.by) else {
            continue;
        };
        let earlier_count = files.partition_point(|file| {
            file.origin
                .is_some_and(|origin| origin.first_seq < added.first_seq)
        });
        newest_first.extend(files.drain(earlier_count..).rev());
        if files.is_empty() {
            unplaced.remove(&added.by);
        }
    }
}

/// Sorts the unplaced batches by their times.
fn sort_by_time(unplaced: Unplaced<'_>) -> Vec<&LiveFile> {
    let mut timed = Vec::new();
    for files in unplaced.into_values() {
        // A producer's files stay in sequence, though their times may come from the clocks of
        // several leaders.
        let mut latest_ms = i64::MIN;
        for file in files {
            latest_ms = latest_ms.max(file.committed_ms);
            timed.push((latest_ms, file));
        }
    }
    timed.sort_by_key(|(ms, _)| *ms);
    timed.into_iter().map(|(_, file)| file).collect()
}
