//! The slots that a consumer owns. Each slot has a cursor, and tracks which of its messages are
//! dispatched, held by a handler, or acknowledged.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;
use uuid::Uuid;

use crate::consume::position::Position;
use crate::subscription::cursor::{Cursor, FailureKind, Offset, OffsetRanges};
use crate::subscription::messages::Messages;
use crate::subscription::slot::{BySlot, Slot};
use crate::subscription::state::SlotRecord;

/// A placeholder for `suspected_until` that lies beyond any log. After a crash, every message
/// counts as a possible cause, until opening the table shows where its log ends.
const UNTIL_OPENED: Position = Position {
    version: 1 << 48,
    file: 0,
    message: 0,
};

/// A message's last failure and backoff, as earlier owners recorded them in the cursor.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct FailureHistory {
    pub failure: FailureKind,
    /// Whether the message was dropped by itself, before its last attempt.
    pub was_dropped: bool,
    /// The Unix second until which the message backs off.
    pub due_seconds: Option<u32>,
}

/// A slot that this consumer owns.
#[derive(Debug)]
struct OwnedSlot {
    generation: u64,
    cursor: Cursor,
    /// Messages before this offset were dispatched to a handler by this consumer, or need no
    /// delivery.
    sent: Offset,
    /// Messages that a handler has, or that are certain to reach a handler or the dead-letter
    /// table. A revoked slot is released once it has no pending messages.
    pending: OffsetRanges,
    /// The offset of the last run of messages that this consumer has acknowledged.
    last_acknowledged: Offset,
    /// Messages that were dispatched and aren't acknowledged.
    unacknowledged: u64,
    /// When the assignment named another consumer as the slot's next owner. From then on, no more
    /// of the slot's messages are dispatched.
    revoked: Option<Instant>,
    /// Messages before this position may have crashed an earlier owner.
    suspected_until: Option<Position>,
}

impl OwnedSlot {
    fn is_revoked(&self) -> bool {
        self.revoked.is_some()
    }

    /// The part of these offsets that this owner hasn't dispatched. It may be empty.
    fn unsent_part(&self, offsets: &Range<Offset>) -> Range<Offset> {
        offsets.start.max(self.sent)..offsets.end
    }

    /// Whether all messages at these offsets are pending.
    fn are_pending(&self, offsets: &Range<Offset>) -> bool {
        self.pending.gaps(offsets.clone()).next().is_none()
    }

    /// Whether this consumer may still dispatch these messages. The slot must not be revoked, and
    /// the messages must not be stale. They are stale if the consumer has lost and regained the
    /// slot since it read them.
    fn may_dispatch(&self, messages: &Messages) -> bool {
        !self.is_revoked() && messages.generation >= self.generation
    }

    /// Whether a handler may get the messages at these offsets, which were read under this
    /// generation. A revoked slot delivers only its pending messages.
    fn delivers(&self, offsets: &Range<Offset>, generation: u64) -> bool {
        generation >= self.generation && (!self.is_revoked() || self.are_pending(offsets))
    }

    #[inline]
    fn count(&mut self, offsets: Range<Offset>, deliveries: u32) {
        debug_assert!(
            offsets.start < self.sent,
            "only dispatched messages are delivered"
        );
        self.cursor.deliver(offsets.clone(), deliveries);
        self.pending.insert(offsets, ());
    }

    #[inline]
    fn ack(&mut self, offsets: Range<Offset>, count: u64) -> u64 {
        self.pending.remove(offsets.clone());
        self.last_acknowledged = self.last_acknowledged.max(offsets.start);
        let new = self.cursor.ack(offsets).min(count);
        self.unacknowledged = self.unacknowledged.saturating_sub(new);
        new
    }

    fn is_released(&self) -> bool {
        self.is_revoked() && self.pending.is_empty()
    }

