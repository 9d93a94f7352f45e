//! What a producer's batches have to do with its own choice of group commit.

#[cfg(test)]
mod simulation;

use std::sync::Arc;

use super::batches::Outcome;
use crate::data::batch::Batch;
use crate::produce::group_commit::membership::Membership;

#[derive(Debug)]
pub(super) struct Grouping {
    pub membership: Arc<Membership>,
    /// The last batch that must not wait for a leader, until it is known to be committed.
    hurried: Option<Outcome>,
}

impl Grouping {
    pub(super) fn new(membership: Arc<Membership>) -> Self {
        Self {
            membership,
            hurried: None,
        }
    }

    /// Makes the batches up to the one with this `outcome` start their commit at once.
    pub(super) fn hurry(&mut self, outcome: Outcome) {
        self.hurried = Some(outcome);
        self.membership.set_hurried(true);
    }

    /// Hurries a batch that was closed early, or ends the hurry if that is over.
    pub(super) fn closed(&mut self, batch: &Batch, outcome: &Outcome) {
        if batch.is_early {
            self.hurry(outcome.clone());
        } else if self.hurried.take_if(|last| last.initialized()).is_some() {
            self.membership.set_hurried(false);
        }
    }
}
