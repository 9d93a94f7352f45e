//! The queue of items that were read from the table but not yet dispatched.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use super::slots::OwnedSlots;
use crate::consume::position::Position;
use crate::consume::received::{LostFile, ReceivedBatch};
use crate::error::CoreError;
use crate::log::entry::EndOfStream;
use crate::subscription::messages::Messages;
use crate::subscription::slot::slots_by_key;
use crate::subscription::state::EndedStreams;
use crate::subscription::{SubscriptionOptions, SubscriptionType};

/// An item that a subscription delivers: messages, a report of a loss, or the end of a stream.
#[derive(Debug)]
pub(crate) enum Delivery {
    /// Messages. They are delivered again unless they are acknowledged.
    Messages(Messages),
    /// A committed data file that can't be read. It is skipped.
    Lost(LostFile),
    /// Versions that were removed from the table before they were acknowledged. How many messages
    /// they had isn't known.
    Removed(RangeInclusive<u64>),
    /// A producer ended its stream.
    End(EndOfStream),
}

/// The items that were read and not dispatched, in table order.
#[derive(Debug, Default)]
pub(super) struct UnsentItems(VecDeque<QueuedItem>);

#[derive(Debug)]
enum QueuedItem {
    Delivery(Delivery),
    EndOfVersion { version: u64, is_skipped: bool },
}

impl UnsentItems {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn has_messages(&self) -> bool {
        self.0
            .iter()
            .any(|item| matches!(item, QueuedItem::Delivery(Delivery::Messages(_))))
    }

    pub(super) fn push(&mut self, delivery: Delivery) {
        self.0.push_back(QueuedItem::Delivery(delivery));
    }

    pub(super) fn push_end_of_version(&mut self, version: u64) {
        self.0.push_back(QueuedItem::EndOfVersion {
            version,
            is_skipped: false,
        });
    }

    /// Queues the end of a version whose messages count as acknowledged without a delivery.
    pub(super) fn push_skipped_version(&mut self, version: u64) {
        self.0.push_back(QueuedItem::EndOfVersion {
            version,
            is_skipped: true,
        });
    }

    /// Queues the messages of a batch that are for this consumer and still to be dispatched.
    pub(super) fn push_batch(
        &mut self,
        batch: ReceivedBatch,
        slots: &mut OwnedSlots,
        subscription_type: SubscriptionType,
    ) -> Result<(), CoreError> {
        let Some(slot) = subscription_type.slot_of_file(batch.position) else {
            return self.push_by_key(batch, slots);
        };
        let all = Messages::of_slot(batch, slot, slots.generation());
        for (offsets, redeliveries) in slots.unsent(slot, &all.offsets()) {
            let messages = Messages {
                redeliveries,
                ..all.within(&offsets)
            };
            self.push(Delivery::Messages(messages));
        }
        Ok(())
    }

    /// Like [`Self::push_batch`], for a batch in which each message has the slot of its key.
    fn push_by_key(
        &mut self,
        batch: ReceivedBatch,
        slots: &mut OwnedSlots,
    ) -> Result<(), CoreError> {
        let offsets = batch.position.offsets(batch.len() as u64);
        let by_key = slots_by_key(batch.part(0..batch.len()));
        let are_new = slots.are_new_at(batch.position.offset());

        // Find the messages to dispatch, and how often each was delivered before.
        let mut numbers = Vec::with_capacity(batch.len());
        let mut redeliveries = Vec::with_capacity(batch.len());
        for (number, slot) in by_key.iter().enumerate() {
            let times = if are_new {
                slots.has(*slot).then_some(0)
            } else {
                let unsent = slots.unsent(*slot, &batch.position_of(number).offsets(1));
                unsent.first().map(|(_, times)| *times)
            };
            if let Some(times) = times {
                numbers.push(number as u32);
                redeliveries.push(times);
            }
        }

        let own_slots: Vec<_> = numbers
            .iter()
            .map(|number| by_key[*number as usize])
            .collect();
        let own = batch
            .select(numbers)
            .map_err(|error| CoreError::Batch(error.to_string()))?;
        let mut rest = Messages::of_slots(own, &own_slots, slots.generation());
        if !are_new {
            slots.read_again(&offsets, &rest);
        }

        // Group the messages by their redelivery count, since a delivery has only one count.
        for same in redeliveries.chunk_by(|a, b| a == b) {
            let (messages, others) = rest.split_at(same.len());
            self.push(Delivery::Messages(Messages {
                redeliveries: same[0],
                ..messages
            }));
            rest = others;
        }
        Ok(())
    }

