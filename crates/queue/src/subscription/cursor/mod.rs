//! The cursor: which messages are acknowledged, and how often the others were delivered. Nothing
//! here sends requests.
//!
//! A position's version, file and message are packed into one [`Offset`]. The offsets between data
//! files count as acknowledged, so a consumer that acknowledges in order has a single range,
//! however many files it has read. Each gap adds a range.
//!
//! Each slot has a [`Cursor`], which the slot's owner saves in its lease as a [`SavedCursor`]. The
//! module `delivery` decides when a message is redelivered.

mod ranges;

use std::ops::Range;

use serde::{Deserialize, Serialize};

pub(super) use self::ranges::{Offset, OffsetRanges};

use crate::consume::position::Position;

/// How many bits of an offset hold the message's index in its file. This suffices for any file.
const MESSAGE_BITS: u32 = 40;
const FILE_BITS: u32 = 32;

impl Position {
    pub(super) fn offset(self) -> Offset {
        let Self {
            version,
            file,
            message,
        } = self;
        Offset::from(version) << (FILE_BITS + MESSAGE_BITS)
            | Offset::from(file) << MESSAGE_BITS
            | Offset::from(message)
    }

    pub(super) fn of(offset: Offset) -> Self {
        let low = |bits: u32, offset: Offset| (offset & ((1 << bits) - 1)) as u64;
        Self {
            version: (offset >> (FILE_BITS + MESSAGE_BITS)) as u64,
            file: low(FILE_BITS, offset >> MESSAGE_BITS) as u32,
            message: low(MESSAGE_BITS, offset),
        }
    }

    /// The offsets of this many messages from here on.
    pub(super) fn offsets(self, messages: u64) -> Range<Offset> {
        self.offset()..self.skip(messages).offset()
    }

    /// The offsets from here to the end of the data file, whatever its length.
    pub(super) fn rest_of_file(self) -> Range<Offset> {
        self.offset()..Self { message: 0, ..self }.offset() + (1 << MESSAGE_BITS)
    }
}

/// Which messages are acknowledged.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Cursor {
    /// The offsets that need no delivery: those of acknowledged messages, and the unused offsets
    /// between data files. All offsets before the first unacknowledged message are always included.
    done: OffsetRanges,
    /// The end of the last message that was dispatched.
    received: Offset,
    /// How often unacknowledged messages were delivered.
    deliveries: OffsetRanges<u32>,
    /// The times at which the backoffs of messages end, in Unix seconds.
    due: OffsetRanges<u32>,
    /// The messages that have failed alone and not as part of a batch. The value is
    /// [`TRIED_ALONE`], [`REFUSED_ALONE`] or [`DROPPED_ALONE`].
    alone: OffsetRanges<u32>,
}

/// How the last delivery of messages failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum FailureKind {
    /// The message failed together with others, or it isn't known how it failed.
    #[default]
    Together,
    /// A single message was dropped, or its ack timeout passed. Another message may have been the
    /// cause.
    Dropped,
    /// A single message was refused.
    Refused,
}

const TRIED_ALONE: u32 = 1;
const REFUSED_ALONE: u32 = 2;
/// A single message was dropped before its last attempt, while the handler may have had others.
/// Releases up to 0.1.7 read this value as a failure of a batch.
const DROPPED_ALONE: u32 = 3;

/// The serialized form of a cursor.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SavedCursor {
    /// All messages before this position are acknowledged.
    pub mark_delete: Position,
    /// No message from here on was dispatched.
    pub read: Position,
    /// The acknowledgements after `mark_delete`, run-length encoded. The length of a gap alternates
    /// with the length of an acknowledged range.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lengths: Vec<Offset>,
    /// How often unacknowledged messages were delivered. Each entry has a range's distance from
    /// `mark_delete`, its length, and the count. A range may include acknowledged messages, to
    /// which the count doesn't apply.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    deliveries: Vec<(Offset, Offset, u32)>,
    /// The times at which backoffs end, in Unix seconds by the store's clock. The encoding is that
    /// of `deliveries`. Releases up to 0.1.4 drop this field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    due: Vec<(Offset, Offset, u32)>,
    /// The messages that have failed alone and not as part of a batch. The encoding is that of
    /// `deliveries`. Releases up to 0.1.5 drop this field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    alone: Vec<(Offset, Offset, u32)>,
    /// How many earlier owners in a row have crashed, possibly because of one of the next messages.
    /// Releases up to 0.1.4 drop this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crashes: Option<u32>,
}

