//! The order in which batches were committed. A checkpoint has only their times, by the clocks of
//! their producers, so the log is read where sequence numbers don't tell.

use std::collections::BTreeMap;

use super::age::streams;
use crate::error::CoreError;
use crate::log::entries::Entries;
use crate::log::entry::LiveFile;
use crate::log::lake::Lake;

/// Limits how many entries are requested beyond the last one that is needed.
const ENTRIES_AT_ONCE: u64 = 128;

/// Sorts batches that the table has at `version`. Batches whose entries are gone come first, by
/// their times.
pub(super) async fn sort<'a>(
    lake: &Lake,
    version: u64,
    batches: Vec<&'a LiveFile>,
) -> Result<Vec<&'a LiveFile>, CoreError> {
    let mut unplaced: BTreeMap<_, _> = streams(batches)
        .into_iter()
        .filter_map(|files| Some((files[0].origin?.by, files)))
        .collect();
    let mut newest_first = Vec::new();
    let mut unread = version + 1;
    'log: while unplaced.len() > 1 && unread > 0 {
        let mut entries =
            Entries::new(lake, (unread.saturating_sub(ENTRIES_AT_ONCE)..unread).rev());
        while unplaced.len() > 1
            && let Some(read) = entries.next().await?
        {
            let Ok(Some(entry)) = read.parse() else {
                break 'log;
            };
            unread = read.version;
            // A RESTORE adds old files again, in any order.
            if entry.is_restore {
                continue;
            }
            for added in entry.adds.iter().rev().filter_map(|add| add.origin) {
                let Some(files) = unplaced.get_mut(&added.by) else {
                    continue;
                };
                let earlier = files.partition_point(|file| {
                    file.origin
                        .is_some_and(|file| file.first_seq < added.first_seq)
                });
                newest_first.extend(files.drain(earlier..).rev());
                if files.is_empty() {
                    unplaced.remove(&added.by);
                }
            }
        }
    }

    let mut oldest = Vec::new();
    for files in unplaced.into_values() {
        // A producer's files stay in sequence, though their times may come from the clocks of
        // several leaders.
        let mut latest_ms = i64::MIN;
        for file in files {
            latest_ms = latest_ms.max(file.committed_ms);
            oldest.push((latest_ms, file));
        }
    }
    oldest.sort_by_key(|(ms, _)| *ms);
    Ok(oldest
        .into_iter()
        .map(|(_, file)| file)
        .chain(newest_first.into_iter().rev())
        .collect())
}
