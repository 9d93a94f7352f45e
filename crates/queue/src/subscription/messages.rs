//! Messages as a subscription delivers them.

use std::ops::Range;
use std::sync::Arc;

use arrow_schema::ArrowError;
use tokio::sync::OwnedSemaphorePermit;

use super::cursor::{FailureKind, Offset};
use super::slot::{SLOTS, Slot};
use crate::consume::position::Position;
use crate::consume::received::{BatchPart, ReceivedBatch};
use crate::data::rows::count_within;

/// Messages of one data file, in order.
#[derive(Clone, Debug)]
pub(crate) struct Messages {
    pub(super) batch: Arc<ReceivedBatch>,
    /// The indexes of these messages in the batch.
    pub(super) range: Range<usize>,
    pub(super) slots: MessageSlots,
    /// Whether the batch is a copy of some messages, which doesn't count towards the in-flight
    /// limits.
    pub(super) is_copy: bool,
    /// Whether this delivery is already counted in the cursor.
    pub(super) is_counted: bool,
    pub(super) failure: FailureKind,
    /// How often these messages were delivered before. After a crash, the count may be one too low.
    /// With `max_redeliveries`, a delivery doesn't count if it ended because its consumer was
    /// closed.
    pub redeliveries: u32,
    /// A fencing token, which grows when another consumer takes over. Of two consumers that process
    /// the same message, the one with the lower generation has lost it; a database can reject that
    /// consumer's writes by comparing generations.
    pub generation: u64,
}

impl FailureKind {
    /// Returns this failure for a single message, and `Together` for several.
    pub(crate) fn of(self, messages: &Messages) -> Self {
        if messages.len() > 1 {
            Self::Together
        } else {
            self
        }
    }
}

/// The slots of a batch's messages.
#[derive(Clone, Debug)]
pub(super) enum MessageSlots {
    /// All messages are in this slot.
    One(Slot),
    /// The slot of each message, by its index in the batch.
    Each(Arc<[MessageSlot]>),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct MessageSlot {
    slot: Slot,
    /// The number of offsets that the message covers: the distance to the next message of the same
    /// slot in the original batch, or 1 for the slot's last message in that batch.
    offsets: u32,
}

/// The indexes of a slot's first and last message in a batch, and the number of its messages.
#[derive(Clone, Copy)]
struct SlotSpan {
    first: usize,
    last: usize,
    count: u64,
}

impl Messages {
    /// All messages of a batch that is in one slot.
    pub(super) fn of_slot(batch: ReceivedBatch, slot: Slot, generation: u64) -> Self {
        Self::of(batch, MessageSlots::One(slot), generation)
    }

    /// All messages of a batch, each with its slot.
    pub(super) fn of_slots(batch: ReceivedBatch, slots: &[Slot], generation: u64) -> Self {
        // Go backwards, so that the next message of each slot is known.
        let mut next_of = [None; SLOTS as usize];
        let in_slot = |(number, slot): (usize, &Slot)| {
            let own = batch.position_of(number).message;
            let next = next_of[usize::from(*slot)].replace(own);
            MessageSlot {
                slot: *slot,
                offsets: next.map_or(1, |next| (next - own) as u32),
            }
        };
        let mut each: Vec<_> = slots.iter().enumerate().rev().map(in_slot).collect();
        each.reverse();
        Self::of(batch, MessageSlots::Each(each.into()), generation)
    }

    fn of(batch: ReceivedBatch, slots: MessageSlots, generation: u64) -> Self {
        let range = 0..batch.len();
        Self {
            batch: Arc::new(batch),
            range,
            slots,
            is_copy: false,
            is_counted: false,
            failure: FailureKind::default(),
            redeliveries: 0,
            generation,
        }
    }

    /// How many messages there are.
    pub(crate) fn len(&self) -> usize {
        self.range.len()
    }

    /// Whether there are no messages.
    pub(crate) fn is_empty(&self) -> bool {
        self.range.is_empty()
    }

    /// The messages' contents, in order.
    #[cfg(test)]
    pub(crate) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.part().messages()
    }

