//! How messages get into the open batch: at once if it has room, and otherwise in the order of
//! their calls.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::MutexGuard;
use s3mq_clock::monotonic_ns;
use tokio::task::{coop, yield_now};

use super::state::State;
use super::{Confirmation, Error, QueueProducer, Shared, check_size};
use crate::data::batch::Batch;
use crate::produce::cadence::Cadence;

/// One call of [`QueueProducer::send_some`] takes at most `1 / PARTS` of the maximum batch size.
/// With such small parts, a batch is nearly full before it has to be closed.
pub(super) const PARTS: usize = 16;

/// On a runtime with one thread, a sender yields this often, so that the producer can commit.
const YIELD_INTERVAL_NS: u64 = 1_000_000;

/// The size of the messages of one call.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Size {
    pub count: usize,
    pub bytes: usize,
    pub key_bytes: usize,
}

impl QueueProducer {
    /// Waits for room in the open batch, and calls `push` to add the messages. If `push` fails, it
    /// must leave the batch unchanged.
    pub(super) async fn admit(
        &self,
        size: Size,
        push: impl FnOnce(&mut Batch) -> Result<(), Error>,
    ) -> Result<Confirmation, Error> {
        let shared = &self.shared;
        check_size(size.bytes + size.key_bytes)?;
        shared.cooperate().await;
        if let Some(mut state) = shared.lock_with_room(size) {
            return state.add(size, push);
        }
        // Boxed, so that the future of each call is small and cheap to move.
        Box::pin(self.admit_in_turn(size, push)).await
    }

    /// The slow path of `admit`, which queues behind the other senders that wait for room.
    async fn admit_in_turn(
        &self,
        size: Size,
        push: impl FnOnce(&mut Batch) -> Result<(), Error>,
    ) -> Result<Confirmation, Error> {
        let shared = &self.shared;
        let mut turn = None;
        loop {
            // Create the future before checking for room, so that no notification in between is
            // missed.
            let has_room = shared.has_room.notified();
            {
                let mut state = shared.state.lock();
                if state.is_closed {
                    break;
                }
                let is_first = turn.is_some() || !state.has_waiting_callers();
                if is_first {
                    if shared.has_room_for(&mut state, size) {
                        return state.add(size, push);
                    }
                    state.is_urgent = true;
                    state.waiting = turn.as_ref().map(Arc::downgrade).unwrap_or_default();
                    shared.changed.notify_one();
                }
            }
            match turn {
                None => turn = Some(Arc::new(shared.turns.clone().lock_owned().await)),
                Some(_) => has_room.await,
            }
        }
        drop(turn);
        Err(self.failed().await)
    }
}

impl Shared {
    /// How many of the first messages fit into `1 / PARTS` of a batch. The first message is
    /// included whatever its size.
    pub(super) fn count_for_part<'a>(
        &self,
        messages: impl Iterator<Item = (Option<&'a str>, &'a [u8])>,
    ) -> usize {
        let max_bytes = self.rules.max_batch_bytes / PARTS;
        let mut count = 0;
        let mut bytes = 0;
        for (key, data) in messages.take(Cadence::MAX_BATCH_MESSAGES / PARTS) {
            bytes += data.len() + self.row_bytes + key.map_or(0, str::len);
            if bytes > max_bytes {
                return count.max(1);
            }
            count += 1;
        }
        count
    }

    /// The fast path for one message of bytes, which avoids the futures of `send_all`. Returns
    /// `None` if the caller must use `send_all`, which can wait, parse rows and report errors.
    #[inline]
    pub(super) fn try_add(&self, key: Option<&str>, data: &[u8]) -> Option<Confirmation> {
        if self.rules.schema.is_some() || (key.is_some() && !self.rules.has_keys) {
            return None;
        }
        let size = Size {
            count: 1,
            bytes: data.len(),
            key_bytes: key.map_or(0, str::len),
        };
        check_size(size.bytes + size.key_bytes).ok()?;
        let push = |batch: &mut Batch| {
            batch.push_keyed(key, data);
            Ok(())
        };
        self.lock_with_room(size)?.add(size, push).ok()
    }

    /// Returns the locked state if messages of this size may be added at once.
    #[inline]
    fn lock_with_room(&self, size: Size) -> Option<MutexGuard<'_, State>> {
        let mut state = self.state.lock();
        if state.is_closed || state.has_waiting_callers() {
            return None;
        }
        self.has_room_for(&mut state, size).then_some(state)
    }

    /// Whether the open batch has room for messages of this size. An empty batch accepts any size.
    /// In that case, this call also starts the batch's commit interval.
    #[inline]
    fn has_room_for(&self, state: &mut State, size: Size) -> bool {
        if state.batcher.batch.is_empty() {
            state.batcher.cadence.start_interval(monotonic_ns());
            state.opened_at = state.running_time();
            self.changed.notify_one();
            return true;
        }
        state.batcher.fits(size.count, size.bytes, size.key_bytes)
    }

    /// Yields now and then, so that a busy sender doesn't starve the producer's tasks.
    pub(super) async fn cooperate(&self) {
        coop::consume_budget().await;
        // Tokio's cooperative budget counts calls, however long the sender computes between them.
        // So on a single-threaded runtime, also yield every `YIELD_INTERVAL_NS`.
        if let Some(yield_at_ns) = &self.yield_at_ns
            && monotonic_ns() >= yield_at_ns.load(Relaxed)
        {
            yield_now().await;
            yield_at_ns.store(monotonic_ns() + YIELD_INTERVAL_NS, Relaxed);
        }
    }
}