    fn save(&self, owner: Uuid, is_closed: bool, crashes: u32) -> SlotRecord {
        let is_released = is_closed || self.is_released();
        let mut cursor = if is_released {
            self.cursor.hand_over()
        } else {
            self.cursor.save()
        };
        cursor.crashes = self.suspected_until.map(|_| crashes);
        SlotRecord {
            generation: self.generation,
            owner: (!is_released).then_some(owner),
            next_owner: None,
            follows_crash: false,
            suspected_until: self.suspected_until,
            cursor,
        }
    }
}

/// The slots that a consumer owns.
#[derive(Debug, Default)]
pub(in crate::subscription) struct OwnedSlots {
    held: BySlot<OwnedSlot>,
    /// The highest generation of any slot that this consumer has ever had. All deliveries carry it,
    /// so the generation of a key's messages never falls.
    generation: u64,
    /// Whether the consumer has closed, and others may take its slots.
    pub is_closed: bool,
}

impl OwnedSlots {
    /// Takes ownership of a slot, and resumes from the record that its previous owner saved.
    pub(super) fn take(&mut self, slot: Slot, record: &SlotRecord, max_redeliveries: Option<u32>) {
        let mut cursor = Cursor::from(&record.cursor);
        if record.follows_crash {
            cursor.suspect_refused();
        }
        // Several owners in a row have crashed, and the first two of them may not have saved their
        // deliveries. Count those deliveries too, but leave each message at least its last attempt.
        if record.follows_crash
            && let Some(until) = record.suspected_until
            && let Some(limit) = max_redeliveries
            && limit > 1
        {
            cursor.count_again(until.offset(), record.crashes().clamp(2, 3).min(limit));
        }

        let suspected_until = if record.follows_crash {
            Some(UNTIL_OPENED)
        } else if record.crashes() > 0 {
            record.suspected_until
        } else {
            None
        };
        let held = OwnedSlot {
            generation: record.generation,
            sent: record.cursor.mark_delete.offset(),
            cursor,
            pending: OffsetRanges::Empty,
            last_acknowledged: 0,
            unacknowledged: 0,
            revoked: None,
            suspected_until,
        };
        self.generation = self.generation.max(record.generation);
        self.held.insert(slot, held);
    }

    /// Revokes the slots for which the assignment names a next owner, and drops the slots that it
    /// has already reassigned.
    pub(super) fn revoke(
        &mut self,
        assignment: &BTreeMap<Slot, SlotRecord>,
        ack_timeout: Option<Duration>,
    ) {
        let now = Instant::now();
        self.held.retain(|slot, held| {
            let Some(record) = assignment.get(&slot) else {
                return true;
            };
            if record.next_owner.is_some() {
                held.revoked.get_or_insert(now);
            }
            // A handler that hangs must not keep the slot from its next owner.
            if let Some(revoked) = held.revoked
                && let Some(timeout) = ack_timeout
                && now - revoked >= timeout
            {
                held.pending = OffsetRanges::Empty;
            }
            held.generation >= record.generation
        });
    }

    /// Whether this consumer owns a slot, which may be revoked.
    pub(super) fn owns(&self, slot: Slot) -> bool {
        self.held.get(slot).is_some()
    }

    /// Whether a slot of a crashed consumer was taken since the table was last [opened](Self::opened).
    pub(crate) fn needs_latest_version(&self) -> bool {
        self.held
            .values()
            .any(|held| held.suspected_until == Some(UNTIL_OPENED))
    }

    /// Records the table's latest version at opening. Messages after that version can't have
    /// crashed an earlier owner.
    pub(super) fn opened(&mut self, latest: Option<u64>) {
        let until = Position::of_version(latest.map_or(0, |latest| latest + 1));
        for held in self.held.values_mut() {
            if held.suspected_until == Some(UNTIL_OPENED) {
                held.suspected_until = Some(until);
            }
        }
    }

    /// Whether the previous owner may have crashed while a handler had these messages. The cursor
    /// can't tell for certain, since the last deliveries before a crash may not have been saved.
    pub(super) fn is_suspected(&self, messages: &Messages) -> bool {
        if self
            .held
            .values()
            .all(|held| held.suspected_until.is_none())
        {
            return false;
        }
        let first = messages.positions().next();
        let mut is_suspected = false;
        messages.by_slot(|slot, _, _| {
            is_suspected |= self
                .held
                .get(slot)
                .is_some_and(|held| first < held.suspected_until);
        });
        is_suspected
    }

