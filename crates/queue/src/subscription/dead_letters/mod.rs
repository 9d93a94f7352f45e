//! The messages on their way to the dead-letter table: those that exceeded `max_redeliveries`, and
//! those that a handler buried. A background task commits them, so they arrive even if the program
//! makes no further call. A message is acknowledged once it is in that table.
//!
//! A consumer may crash between that commit and saving its cursor. The commit is idempotent, since
//! each dead letter sets a transaction identifier (see `table`). The module `delivery` decides
//! which messages become dead letters.

mod contents;
mod table;

use std::collections::HashSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::sleep;

use self::table::{DeadLetterTable, PendingDeadLetters};
use super::delivery::MAX_DEAD_LETTERS;
use super::messages::Messages;
use super::ownership::{LEASE_POLL, SlotOwner};
use crate::error::CoreError;

/// The length at which a dead letter's reason is truncated, since each message of a batch stores a
/// copy of the reason.
const MAX_REASON_BYTES: usize = 16 << 10;

/// Cuts a reason to at most [`MAX_REASON_BYTES`], between two characters.
fn truncate_reason(reason: &str) -> Arc<str> {
    let mut end = MAX_REASON_BYTES.min(reason.len());
    while !reason.is_char_boundary(end) {
        end -= 1;
    }
    reason[..end].into()
}

#[derive(Debug)]
pub(super) struct DeadLetters {
    owner: Arc<SlotOwner>,
    /// The runs of messages that wait to be added. Runs are removed only while `table` is locked.
    waiting: Mutex<Vec<PendingDeadLetters>>,
    has_more: Notify,
    table: tokio::sync::Mutex<DeadLetterTable>,
}

impl DeadLetters {
    pub(super) fn new(owner: Arc<SlotOwner>) -> Result<Self, CoreError> {
        let table = DeadLetterTable::new(&owner.lake, &owner.name)?.into();
        Ok(Self {
            owner,
            waiting: Mutex::default(),
            has_more: Notify::new(),
            table,
        })
    }

    pub(super) fn are_waiting(&self) -> bool {
        !self.waiting.lock().is_empty()
    }

    /// Queues runs for the dead-letter table. `reason` is `None` if they exceeded
    /// `max_redeliveries`.
    pub(super) fn queue(&self, runs: Vec<Messages>, reason: Option<&str>) {
        let reason = reason.map(truncate_reason);
        let dead = runs.into_iter().map(|messages| PendingDeadLetters {
            messages,
            reason: reason.clone(),
        });
        self.waiting.lock().extend(dead);
        self.has_more.notify_one();
    }

    /// Commits dead letters as they are queued. Returns only when a commit fails.
    pub(super) async fn keep_adding(&self) -> CoreError {
        loop {
            if let Err(error) = self.add_waiting().await {
                return error;
            }
            self.has_more.notified().await;
        }
    }

    /// Adds the dead letters that are waiting now. Cancel safe.
    pub(super) async fn add_waiting(&self) -> Result<(), CoreError> {
        let mut table = self.table.lock().await;
        let mut left = self.waiting.lock().len();
        while left > 0 {
            while !self.owner.has_lease()? {
                sleep(LEASE_POLL).await;
            }
            let (runs, dead) = self.next_commit(left);
            let (seeks, mark_delete) = {
                let schedule = self.owner.schedule.lock();
                (schedule.seeks, schedule.mark_delete().unwrap_or_default())
            };
            Box::pin(table.add(&dead, seeks, mark_delete)).await?;
            for PendingDeadLetters { messages, .. } in dead {
                self.owner.schedule.lock().mark_dead_lettered(&messages);
            }
            self.waiting.lock().drain(..runs);
            self.owner.changed.notify_one();
            left -= runs;
        }
        Ok(())
    }

    /// Waits for the dead-letter table's checkpoint to finish, if one is in progress.
    pub(super) async fn finish_checkpoint(&self) {
        if let Ok(mut table) = self.table.try_lock() {
            table.checkpoints.finish().await;
        }
    }

    /// Returns how many of the first `max` runs go into the next commit, and their unacknowledged
    /// messages.
    fn next_commit(&self, max: usize) -> (usize, Vec<PendingDeadLetters>) {
        let waiting = self.waiting.lock();
        let schedule = self.owner.schedule.lock();

        let mut positions = HashSet::new();
        let mut runs = 0;
        let mut unacknowledged = Vec::new();
        for dead in waiting.iter().take(max) {
            if positions.len() >= MAX_DEAD_LETTERS {
                break;
            }
            // After an ack timeout, two handlers may dead-letter the same message. The duplicate
            // waits for the next commit, which skips it as already acknowledged.
            for position in dead.messages.positions() {
                if !positions.insert(position) {
                    return (runs, unacknowledged);
                }
            }

            runs += 1;
            for messages in schedule.unacknowledged_parts(&dead.messages) {
                let reason = dead.reason.clone();
                unacknowledged.push(PendingDeadLetters { messages, reason });
            }
        }
        (runs, unacknowledged)
    }
}
