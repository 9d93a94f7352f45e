//! Notices a message that keeps failing while it holds its key. Without `max_redeliveries`, such a
//! message stops that key for ever.

use std::time::Duration;

use tokio::time::Instant;

use crate::consume::position::Position;
use crate::log::subscription_keys::SubscriptionName;

/// A message is worth a warning once it has failed this often.
const FAILURES: u32 = 3;
/// The least time between two warnings. An outage of a handler's database fails all messages.
const PAUSE: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct StuckMessages {
    unreported: Option<StuckMessage>,
    noted_at: Option<Instant>,
}

#[derive(Debug)]
pub(in crate::subscription) struct StuckMessage {
    position: Position,
    failures: u32,
}

impl StuckMessages {
    /// Notes a message that holds its key, and is about to be delivered again.
    pub(super) fn note(&mut self, position: Position, failures: u32) {
        if failures < FAILURES || self.noted_at.is_some_and(|at| at.elapsed() < PAUSE) {
            return;
        }
        self.noted_at = Some(Instant::now());
        self.unreported = Some(StuckMessage { position, failures });
    }

    pub(super) fn take(&mut self) -> Option<StuckMessage> {
        self.unreported.take()
    }
}

impl StuckMessage {
    pub(in crate::subscription) fn warn(&self, subscription: &SubscriptionName) {
        let Self { position, failures } = self;
        tracing::warn!(
            "subscription {subscription}: the message {position} has failed {failures} times, and \
             later messages with its key wait for it, or all without a key if it has none; set \
             max_redeliveries to make it a dead letter, or use the type shared for jobs"
        );
    }
}