impl Cursor {
    /// A new cursor at this position.
    pub(super) fn at(position: Position) -> Self {
        let start = position.offset();
        let mut done = OffsetRanges::Empty;
        done.insert(0..start, ());
        Self {
            done,
            received: start,
            deliveries: OffsetRanges::Empty,
            due: OffsetRanges::Empty,
            alone: OffsetRanges::Empty,
        }
    }

    /// The first unacknowledged message, or where the next message will be.
    pub(super) fn mark_delete(&self) -> Position {
        Position::of(self.done.get(0).map_or(0, |(range, _)| range.end))
    }

    /// The end of the last message that was dispatched.
    pub(super) fn read(&self) -> Offset {
        self.received
    }

    /// Records that the messages at these offsets are dispatched, and that no message lies between
    /// them and the previous dispatch.
    pub(super) fn received(&mut self, offsets: Range<Offset>) {
        self.done.insert(self.received..offsets.start, ());
        self.received = self.received.max(offsets.end);
    }

    /// Records that the messages at these offsets can't be read. They count as acknowledged.
    pub(super) fn lost(&mut self, offsets: Range<Offset>) {
        self.received(offsets.start..offsets.start);
        // The offsets of whole versions are too many to count in 64 bits.
        self.mark_done(offsets.clone());
        self.received = self.received.max(offsets.end);
    }

