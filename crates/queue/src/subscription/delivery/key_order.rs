//! Keeps the order of a key after one of its messages has failed. The key is *held*: its later
//! messages are *parked* until the refused message is acknowledged, and are then *released*.
//! Messages with other keys go on. In a subscription that promises the queue's order, the messages
//! without a key count as one key.
//!
//! None of this state is saved. The next consumer reads the unacknowledged messages in table order,
//! and holds the keys of those that still back off.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use twox_hash::XxHash64;

use crate::consume::position::Position;
use crate::subscription::SubscriptionType;
use crate::subscription::cursor::Offset;
use crate::subscription::messages::Messages;
use crate::subscription::slot::Slot;

/// Identifies parked messages by their first offset and a serial number. The offset alone isn't
/// unique, since a message may be parked twice after an ack timeout.
type ParkedId = (Offset, u64);

/// The keys that are held, and the messages that wait for them.
#[derive(Debug, Default)]
pub(super) struct KeyOrder {
    /// The hash that stands for all messages without a key; `None` if those never wait.
    shared_key: Option<u64>,
    /// The messages that hold a key, by offset. Each has its slot and the hash of its key.
    refused: BTreeMap<Offset, (Slot, u64)>,
    keys: HashMap<u64, HeldKey>,
    parked: BTreeMap<ParkedId, Messages>,
    /// Messages that were parked and may now be deliverable. No later message overtakes them.
    ///
    /// A key releases one entry at a time, and the entry records that key. When the entry is taken,
    /// the key releases its next entry. If a key released all entries at once, each refusal would
    /// have to park them all again.
    released: BTreeMap<ParkedId, (Messages, Option<u64>)>,
    /// How many messages are parked or released.
    waiting: u64,
    serial: u64,
}

#[derive(Debug, Default)]
struct HeldKey {
    refused: BTreeSet<Offset>,
    parked: BTreeSet<ParkedId>,
}

/// When messages may be delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeliveryTurn {
    Now,
    /// The messages wait for earlier ones that were parked and are now released.
    AfterReleased,
    /// The messages wait until a refused message with their key is acknowledged.
    AfterRefused,
}

impl KeyOrder {
    pub(super) fn new(subscription_type: SubscriptionType) -> Self {
        Self {
            shared_key: (!subscription_type.has_members()).then_some(0),
            ..Self::default()
        }
    }