    /// The last version of which this consumer has acknowledged a message in its present slots.
    pub(super) fn acknowledged_version(&self) -> u64 {
        let offsets = self.held.values().map(|held| held.last_acknowledged);
        Position::of(offsets.max().unwrap_or(0)).version
    }

    /// The generation (fencing token) that deliveries carry now.
    pub(super) fn generation(&self) -> u64 {
        self.generation
    }

    /// Whether this consumer owns the slot and may dispatch its messages, since it isn't revoked.
    pub(crate) fn has(&self, slot: Slot) -> bool {
        self.held.get(slot).is_some_and(|held| !held.is_revoked())
    }

    /// The position before which all messages of these slots are acknowledged; `None` without
    /// slots.
    pub(crate) fn mark_delete(&self) -> Option<Position> {
        self.held
            .values()
            .map(|held| held.cursor.mark_delete())
            .min()
    }

    /// The first position that may have messages to dispatch; `None` without slots.
    pub(super) fn first_unsent(&self) -> Option<Position> {
        let held = self.held.values().filter(|held| !held.is_revoked());
        held.map(|held| Position::of(held.sent)).min()
    }

    /// Whether no owner has yet dispatched a message at or after this offset.
    pub(super) fn are_new_at(&self, offset: Offset) -> bool {
        self.held.values().all(|held| held.cursor.read() <= offset)
    }

    /// The parts of these offsets that are still to be dispatched, each with how often it was
    /// delivered.
    pub(super) fn unsent(&self, slot: Slot, offsets: &Range<Offset>) -> Vec<(Range<Offset>, u32)> {
        match self.held.get(slot) {
            Some(held) if !held.is_revoked() => {
                held.cursor.gaps_by_deliveries(&held.unsent_part(offsets))
            }
            _ => Vec::new(),
        }
    }

    /// Whether the data file at this position may have messages that are still to be dispatched.
    /// `slot` is the file's slot, or `None` if its messages may be in any slot.
    pub(crate) fn needs_file(&self, slot: Option<Slot>, file: Position) -> bool {
        let offsets = file.rest_of_file();
        for (number, held) in self.held.iter() {
            if slot.is_some_and(|slot| slot != number) || held.is_revoked() {
                continue;
            }
            let unsent = held.unsent_part(&offsets);
            if held.cursor.gaps(&unsent).next().is_some() {
                return true;
            }
        }
        false
    }

    /// Records that the batch at `offsets` was read again, and that only `messages` are still to be
    /// dispatched from it. Each slot's offsets before and after its `messages` are acknowledged,
    /// since they hold no unacknowledged message of that slot.
    ///
    /// An earlier owner can leave such offsets unacknowledged. A message's offsets extend to the
    /// next message of its slot in the same batch, and the earlier owner may have split the file
    /// into batches differently.
    pub(super) fn read_again(&mut self, offsets: &Range<Offset>, messages: &Messages) {
        let mut unsent = BTreeMap::new();
        messages.by_slot(|slot, offsets, _| {
            unsent.insert(slot, offsets);
        });
        for (slot, held) in self.held.iter_mut().filter(|(_, held)| !held.is_revoked()) {
            let from = offsets.start.max(held.sent);
            let until = offsets.end.min(held.cursor.read());
            let unsent = unsent.get(&slot).cloned().unwrap_or(until..until);
            for left_over in [from..unsent.start, unsent.end..until] {
                if !left_over.is_empty() {
                    held.cursor.ack(left_over);
                }
            }
        }
    }

