//! Limits on the batches that are being encoded or uploaded, or wait for their commit.
//!
//! The store's `Window` decides how many bytes may be in flight, and this module enforces that
//! limit. It also halves the number of concurrent uploads when an upload takes more than 10 s. It
//! doesn't if each connection is slow by itself, since fewer uploads would then be no faster.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;

use super::cadence::Cadence;
use super::options::ProducerOptions;
use crate::data::batch::Batch;
use crate::data::parquet_file::DataFormat;
use crate::data::plain_page::LENGTH_BYTES;
use crate::log::MIN_DELETED_FILE_RETENTION;
use crate::log::entry::StoredFile;
use crate::storage::{Direction, KeptBeside, SLOW_TRANSFER, Store, Window};

/// A batch takes at least this much of the window, since even a small batch needs a socket.
const MIN_BATCH_BYTES: usize = 4 << 20;
/// Concurrent uploads should end within this time. A file has to be stored again if half of the
/// retention of deleted files has passed since its upload began. The limit is below that half,
/// because the bandwidth is only an estimate.
const MAX_UPLOAD_SECONDS: f64 = 0.4 * MIN_DELETED_FILE_RETENTION.as_secs_f64();

pub(super) struct InFlightBatches {
    /// The bytes of each batch, in their order.
    batches: VecDeque<usize>,
    /// This many batches may be in flight whatever their size. A widened window allows more.
    usual_batches: usize,
    pub(super) window: Window,
    /// A permit for each batch that may be encoded at a time. Their number doesn't grow with the
    /// window, because a batch takes several times its size while it is encoded.
    pub(super) encoders: Arc<Semaphore>,
    format: DataFormat,
    uploads: usize,
    /// The limit on concurrent uploads. With little bandwidth, uploads only delay each other, and a
    /// file that waits minutes for its commit has to be stored again.
    max_uploads: usize,
    /// When `max_uploads` was last halved, in Unix microseconds.
    halved_us: i64,
}

impl InFlightBatches {
    pub(super) fn new(store: &Store, options: &ProducerOptions) -> Self {
        let usual_batches = options
            .max_inflight_batches
            .clamp(1, Semaphore::MAX_PERMITS);
        let usual_bytes = usual_batches.saturating_mul(Cadence::MAX_BATCH_BYTES);
        let mut window = store.window(Direction::Up, usual_bytes);
        window.allow_widening();
        // A producer that may be fenced retries its batches in a new epoch after an outage. So it
        // keeps each batch in memory as well as the encoded file.
        if options.may_be_fenced {
            window.count_twice();
        }
        Self {
            batches: VecDeque::new(),
            usual_batches,
            window,
            encoders: Arc::new(Semaphore::new(usual_batches)),
            format: options.data_format,
            uploads: 0,
            max_uploads: usual_batches,
            halved_us: i64::MIN,
        }
    }

    pub(super) fn has_room(&self) -> bool {
        if self.would_upload_too_long() {
            return false;
        }
        let has_few_batches = self.batches.len() < self.usual_batches;
        if self.window.is_widened() && self.max_uploads == self.usual_batches {
            has_few_batches || self.next_batch_fits_window()
        } else {
            has_few_batches && self.uploads < self.max_uploads
        }
    }

    fn next_batch_fits_window(&self) -> bool {
        let sizes = self
            .batches
            .iter()
            .copied()
            .chain([self.next_batch_bytes()]);
        let counted_bytes: usize = sizes.map(|bytes| bytes.max(MIN_BATCH_BYTES)).sum();
        counted_bytes <= self.window.bytes()
    }

    /// The next batch is taken to be as large as the last.
    fn next_batch_bytes(&self) -> usize {
        self.batches.back().copied().unwrap_or(0)
    }

    /// Whether one more upload would slow the others so much that they had to be stored again.
    /// `max_uploads` can't prevent that, since it falls only once an upload has ended.
    fn would_upload_too_long(&self) -> bool {
        if self.batches.is_empty() || self.window.has_slow_connections() {
            return false;
        }
        let Some(bytes_per_second) = self.window.upload_throughput() else {
            return false;
        };
        // A stored file counts until its commit, since the commit may have to store it again.
        let bytes = self.batches.iter().sum::<usize>() + self.next_batch_bytes();
        bytes as f64 / bytes_per_second > MAX_UPLOAD_SECONDS
    }

    /// How many of the `encoders` a batch takes. A large batch that is copied takes as many as usual
    /// batches of the same total size, since it needs their memory.
    pub(super) fn encoders_for(&self, batch: &Batch) -> u32 {
        if batch.is_uploaded_in_place(self.format) {
            return 1;
        }
        let usual_sizes = batch.bytes().div_ceil(Cadence::MAX_BATCH_BYTES);
        usual_sizes.clamp(1, self.usual_batches) as u32
    }

    pub(super) fn began(&mut self, batch: &Batch) {
        let kept_beside = if batch.is_uploaded_in_place(self.format) {
            KeptBeside::Nothing
        } else {
            KeptBeside::Messages
        };
        self.window.make_room_for(batch.bytes(), kept_beside);
        // Keys count twice. They can make a batch five times as large, and the batches that are
        // still waiting or being encoded then need a part of the window's memory.
        let key_bytes = batch.keys.as_ref().map_or(0, |keys| 2 * keys.text.len());
        // A file has the length of each message too, which matters if messages are tiny.
        let length_bytes = batch.len() * LENGTH_BYTES;
        self.batches
            .push_back(batch.bytes() + key_bytes + length_bytes);
        self.uploads += 1;
    }

    pub(super) fn stored(&mut self, file: &StoredFile) {
        let took_us = (file.stamps.stored_us - file.stamps.encoded_us).max(0);
        let took = Duration::from_micros(took_us as u64);
        // Files are reported in their order, so this is the oldest batch that was being uploaded.
        let bytes = self.batches[self.batches.len() - self.uploads];
        self.window.passed(bytes, took, took);
        self.uploads -= 1;

        let is_saturated = took > SLOW_TRANSFER && !self.window.has_slow_connections();
        if !is_saturated {
            self.max_uploads = self.usual_batches.min(self.max_uploads.saturating_add(1));
        } else if file.stamps.encoded_us >= self.halved_us {
            // An upload that began before the last halving doesn't show whether that has helped.
            self.max_uploads = (self.max_uploads / 2).max(1);
            self.halved_us = file.stamps.stored_us;
            tracing::debug!(
                ?took,
                max_uploads = self.max_uploads,
                "an upload was slow; limiting the concurrent uploads"
            );
        }
    }

    pub(super) fn committed(&mut self, batches: usize) {
        self.batches.drain(..batches);
    }
}
