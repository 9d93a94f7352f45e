//! Takes data files out of the consumer's window once their messages are answered.
//!
//! A file usually leaves the window when its last message is dropped. But a handler that hangs
//! never drops its message, and a program may keep messages that it has acknowledged.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::Instant;

use super::slots::OwnedSlots;
use crate::consume::inflight::SharedPermits;
use crate::consume::received::ReceivedBatch;
use crate::subscription::cursor::{Offset, OffsetRanges};
use crate::subscription::messages::Messages;
use crate::subscription::slot::Slot;

/// A consumer that is catching up always has a full window, which may have thousands of files.
const SCAN_INTERVAL: Duration = Duration::from_millis(50);

/// The files that were read and may still be in the window, by their first offsets.
#[derive(Debug, Default)]
pub(super) struct WindowFiles {
    files: BTreeMap<Offset, WindowFile>,
    /// At this number of files, those that have left the window are forgotten.
    prune_at: usize,
    last_scan: Option<Instant>,
}

#[derive(Debug)]
struct WindowFile {
    offsets: Range<Offset>,
    permits: Weak<SharedPermits>,
    /// The messages that wait as copies, and so don't need the file.
    copied: BTreeMap<Slot, OffsetRanges>,
}

impl WindowFiles {
    pub(super) fn insert(&mut self, batch: &ReceivedBatch) {
        if self.files.len() >= self.prune_at {
            self.files.retain(|_, file| file.permits.strong_count() > 0);
            self.prune_at = 2 * self.files.len();
        }
        let offsets = batch.position.rest_of_file();
        let permits = Arc::downgrade(&batch.permits);
        // The parts of a large file share their permits.
        let is_known = self
            .files
            .values()
            .next_back()
            .is_some_and(|last| last.permits.ptr_eq(&permits));
        if !is_known {
            self.files.insert(
                offsets.start,
                WindowFile {
                    offsets,
                    permits,
                    copied: BTreeMap::new(),
                },
            );
        }
    }

    pub(super) fn note_copied(&mut self, messages: &Messages) {
        messages.by_slot(|slot, offsets, _| {
            if let Some((_, file)) = self.files.range_mut(..=offsets.start).next_back() {
                file.copied
                    .entry(slot)
                    .or_insert(OffsetRanges::Empty)
                    .insert(offsets, ());
            }
        });
    }

    /// Releases each file whose messages are all acknowledged or copied. All messages that were
    /// read must be dispatched.
    pub(super) fn release_answered(&mut self, slots: &OwnedSlots) {
        if self
            .last_scan
            .is_some_and(|at| at.elapsed() < SCAN_INTERVAL)
        {
            return;
        }
        self.last_scan = Some(Instant::now());
        for (_, file) in self.files.extract_if(.., |_, file| !file.is_needed(slots)) {
            if let Some(permits) = file.permits.upgrade() {
                permits.release();
            }
        }
    }
}

impl WindowFile {
    fn is_needed(&self, slots: &OwnedSlots) -> bool {
        slots.has_unacknowledged_where(&self.offsets, |slot, offsets| {
            match self.copied.get(&slot) {
                Some(copied) => copied.gaps(offsets).next().is_some(),
                None => true,
            }
        })
    }
}
