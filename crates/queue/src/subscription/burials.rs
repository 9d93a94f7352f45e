//! The messages on their way to the dead-letter table: those that exceeded `max_redeliveries`, and those that a handler
//! buried. A task adds them, so that this depends on no call of the program. They are acknowledged once they are there.

use std::collections::HashSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::sleep;

use super::dead_letters::{Dead, DeadLetters};
use super::handle::{LEASE_POLL, SubscriptionHandle};
use super::messages::Messages;
use crate::error::CoreError;

/// Dead letters in one commit, unless a single run has more.
pub(super) const MAX_DEAD_LETTERS: usize = 1_000;
/// A longer reason is cut, since each dead letter of a batch has a copy.
const MAX_REASON_BYTES: usize = 16 << 10;

#[derive(Debug)]
pub(super) struct Burials {
    /// Runs. Only the holder of `table` removes any.
    waiting: Mutex<Vec<Dead>>,
    has_more: Notify,
    table: tokio::sync::Mutex<DeadLetters>,
}

impl Burials {
    pub(super) fn new(table: DeadLetters) -> Self {
        Self { waiting: Mutex::default(), has_more: Notify::new(), table: table.into() }
    }

    pub(super) fn are_waiting(&self) -> bool {
        !self.waiting.lock().is_empty()
    }
}

impl SubscriptionHandle {
    /// Makes dead letters of messages that a handler has.
    pub(crate) fn bury(&self, messages: Messages, reason: &str) {
        // Otherwise a later message of its key could be acknowledged durably, and this one come again after a crash.
        if self.options.max_backoff.is_some() {
            self.hold_keys(&mut self.slots.lock(), &messages);
        }
        let end = (0..=MAX_REASON_BYTES.min(reason.len())).rfind(|end| reason.is_char_boundary(*end));
        self.queue_dead_letters([messages.redelivered()], Some(reason[..end.unwrap_or(0)].into()));
    }

    /// `dead` are as they would be delivered again. Those of a revoked slot are left to its next owner.
    pub(super) fn queue_dead_letters(
        &self,
        dead: impl IntoIterator<Item = Messages>,
        reason: Option<Arc<str>>,
    ) {
        let runs: Vec<_> = {
            let mut slots = self.slots.lock();
            dead.into_iter().flat_map(|messages| slots.bury(&messages)).collect()
        };
        let dead = runs.into_iter().map(|messages| Dead { messages, reason: reason.clone() });
        self.burials.waiting.lock().extend(dead);
        self.burials.has_more.notify_one();
    }

    /// Adds dead letters as they come, until that fails.
    pub(super) async fn keep_adding_dead_letters(self: Arc<Self>) -> CoreError {
        loop {
            if let Err(error) = self.add_dead_letters().await {
                return error;
            }
            self.burials.has_more.notified().await;
        }
    }

    /// Adds the dead letters that are waiting, and saves all acknowledgements.
    pub(crate) async fn save_with_dead_letters(&self) -> Result<(), CoreError> {
        if self.burials.are_waiting() {
            // First, since the table of dead letters may be what fails or hangs.
            self.save().await?;
            self.add_dead_letters().await?;
        }
        self.save().await
    }

    /// Adds the dead letters that are waiting now. Cancel safe.
    pub(super) async fn add_dead_letters(&self) -> Result<(), CoreError> {
        let mut table = self.burials.table.lock().await;
        let mut left = self.burials.waiting.lock().len();
        while left > 0 {
            while !self.has_lease()? {
                sleep(LEASE_POLL).await;
            }
            let (runs, dead) = self.next_commit(left);
            // Slots of a shared subscription also move without a crash, and are then read again.
            let may_be_there = self.options.subscription_type.has_members() || {
                let slots = self.slots.lock();
                dead.iter().any(|dead| slots.is_suspected(&dead.messages))
            };
            if !dead.is_empty() {
                let seeks = self.slots.lock().seeks;
                Box::pin(table.add(&dead, seeks, may_be_there)).await?;
            }
            for Dead { messages, .. } in dead {
                self.progress.lock().activity.dead_lettered += messages.len() as u64;
                self.ack(&messages);
            }
            self.burials.waiting.lock().drain(..runs);
            self.changed.notify_one();
            left -= runs;
        }
        Ok(())
    }

    /// How many of the first `max` runs the next commit is for, and those of their messages that are still unacknowledged.
    fn next_commit(&self, max: usize) -> (usize, Vec<Dead>) {
        let (waiting, slots) = (self.burials.waiting.lock(), self.slots.lock());
        let mut positions = HashSet::new();
        // After an ack timeout, two handlers may bury the same message. By the next commit it is acknowledged.
        let fit = waiting.iter().take(max).take_while(|dead| {
            positions.len() < MAX_DEAD_LETTERS && dead.messages.positions().all(|next| positions.insert(next))
        });
        let runs = fit.count();
        let open = waiting[..runs].iter().flat_map(|Dead { messages, reason }| {
            let parts = slots.unacknowledged_parts(messages).into_iter();
            parts.map(|messages| Dead { messages, reason: reason.clone() })
        });
        (runs, open.collect())
    }
}
