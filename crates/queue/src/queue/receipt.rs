//! Acknowledging, refusing and burying received messages.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::{Error, MAX_DURATION};
use crate::subscription::{FailureKind, Messages, SubscriptionHandle};

/// A handle that acknowledges or refuses received messages. Only the first `ack`, `nack` or `bury`
/// of a message counts. Dropping the receipt refuses all remaining messages.
///
/// See the example of [`MessageBatch::into_receipt`](super::MessageBatch::into_receipt).
pub struct Receipt(Mutex<Option<Open>>);

/// The contents of a receipt that still has messages to acknowledge or refuse.
pub(super) struct Open {
    subscription: Arc<SubscriptionHandle>,
    messages: Messages,
    /// The messages that were refused or buried singly, by their index in the data file's batch.
    refused: BTreeSet<usize>,
}

impl Open {
    /// A receipt for some of these messages.
    pub(super) fn receipt_for(&self, messages: Messages) -> Receipt {
        let refused: BTreeSet<_> = self
            .refused
            .range(messages.part().messages)
            .copied()
            .collect();
        if refused.len() >= messages.len() {
            return Receipt::none();
        }
        Receipt(Mutex::new(Some(Self {
            subscription: self.subscription.clone(),
            messages,
            refused,
        })))
    }

    /// Calls `settle` for each run of messages between the refused ones.
    fn settle(self, settle: impl Fn(&SubscriptionHandle, Messages)) {
        let Self {
            subscription,
            mut messages,
            refused,
        } = self;
        for index in &refused {
            let count = index - messages.part().messages.start;
            let (before, rest) = messages.split_at(count);
            settle(&subscription, before);
            let (_refused, after) = rest.split_at(1);
            messages = after;
        }
        settle(&subscription, messages);
    }

    fn refuse(self, delay: Option<Duration>) {
        let failure = FailureKind::Refused.of(&self.messages);
        self.settle(|subscription, messages| subscription.fail(failure, messages, delay));
    }
}

impl Receipt {
    pub(super) fn new(subscription: &Arc<SubscriptionHandle>, messages: Messages) -> Self {
        Self(Mutex::new(Some(Open {
            subscription: subscription.clone(),
            messages,
            refused: BTreeSet::new(),
        })))
    }

    /// A receipt for messages that need no acknowledgement.
    pub(super) fn none() -> Self {
        Self(Mutex::new(None))
    }

    pub(super) fn take(&self) -> Option<Open> {
        self.0.lock().take()
    }

    /// Whether this receipt still has messages of a subscription to acknowledge or refuse.
    pub fn is_open(&self) -> bool {
        self.0.lock().is_some()
    }

    /// See [`Message::ack`](super::Message::ack).
    pub fn ack(&self) {
        match self.take() {
            Some(ref open) if open.refused.is_empty() => {
                open.subscription.ack(&open.messages);
            }
            Some(open) => open.settle(|subscription, messages| {
                subscription.ack(&messages);
            }),
            None => {}
        }
    }

    /// Acknowledges up to `count` messages from the front, and returns their number. The receipt
    /// then stands for the rest.
    #[doc(hidden)]
    pub fn ack_first(&mut self, count: usize) -> usize {
        let Some(open) = self.take() else {
            return 0;
        };
        let (first, rest) = open.messages.clone().split_at(count);
        let count = first.len();
        open.receipt_for(first).ack();
        *self = open.receipt_for(rest);
        count
    }

    /// See [`Message::nack`](super::Message::nack).
    pub fn nack(&self) {
        if let Some(open) = self.take() {
            open.refuse(None);
        }
    }

    /// See [`Message::nack_after`](super::Message::nack_after).
    pub fn nack_after(&self, delay: Duration) {
        if let Some(open) = self.take() {
            open.refuse(Some(delay.min(MAX_DURATION)));
        }
    }

    /// See [`Message::bury`](super::Message::bury).
    pub fn bury(&self, reason: &str) {
        if let Some(open) = self.take() {
            open.settle(|subscription, messages| subscription.dead_letter(messages, reason));
        }
    }

    /// See [`MessageBatch::nack_rows`](super::MessageBatch::nack_rows).
    pub fn nack_rows(&self, rows: impl IntoIterator<Item = usize>) -> Result<(), Error> {
        self.settle_rows(rows, SubscriptionHandle::nack)
    }

    /// See [`MessageBatch::bury_rows`](super::MessageBatch::bury_rows).
    pub fn bury_rows(
        &self,
        rows: impl IntoIterator<Item = usize>,
        reason: &str,
    ) -> Result<(), Error> {
        self.settle_rows(rows, |subscription, message| {
            subscription.dead_letter(message, reason)
        })
    }

    fn settle_rows(
        &self,
        rows: impl IntoIterator<Item = usize>,
        settle: impl Fn(&SubscriptionHandle, Messages),
    ) -> Result<(), Error> {
        // Collect the rows before taking the lock, which the caller's iterator may need.
        let rows: Vec<usize> = rows.into_iter().collect();
        let mut receipt = self.0.lock();
        let Some(Open {
            subscription,
            messages,
            refused,
        }) = &mut *receipt
        else {
            return Ok(());
        };
        let first = messages.part().messages.start;
        let count = messages.len();
        if let Some(row) = rows.iter().find(|row| **row >= count) {
            return Err(Error::invalid(format!(
                "the batch has no row {row}; give rows from 0 to {}",
                count - 1
            )));
        }

        for row in rows {
            let was_open = refused.insert(first + row);
            if was_open {
                settle(subscription, messages.slice(row..row + 1));
            }
        }
        if refused.len() == count {
            *receipt = None;
        }
        Ok(())
    }

    /// Undoes the delivery of messages that no handler has seen, so that they use up no attempt.
    /// Call it before closing, or after refusing an earlier message with their key. They then come
    /// again after that message.
    #[doc(hidden)]
    pub fn take_back(self) {
        if let Some(open) = self.take() {
            open.settle(SubscriptionHandle::take_back);
        }
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        if self.0.get_mut().is_some()
            && let Some(open) = self.take()
        {
            let failure = FailureKind::Dropped.of(&open.messages);
            open.settle(|subscription, messages| subscription.fail_dropped(failure, messages));
        }
    }
}

impl fmt::Debug for Receipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Receipt")
            .field("is_open", &self.is_open())
            .finish()
    }
}
