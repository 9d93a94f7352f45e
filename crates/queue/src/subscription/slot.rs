//! A subscription is divided into slots, as a Kafka topic is divided into partitions. Each message
//! is in one slot. With `shared`, the message's data file decides the slot, and with `key_shared`
//! its key does. The other types have a single slot.

use twox_hash::XxHash64;

use super::SubscriptionType;
use crate::consume::position::Position;
use crate::consume::received::BatchPart;

/// A part of a subscription that one consumer owns at a time.
pub(super) type Slot = u8;

/// How many slots a `shared` or `key_shared` subscription has.
pub(super) const SLOTS: Slot = 64;

impl SubscriptionType {
    /// How many slots a subscription of this type has.
    pub(super) fn slots(self) -> Slot {
        if self.has_members() { SLOTS } else { 1 }
    }

    /// The slot of a data file; `None` for `key_shared`, where each message has the slot of its
    /// key.
    ///
    /// Successive files get slots that are far apart, and each consumer owns a range of
    /// neighbouring slots. So the load is even, also if there are few files or every second file is
    /// large. The method is multiplicative hashing (Knuth, The Art of Computer Programming, volume
    /// 3, section 6.4).
    pub(super) fn slot_of_file(self, position: Position) -> Option<Slot> {
        let number = position.version.wrapping_add(position.file.into());
        match self {
            Self::Exclusive | Self::Failover => Some(0),
            Self::Shared => Some((number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 58) as Slot),
            Self::KeyShared => None,
        }
    }
}

/// The hash of each message's key. A missing key counts as an empty one.
fn hashes(part: BatchPart<'_>) -> impl Iterator<Item = u64> {
    part.keys()
        .map(|key| XxHash64::oneshot(0, key.unwrap_or_default().as_bytes()))
}

/// The slot of each message, by its key.
pub(super) fn slots_by_key(part: BatchPart<'_>) -> Vec<Slot> {
    let mut slots = Vec::with_capacity(part.messages.len());
    // `for_each` compiles to one tight loop for each chunk, which `collect` doesn't.
    hashes(part).for_each(|hash| slots.push((hash % u64::from(SLOTS)) as Slot));
    slots
}

/// A map from slots to values. It is indexed by the slot's number, so a lookup needs no search.
#[derive(Debug)]
pub(super) struct BySlot<T>(Vec<Option<T>>);

impl<T> Default for BySlot<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> BySlot<T> {
    pub(super) fn get(&self, slot: Slot) -> Option<&T> {
        self.0.get(usize::from(slot))?.as_ref()
    }

    pub(super) fn get_mut(&mut self, slot: Slot) -> Option<&mut T> {
        self.0.get_mut(usize::from(slot))?.as_mut()
    }

    pub(super) fn insert(&mut self, slot: Slot, value: T) {
        let index = usize::from(slot);
        self.0.resize_with(self.0.len().max(index + 1), || None);
        self.0[index] = Some(value);
    }

    pub(super) fn retain(&mut self, mut keeps: impl FnMut(Slot, &mut T) -> bool) {
        for (slot, value) in self.0.iter_mut().enumerate() {
            if let Some(present) = value
                && !keeps(slot as Slot, present)
            {
                *value = None;
            }
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Slot, &T)> {
        self.0
            .iter()
            .enumerate()
            .filter_map(|(slot, value)| Some((slot as Slot, value.as_ref()?)))
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (Slot, &mut T)> {
        self.0
            .iter_mut()
            .enumerate()
            .filter_map(|(slot, value)| Some((slot as Slot, value.as_mut()?)))
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &T> {
        self.0.iter().flatten()
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.0.iter_mut().flatten()
    }
}
