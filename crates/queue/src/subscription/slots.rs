//! What a consumer owns of a subscription. A subscription is divided into slots, as a topic into partitions. Each message
//! is in one of them: by its data file (`shared`), by its key (`key_shared`), or all in a single one. Nothing here sends
//! requests.

mod ages;
mod failures;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use rangemap::RangeSet;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use twox_hash::XxHash64;
use uuid::Uuid;

use self::ages::CommitTimes;
use super::attempts::Failure;
use super::cursor::{Cursor, Offset, SavedCursor};
use super::key_order::KeyOrder;
use super::messages::Messages;
use super::redelivery::{Copies, RedeliveryQueue};
use super::state::State;
use super::{SubscriptionOptions, SubscriptionType};
use crate::consume::position::Position;
use crate::consume::received::BatchPart;

/// A part of a subscription that one consumer owns at a time.
pub(super) type Slot = u8;

/// How many slots a `shared` or `key_shared` subscription has.
pub(super) const SLOTS: Slot = 64;

impl SubscriptionType {
    /// How many slots it has.
    pub(super) fn slots(self) -> Slot {
        if self.has_members() { SLOTS } else { 1 }
    }

    /// The slot of a data file; `None` where each message has its own. Successive files get slots that are far apart
    /// (Knuth, The Art of Computer Programming, volume 3, section 6.4, multiplicative hashing), so that consumers with
    /// neighbouring slots get equal shares of any few files, also where every second file is large.
    pub(super) fn slot_of_file(self, position: Position) -> Option<Slot> {
        let number = position.version.wrapping_add(position.file.into());
        match self {
            Self::Exclusive | Self::Failover => Some(0),
            Self::Shared => Some((number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 58) as Slot),
            Self::KeyShared => None,
        }
    }
}

/// The hash of each message's key. No key counts as an empty one.
fn hashes(part: BatchPart<'_>) -> impl Iterator<Item = u64> {
    part.keys().map(|key| XxHash64::oneshot(0, key.unwrap_or_default().as_bytes()))
}

/// The slot of each message, by its key.
pub(super) fn slots_by_key(part: BatchPart<'_>) -> Vec<Slot> {
    hashes(part).map(|hash| (hash % u64::from(SLOTS)) as Slot).collect()
}

/// Which of a consumer's handlers gets a message, by its key. Independent of the slot: a consumer owns only some of those.
pub(super) fn handler_by_key(message: &Messages, handlers: usize) -> usize {
    let hash = hashes(message.part()).next().unwrap_or(0);
    (hash / u64::from(SLOTS) % handlers as u64) as usize
}

/// A slot as the objects of a subscription have it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SlotRecord {
    /// Grows with each new owner.
    pub generation: u64,
    /// `None` if nobody owns it, or its owner gave it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Uuid>,
    /// Who gets it when its owner has given it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_owner: Option<Uuid>,
    /// Whether the last owner crashed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_left: bool,
    /// Messages before this position may have crashed the last owner ([`Slots::is_suspected`]).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspected_until: Option<Position>,
    pub cursor: SavedCursor,
}

/// How many streams have ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Ended {
    /// The version of the latest end.
    pub version: u64,
    /// Ends since a consumer last finished ([`super::Subscription::finish`]).
    pub streams: u64,
    /// Whether a consumer has finished since: the next one counts from 0.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_counted: bool,
}

impl Ended {
    /// For consumers that were there when another one finished.
    pub(super) fn continued(self) -> Self {
        Self { is_counted: false, ..self }
    }

    /// For a consumer that starts now.
    pub(super) fn for_new_consumer(self) -> Self {
        Self { streams: if self.is_counted { 0 } else { self.streams }, ..self.continued() }
    }
}

/// A slot that this consumer owns.
#[derive(Debug)]
struct OwnedSlot {
    generation: u64,
    cursor: Cursor,
    /// Messages before this offset were dispatched to a handler by this consumer, or need no delivery.
    sent: Offset,
    /// Messages that a handler has, or that are certain to reach one or the dead letters. A revoked slot is given back when
    /// there are none.
    pending: RangeSet<Offset>,
    /// Messages to deliver again: refused ones after the nack delay, pending ones after the ack timeout.
    redelivery: RedeliveryQueue,
    /// Messages that were dispatched and aren't acknowledged.
    unacknowledged: u64,
    /// Since when another consumer is to get the slot. No more of its messages are dispatched.
    revoked: Option<Instant>,
    was_left: bool,
    suspected_until: Option<Position>,
}

