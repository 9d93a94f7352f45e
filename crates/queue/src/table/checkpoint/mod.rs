//! A checkpoint stores the table's state at one version in one file, so that opening the table
//! needs no older entry. Each producer makes at most one checkpoint at a time, in the background
//! (`docs/decisions/0005`).
//!
//! `_last_checkpoint` is written after the checkpoint file, and that file appears whole or not at
//! all, so a checkpoint that is interrupted at any moment is harmless.
//!
//! s3mq calls delta-rs's kernel directly, since `create_checkpoint` would read the log twice more.
//! To save GETs, the producer passes on up to 16 MiB of log entries that it already knows. The
//! first of them is compared with the copy in the store, in case the log was replaced. If a
//! checkpoint of a deleted table lands in a new table's log, its writer deletes it.

mod data_files;
mod deleted_files;
mod durations;
mod extra;
mod recent_entries;
mod write;

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::error::CoreError;
use crate::storage::Requests;

pub use extra::CheckpointCost;
pub(crate) use extra::ExtraCheckpoint;
pub(crate) use recent_entries::RecentEntries;
pub(crate) use write::{make_checkpoint, make_checkpoint_without};

/// The result of making a checkpoint: the requests that were sent, and the error if it failed.
pub(crate) type CheckpointAnswer = (Requests, Result<(), CoreError>);

/// How a checkpoint is made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckpointOptions {
    /// The most concurrent GETs. The default is 1, which also runs the checkpoint at a lower
    /// priority and with one thread for requests, so that it doesn't delay commits.
    pub requests_at_once: usize,
    /// Whether a table that s3mq didn't create may get a checkpoint.
    pub append_to_existing: bool,
    /// Cached log entries, by version. Only the first is fetched, to check that the log wasn't
    /// replaced.
    pub entries: BTreeMap<u64, Bytes>,
}

impl Default for CheckpointOptions {
    fn default() -> Self {
        Self {
            requests_at_once: 1,
            append_to_existing: false,
            entries: BTreeMap::new(),
        }
    }
}

/// How many GETs a checkpoint sends at once to fetch this many entries. A small checkpoint sends
/// few, so that it doesn't slow down commits.
pub(crate) fn requests_for(entries: u64) -> usize {
    (entries / 64).clamp(1, 128) as usize
}

/// The first version after `version` that gets a regular checkpoint; `None` if `interval` is 0.
/// All producers of a table calculate the same versions.
///
/// The distance between two checkpoints is at least `interval`, and at least a twentieth of the
/// earlier checkpoint's version. Each checkpoint lists every live file, so at a fixed distance the
/// total work would grow with the square of the number of versions.
pub(crate) fn next_due(version: u64, interval: u64) -> Option<u64> {
    if interval == 0 {
        return None;
    }
    let mut due: u64 = 0;
    while due <= version {
        let intervals = due.div_ceil(interval.saturating_mul(20)).max(1);
        due = due.saturating_add(interval.saturating_mul(intervals));
    }
    Some(due)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all_due(last: u64, interval: u64) -> Vec<u64> {
        let first = next_due(0, interval);
        std::iter::successors(first, |&due| next_due(due, interval))
            .take_while(|&due| due <= last)
            .collect()
    }

    #[test]
    fn a_young_table_gets_a_checkpoint_at_each_multiple_of_the_interval() {
        assert_eq!(all_due(30, 10), [10, 20, 30]);
        assert_eq!(
            all_due(20_000, 1_000),
            (1..=20).map(|number| number * 1_000).collect::<Vec<_>>()
        );

        assert_eq!(next_due(0, 1), Some(1));
        assert_eq!(next_due(9, 10), Some(10));
        assert_eq!(next_due(10, 10), Some(20));
        assert_eq!(next_due(3_000, 0), None);
        assert_eq!(next_due(u64::MAX - 1, u64::MAX), Some(u64::MAX));
    }

    #[test]
    fn the_work_of_an_old_tables_checkpoints_does_not_grow_with_the_square() {
        let due = all_due(10_000_000, 1_000);
        assert!(due.iter().all(|version| version % 1_000 == 0));
        assert!(
            due.windows(2)
                .all(|pair| pair[1] - pair[0] >= (pair[0] / 20).max(1_000))
        );
        // All checkpoints together hold fewer than 25 adds for each add of the table.
        assert!(due.iter().sum::<u64>() < 25 * 10_000_000);
    }
}
