//! A timeout that is suspended during an outage of the store.

use std::time::Duration;

use tokio::time::Instant;

/// A timeout for a consumer to receive a message, to catch up, or to end. Outages of the store
/// extend it, by at most `max_excluded` in total.
pub(crate) struct Timeout {
    until: Instant,
    max_excluded: Duration,
    /// The store's cumulative outage time at the start of this timeout.
    unanswered_before: Duration,
}

impl Timeout {
    pub(crate) fn begin(
        timeout: Duration,
        max_excluded: Duration,
        unanswered_before: Duration,
    ) -> Self {
        Self {
            until: Instant::now() + timeout,
            max_excluded,
            unanswered_before,
        }
    }

    /// Moves the deadline later by `pause`, a time for which the bench process was frozen. The
    /// consumer must not be blamed for that time.
    pub(crate) fn extend(&mut self, pause: Duration) {
        self.until += pause;
    }

    /// Returns the deadline, extended by the outages since the timeout began. `unanswered` is the
    /// store's cumulative outage time now.
    pub(crate) fn ends(&self, unanswered: Duration) -> Instant {
        let outage = unanswered.saturating_sub(self.unanswered_before);
        self.until + outage.min(self.max_excluded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalls_extend_the_drain_timeout_up_to_a_limit() {
        let seconds = Duration::from_secs;
        let mut drain = Timeout::begin(seconds(60), seconds(120), seconds(7));
        for (unanswered, longer) in [(7, 0), (0, 0), (37, 30), (127, 120), (500, 120)] {
            assert_eq!(
                drain.ends(seconds(unanswered)),
                drain.until + seconds(longer),
                "{unanswered}"
            );
        }
        let until = drain.ends(seconds(37));
        drain.extend(seconds(9));
        assert_eq!(
            drain.ends(seconds(37)),
            until + seconds(9),
            "the bench stood still meanwhile"
        );
    }
}