    /// The offset of each message, and the hash of its key if it counts as having one.
    fn keyed<'a>(
        &self,
        messages: &'a Messages,
    ) -> impl Iterator<Item = (Offset, Option<u64>)> + use<'a> {
        let shared_key = self.shared_key;
        let hashes = messages.part().keys().map(move |key| match key {
            Some(key) => Some(XxHash64::oneshot(0, key.as_bytes())),
            None => shared_key,
        });
        messages.positions().map(Position::offset).zip(hashes)
    }

    /// Whether no message has to wait for an earlier one.
    pub(super) fn is_idle(&self) -> bool {
        self.refused.is_empty() && self.released.is_empty()
    }

    pub(super) fn waiting(&self) -> u64 {
        self.waiting
    }

    /// Holds back later messages with this run's keys, until the run is acknowledged.
    pub(super) fn hold(&mut self, run: &Messages) {
        for (offset, key) in self.keyed(run) {
            if let Some(key) = key {
                self.refused.insert(offset, (run.slot(), key));
                self.keys.entry(key).or_default().refused.insert(offset);
            }
        }
    }

    /// The first of these messages that holds its key.
    pub(super) fn first_holding(&self, messages: &Messages) -> Option<Position> {
        let mut positions = messages.positions();
        positions.find(|position| self.refused.contains_key(&position.offset()))
    }

    pub(super) fn acknowledged(&mut self, messages: &Messages) {
        if !self.refused.is_empty() {
            for position in messages.positions() {
                self.release(position.offset());
            }
        }
    }

    /// Releases the keys of the slots that this consumer has lost, even if it has got them back.
    pub(super) fn retain(&mut self, has: impl Fn(Slot) -> bool) {
        let lost = self.refused.iter().filter(|(_, (slot, _))| !has(*slot));
        let offsets: Vec<Offset> = lost.map(|(offset, _)| *offset).collect();
        for offset in offsets {
            self.release(offset);
        }
    }

    fn release(&mut self, offset: Offset) {
        let Some((_, key)) = self.refused.remove(&offset) else {
            return;
        };
        if let Some(held) = self.keys.get_mut(&key) {
            held.refused.remove(&offset);
        }
        self.release_next(key);
    }

    /// Releases the first parked entry of a key, unless it is behind a refused message.
    fn release_next(&mut self, key: u64) {
        let Some(held) = self.keys.get_mut(&key) else {
            return;
        };
        let until = held.refused.first().copied().unwrap_or(Offset::MAX);
        while let Some(&id @ (first, _)) = held.parked.first()
            && first <= until
        {
            held.parked.remove(&id);
            // An entry may have messages of several keys, and another key may have released it
            // already.
            if let Some(messages) = self.parked.remove(&id) {
                self.released.insert(id, (messages, Some(key)));
                break;
            }
        }
        if held.refused.is_empty() && held.parked.is_empty() {
            self.keys.remove(&key);
        }
    }

    /// Returns the turn of the first of these messages, and how many messages in a row have that
    /// same turn. For [`DeliveryTurn::Now`], the count is at most `max`.
    pub(super) fn turn_of(&self, messages: &Messages, max: usize) -> (DeliveryTurn, usize) {
        let first_released = match self.released.first_key_value() {
            Some(((first, _), _)) => *first,
            None => Offset::MAX,
        };
        let mut reopened = HashSet::new();
        let mut turns = self.keyed(messages).map(|(offset, key)| {
            if offset > first_released {
                return DeliveryTurn::AfterReleased;
            }
            match key {
                Some(key) => self.turn_in_key(key, offset, &mut reopened),
                None => DeliveryTurn::Now,
            }
        });

        let turn = turns.next().unwrap_or(DeliveryTurn::Now);
        let more = if turn == DeliveryTurn::Now {
            max.saturating_sub(1)
        } else {
            usize::MAX
        };
        let followers = turns.take(more).take_while(|next| *next == turn).count();
        (turn, 1 + followers)
    }

    /// Decides whether a message must wait for an earlier refused message with its key. It needn't
    /// wait if the key's first refused message is in the same delivery. `reopened` collects the
    /// keys for which that is so.
    fn turn_in_key(&self, key: u64, offset: Offset, reopened: &mut HashSet<u64>) -> DeliveryTurn {
        let Some(&first_refused) = self.keys.get(&key).and_then(|held| held.refused.first()) else {
            return DeliveryTurn::Now;
        };
        if first_refused < offset && !reopened.contains(&key) {
            return DeliveryTurn::AfterRefused;
        }
        if first_refused == offset {
            reopened.insert(key);
        }
        DeliveryTurn::Now
    }

    /// Keeps messages back until the event that `turn` names.
    pub(super) fn park(&mut self, messages: Messages, turn: DeliveryTurn) {
        let Some(first) = messages.positions().next() else {
            return;
        };
        self.serial += 1;
        self.waiting += messages.len() as u64;
        let id = (first.offset(), self.serial);
        if turn == DeliveryTurn::AfterRefused {
            for key in self.keyed(&messages).filter_map(|(_, key)| key) {
                if let Some(held) = self.keys.get_mut(&key) {
                    held.parked.insert(id);
                }
            }
            self.parked.insert(id, messages);
        } else {
            self.released.insert(id, (messages, None));
        }
    }

    /// Takes up to `max` of the earliest released messages. The caller must check them again, since
    /// they may also have to wait for another refused message.
    pub(super) fn take_released(&mut self, max: usize) -> Option<Messages> {
        let (_, (messages, key)) = self.released.pop_first()?;
        if let Some(key) = key {
            self.release_next(key);
        }
        self.waiting -= messages.len() as u64;
        let (first, rest) = messages.split_at(max.max(1));
        self.park(rest, DeliveryTurn::AfterReleased);
        Some(first)
    }
}

#[cfg(test)]
mod tests {
    use arrow_array::{BinaryArray, StringArray};

    use super::*;
    use crate::consume::received::ReceivedBatch;
    use crate::data::parquet_file::{Chunk, Data};

    #[test]
    fn a_refusal_does_not_park_all_of_its_key_again() {
        let data = BinaryArray::from_vec(vec![b""; 100]);
        let key = StringArray::from(vec!["ann"; 100]);
        let chunk = Chunk::new(Data::Bytes(data.into()), Some(key));
        let all = Messages::of_slot(
            ReceivedBatch::of_chunks(Position::of_version(1), vec![chunk]),
            0,
            1,
        );
        let mut order = KeyOrder::default();
        order.hold(&all.slice(0..1));
        for later in all.singles().skip(1) {
            order.park(later, DeliveryTurn::AfterRefused);
        }

        let mut parked_again = 0;
        for number in 1..100 {
            order.acknowledged(&all.slice(number - 1..number));
            let next = order.take_released(1).unwrap();
            assert_eq!(next.range.start, number);
            assert_eq!(order.turn_of(&next, 1).0, DeliveryTurn::Now);

            order.hold(&next);
            while let Some(later) = order.take_released(1) {
                order.park(later, DeliveryTurn::AfterRefused);
                parked_again += 1;
            }
        }
        assert!(parked_again < 100, "{parked_again}");

        order.acknowledged(&all);
        assert!(order.is_idle());
        assert!(order.keys.is_empty());
        assert_eq!(order.waiting(), 0);
    }
}
