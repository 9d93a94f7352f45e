//! The open batch of a producer, and the rules for closing it.
//!
//! Callers of [`QueueProducer`](crate::QueueProducer) share a batcher behind a lock. The bench's
//! pacer owns its batcher, so it takes no lock for a message.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use s3mq_clock::monotonic_ns;

use super::cadence::Cadence;
use super::group_commit::membership::Membership;
use crate::data::batch::Batch;

/// The limit on the total size of the message keys in a batch. It is a separate limit because keys
/// don't count towards the batch's size.
pub(crate) const MAX_KEY_BYTES: usize = 32 << 20;

/// Gathers messages into batches.
#[derive(Debug)]
pub struct Batcher {
    /// The open batch.
    pub batch: Batch,
    /// The commit intervals.
    pub cadence: Cadence,
    /// Set when a commit has lost its version to another producer.
    pub(crate) has_collided: Arc<AtomicBool>,
    /// `None` unless the producer chooses by itself whether to use group commit.
    pub(crate) membership: Option<Arc<Membership>>,
    /// Whether `cadence` is that of a group that the producer has joined by itself.
    follows_group: bool,
    /// The size of the open batch's keys.
    pub(crate) key_bytes: usize,
    max_bytes: usize,
}

impl Batcher {
    /// Begins with an empty `batch`. A batch exceeds `max_bytes` only if the messages that are
    /// added to it at once are larger than that.
    pub fn new(batch: Batch, cadence: Cadence, max_bytes: usize) -> Self {
        Self {
            batch,
            cadence,
            has_collided: Arc::default(),
            membership: None,
            follows_group: false,
            key_bytes: 0,
            max_bytes,
        }
    }

    /// Whether the open batch takes `count` more messages of these sizes. If not, the batch must be
    /// closed first.
    #[inline]
    pub fn fits(&self, count: usize, bytes: usize, key_bytes: usize) -> bool {
        let has_room = self.fits_bytes(bytes)
            && self.batch.len() + count <= Cadence::MAX_BATCH_MESSAGES
            && self.key_bytes + key_bytes <= MAX_KEY_BYTES;
        has_room || self.batch.is_empty()
    }

    /// Like [`fits`](Self::fits), but checks only the bytes. That is enough if messages are so
    /// large that a batch never reaches its limits on their number and their keys.
    #[inline]
    pub fn fits_bytes(&self, bytes: usize) -> bool {
        self.batch.bytes() + bytes <= self.max_bytes || self.batch.is_empty()
    }

    /// Whether the open batch should be closed because its interval is over. `is_held_up` signals
    /// backpressure: an earlier batch isn't far enough towards its commit (see
    /// `Cadence::progress`).
    pub fn is_due(&mut self, now_ns: u64, is_held_up: bool) -> bool {
        if now_ns < self.cadence.boundary_ns() {
            return false;
        }
        let is_empty = self.batch.is_empty();
        if let Some(membership) = &self.membership
            && is_held_up
            && !is_empty
        {
            membership.batch_held_up();
        }
        self.cadence.closes(now_ns, is_empty, is_held_up)
    }

    /// Like [`close`](Self::close), for a batch that is full or flushed before its interval is over.
    pub fn close_early(&mut self) -> Batch {
        self.batch.is_early = true;
        self.close()
    }

    /// Returns the open batch, and opens the next one. If a commit has lost its version to another
    /// producer, the intervals are shifted a little, so that the two stop colliding.
    pub fn close(&mut self) -> Batch {
        if let Some(membership) = &self.membership {
            membership.batch_closed(&self.batch);
            if membership.is_member() != self.follows_group {
                self.follows_group = !self.follows_group;
                self.cadence = membership.new_cadence();
            }
        }
        if self.has_collided.swap(false, Relaxed) {
            self.cadence.postpone(monotonic_ns());
        }
        self.key_bytes = 0;
        let successor = self.batch.successor(self.max_bytes);
        std::mem::replace(&mut self.batch, successor)
    }
}
