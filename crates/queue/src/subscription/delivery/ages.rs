//! Finds the age of the oldest unacknowledged message. It is enough to keep one commit time for
//! each data file.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::SystemTime;

use super::slots::OwnedSlots;
use crate::subscription::cursor::Offset;

/// Acknowledged files are pruned once the map has at least this many files, and has doubled since
/// it was last pruned.
const MIN_FILES: usize = 64;

/// The commit times of the batches that were read, by the first offset of each.
#[derive(Debug, Default)]
pub(super) struct CommitTimes {
    files: BTreeMap<Offset, CommittedBatch>,
    prune_at: usize,
}

#[derive(Debug)]
struct CommittedBatch {
    end: Offset,
    committed: SystemTime,
}

impl CommitTimes {
    /// Notes when the messages at these offsets were committed.
    pub(super) fn insert(&mut self, offsets: Range<Offset>, time: SystemTime, slots: &OwnedSlots) {
        if self.files.len() >= MIN_FILES.max(self.prune_at) {
            self.files
                .retain(|first, file| !slots.are_acknowledged(&(*first..file.end)));
            self.prune_at = 2 * self.files.len();
        }
        let file = CommittedBatch {
            end: offsets.end,
            committed: time,
        };
        self.files.insert(offsets.start, file);
    }

    /// When the message at this offset was committed.
    pub(super) fn of(&self, offset: Offset) -> Option<SystemTime> {
        let (_, file) = self.files.range(..=offset).next_back()?;
        Some(file.committed)
    }
}
