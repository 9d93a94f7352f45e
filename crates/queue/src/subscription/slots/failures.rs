//! Deliveries that end without an acknowledgement: their messages come again, and not all of them count as attempts.

use std::collections::VecDeque;
use std::ops::Range;

use tokio::time::Instant;

use super::{OwnedSlot, Slots};
use crate::subscription::attempts::{CloseReason, Failure};
use crate::subscription::cursor::Offset;
use crate::subscription::key_order::Turn;
use crate::subscription::messages::Messages;

impl Slots {
    /// A handler refused these messages: they are delivered again at this time, or by the next owner of a revoked slot.
    pub(in crate::subscription) fn nack(&mut self, messages: &Messages, redeliver_at: Instant) {
        self.may_redeliver = true;
        self.refused += messages.len() as u64;
        for run in messages.runs() {
            // Ignored if this consumer lost the slot since, and got it back.
            let held = self.held.get_mut(&run.slot()).filter(|held| run.generation >= held.generation);
            let Some(held) = held else { continue };
            held.pending.remove(run.offsets());
            if held.is_revoked() {
                held.redelivery.remove(&run.offsets());
                continue;
            }
            // After an ack timeout, another handler may have acknowledged them.
            for gap in held.cursor.gaps(&run.offsets()) {
                held.redelivery.insert(redeliver_at, self.copies.detach(run.within(&gap)));
            }
        }
    }

    /// Has later messages with the keys of these wait until they are acknowledged.
    pub(in crate::subscription) fn hold_keys(&mut self, messages: &Messages) {
        for run in messages.runs() {
            self.unacknowledged_parts(&run).iter().for_each(|part| self.key_order.hold(part));
        }
    }

    /// Whether messages back off, or wait for one that does.
    pub(in crate::subscription) fn has_held_messages(&self) -> bool {
        !self.key_order.is_idle()
    }

    /// Parks messages from the front of `queue` until it begins with some whose turn it is, `max` at most.
    pub(in crate::subscription) fn park_held(&mut self, queue: &mut VecDeque<Messages>, max: usize) {
        while !self.key_order.is_idle()
            && let Some(next) = queue.pop_front()
        {
            let (turn, count) = self.key_order.turn_of(&next, max);
            let (mut first, rest) = next.split_at(count);
            if !rest.is_empty() {
                queue.push_front(rest);
            }
            if turn == Turn::Now {
                return queue.push_front(first);
            }
            if std::mem::take(&mut first.is_counted) {
                self.take_back(&first);
            }
            let parked = if turn == Turn::AfterRefused { self.copies.detach(first) } else { first };
            self.key_order.park(parked, turn);
        }
    }

    /// Parked messages whose key was released, at most `max`.
    pub(in crate::subscription) fn take_released(&mut self, max: usize) -> Option<Messages> {
        self.key_order.take_released(max)
    }

    /// Returns the runs that this consumer may make dead letters. They don't come again, and keep their slots until then.
    pub(in crate::subscription) fn bury(&mut self, messages: &Messages) -> Vec<Messages> {
        let runs: Vec<_> = messages.runs().filter(|run| self.delivers(run)).collect();
        for run in runs.iter().flat_map(|run| self.unacknowledged_parts(run)).collect::<Vec<_>>() {
            self.hold(&run);
            self.held.entry(run.slot()).and_modify(|held| held.redelivery.remove(&run.offsets()));
        }
        runs
    }

    /// The parts of a run that aren't acknowledged; none if this consumer has lost its slot since.
    pub(in crate::subscription) fn unacknowledged_parts(&self, run: &Messages) -> Vec<Messages> {
        let held = self.held.get(&run.slot()).filter(|held| run.generation >= held.generation);
        let offsets = run.offsets();
        let parts = held.into_iter().flat_map(|held| held.cursor.gaps(&offsets)).map(|gap| run.within(&gap));
        parts.filter(|part| !part.is_empty()).collect()
    }

    /// Messages that are due for redelivery, at most `max`. Those of a revoked slot are left to its next owner.
    pub(in crate::subscription) fn take_redeliveries(&mut self, max: usize) -> Option<Messages> {
        self.may_redeliver =
            self.may_redeliver && self.held.values().any(|held| held.redelivery.first().is_some());
        if !self.may_redeliver {
            return None;
        }
        let now = Instant::now();
        let mut held = self.held.values_mut().filter(|held| !held.is_revoked());
        held.find_map(|held| {
            let messages = held.redelivery.take(now, max)?;
            held.pending.remove(messages.offsets());
            Some(self.copies.detach(messages).redelivered())
        })
    }

    /// When the next redelivery is due.
    pub(in crate::subscription) fn next_redelivery(&self) -> Option<Instant> {
        let held = self.held.values().filter(|held| !held.is_revoked());
        held.filter_map(|held| held.redelivery.first()).min()
    }

    /// Undoes the count of a delivery that no handler got, before the consumer closes.
    pub(in crate::subscription) fn take_back(&mut self, messages: &Messages) {
        messages.by_slot(|slot, offsets, _| {
            let is_pending = |held: &&mut OwnedSlot| held.pending.overlaps(&offsets);
            if let Some(held) = self.held.get_mut(&slot).filter(is_pending) {
                held.take_back(offsets);
            }
        });
    }

    /// Undoes the counts of the deliveries that end because the consumer closes.
    pub(in crate::subscription) fn take_back_unfinished(&mut self, reason: CloseReason) {
        for held in self.held.values_mut().filter(|_| reason != CloseReason::Failed) {
            let mut unfinished = held.pending.clone();
            if reason == CloseReason::Interrupted {
                let dropped = held.redelivery.runs().filter(|run| run.failure != Failure::Refused);
                unfinished.extend(dropped.map(Messages::offsets));
            }
            unfinished.into_iter().for_each(|offsets| held.take_back(offsets));
        }
    }

    /// The messages that were refused singly and wait, as they would be delivered again.
    pub(in crate::subscription) fn refused(&self) -> impl Iterator<Item = Messages> {
        let runs =
            self.held.values().filter(|held| !held.is_revoked()).flat_map(|held| held.redelivery.runs());
        runs.filter(|run| run.failure == Failure::Refused).map(|run| run.clone().redelivered())
    }
}

impl OwnedSlot {
    fn take_back(&mut self, offsets: Range<Offset>) {
        self.cursor.take_back(&offsets);
        self.redelivery.remove(&offsets);
        self.pending.remove(offsets);
    }
}