    /// Notes that messages are dispatched to a handler, in table order. Returns `false` and notes
    /// nothing if one of their slots is revoked.
    pub(super) fn mark_sent(&mut self, messages: &Messages) -> bool {
        if self.is_closed {
            return false;
        }
        let has_all = messages.all_slots(|slot| {
            let held = self.held.get(slot);
            held.is_some_and(|held| held.may_dispatch(messages))
        });
        if has_all {
            messages.by_slot(|slot, offsets, count| {
                if let Some(held) = self.held.get_mut(slot) {
                    held.sent = held.sent.max(offsets.end);
                    held.cursor.received(offsets);
                    held.unacknowledged += count;
                }
            });
        }
        has_all
    }

    /// Records that all messages before this position were dispatched.
    pub(super) fn sent_until(&mut self, position: Position) {
        let offset = position.offset();
        for held in self.held.values_mut().filter(|held| !held.is_revoked()) {
            held.cursor.received(offset..offset);
            held.sent = held.sent.max(offset);
        }
    }

    /// How many of a slot's messages at these offsets are neither dispatched nor acknowledged.
    pub(super) fn count_unsent(&self, slot: Slot, offsets: Range<Offset>) -> u64 {
        let Some(held) = self.held.get(slot) else {
            return 0;
        };
        let unsent = held.unsent_part(&offsets);
        if unsent.is_empty() {
            return 0;
        }
        held.cursor.count_open(&unsent)
    }

    /// Records that messages of this slot, or of all slots, can't be read. Returns whether any of
    /// them was still to be dispatched.
    pub(super) fn lost(&mut self, slot: Option<Slot>, offsets: &Range<Offset>) -> bool {
        let mut had_unsent = false;
        for (number, held) in self.held.iter_mut() {
            let is_other_slot = slot.is_some_and(|slot| slot != number);
            if is_other_slot || held.is_revoked() || held.sent >= offsets.end {
                continue;
            }
            let unsent = held.unsent_part(offsets);
            had_unsent |= held.cursor.gaps(&unsent).next().is_some();
            held.cursor.lost(unsent);
            held.sent = offsets.end;
        }
        had_unsent
    }

    /// Whether a handler may get these messages.
    pub(super) fn delivers(&self, messages: &Messages) -> bool {
        let mut delivers = !self.is_closed;
        messages.by_slot(|slot, offsets, _| {
            let held = self.held.get(slot);
            delivers &= held.is_some_and(|held| held.delivers(&offsets, messages.generation));
        });
        delivers
    }

    /// Returns whether a handler may get all of these messages. If so, counts their delivery,
    /// unless it was counted in advance.
    #[inline]
    pub(super) fn hand_out(&mut self, messages: &Messages) -> bool {
        // A single message is the usual case, and needs only one lookup of its slot.
        if messages.len() == 1
            && !messages.is_counted
            && !self.is_closed
            && let Some(held) = self.held.get_mut(messages.slot())
            && held.may_dispatch(messages)
        {
            let offsets = messages.offsets();
            let is_open = held.cursor.is_open(&offsets);
            if is_open {
                held.count(offsets, messages.redeliveries + 1);
            }
            return is_open;
        }
        let delivers = self.delivers_all(messages);
        if delivers && !messages.is_counted {
            self.count(messages);
        }
        delivers
    }

    /// Whether a handler may get these messages, and none of them is acknowledged.
    fn delivers_all(&self, messages: &Messages) -> bool {
        let mut delivers = !self.is_closed && !messages.is_empty();
        messages.by_slot(|slot, offsets, _| {
            let held = self
                .held
                .get(slot)
                .filter(|held| held.cursor.is_open(&offsets));
            delivers &= held.is_some_and(|held| held.delivers(&offsets, messages.generation));
        });
        delivers
    }

    /// Whether none of these messages is acknowledged.
    fn are_open(&self, messages: &Messages) -> bool {
        let mut are_open = true;
        messages.by_slot(|slot, offsets, _| {
            let held = self.held.get(slot);
            are_open &= held.is_some_and(|held| held.cursor.is_open(&offsets));
        });
        are_open
    }

    /// Increments the delivery count of these messages, and marks them as pending. A handler then
    /// gets them even if their slots are revoked meanwhile.
    pub(super) fn count(&mut self, messages: &Messages) {
        messages.by_slot(|slot, offsets, _| {
            if let Some(held) = self.held.get_mut(slot)
                && held.may_dispatch(messages)
            {
                held.count(offsets, messages.redeliveries + 1);
            }
        });
    }

