//! The timing of a commit: when it was ready to be sent, and when it reached the consumer.

use serde::{Deserialize, Serialize};

/// The timing of one commit, or the weighted mean of several commits. Times are in seconds since
/// the clock anchor.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Commit {
    /// The number of messages in the commit, which is its weight in means and fits.
    pub(crate) messages: f64,
    /// When the commit was ready to be sent, according to the schedule.
    pub(crate) ready: f64,
    pub(crate) delivered: f64,
    /// The cumulative number of messages that the consumer had received, including this commit's.
    pub(crate) received: f64,
}

impl Commit {
    pub(super) fn lateness(&self) -> f64 {
        self.delivered - self.ready
    }

    /// Makes this commit the weighted mean of itself and `other`.
    pub(super) fn merge(&mut self, other: Self) {
        self.messages += other.messages;
        let share = other.messages / self.messages;
        self.ready += share * (other.ready - self.ready);
        self.delivered += share * (other.delivered - self.delivered);
        self.received += share * (other.received - self.received);
    }
}