    /// The parts of these offsets that aren't acknowledged.
    pub(super) fn gaps<'a>(
        &'a self,
        offsets: &'a Range<Offset>,
    ) -> impl Iterator<Item = Range<Offset>> + 'a {
        self.done.gaps(offsets.clone())
    }

    /// How many of the messages at these offsets aren't acknowledged.
    pub(super) fn count_open(&self, offsets: &Range<Offset>) -> u64 {
        self.gaps(offsets)
            .map(|gap| gap.end - gap.start)
            .sum::<Offset>() as u64
    }

    /// Whether none of these offsets is acknowledged.
    #[inline]
    pub(super) fn is_open(&self, offsets: &Range<Offset>) -> bool {
        !self.done.overlaps(offsets)
    }

    /// The unacknowledged parts of these offsets, split by how often they were delivered.
    pub(super) fn gaps_by_deliveries(&self, offsets: &Range<Offset>) -> Vec<(Range<Offset>, u32)> {
        let mut parts = Vec::new();
        for gap in self.gaps(offsets) {
            let mut start = gap.start;
            for (delivered, times) in self.deliveries.overlapping(gap.clone()) {
                let from = delivered.start.max(gap.start);
                let end = delivered.end.min(gap.end);
                if start < from {
                    parts.push((start..from, 0));
                }
                parts.push((from..end, *times));
                start = end;
            }
            if start < gap.end {
                parts.push((start..gap.end, 0));
            }
        }
        parts
    }

    /// Records that the messages at these offsets have now been delivered this many times.
    #[inline]
    pub(super) fn deliver(&mut self, offsets: Range<Offset>, times: u32) {
        debug_assert!(
            self.deliveries
                .get(offsets.start)
                .is_none_or(|(_, before)| *before <= times),
            "a delivery lowers the count to {times}: {self:?}"
        );
        self.due.remove(offsets.clone());
        if self.is_open(&offsets) {
            self.deliveries.insert(offsets, times);
            return;
        }
        // Leave out the messages that were acknowledged meanwhile.
        for gap in self.done.gaps(offsets) {
            self.deliveries.insert(gap, times);
        }
    }

    /// Records that the unacknowledged messages at these offsets back off until this Unix second.
    pub(super) fn back_off(&mut self, offsets: Range<Offset>, due_seconds: u32) {
        for open in self.done.gaps(offsets) {
            self.due.insert(open, due_seconds);
        }
    }

    /// Records how the unacknowledged messages at these offsets have failed.
    pub(super) fn set_failure(&mut self, offsets: Range<Offset>, failure: FailureKind) {
        let value = match failure {
            FailureKind::Together => return self.alone.remove(offsets),
            FailureKind::Dropped => TRIED_ALONE,
            FailureKind::Refused => REFUSED_ALONE,
        };
        for gap in self.done.gaps(offsets) {
            self.alone.insert(gap, value);
        }
    }

    /// Records that a single message was dropped, unless more is known of it.
    pub(super) fn note_dropped(&mut self, offsets: Range<Offset>) {
        if self.is_open(&offsets) && !self.alone.overlaps(&offsets) {
            self.alone.insert(offsets, DROPPED_ALONE);
        }
    }

    pub(super) fn was_dropped(&self, offset: Offset) -> bool {
        matches!(self.alone.get(offset), Some((_, &DROPPED_ALONE)))
    }

    /// Treats the refused messages as dropped, after the previous owner has crashed. That owner may
    /// have delivered such a message again, and the message may have caused the crash.
    pub(super) fn suspect_refused(&mut self) {
        let failed: Vec<_> = self
            .alone
            .iter()
            .filter(|(_, value)| **value != DROPPED_ALONE)
            .map(|(offsets, _)| offsets.clone())
            .collect();
        for offsets in failed {
            self.alone.insert(offsets, TRIED_ALONE);
        }
    }

    pub(super) fn failure(&self, offset: Offset) -> FailureKind {
        match self.alone.get(offset) {
            Some((_, &TRIED_ALONE)) => FailureKind::Dropped,
            Some((_, &REFUSED_ALONE)) => FailureKind::Refused,
            _ => FailureKind::Together,
        }
    }

    /// The Unix second at which the backoff of the message at this offset ends.
    pub(super) fn due_seconds(&self, offset: Offset) -> Option<u32> {
        self.due.get(offset).map(|(_, due)| *due)
    }

    pub(super) fn has_backoffs(&self) -> bool {
        !self.due.is_empty()
    }

    /// Decrements the delivery count of the messages at these offsets.
    pub(super) fn undo_delivery(&mut self, offsets: &Range<Offset>) {
        for (offsets, times) in self.gaps_by_deliveries(offsets) {
            self.due.remove(offsets.clone());
            let is_drop_undone = times <= 1 && self.was_dropped(offsets.start);
            if is_drop_undone || self.failure(offsets.start) == FailureKind::Dropped {
                self.alone.remove(offsets.clone());
            }
            match times {
                ..=1 => self.deliveries.remove(offsets),
                _ => self.deliveries.insert(offsets, times - 1),
            }
        }
    }

    /// Sets the count of deliveries to `times` for all messages before `until` that were delivered
    /// exactly once.
    pub(super) fn count_again(&mut self, until: Offset, times: u32) {
        let once = self
            .deliveries
            .overlapping(0..until)
            .filter(|(_, times)| **times == 1);
        let once: Vec<_> = once.map(|(offsets, _)| offsets.clone()).collect();
        for offsets in once {
            self.deliveries.insert(offsets, times);
        }
    }

    /// Acknowledges these offsets. Returns how many of them were not acknowledged before.
    #[inline]
    pub(super) fn ack(&mut self, offsets: Range<Offset>) -> u64 {
        let length = |gap: Range<Offset>| gap.end.saturating_sub(gap.start) as u64;
        let new = if self.is_open(&offsets) {
            length(offsets.clone())
        } else {
            self.gaps(&offsets).map(length).sum()
        };
        self.mark_done(offsets);
        new
    }

    #[inline]
    fn mark_done(&mut self, offsets: Range<Offset>) {
        self.deliveries.remove(offsets.clone());
        self.due.remove(offsets.clone());
        self.alone.remove(offsets.clone());
        self.done.insert(offsets, ());
    }

    /// Forgets everything from this position on, as if it had never been read.
    pub(super) fn rewind(&mut self, position: Position) {
        let forgotten = position.offset()..Offset::MAX;
        self.received = self.received.min(forgotten.start);
        self.deliveries.remove(forgotten.clone());
        self.due.remove(forgotten.clone());
        self.alone.remove(forgotten.clone());
        self.done.remove(forgotten);
    }

    /// How many gaps there are between acknowledged messages.
    pub(super) fn holes(&self) -> usize {
        self.done.len() - usize::from(self.done.get(0).is_some())
    }

    /// Whether only unacknowledged messages have a count, a backoff or a failure.
    fn has_forgotten_the_acknowledged(&self) -> bool {
        let notes = [&self.deliveries, &self.due, &self.alone];
        let mut noted = notes.into_iter().flat_map(OffsetRanges::iter);
        noted.all(|(offsets, _)| self.is_open(offsets))
    }

    pub(super) fn save(&self) -> SavedCursor {
        debug_assert!(self.has_forgotten_the_acknowledged(), "{self:?}");
        let mark_delete = self.mark_delete();
        let start = mark_delete.offset();
        let mut end = start;
        let mut lengths = Vec::new();
        for (range, _) in self.done.iter().filter(|(range, _)| range.start > start) {
            lengths.extend([range.start - end, range.end - range.start]);
            end = range.end;
        }

        SavedCursor {
            mark_delete,
            read: Position::of(self.received),
            lengths,
            deliveries: self.encode(&self.deliveries),
            due: Vec::new(),
            alone: self.encode(&self.alone),
            crashes: None,
        }
    }

    /// Like `save`, but includes the times at which backoffs end. Those times can make a write much
    /// larger, so they are saved only when the slot is handed over.
    pub(super) fn hand_over(&self) -> SavedCursor {
        SavedCursor {
            due: self.encode(&self.due),
            ..self.save()
        }
    }

    /// Encodes ranges for saving. Equal values become one entry if only acknowledged messages lie
    /// between them.
    fn encode(&self, values: &OffsetRanges<u32>) -> Vec<(Offset, Offset, u32)> {
        let start = self.mark_delete().offset();
        let mut entries: Vec<(Offset, Offset, u32)> = Vec::new();
        for (offsets, value) in values.iter() {
            if let Some((distance, length, last_value)) = entries.last_mut()
                && last_value == value
            {
                let last_start = start + *distance;
                let between = last_start + *length..offsets.start;
                if self.gaps(&between).next().is_none() {
                    *length = offsets.end - last_start;
                    continue;
                }
            }
            entries.push((offsets.start - start, offsets.end - offsets.start, *value));
        }
        entries
    }

    /// Reverses [`Self::encode`]. The acknowledged offsets must be restored first.
    fn decode(&self, start: Offset, entries: &[(Offset, Offset, u32)]) -> OffsetRanges<u32> {
        let mut values = OffsetRanges::Empty;
        for (distance, length, value) in entries {
            let first = start.saturating_add(*distance);
            let offsets = first..first.saturating_add(*length);
            for gap in self.gaps(&offsets) {
                values.insert(gap, *value);
            }
        }
        values
    }
}

