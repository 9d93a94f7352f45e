//! Finds the bad message in a batch that keeps failing, so that only that message becomes a dead
//! letter (`max_redeliveries`).
//!
//! With each redelivery a batch is smaller, down to one message on the last attempt. A handler may
//! collect several deliveries and process them together. So a redelivery is also *isolated*: it
//! waits until no handler has other messages. A message that was refused alone needs no isolation,
//! since it is known to be the bad one.

use std::time::Duration;

use tokio::time::Instant;

use crate::subscription::SubscriptionOptions;
use crate::subscription::cursor::FailureKind;
use crate::subscription::messages::Messages;

/// The longest time that an isolated message waits for the handlers to finish their other messages.
const LONGEST_ISOLATION: Duration = Duration::from_secs(300);

/// Why a consumer of a subscription is closed. With `max_redeliveries`, the reason decides which
/// deliveries count as attempts.
///
/// See the example of [`QueueSubscription::close_with`](crate::QueueSubscription::close_with).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum CloseReason {
    /// The program is done. The messages that it still holds don't use up an attempt.
    #[default]
    Finished,
    /// A signal, a cancellation or an outage stops the program. The messages that it still holds,
    /// or has just dropped, don't use up an attempt.
    Interrupted,
    /// The program has failed, perhaps because of a message. The messages that it still holds use
    /// up an attempt, as after a crash.
    Failed,
}

impl Messages {
    /// How long these messages back off after a failure. `delay` is the handler's own choice, if it
    /// made one. Returns `None` if there is neither a `delay` nor a `max_backoff`.
    pub(super) fn backoff(
        &self,
        delay: Option<Duration>,
        options: &SubscriptionOptions,
    ) -> Option<Duration> {
        let backoff = match delay {
            Some(delay) => delay,
            None => {
                let max_backoff = options.max_backoff?;
                let factor = 2u32.saturating_pow(self.redeliveries);
                options.nack_delay.saturating_mul(factor).min(max_backoff)
            }
        };

        // Skip the backoff after the last attempt, since the messages now become dead letters.
        if let Some(limit) = options.max_redeliveries
            && self.clone().redelivered().are_exhausted(limit)
        {
            return Some(Duration::ZERO);
        }
        Some(backoff)
    }

    /// Whether these messages have used up their attempts, and become dead letters. Exceeding the
    /// limit isn't enough: a message must also have failed alone. If an earlier consumer had a
    /// different limit, the message may so far have failed only as part of a batch.
    pub(super) fn are_exhausted(&self, max_redeliveries: u32) -> bool {
        self.redeliveries > max_redeliveries && self.failure != FailureKind::Together
    }

    /// The maximum batch size for this attempt. It shrinks geometrically, from `max_entries` on the
    /// first attempt to 1 on the last.
    pub(super) fn batch_limit(&self, max_redeliveries: u32, max_entries: usize) -> usize {
        let attempts_left = 1.0 - f64::from(self.redeliveries) / f64::from(max_redeliveries.max(1));
        ((max_entries as f64).powf(attempts_left) as usize).max(1)
    }

    pub(super) fn is_last_attempt(&self, max_redeliveries: u32) -> bool {
        self.redeliveries >= max_redeliveries.max(1)
    }

    /// Whether the delivery of these messages waits until no handler has other messages.
    fn are_isolated(&self, max_redeliveries: u32) -> bool {
        match self.failure {
            FailureKind::Together => self.redeliveries > 0,
            // Programs also drop messages to refuse them. Isolating each such redelivery would hold
            // up the other handlers, so only the last attempt is isolated.
            FailureKind::Dropped => self.is_last_attempt(max_redeliveries),
            FailureKind::Refused => false,
        }
    }
}

/// Delays deliveries, so that a message that may be bad is processed alone.
#[derive(Debug, Default)]
pub(super) struct RetryIsolation {
    /// Whether the last delivery was a message's last attempt. The next delivery must not share a
    /// handler with that message.
    follows_last_attempt: bool,
    waits_since: Option<Instant>,
}

impl RetryIsolation {
    /// Whether the delivery of `next` must wait until all handlers are idle. It must if `next` may
    /// contain a bad message, or if the previous delivery was a message's isolated last attempt.
    pub(super) fn is_needed(&self, next: &Messages, max_redeliveries: u32) -> bool {
        self.follows_last_attempt || next.are_isolated(max_redeliveries)
    }

    /// Whether to keep waiting for the handlers to become idle. The wait times out, since some
    /// handlers release a message only when they get the next one.
    pub(super) fn should_wait(&mut self, are_handlers_busy: bool) -> bool {
        if !are_handlers_busy {
            self.waits_since = None;
            return false;
        }
        let since = self.waits_since.get_or_insert_with(Instant::now);
        since.elapsed() <= LONGEST_ISOLATION
    }

    pub(super) fn delivered(&mut self, messages: &Messages, max_redeliveries: u32) {
        self.follows_last_attempt =
            messages.are_isolated(max_redeliveries) && messages.is_last_attempt(max_redeliveries);
    }
}