    /// Takes the next item to deliver, which has at most `max` messages. The cursors move past the
    /// items before it that need no delivery.
    pub(super) fn dispatch(
        &mut self,
        max: usize,
        slots: &mut OwnedSlots,
        ended: &mut EndedStreams,
        options: &SubscriptionOptions,
    ) -> Option<Delivery> {
        loop {
            self.pass_ends_of_versions(slots);
            let QueuedItem::Delivery(next) = self.0.pop_front()? else {
                continue;
            };
            match next {
                Delivery::Messages(messages) => {
                    let count = messages
                        .slice(0..max.min(messages.len()))
                        .within_bytes(options.max_read_bytes);
                    let (some, rest) = messages.split_at(count);
                    self.put_back(rest);
                    if slots.mark_sent(&some) {
                        return Some(Delivery::Messages(some));
                    }
                    if !some.is_run() {
                        // One of the slots was revoked. Requeue each run separately, so that the
                        // messages of the other slots are still dispatched.
                        for run in some.runs().rev() {
                            self.put_back(run);
                        }
                    }
                }
                Delivery::Lost(file) => {
                    let slot = options.subscription_type.slot_of_file(file.position);
                    let first = file.position.offset();
                    // With `key_shared`, it isn't known how many of the file's messages were for
                    // this consumer.
                    let rows = slot.zip(file.rows).map(|(slot, rows)| {
                        slots.count_unsent(slot, first..first + u128::from(rows))
                    });
                    // Don't report a loss if all of the file's messages were acknowledged.
                    let is_done = rows == Some(0) && file.rows != Some(0);
                    if slots.lost(slot, &file.position.rest_of_file()) && !is_done {
                        return Some(Delivery::Lost(LostFile { rows, ..file }));
                    }
                }
                Delivery::Removed(versions) => {
                    let first = Position::of_version(*versions.start());
                    let end = Position::of_version(versions.end() + 1);
                    if slots.lost(None, &(first.offset()..end.offset())) {
                        return Some(Delivery::Removed(versions));
                    }
                }
                Delivery::End(end) => {
                    // Skip the rest of the version, since a commit that ends a stream has no
                    // messages.
                    slots.sent_until(Position::of_version(end.version + 1));
                    if end.version > ended.version {
                        *ended = EndedStreams {
                            version: end.version,
                            streams: ended.streams + 1,
                            is_counted: false,
                        };
                        return Some(Delivery::End(end));
                    }
                }
            }
        }
    }

    /// Moves the cursors beyond the versions whose messages were all dispatched.
    pub(super) fn pass_ends_of_versions(&mut self, slots: &mut OwnedSlots) {
        while let Some(&QueuedItem::EndOfVersion {
            version,
            is_skipped,
        }) = self.0.front()
        {
            let next = Position::of_version(version + 1);
            if is_skipped {
                // An earlier consumer that didn't skip the version may have left messages of it
                // unacknowledged.
                slots.lost(
                    None,
                    &(Position::of_version(version).offset()..next.offset()),
                );
            }
            slots.sent_until(next);
            self.0.pop_front();
        }
    }

    fn put_back(&mut self, messages: Messages) {
        if !messages.is_empty() {
            self.0
                .push_front(QueuedItem::Delivery(Delivery::Messages(messages)));
        }
    }
}