impl From<&SavedCursor> for Cursor {
    fn from(saved: &SavedCursor) -> Self {
        let mut cursor = Self::at(saved.mark_delete);
        let start = saved.mark_delete.offset();
        let mut end = start;
        let (pairs, _) = saved.lengths.as_chunks();
        for &[gap, done] in pairs {
            let end_of_gap = end.saturating_add(gap);
            end = end_of_gap.saturating_add(done);
            cursor.done.insert(end_of_gap..end, ());
        }

        cursor.deliveries = cursor.decode(start, &saved.deliveries);
        cursor.due = cursor.decode(start, &saved.due);
        cursor.alone = cursor.decode(start, &saved.alone);
        cursor.received = saved.read.offset();
        cursor
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// In `key_shared`, the offsets of a message that is read again may cover acknowledged ones.
    #[test]
    fn only_unacknowledged_offsets_back_off() {
        let mut cursor = Cursor::at(Position::default());
        cursor.ack(1..2);
        cursor.back_off(0..2, 7);
        assert_eq!(cursor.hand_over().due, [(0, 1, 7)]);
    }

    fn position(version: u64, file: u32, message: u64) -> Position {
        Position {
            version,
            file,
            message,
        }
    }

    fn convert_via_json(cursor: &Cursor) -> Cursor {
        let text = serde_json::to_string(&cursor.save()).unwrap();
        (&serde_json::from_str::<SavedCursor>(&text).unwrap()).into()
    }

    fn offsets(first: Position, messages: u64) -> Range<Offset> {
        first.offset()..first.skip(messages).offset()
    }

    /// The numbers of the messages that aren't acknowledged.
    fn gaps(cursor: &Cursor, first: Position, messages: u64) -> Vec<u64> {
        let numbers = |gap: Range<Offset>| {
            Position::of(gap.start).message..Position::of(gap.end - 1).message + 1
        };
        cursor
            .gaps(&offsets(first, messages))
            .flat_map(numbers)
            .collect()
    }

    #[test]
    fn nothing_and_the_first_message_are_told_apart() {
        let mut cursor = Cursor::at(Position::default());
        cursor.received(offsets(Position::default(), 3));
        assert_eq!(cursor.mark_delete(), Position::default());
        assert_eq!(cursor.ack(offsets(Position::default(), 1)), 1);
        assert_eq!(cursor.mark_delete(), position(0, 0, 1));
        assert_eq!(cursor.ack(offsets(Position::default(), 2)), 1);
        assert_eq!(convert_via_json(&cursor), cursor);
    }

    #[test]
    fn lost_versions_may_have_acknowledged_messages() {
        let mut cursor = Cursor::at(position(5, 0, 0));
        cursor.ack(offsets(position(5, 0, 0), 1));
        cursor.ack(offsets(position(6, 0, 0), 1));
        cursor.lost(position(5, 0, 0).offset()..position(8, 0, 0).offset());
        assert_eq!(cursor.mark_delete(), position(8, 0, 0));
    }

    #[test]
    fn the_mark_goes_over_whole_files_to_the_next_message() {
        let mut cursor = Cursor::at(position(5, 0, 0));
        cursor.received(offsets(position(5, 0, 0), 10));
        cursor.ack(offsets(position(5, 0, 0), 10));
        assert_eq!(cursor.mark_delete(), position(5, 0, 10));

        // Version 6 has no messages.
        cursor.received(offsets(position(7, 0, 0), 4));
        assert_eq!(cursor.mark_delete(), position(7, 0, 0));

        cursor.lost(position(7, 0, 4).rest_of_file());
        cursor.ack(offsets(position(7, 0, 1), 3));
        cursor.received(offsets(position(7, 1, 0), 2));
        assert_eq!(cursor.mark_delete(), position(7, 0, 0));
        assert_eq!(cursor.holes(), 1);

        cursor.ack(offsets(position(7, 0, 0), 1));
        assert_eq!(cursor.mark_delete(), position(7, 1, 0));
        assert_eq!(cursor.holes(), 0);

        cursor.ack(0..position(7, 1, 1).offset());
        assert_eq!(gaps(&cursor, position(7, 1, 0), 2), [1]);
    }

    /// The saved cursor must stay small when every second one of 100,000 delivered messages is
    /// acknowledged.
    #[test]
    #[ignore = "slow"]
    fn many_holes_take_little_room() {
        let mut cursor = Cursor::at(position(1, 0, 0));
        for version in 1..=100 {
            cursor.received(offsets(position(version, 0, 0), 1_000));
            for message in 0..1_000 {
                let message = offsets(position(version, 0, message), 1);
                cursor.deliver(message.clone(), 1);
                if message.start % 2 == 1 {
                    assert_eq!(cursor.ack(message), 1);
                }
            }
        }
        assert_eq!(cursor.holes(), 50_000);
        assert!(serde_json::to_vec(&cursor.save()).unwrap().len() < 300_000);
        assert_eq!(convert_via_json(&cursor), cursor);
    }

    #[test]
    fn deliveries_are_counted_until_they_are_acknowledged() {
        let mut cursor = Cursor::at(position(1, 0, 0));
        let file = |messages: Range<u64>| {
            position(1, 0, messages.start).offset()..position(1, 0, messages.end).offset()
        };
        cursor.received(file(0..10));
        cursor.deliver(file(0..6), 1);
        cursor.deliver(file(4..5), 2);
        cursor.ack(file(2..3));
        let counted = |cursor: &Cursor| {
            let parts = cursor.gaps_by_deliveries(&file(0..10)).into_iter();
            parts
                .map(|(offsets, times)| (Position::of(offsets.start).message, times))
                .collect::<Vec<_>>()
        };
        let expected = [(0, 1), (3, 1), (4, 2), (5, 1), (6, 0)];
        assert_eq!(counted(&cursor), expected);
        assert_eq!(counted(&convert_via_json(&cursor)), expected);
        cursor.count_again(file(0..1).end, 2);
        assert_eq!(counted(&cursor)[..3], [(0, 2), (3, 1), (4, 2)]);
    }

    proptest! {
        /// Compares the cursor with a set of single messages, over three files of ten.
        #[test]
        fn it_knows_what_a_set_of_messages_knows(acknowledged in proptest::collection::vec((0u32..3, 0u64..10, 1u64..10), 0..20)) {
            let mut cursor = Cursor::at(position(0, 0, 0));
            let mut set = BTreeSet::new();
            (0..3).for_each(|file| cursor.received(offsets(position(0, file, 0), 10)));
            for (file, first, count) in acknowledged {
                let messages = first..(first + count).min(10);
                let new = messages.clone().filter(|&message| set.insert((file, message))).count();
                prop_assert_eq!(cursor.ack(offsets(position(0, file, first), messages.end - first)), new as u64);
                cursor = convert_via_json(&cursor);
            }
            let all = || (0u32..3).flat_map(|file| (0u64..10).map(move |message| (file, message)));
            let first = all().find(|message| !set.contains(message));
            let mark = cursor.mark_delete();
            prop_assert_eq!(first.unwrap_or((2, 10)), (mark.file, mark.message));
            for file in 0..3 {
                let left = gaps(&cursor, position(0, file, 0), 10);
                let expected: Vec<_> = (0..10).filter(|&message| !set.contains(&(file, message))).collect();
                prop_assert_eq!(left, expected);
            }
        }
    }
}
