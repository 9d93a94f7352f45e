//! How old the oldest unacknowledged message is. One time is kept for each data file, and none for
//! a message.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::SystemTime;

use super::slots::Slots;
use crate::subscription::cursor::Offset;

/// Acknowledged files are forgotten once there are this many, or twice as many as were left the
/// last time.
const MIN_FILES: usize = 64;

/// Maps the first offset of each batch that was read to its end offset and commit time.
#[derive(Debug, Default)]
pub(super) struct CommitTimes {
    files: BTreeMap<Offset, (Offset, SystemTime)>,
    prune_at: usize,
}

impl CommitTimes {
    /// Notes when the messages at these offsets were committed.
    pub(super) fn insert(&mut self, offsets: Range<Offset>, time: SystemTime, slots: &Slots) {
        if self.files.len() >= MIN_FILES.max(self.prune_at) {
            self.files
                .retain(|first, (end, _)| !slots.are_acknowledged(&(*first..*end)));
            self.prune_at = 2 * self.files.len();
        }
        self.files.insert(offsets.start, (offsets.end, time));
    }

    /// When the message at this offset was committed.
    pub(super) fn of(&self, offset: Offset) -> Option<SystemTime> {
        self.files
            .range(..=offset)
            .next_back()
            .map(|(_, (_, committed))| *committed)
    }
}
