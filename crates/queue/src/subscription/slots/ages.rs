//! How old the oldest unacknowledged message is. One time is kept for each data file, and none for a message.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, SystemTime};

use super::Slots;
use crate::subscription::cursor::Offset;
use crate::subscription::progress::age;

/// Acknowledged files are forgotten once there are this many, or twice as many as were left the last time.
const MIN_FILES: usize = 64;

/// The end of the offsets and the commit time of what was read, by its first offset.
#[derive(Debug, Default)]
pub(super) struct CommitTimes {
    files: BTreeMap<Offset, (Offset, SystemTime)>,
    prune_at: usize,
}

impl Slots {
    /// Notes when the messages at these offsets were committed.
    pub(in crate::subscription) fn committed(&mut self, offsets: Range<Offset>, time: SystemTime) {
        let CommitTimes { files, prune_at } = &mut self.commit_times;
        if files.len() >= MIN_FILES.max(*prune_at) {
            files.retain(|first, (end, _)| {
                self.held.values().any(|held| held.cursor.gaps(&(*first..*end)).next().is_some())
            });
            *prune_at = 2 * files.len();
        }
        files.insert(offsets.start, (offsets.end, time));
    }

    /// The time since the commit of the first message that was dispatched and isn't acknowledged.
    pub(in crate::subscription) fn oldest_unacknowledged(&self) -> Option<Duration> {
        let open = self.held.values().filter(|held| held.unacknowledged > 0 && !held.is_given_back());
        let first = open.map(|held| held.cursor.mark_delete().offset()).min()?;
        let (_, (_, committed)) = self.commit_times.files.range(..=first).next_back()?;
        Some(age(*committed))
    }
}