    /// The messages with their keys, sequence numbers and time stamps.
    pub(crate) fn part(&self) -> BatchPart<'_> {
        self.batch.part(self.range.clone())
    }

    /// The position of each message in the table.
    pub(crate) fn positions(&self) -> impl Iterator<Item = Position> {
        self.range
            .clone()
            .map(|message| self.batch.position_of(message))
    }

    /// The first `count` messages, and the rest.
    pub(crate) fn split_at(self, count: usize) -> (Self, Self) {
        let middle = self.range.start + count.min(self.len());
        let first = Self {
            range: self.range.start..middle,
            ..self.clone()
        };
        (
            first,
            Self {
                range: middle..self.range.end,
                ..self
            },
        )
    }

    /// The messages with these indexes.
    pub(crate) fn slice(&self, indexes: Range<usize>) -> Self {
        Self {
            range: self.range.start + indexes.start..self.range.start + indexes.end,
            ..self.clone()
        }
    }

    /// Increments the redelivery count, in preparation for the next delivery.
    pub(super) fn redelivered(self) -> Self {
        Self {
            redeliveries: self.redeliveries + 1,
            is_counted: false,
            ..self
        }
    }

    /// Whether `next` can be redelivered in one batch with these messages. It must follow them
    /// directly in the same batch and have the same redelivery count. Neither may have failed
    /// alone.
    pub(super) fn failed_together_with(&self, next: &Self) -> bool {
        Arc::ptr_eq(&self.batch, &next.batch)
            && self.range.end == next.range.start
            && self.failure == FailureKind::Together
            && next.failure == FailureKind::Together
            && self.redeliveries == next.redeliveries
            && self.generation == next.generation
    }

    /// Copies the messages, so that their data file can be freed. The copy holds `permit` until it
    /// is dropped.
    pub(super) fn copy(&self, permit: OwnedSemaphorePermit) -> Result<Self, ArrowError> {
        let slots = match &self.slots {
            MessageSlots::One(slot) => MessageSlots::One(*slot),
            MessageSlots::Each(slots) => MessageSlots::Each(slots[self.range.clone()].into()),
        };
        let batch = Arc::new(self.part().copy(permit)?);
        Ok(Self {
            batch,
            range: 0..self.len(),
            slots,
            is_copy: true,
            ..*self
        })
    }

    /// How many messages from the front fit into `bytes`; at least one.
    pub(super) fn within_bytes(&self, bytes: usize) -> usize {
        let first = self.range.start;
        count_within(self.len(), bytes, |count| {
            self.batch.part(first..first + count).size()
        })
    }

    /// Whether these messages are a run: consecutive messages of one slot.
    pub(super) fn is_run(&self) -> bool {
        matches!(self.slots, MessageSlots::One(_)) || self.len() < 2
    }

    /// Splits the messages into runs.
    pub(super) fn runs(&self) -> impl DoubleEndedIterator<Item = Self> {
        self.parts(if self.is_run() { self.len().max(1) } else { 1 })
    }

    /// Returns each message by itself.
    pub(super) fn singles(&self) -> impl DoubleEndedIterator<Item = Self> {
        self.parts(1)
    }

    fn parts(&self, length: usize) -> impl DoubleEndedIterator<Item = Self> {
        let firsts = self.range.clone().step_by(length);
        firsts.map(move |first| Self {
            range: first..first + length,
            ..self.clone()
        })
    }

    /// The slot of a run.
    pub(super) fn slot(&self) -> Slot {
        match &self.slots {
            MessageSlots::One(slot) => *slot,
            MessageSlots::Each(slots) => slots
                .get(self.range.start)
                .map_or(0, |in_slot| in_slot.slot),
        }
    }

    /// Whether `holds` is true for the slot of every message.
    pub(super) fn all_slots(&self, holds: impl Fn(Slot) -> bool) -> bool {
        match &self.slots {
            MessageSlots::One(slot) => holds(*slot),
            MessageSlots::Each(slots) => slots[self.range.clone()]
                .iter()
                .all(|in_slot| holds(in_slot.slot)),
        }
    }

    /// The offsets of a run. They reach up to the next message of the slot, so that acknowledging a
    /// slot's messages in order leaves no gap in its cursor.
    #[inline]
    pub(super) fn offsets(&self) -> Range<Offset> {
        match self.range.clone().next_back() {
            Some(last) => self.batch.position_of(self.range.start).offset()..self.end_of(last),
            None => 0..0,
        }
    }

    /// Where the offsets of a message end.
    fn end_of(&self, message: usize) -> Offset {
        let offsets = match &self.slots {
            MessageSlots::One(_) => 1,
            MessageSlots::Each(slots) => slots[message].offsets,
        };
        self.batch
            .position_of(message)
            .skip(offsets.into())
            .offset()
    }

    /// The messages of a run at these offsets.
    pub(super) fn within(&self, offsets: &Range<Offset>) -> Self {
        let own = self.offsets();
        let number = |offset: Offset| match self.len() {
            // A single message may cover several offsets.
            1 => self.range.start + usize::from(offset > own.start),
            _ => self.range.start + (offset.clamp(own.start, own.end) - own.start) as usize,
        };
        let start = number(offsets.start);
        let end = number(offsets.end);
        Self {
            range: start..end.max(start),
            ..self.clone()
        }
    }

    /// Calls `each` once for every slot that has some of these messages. The arguments are the
    /// slot, the offsets from its first to the end of its last message, and the number of its
    /// messages.
    #[inline]
    pub(super) fn by_slot(&self, mut each: impl FnMut(Slot, Range<Offset>, u64)) {
        match &self.slots {
            _ if self.is_empty() => {}
            MessageSlots::Each(slots) if self.len() > 1 => self.by_several_slots(slots, each),
            _ => each(self.slot(), self.offsets(), self.len() as u64),
        }
    }

    #[inline(never)]
    fn by_several_slots(
        &self,
        slots: &[MessageSlot],
        mut each: impl FnMut(Slot, Range<Offset>, u64),
    ) {
        let mut spans = [None; SLOTS as usize];
        for (message, in_slot) in self.range.clone().zip(&slots[self.range.clone()]) {
            let span = spans[usize::from(in_slot.slot)].get_or_insert(SlotSpan {
                first: message,
                last: message,
                count: 0,
            });
            span.last = message;
            span.count += 1;
        }

        for (slot, span) in spans.into_iter().enumerate() {
            if let Some(SlotSpan { first, last, count }) = span {
                let offsets = self.batch.position_of(first).offset()..self.end_of(last);
                each(slot as Slot, offsets, count);
            }
        }
    }
}