    /// Marks these messages as pending. Their slots are then not released until the messages are
    /// acknowledged or refused, or the ack timeout is over. A revoked slot is left alone, since it
    /// may have been released already.
    pub(super) fn mark_pending(&mut self, messages: &Messages) {
        messages.by_slot(|slot, offsets, _| {
            if let Some(held) = self.held.get_mut(slot)
                && held.may_dispatch(messages)
            {
                held.pending.insert(offsets, ());
            }
        });
    }

    /// Notes that no handler has these messages any more. Does nothing if this consumer has lost
    /// their slot since their delivery, even if it has got the slot back.
    pub(super) fn clear_pending(&mut self, messages: &Messages) {
        messages.by_slot(|slot, offsets, _| {
            if let Some(held) = self.held.get_mut(slot)
                && messages.generation >= held.generation
            {
                held.pending.remove(offsets);
            }
        });
    }

    /// Records in the cursor when a run's backoff ends, for the slot's next owner.
    pub(super) fn back_off(&mut self, run: &Messages, due_seconds: u32) {
        if let Some(held) = self.held.get_mut(run.slot()) {
            held.cursor.back_off(run.offsets(), due_seconds);
        }
    }

    /// Records in the cursor how these messages have failed, for the slot's next owner.
    pub(super) fn set_failure(&mut self, messages: &Messages, failure: FailureKind) {
        messages.by_slot(|slot, offsets, _| {
            if let Some(held) = self.held.get_mut(slot) {
                held.cursor.set_failure(offsets, failure);
            }
        });
    }

    /// Records how a delivery has just failed. A drop doesn't prove that the message is bad.
    pub(super) fn note_failed(&mut self, messages: &Messages) {
        if messages.failure != FailureKind::Dropped {
            self.set_failure(messages, messages.failure);
        } else if let Some(held) = self.held.get_mut(messages.slot()) {
            held.cursor.note_dropped(messages.offsets());
        }
    }

    /// Returns the history of the first message, and how many messages from the front can be
    /// redelivered as one batch.
    pub(super) fn history(&self, messages: &Messages) -> (FailureHistory, usize) {
        if messages.redeliveries == 0 {
            return (FailureHistory::default(), messages.len());
        }
        let mut histories = messages.singles().map(|message| self.history_of(&message));
        let first = histories.next().unwrap_or_default();
        if first.failure != FailureKind::Together || first.was_dropped {
            return (first, 1);
        }
        let followers = histories.take_while(|next| *next == first).count();
        (first, 1 + followers)
    }

    /// The history of a single message.
    fn history_of(&self, message: &Messages) -> FailureHistory {
        let Some(held) = self.held.get(message.slot()) else {
            return FailureHistory::default();
        };
        let offset = message.offsets().start;
        FailureHistory {
            failure: held.cursor.failure(offset),
            was_dropped: held.cursor.was_dropped(offset),
            due_seconds: held.cursor.due_seconds(offset),
        }
    }

    pub(crate) fn has_backoffs(&self) -> bool {
        self.held.values().any(|held| held.cursor.has_backoffs())
    }

    /// Whether a handler has any of the messages at these offsets.
    pub(super) fn is_pending(&self, slot: Slot, offsets: &Range<Offset>) -> bool {
        self.held
            .get(slot)
            .is_some_and(|held| held.pending.overlaps(offsets))
    }

    /// The offsets of all messages that handlers have.
    pub(super) fn pending(&self) -> impl Iterator<Item = (Slot, Range<Offset>)> {
        self.held.iter().flat_map(|(slot, held)| {
            held.pending
                .iter()
                .map(move |(offsets, _)| (slot, offsets.clone()))
        })
    }

    /// Decrements the delivery count of the messages at these offsets.
    pub(super) fn undo_delivery(&mut self, slot: Slot, offsets: Range<Offset>) {
        if let Some(held) = self.held.get_mut(slot) {
            held.cursor.undo_delivery(&offsets);
            held.pending.remove(offsets);
        }
    }