impl OwnedSlot {
    fn is_revoked(&self) -> bool {
        self.revoked.is_some()
    }

    /// Whether this owner has read these messages and may dispatch them. It may have lost the slot since, and got it back.
    fn has_read(&self, messages: &Messages) -> bool {
        !self.is_revoked() && messages.generation >= self.generation
    }

    /// Whether a handler may get the messages at these offsets, which were read under this generation. Of a revoked slot,
    /// only pending ones.
    fn delivers(&self, offsets: &Range<Offset>, generation: u64) -> bool {
        let is_pending = || self.pending.gaps(offsets).next().is_none();
        generation >= self.generation && (!self.is_revoked() || is_pending())
    }

    fn ack(&mut self, offsets: Range<Offset>, count: u64) -> u64 {
        if offsets.is_empty() {
            return 0;
        }
        self.redelivery.remove(&offsets);
        self.pending.remove(offsets.clone());
        let new = self.cursor.ack(offsets).min(count);
        self.unacknowledged = self.unacknowledged.saturating_sub(new);
        new
    }

    fn is_given_back(&self) -> bool {
        self.is_revoked() && self.pending.is_empty()
    }

    fn save(&self, owner: Uuid, is_closed: bool) -> SlotRecord {
        let is_given_back = is_closed || self.is_given_back();
        SlotRecord {
            generation: self.generation,
            owner: (!is_given_back).then_some(owner),
            next_owner: None,
            was_left: false,
            suspected_until: self.suspected_until,
            cursor: self.cursor.save(),
        }
    }
}

/// The slots that a consumer owns.
#[derive(Debug, Default)]
pub(super) struct Slots {
    held: BTreeMap<Slot, OwnedSlot>,
    /// The highest that it ever had, so that the generations of a key never fall.
    generation: u64,
    max_redeliveries: Option<u32>,
    ack_timeout: Option<Duration>,
    /// False only if no slot has a redelivery, which saves looking at each of them.
    may_redeliver: bool,
    copies: Copies,
    key_order: KeyOrder,
    commit_times: CommitTimes,
    /// How many messages handlers have got, with redeliveries.
    pub delivered: u64,
    /// How many they have refused or dropped.
    pub refused: u64,
    /// Whether slots were taken since the table was opened for them.
    pub has_new: bool,
    /// See [`State::seeks`]. It doesn't change while a consumer has slots.
    pub seeks: u64,
    /// Whether rows were read. A subscription that was opened before its table learns it only so.
    pub has_rows: bool,
    pub ended: Ended,
    /// Whether the consumer has closed, and others may take its slots.
    pub is_closed: bool,
}

impl Slots {
    pub(super) fn new(options: &SubscriptionOptions) -> Self {
        let SubscriptionOptions { max_redeliveries, ack_timeout, .. } = *options;
        let copies = Copies::new(options.consumer.max_inflight_bytes);
        Self { max_redeliveries, ack_timeout, copies, ..Self::default() }
    }

