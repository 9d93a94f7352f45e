//! Limits on the batches that are being encoded or uploaded, or wait for their commit.

use std::collections::VecDeque;
use std::time::Duration;

use super::cadence::Cadence;
use crate::data::batch::Batch;
use crate::log::entry::StoredFile;
use crate::storage::{Direction, SLOW_TRANSFER, Store, Window};

/// What a batch counts for at least, since each takes a socket too.
const MIN_BATCH_BYTES: usize = 4 << 20;

pub(super) struct InFlight {
    /// The bytes of each batch, in their order.
    batches: VecDeque<usize>,
    /// This many batches may be in flight whatever their size. A widened window takes more.
    usual_batches: usize,
    pub(super) window: Window,
    uploads: usize,
    /// On a thin line uploads only delay each other, and a file that waits minutes for its commit
    /// has to be stored again.
    max_uploads: usize,
    /// When `max_uploads` was last halved, in Unix microseconds.
    halved_us: i64,
}

impl InFlight {
    pub(super) fn new(store: &Store, batches: usize, widens: bool) -> Self {
        let usual_batches = batches.max(1);
        let window = store.window(
            Direction::Up,
            usual_batches.saturating_mul(Cadence::MAX_BATCH_BYTES),
            widens,
        );
        Self {
            batches: VecDeque::new(),
            usual_batches,
            window,
            uploads: 0,
            max_uploads: usual_batches,
            halved_us: i64::MIN,
        }
    }

    pub(super) fn has_room(&self) -> bool {
        match self.window.is_widened() && self.max_uploads == self.usual_batches {
            // The next batch is taken to be as large as the last.
            true => {
                self.batches.len() < self.usual_batches
                    || self
                        .batches
                        .iter()
                        .chain(self.batches.back())
                        .sum::<usize>()
                        <= self.window.bytes()
            }
            false => self.batches.len() < self.usual_batches && self.uploads < self.max_uploads,
        }
    }

    pub(super) fn began(&mut self, batch: &Batch) {
        self.batches.push_back(
            (batch.bytes() + batch.keys.as_ref().map_or(0, |keys| keys.text.len()))
                .max(MIN_BATCH_BYTES),
        );
        self.uploads += 1;
    }

    pub(super) fn stored(&mut self, file: &StoredFile) {
        let took =
            Duration::from_micros((file.stamps.stored_us - file.stamps.encoded_us).max(0) as u64);
        self.window.passed(file.data_bytes as usize, took, took);
        self.uploads -= 1;
        let is_line_full = took > SLOW_TRANSFER && !self.window.has_slow_connections();
        if !is_line_full {
            self.max_uploads = self.usual_batches.min(self.max_uploads.saturating_add(1));
        } else if file.stamps.encoded_us >= self.halved_us {
            // An upload that began before the last halving doesn't show whether that has helped.
            self.max_uploads = (self.max_uploads / 2).max(1);
            self.halved_us = file.stamps.stored_us;
        }
    }

    pub(super) fn committed(&mut self, batches: usize) {
        self.batches.drain(..batches);
    }
}
