//! Recovers the order in which batches were committed. A checkpoint has only their timestamps, from
//! different producers' clocks, and sequence numbers order batches only within an epoch. So the log
//! is read backwards until the remaining batches all belong to one epoch.

use std::collections::BTreeMap;

use super::age::streams;
use crate::error::CoreError;
use crate::log::entries::Entries;
use crate::log::entry::{Entry, LiveFile, ProducerEpoch};
use crate::log::lake::Lake;

/// The log is read in chunks of this many entries, which limits how many are prefetched in vain.
const ENTRIES_AT_ONCE: u64 = 128;

/// The batches of each epoch whose commits haven't been found yet, in the order of their messages.
type UnplacedFiles<'a> = BTreeMap<ProducerEpoch, Vec<&'a LiveFile>>;

/// Sorts the table's batches at `version` into commit order. Batches whose log entries are gone
/// come first, sorted by their timestamps.
pub(super) async fn sort<'a>(
    lake: &Lake,
    version: u64,
    batches: Vec<&'a LiveFile>,
) -> Result<Vec<&'a LiveFile>, CoreError> {
    let mut unplaced = UnplacedFiles::new();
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
    unplaced: &mut UnplacedFiles<'a>,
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
fn sort_by_time(unplaced: UnplacedFiles<'_>) -> Vec<&LiveFile> {
    let mut timed = Vec::new();
    for files in unplaced.into_values() {
        // With group commit, one producer's files may have timestamps from several leaders' clocks.
        // Sort by the running maximum, so that those files stay in sequence.
        let mut latest_ms = i64::MIN;
        for file in files {
            latest_ms = latest_ms.max(file.committed_ms);
            timed.push((latest_ms, file));
        }
    }
    timed.sort_by_key(|(ms, _)| *ms);
    timed.into_iter().map(|(_, file)| file).collect()
}