    /// The unacknowledged parts of a run. Empty if this consumer has lost the run's slot since
    /// reading the run.
    pub(crate) fn unacknowledged_parts(&self, run: &Messages) -> Vec<Messages> {
        let Some(held) = self.held.get(run.slot()) else {
            return Vec::new();
        };
        if run.generation < held.generation {
            return Vec::new();
        }
        let offsets = run.offsets();
        let parts = held.cursor.gaps(&offsets).map(|gap| run.within(&gap));
        parts.filter(|part| !part.is_empty()).collect()
    }

    /// Acknowledges messages. Returns how many were not acknowledged before.
    pub(super) fn ack(&mut self, messages: &Messages) -> u64 {
        if !messages.is_run() && !self.are_open(messages) {
            return messages.runs().map(|run| self.ack(&run)).sum();
        }
        let mut new = 0;
        messages.by_slot(|slot, offsets, count| {
            if let Some(held) = self.held.get_mut(slot) {
                new += held.ack(offsets, count);
            }
        });
        new
    }

    /// How many gaps there are between acknowledged messages, over all slots.
    pub(super) fn holes(&self) -> usize {
        self.held.values().map(|held| held.cursor.holes()).sum()
    }

    /// Whether all messages that earlier owners dispatched have been dispatched again.
    pub(super) fn are_caught_up(&self) -> bool {
        self.held
            .values()
            .all(|held| held.is_revoked() || held.sent >= held.cursor.read())
    }

    /// Whether the hand-over of a revoked slot is waiting for its pending messages.
    pub(crate) fn is_handing_over(&self) -> bool {
        self.held
            .values()
            .any(|held| held.is_revoked() && !held.pending.is_empty())
    }

    /// Whether any dispatched message is unacknowledged.
    pub(crate) fn has_unacknowledged(&self) -> bool {
        self.held
            .values()
            .any(|held| !held.is_revoked() && held.unacknowledged > 0)
    }

    /// How many dispatched messages are unacknowledged.
    pub(super) fn dispatched(&self) -> u64 {
        self.held.values().map(|held| held.unacknowledged).sum()
    }

    /// The first message that was dispatched and isn't acknowledged.
    pub(super) fn first_unacknowledged(&self) -> Option<Offset> {
        let open = self
            .held
            .values()
            .filter(|held| held.unacknowledged > 0 && !held.is_released());
        open.map(|held| held.cursor.mark_delete().offset()).min()
    }

    /// Whether `holds` is true for any run of dispatched and unacknowledged messages at these
    /// offsets.
    pub(super) fn has_unacknowledged_where(
        &self,
        offsets: &Range<Offset>,
        holds: impl Fn(Slot, Range<Offset>) -> bool,
    ) -> bool {
        for (slot, held) in self.held.iter() {
            let dispatched = offsets.start..offsets.end.min(held.sent);
            if !dispatched.is_empty() && held.cursor.gaps(&dispatched).any(|run| holds(slot, run)) {
                return true;
            }
        }
        false
    }

    /// Whether no slot has an unacknowledged message at these offsets.
    pub(super) fn are_acknowledged(&self, offsets: &Range<Offset>) -> bool {
        self.held
            .values()
            .all(|held| held.cursor.gaps(offsets).next().is_none())
    }

    /// The slots that are released and have no other owner yet, each with its generation.
    pub(crate) fn released_slots(&self) -> Vec<(Slot, u64)> {
        let released_slots = self.held.iter().filter(|(_, held)| held.is_released());
        released_slots
            .map(|(slot, held)| (slot, held.generation))
            .collect()
    }

    /// The slot records to save. A revoked slot is released once none of its messages is pending.
    pub(super) fn records(&self, owner: Uuid, crashes: u32) -> BTreeMap<Slot, SlotRecord> {
        self.held
            .iter()
            .map(|(slot, held)| (slot, held.save(owner, self.is_closed, crashes)))
            .collect()
    }
}
