//! Messages that are to be delivered again: refused ones, and those that a handler keeps beyond the ack timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use rangemap::RangeSet;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::cursor::Offset;
use super::messages::Messages;

/// What a copy takes beside its messages, and each of them beside its content and key, in bytes.
const BYTES_A_COPY: usize = 1 << 10;
const BYTES_A_MESSAGE: usize = 24;
/// So that some messages fit, however low the in-flight limit is.
const MIN_ROOM_BYTES: usize = 1 << 20;

/// Room for copies of messages that wait to come again. Without them, each would keep its whole data file within the
/// in-flight limits, and a few would stop the subscription. The room is separate from those limits, since a large file needs
/// all of them.
#[derive(Debug)]
pub(super) struct Copies(Arc<Semaphore>);

impl Copies {
    pub(super) fn new(bytes: usize) -> Self {
        Self(Arc::new(Semaphore::new(bytes.clamp(MIN_ROOM_BYTES, Semaphore::MAX_PERMITS))))
    }

    /// The same messages, holding only their own memory. If there is no room they keep their file, so that fetching stops.
    pub(super) fn detach(&self, messages: Messages) -> Messages {
        if messages.is_empty() || (messages.is_copy && messages.len() == messages.batch.len()) {
            return messages;
        }
        let part = messages.part();
        let keys: usize = part.keys().flatten().map(str::len).sum();
        let arrays = part.rows().map_or(0, |(rows, _)| rows.overhead_bytes());
        let bytes = BYTES_A_COPY + arrays + messages.len() * BYTES_A_MESSAGE + part.size() + keys;
        let permit =
            u32::try_from(bytes).ok().and_then(|bytes| self.0.clone().try_acquire_many_owned(bytes).ok());
        permit.and_then(|permit| messages.copy(permit).ok()).unwrap_or(messages)
    }
}

impl Default for Copies {
    fn default() -> Self {
        Self::new(0)
    }
}

/// Messages by the time of their redelivery.
#[derive(Debug, Default)]
pub(super) struct RedeliveryQueue {
    /// Runs by the offset of their first message. They don't overlap.
    by_offset: BTreeMap<Offset, (Instant, Messages)>,
    by_time: BTreeSet<(Instant, Offset)>,
}

impl RedeliveryQueue {
    /// Schedules a run, instead of any earlier schedule for its messages.
    pub(super) fn insert(&mut self, at: Instant, run: Messages) {
        let offsets = run.offsets();
        self.remove(&offsets);
        if !run.is_empty() {
            self.by_time.insert((at, offsets.start));
            self.by_offset.insert(offsets.start, (at, run));
        }
    }

    /// How many messages there are, without the runs that begin at one of these offsets.
    pub(super) fn without(&self, offsets: &RangeSet<Offset>) -> u64 {
        let others = self.by_offset.iter().filter(|(first, _)| !offsets.contains(first));
        others.map(|(_, (_, run))| run.len() as u64).sum()
    }

    /// All runs, whenever they are due.
    pub(super) fn runs(&self) -> impl Iterator<Item = &Messages> {
        self.by_offset.values().map(|(_, run)| run)
    }

    /// When the next redelivery is due.
    pub(super) fn first(&self) -> Option<Instant> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// Cancels the redelivery of what is at these offsets.
    pub(super) fn remove(&mut self, offsets: &Range<Offset>) {
        if self.by_offset.is_empty() || offsets.is_empty() {
            return;
        }
        // The run before them may reach into them.
        let before = self.by_offset.range(..offsets.start).next_back();
        let runs = before.into_iter().chain(self.by_offset.range(offsets.clone()));
        let firsts: Vec<_> = runs.map(|(first, _)| *first).collect();
        for first in firsts {
            let Some((at, run)) = self.by_offset.remove(&first) else { continue };
            self.by_time.remove(&(at, first));
            for rest in [0..offsets.start, offsets.end..Offset::MAX] {
                let rest = run.within(&rest);
                if !rest.is_empty() {
                    let first = rest.offsets().start;
                    self.by_time.insert((at, first));
                    self.by_offset.insert(first, (at, rest));
                }
            }
        }
    }

    /// The next messages that are due, at most `max`.
    pub(super) fn take(&mut self, now: Instant, max: usize) -> Option<Messages> {
        let (at, first) = *self.by_time.first().filter(|(at, _)| *at <= now)?;
        self.by_time.remove(&(at, first));
        let (_, run) = self.by_offset.remove(&first)?;
        let (run, rest) = run.split_at(max.max(1));
        self.insert(at, rest);
        Some(run)
    }
}
