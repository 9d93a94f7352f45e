//! What a producer's batches have to do with its own choice of group commit.

#[cfg(test)]
mod simulation;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::batches::Outcome;
use crate::produce::batcher::Batcher;
use crate::produce::group_commit::membership::{Closed, Membership};

#[derive(Debug)]
pub(super) struct Grouping {
    pub membership: Arc<Membership>,
    /// Whether the batcher has the intervals of the group.
    is_aligned: bool,
    /// The last batch that must not wait for a leader, until it is known to be committed.
    hurried: Option<Outcome>,
}

impl Grouping {
    pub(super) fn new(membership: Arc<Membership>) -> Self {
        Self {
            membership,
            is_aligned: false,
            hurried: None,
        }
    }

    /// Makes the batches up to the one with this `outcome` start their commit at once.
    pub(super) fn hurry(&mut self, outcome: Outcome) {
        self.hurried = Some(outcome);
        self.membership.set_hurried(true);
    }

    /// Notes that the open batch is about to be closed, and sets the intervals after it.
    pub(super) fn closing(&mut self, batcher: &mut Batcher, closed: Closed, outcome: &Outcome) {
        self.membership.batch_closed(closed);
        if closed == Closed::Early {
            self.hurry(outcome.clone());
        } else if self.hurried.take_if(|last| last.initialized()).is_some() {
            self.membership.set_hurried(false);
        }

        let is_member = self.membership.is_member();
        if is_member {
            // A lost race must not shift the intervals that the group shares.
            batcher.has_collided.store(false, Relaxed);
        }
        if is_member != self.is_aligned {
            self.is_aligned = is_member;
            batcher.cadence = self.membership.new_cadence();
        }
    }
}