    /// Becomes the owner of slots as their last owners left them.
    pub(super) fn take<'a>(&mut self, slots: impl IntoIterator<Item = (&'a Slot, &'a SlotRecord)>) {
        for (slot, record) in slots {
            let mut cursor = Cursor::from(&record.cursor);
            // Two owners in a row crashed, and the first may not have saved its deliveries: count one more, unless that
            // alone would make a message a dead letter.
            let counts_it = record.was_left && self.max_redeliveries > Some(1);
            if let Some(until) = record.suspected_until.filter(|_| counts_it) {
                cursor.count_again(until.offset());
            }
            let held = OwnedSlot {
                generation: record.generation,
                sent: record.cursor.mark_delete.offset(),
                cursor,
                pending: RangeSet::new(),
                redelivery: RedeliveryQueue::default(),
                unacknowledged: 0,
                revoked: None,
                was_left: record.was_left,
                suspected_until: None,
            };
            self.generation = self.generation.max(record.generation);
            self.held.insert(*slot, held);
        }
    }

    /// Follows an assignment: revokes the slots that others own or are to get, and takes those that are newly this
    /// consumer's. Returns whether there are any of these.
    pub(super) fn follow(&mut self, assignment: &State, id: Uuid) -> bool {
        self.seeks = assignment.seeks;
        if self.ended.version < assignment.ended.version {
            self.ended = assignment.ended.continued();
        }
        let (now, ack_timeout) = (Instant::now(), self.ack_timeout);
        self.held.retain(|slot, held| {
            let Some(record) = assignment.slots.get(slot) else { return true };
            let is_over = held.generation < record.generation;
            if is_over || record.next_owner.is_some() {
                held.revoked.get_or_insert(now);
            }
            // A handler that hangs must not keep the slot from its next owner.
            if held.revoked.zip(ack_timeout).is_some_and(|(revoked, timeout)| now - revoked >= timeout) {
                held.pending.clear();
            }
            !is_over || record.owner == Some(id)
        });
        let is_new = |(slot, record): &(&Slot, &SlotRecord)| {
            let held = self.held.get(slot);
            record.owner == Some(id) && held.is_none_or(|held| held.generation < record.generation)
        };
        let new: Vec<_> = assignment.slots.iter().filter(is_new).collect();
        let has_new = !new.is_empty();
        // A revoked slot keeps its keys, since messages that were counted in advance would still be delivered.
        self.key_order
            .retain(|slot| self.held.contains_key(&slot) && new.iter().all(|(new, _)| **new != slot));
        self.take(new);
        self.has_new |= has_new;
        has_new
    }

    /// Gives up all slots, whatever is pending.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
    }

    /// The table was opened at this version, to read it for the slots.
    pub(super) fn opened(&mut self, latest: Option<u64>) {
        let until = Position::of_version(latest.map_or(0, |latest| latest + 1));
        for held in self.held.values_mut() {
            if std::mem::take(&mut held.was_left) {
                held.suspected_until = Some(until);
            }
        }
    }

    /// Whether the last owner may have crashed while a handler had these messages. Deliveries are saved together with
    /// acknowledgements, so the last ones before a crash may be missing.
    pub(super) fn is_suspected(&self, messages: &Messages) -> bool {
        if self.held.values().all(|held| held.suspected_until.is_none()) {
            return false;
        }
        let (first, mut is_suspected) = (messages.positions().next(), false);
        messages.by_slot(|slot, _, _| {
            is_suspected |= self.held.get(&slot).is_some_and(|held| first < held.suspected_until);
        });
        is_suspected
    }

    /// The generation of what is delivered now.
    pub(super) fn generation(&self) -> u64 {
        self.generation
    }

    /// Whether messages of this slot are dispatched.
    pub(super) fn has(&self, slot: Slot) -> bool {
        self.held.get(&slot).is_some_and(|held| !held.is_revoked())
    }

    /// The position before which all messages of its slots are acknowledged; `None` without slots.
    pub(super) fn mark_delete(&self) -> Option<Position> {
        self.held.values().map(|held| held.cursor.mark_delete()).min()
    }

    /// The first position that may have messages to dispatch; `None` without slots.
    pub(super) fn first_unsent(&self) -> Option<Position> {
        let held = self.held.values().filter(|held| !held.is_revoked());
        held.map(|held| Position::of(held.sent)).min()
    }

    /// Whether nothing from this offset on was dispatched before, by any owner.
    pub(super) fn are_new_at(&self, offset: Offset) -> bool {
        self.held.values().all(|held| held.cursor.read() <= offset)
    }

    /// The parts of these offsets that are still to be dispatched, each with how often it was delivered.
    pub(super) fn unsent(&self, slot: Slot, offsets: &Range<Offset>) -> Vec<(Range<Offset>, u32)> {
        let held = self.held.get(&slot).filter(|held| !held.is_revoked());
        let unsent =
            |held: &OwnedSlot| held.cursor.gaps_by_deliveries(&(offsets.start.max(held.sent)..offsets.end));
        held.map(unsent).unwrap_or_default()
    }

    /// A file was read again, and `messages` are those of it that are still to be dispatched. The rest of its offsets has
    /// none: a message's offsets reach up to the next one of its slot, which another owner may have read in another batch.
    pub(super) fn read_again(&mut self, offsets: &Range<Offset>, messages: &Messages) {
        let mut unsent = BTreeMap::new();
        messages.by_slot(|slot, offsets, _| {
            unsent.insert(slot, offsets);
        });
        for (slot, held) in self.held.iter_mut().filter(|(_, held)| !held.is_revoked()) {
            let (from, until) = (offsets.start.max(held.sent), offsets.end.min(held.cursor.read()));
            let unsent = unsent.get(slot).cloned().unwrap_or(until..until);
            for nothing in [from..unsent.start, unsent.end..until].into_iter().filter(|some| !some.is_empty())
            {
                held.cursor.ack(nothing);
            }
        }
    }

    /// Notes that messages are dispatched to a handler, in table order. `false`, and nothing noted, if a slot of theirs is
    /// revoked.
    pub(super) fn mark_sent(&mut self, messages: &Messages) -> bool {
        let has_all = self.delivers(messages);
        if has_all {
            messages.by_slot(|slot, offsets, count| {
                if let Some(held) = self.held.get_mut(&slot) {
                    held.sent = held.sent.max(offsets.end);
                    held.cursor.received(offsets);
                    held.unacknowledged += count;
                }
            });
        }
        has_all
    }

    /// All messages before this position were dispatched.
    pub(super) fn sent_until(&mut self, position: Position) {
        let offset = position.offset();
        for held in self.held.values_mut().filter(|held| !held.is_revoked()) {
            held.cursor.received(offset..offset);
            held.sent = held.sent.max(offset);
        }
    }

    /// Messages of this slot, or of all, can't be read. Returns whether any of them was still to be dispatched.
    pub(super) fn lost(&mut self, slot: Option<Slot>, offsets: &Range<Offset>) -> bool {
        let held = self.held.iter_mut().filter(|(of, _)| slot.is_none_or(|slot| slot == **of));
        let mut is_news = false;
        for (_, held) in held.filter(|(_, held)| !held.is_revoked() && held.sent < offsets.end) {
            let unsent = offsets.start.max(held.sent)..offsets.end;
            is_news |= held.cursor.gaps(&unsent).next().is_some();
            held.cursor.lost(unsent);
            held.sent = offsets.end;
        }
        is_news
    }

    /// A stream ended. Returns whether that is new.
    pub(super) fn end_stream(&mut self, version: u64) -> bool {
        let is_news = version > self.ended.version;
        if is_news {
            self.ended = Ended { version, streams: self.ended.streams + 1, is_counted: false };
        }
        is_news
    }

    /// Whether a handler may get these messages.
    pub(super) fn delivers(&self, messages: &Messages) -> bool {
        let mut delivers = !self.is_closed;
        messages.by_slot(|slot, offsets, _| {
            let held = self.held.get(&slot);
            delivers &= held.is_some_and(|held| held.delivers(&offsets, messages.generation));
        });
        delivers
    }

    /// Whether none of them is acknowledged.
    fn are_open(&self, messages: &Messages) -> bool {
        let mut are_open = true;
        messages.by_slot(|slot, offsets, _| {
            let held = self.held.get(&slot);
            are_open &= held.is_some_and(|held| held.cursor.gaps(&offsets).next().as_ref() == Some(&offsets));
        });
        are_open
    }

    /// Takes the next messages for a handler from its queue, at most `max`; they are delivered again at `redeliver_at`.
    /// Skips those that were acknowledged meanwhile, are another consumer's or wait for their key. `left` grows by how many left
    /// the queue.
    pub(super) fn deliver(
        &mut self,
        queue: &mut VecDeque<Messages>,
        max: usize,
        redeliver_at: Option<Instant>,
        left: &mut usize,
    ) -> Option<Messages> {
        loop {
            self.park_held(queue, max);
            let (mut messages, rest) = queue.pop_front()?.split_at(max.max(1));
            if !rest.is_empty() {
                queue.push_front(rest);
            }
            let delivers = self.delivers(&messages);
            if messages.is_run() {
                let offsets = messages.offsets();
                let held = self.held.get(&messages.slot()).filter(|_| delivers);
                let gap = held.and_then(|held| held.cursor.gaps(&offsets).next());
                let Some(gap) = gap else {
                    *left += messages.len();
                    continue;
                };
                let after = messages.within(&(gap.end..offsets.end));
                *left += messages.len() - after.len();
                messages = messages.within(&gap);
                if !after.is_empty() {
                    queue.push_front(after);
                }
                if messages.is_empty() {
                    continue;
                }
            } else if delivers && self.are_open(&messages) {
                *left += messages.len();
            } else {
                messages.runs().rev().for_each(|run| queue.push_front(run));
                continue;
            }
            // A redelivered message may have been read under a lower one.
            messages.generation = self.generation;
            if !messages.is_counted {
                self.count(&messages);
            }
            if let Some(at) = redeliver_at {
                self.may_redeliver = true;
                let failure = Failure::Dropped.of(&messages);
                for run in messages.runs() {
                    if let Some(held) = self.held.get_mut(&run.slot()) {
                        held.redelivery.insert(at, Messages { failure, ..run });
                    }
                }
            }
            self.delivered += messages.len() as u64;
            return Some(messages);
        }
    }

    /// Counts a delivery in advance. The handler gets the messages even if their slots are revoked meanwhile.
    pub(super) fn count(&mut self, messages: &Messages) {
        messages.by_slot(|slot, offsets, _| {
            if let Some(held) = self.held.get_mut(&slot).filter(|held| held.has_read(messages)) {
                held.cursor.deliver(offsets, messages.redeliveries + 1);
            }
        });
        self.hold(messages);
    }

    /// Keeps these messages' slots from being given back until they are acknowledged or refused, or the ack timeout is over.
    /// A slot that is revoked may be given back already.
    pub(super) fn hold(&mut self, messages: &Messages) {
        messages.by_slot(|slot, offsets, _| {
            if let Some(held) = self.held.get_mut(&slot).filter(|held| held.has_read(messages)) {
                held.pending.insert(offsets);
            }
        });
    }

    /// Returns how many were not acknowledged before.
    pub(super) fn ack(&mut self, messages: &Messages) -> u64 {
        if !messages.is_run() && !self.are_open(messages) {
            return messages.runs().map(|run| self.ack(&run)).sum();
        }
        self.key_order.acknowledged(messages);
        let mut new = 0;
        messages.by_slot(|slot, offsets, count| {
            if let Some(held) = self.held.get_mut(&slot) {
                new += held.ack(offsets, count);
            }
        });
        new
    }

    /// Acknowledges all messages of a slot up to the last of these. Returns how many were not acknowledged before.
    pub(super) fn ack_cumulative(&mut self, messages: &Messages) -> u64 {
        let held = self.held.get_mut(&messages.slot());
        held.map_or(0, |held| held.ack(0..messages.offsets().end, u64::MAX))
    }

    /// How many gaps there are between acknowledged messages, over all slots.
    pub(super) fn holes(&self) -> usize {
        self.held.values().map(|held| held.cursor.holes()).sum()
    }

    /// Whether all messages that earlier owners dispatched have been dispatched again.
    pub(super) fn are_caught_up(&self) -> bool {
        self.held.values().all(|held| held.is_revoked() || held.sent >= held.cursor.read())
    }

    /// Whether a slot waits for a handler before it goes to its next owner.
    pub(super) fn is_handing_over(&self) -> bool {
        self.held.values().any(|held| held.is_revoked() && !held.pending.is_empty())
    }

    /// Whether any dispatched message is unacknowledged.
    pub(super) fn has_unacknowledged(&self) -> bool {
        self.held.values().any(|held| !held.is_revoked() && held.unacknowledged > 0)
    }

    /// How many dispatched messages are unacknowledged, and how many of them wait for redelivery or for their key.
    pub(super) fn unacknowledged(&self) -> (u64, u64) {
        let waiting = |held: &OwnedSlot| held.redelivery.without(&held.pending);
        let waiting = self.held.values().map(waiting).sum::<u64>() + self.key_order.waiting();
        (self.held.values().map(|held| held.unacknowledged).sum(), waiting)
    }

    /// The slots that are given back and have no other owner yet, each with its generation.
    pub(super) fn given_back(&self) -> Vec<(Slot, u64)> {
        let given_back = self.held.iter().filter(|(_, held)| held.is_given_back());
        given_back.map(|(slot, held)| (*slot, held.generation)).collect()
    }

    /// The slots for the consumer's object. A revoked one is given back once nothing of it is pending.
    pub(super) fn save(&self, owner: Uuid) -> BTreeMap<Slot, SlotRecord> {
        self.held.iter().map(|(slot, held)| (*slot, held.save(owner, self.is_closed))).collect()
    }
}

#[cfg(test)]
mod tests;
