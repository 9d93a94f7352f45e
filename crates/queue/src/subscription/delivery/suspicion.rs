//! Finds a poison message, which crashes its consumer, without a PUT for each message
//! (`max_redeliveries`).
//!
//! Deliveries are saved together with acknowledgements, so the last deliveries before a crash are
//! not counted. A delivery counts for certain only if it is saved before it is made.
//!
//! After a crash, the second consumer saves each redelivery in advance, and one delivery in each
//! *stretch* of new messages. If that consumer crashes too, the bad message is within one stretch
//! of its cursor. The third consumer saves every delivery of that stretch in advance.
//!
//! A consumer delivers for less than one lease duration after its last save. So once its successor
//! has delivered for that long, the successor is taken to be past the bad message, and stops saving
//! new messages in advance.

use std::time::Duration;

use tokio::time::Instant;

use crate::subscription::messages::Messages;

/// After a first crash, the cursor is saved once in this many new messages.
const STRETCH: usize = 1_000;

/// Decides which deliveries are saved in the cursor before they are made. This concerns only the
/// messages that were already in the table when a consumer crashed.
#[derive(Debug, Default)]
pub(super) struct CrashSuspicion {
    /// How many consumers in a row have crashed, possibly because of one of the next messages.
    crashes: u32,
    /// The number of further new messages for which every delivery is saved in advance.
    saved_each: usize,
    /// The number of further new messages that may be delivered without a save.
    unsaved: usize,
    lease: Duration,
    /// The end of the suspicion period: one lease duration after the first delivery, plus the time
    /// spent waiting for saves.
    ends_at: Option<Instant>,
    /// When the save that is in progress began.
    save_began: Option<Instant>,
}

impl CrashSuspicion {
    pub(super) fn after(crashes: u32, lease: Duration) -> Self {
        Self {
            crashes,
            saved_each: if crashes > 1 { STRETCH } else { 0 },
            lease,
            ..Self::default()
        }
    }

    pub(super) fn crashes(&self) -> u32 {
        let is_over = self
            .ends_at
            .is_some_and(|end| end <= self.save_began.unwrap_or_else(Instant::now));
        if is_over { 0 } else { self.crashes }
    }

    /// Decides whether the cursor must be saved before `next` is delivered. If so, the suspicion
    /// period pauses until [`Self::end_save`] is called.
    pub(super) fn begin_save_if_needed(&mut self, next: &Messages) -> bool {
        let count = next.len();
        let is_over = self.crashes() == 0;
        if next.redeliveries > 0 {
            // Save before the following delivery too. That save includes the acknowledgement of
            // these messages, so that a later crash isn't blamed on them.
            self.unsaved = 0;
        } else if count <= self.unsaved {
            self.unsaved -= count;
            return false;
        } else if is_over {
            // After this save, new messages need no more saves in advance.
            self.unsaved = usize::MAX;
        } else if self.saved_each > 0 {
            self.saved_each = self.saved_each.saturating_sub(count);
        } else {
            // Save once in each stretch. Any stretch that earlier crashes pointed at is behind us,
            // so count only one crash from here on.
            self.crashes = 1;
            self.unsaved = STRETCH.saturating_sub(count);
        }
        self.save_began = Some(Instant::now());
        true
    }

    /// Extends the suspicion period by the time spent waiting for the save that has just finished.
    /// The first save starts the period.
    pub(super) fn end_save(&mut self) {
        if let Some(since) = self.save_began.take() {
            let ends_at = self.ends_at.unwrap_or(since + self.lease);
            self.ends_at = Some(ends_at + since.elapsed());
        }
    }
}
