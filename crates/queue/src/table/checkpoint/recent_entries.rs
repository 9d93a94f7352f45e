//! A cache of the log entries that a producer has written or read since the last checkpoint, so
//! that the next checkpoint needn't fetch them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use super::next_due;

/// The cache's capacity; the checkpoint fetches the entries that don't fit. A thousand entries of
/// one producer take about a megabyte.
const MAX_BYTES: usize = 16 << 20;

/// A cache of recent log entries. The committer fills it, and the checkpointer drains it.
#[derive(Clone, Debug)]
pub(crate) struct RecentEntries {
    checkpoint_interval: u64,
    noted: Arc<Mutex<EntryBuffer>>,
}

#[derive(Debug, Default)]
struct EntryBuffer {
    entries: BTreeMap<u64, Bytes>,
    bytes: usize,
    unread: u64,
    /// Whether a checkpoint is due at the last noted version. If so, the next entry begins a new
    /// buffer.
    is_checkpoint_due: bool,
}

impl RecentEntries {
    pub(crate) fn new(checkpoint_interval: u64) -> Self {
        Self {
            checkpoint_interval,
            noted: Arc::default(),
        }
    }

    /// Notes an entry. Versions must be noted in ascending order.
    pub(crate) fn note(&self, version: u64, entry: &[u8]) {
        if self.checkpoint_interval == 0 {
            return;
        }
        let mut noted = self.noted.lock();
        if noted.is_checkpoint_due {
            *noted = EntryBuffer::default();
        }
        if noted.bytes + entry.len() <= MAX_BYTES {
            noted.bytes += entry.len();
            // The entry is copied, since it may be a slice of a larger buffer and would keep all of
            // that buffer in memory.
            noted.entries.insert(version, Bytes::copy_from_slice(entry));
        }
        noted.is_checkpoint_due =
            version > 0 && next_due(version - 1, self.checkpoint_interval) == Some(version);
    }

    /// Keeps the entries for the next checkpoint, because the one that was due is skipped.
    pub(crate) fn keep(&self) {
        self.noted.lock().is_checkpoint_due = false;
    }

    /// Removes the entries up to `version`, and returns them.
    pub(crate) fn take_up_to(&self, version: u64) -> BTreeMap<u64, Bytes> {
        let mut noted = self.noted.lock();
        let later = noted.entries.split_off(&(version + 1));
        noted.bytes = later.values().map(Bytes::len).sum();
        std::mem::replace(&mut noted.entries, later)
    }

    /// Notes that the producer hasn't read this many entries, which the next checkpoint may need.
    pub(crate) fn note_unread(&self, count: u64) {
        self.noted.lock().unread += count;
    }

    /// The sum of [`Self::note_unread`] since the last call.
    pub(crate) fn take_unread(&self) -> u64 {
        std::mem::take(&mut self.noted.lock().unread)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_those_since_the_last_checkpoint_and_bounded() {
        let recent = RecentEntries::new(10);
        let note = |versions: std::ops::RangeInclusive<u64>, bytes| {
            for version in versions {
                recent.note(version, &vec![0; bytes]);
            }
        };
        // Another producer made the checkpoint of 10.
        note(7..=13, 1);
        note(14..=20, MAX_BYTES / 4);
        assert_eq!(
            recent.take_up_to(99).into_keys().collect::<Vec<_>>(),
            [11, 12, 13, 14, 15, 16]
        );
        assert!(recent.take_up_to(99).is_empty());
        note(21..=30, 1);
        recent.keep();
        note(31..=31, 1);
        assert_eq!(recent.take_up_to(99).len(), 11);
    }
}
