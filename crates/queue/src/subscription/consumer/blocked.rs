//! Warns of a subscription that has messages and can't deliver them.

use std::time::Duration;

use tokio::time::Instant;

use crate::subscription::ownership::SlotOwner;

/// How long deliveries are blocked before a warning. A slow handler blocks deliveries for shorter
/// times in normal use.
const WARN_AFTER: Duration = Duration::from_secs(5);

/// The reason why a waiting handler gets no new messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BlockReason {
    /// The cursors have more gaps than `max_ack_holes`.
    Holes,
    /// The unacknowledged messages have reached an in-flight limit.
    InFlight,
    /// Slots are being handed over to another consumer, but a handler still has their messages.
    HandOver,
    /// The table is being opened again, for example because the consumer has got new slots.
    Opening,
    /// The next data file doesn't arrive.
    Fetch,
    /// Refused messages are redelivered without a delay, and starve the new messages.
    Redeliveries,
    /// A message that may be bad must be delivered alone, but a handler still has other messages.
    Isolation,
}

/// Tracks how long the present blocker has lasted.
#[derive(Debug, Default)]
pub(super) struct BlockTimer {
    blocker: Option<BlockReason>,
    /// When to warn of the blocker; `None` after the warning.
    warn_at: Option<Instant>,
}

impl BlockTimer {
    /// Notes what blocks deliveries now. Returns the blocker once, when it has lasted for
    /// `WARN_AFTER`.
    pub(super) fn note(&mut self, blocker: Option<BlockReason>) -> Option<BlockReason> {
        let Some(blocker) = blocker else {
            self.blocker = None;
            return None;
        };
        if self.blocker != Some(blocker) {
            self.blocker = Some(blocker);
            self.warn_at = Some(Instant::now() + WARN_AFTER);
        }

        if self.warn_at? > Instant::now() {
            return None;
        }
        self.warn_at = None;
        Some(blocker)
    }

    /// Clears an `Isolation` blocker, since no message is waiting to be delivered alone any more.
    pub(super) fn end_isolation(&mut self) {
        if self.blocker == Some(BlockReason::Isolation) {
            self.blocker = None;
        }
    }

    /// Restarts the warning's timer, because more of the table was read. A consumer that is
    /// catching up is always at its in-flight limits, but is not blocked.
    pub(super) fn note_read(&mut self) {
        if matches!(
            self.blocker,
            Some(BlockReason::InFlight | BlockReason::Fetch)
        ) {
            self.blocker = None;
        }
    }
}

impl BlockReason {
    pub(super) fn warn(self, subscription: &SlotOwner) {
        let (unacknowledged, refused) = subscription.schedule.lock().unacknowledged();
        let why = match self {
            Self::Opening => {
                return tracing::warn!(
                    "subscription {}: new messages are held back, since the table takes long to \
                     open; check the store",
                    subscription.name
                );
            }
            Self::Fetch => {
                return tracing::warn!(
                    "subscription {}: new messages are held back, since their data file takes \
                     long to fetch; check the store",
                    subscription.name
                );
            }
            Self::Isolation => {
                "a message that may be bad is waiting to be retried alone".to_owned()
            }
            Self::Redeliveries => "refused messages are redelivered without a delay".to_owned(),
            Self::Holes => format!(
                "there are more than {} gaps between acknowledged messages",
                subscription.options.max_ack_holes
            ),
            Self::InFlight => {
                "unacknowledged ones fill the window, which `max_inflight_bytes` raises".to_owned()
            }
            Self::HandOver => {
                "a hand-over to another consumer is waiting for acknowledgements".to_owned()
            }
        };
        let refused = match refused {
            0 => String::new(),
            _ => format!(", or limit the redeliveries of the {refused} that are refused"),
        };
        tracing::warn!(
            "subscription {}: new messages are held back, since {why}; acknowledge the delivered \
             messages ({unacknowledged}){refused}",
            subscription.name
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_blocker_is_reported_once_when_it_has_lasted() {
        let mut timer = BlockTimer::default();
        let window_full = Some(BlockReason::InFlight);
        assert_eq!(timer.note(window_full), None, "it has just begun");

        tokio::time::advance(WARN_AFTER).await;
        timer.note_read();
        assert_eq!(timer.note(window_full), None, "a read restarts the timer");

        tokio::time::advance(WARN_AFTER).await;
        assert_eq!(timer.note(window_full), window_full, "it has lasted");

        tokio::time::advance(WARN_AFTER).await;
        assert_eq!(timer.note(window_full), None, "it was reported already");

        tokio::time::advance(WARN_AFTER).await;
        timer.note_read();
        assert_eq!(timer.note(window_full), None, "it begins anew after a read");

        tokio::time::advance(WARN_AFTER).await;
        assert_eq!(timer.note(window_full), window_full, "it has lasted again");
    }
}
