//! Polling policies, and the timestamps of a poll. A poll is a *hit* if it finds the next version's
//! entry, and a *miss* otherwise.

use std::time::Duration;

/// The shortest pause between two polls. A timer is not precise enough for shorter pauses.
pub(super) const MIN_PAUSE: Duration = Duration::from_micros(50);

/// How a consumer polls the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Poll {
    /// Learns the interval of the commits, and requests each at about the time when it is due.
    /// Notifications of the store take the place of most polls, unless they are turned off.
    Adaptive {
        /// The interval to begin with: the producers' commit interval.
        expected: Duration,
    },
    /// Polls again this long after each miss.
    Fixed {
        /// The pause after a miss.
        interval: Duration,
    },
}

impl Poll {
    /// The longest pause between two requests, which is reached after a long time without commits.
    pub fn longest_pause(self) -> Duration {
        match self {
            Self::Adaptive { expected } => expected.max(MIN_PAUSE),
            Self::Fixed { interval } => interval,
        }
    }

    /// The interval that the policy begins with.
    pub fn interval(self) -> Duration {
        let (Self::Adaptive { expected: interval } | Self::Fixed { interval }) = self;
        interval
    }
}

/// When a request was sent and answered, in nanoseconds of the monotonic clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestTimes {
    /// When the request was sent.
    pub at_ns: u64,
    /// When the answer arrived.
    pub answered_ns: u64,
}

impl RequestTimes {
    pub(super) fn took_ns(self) -> f64 {
        (self.answered_ns - self.at_ns) as f64
    }
}

/// The timestamps of a commit, from its log entry. They are converted to our monotonic clock, but
/// still include the clock offset between the producer and this host.
#[derive(Clone, Copy, Debug)]
pub(super) struct CommitTiming {
    /// When the commit's first batch was closed.
    pub sealed_ns: f64,
    /// When the commit was sent.
    pub at_ns: f64,
    /// How long the PUT of the first batch took.
    pub put_ns: f64,
    /// The producers' commit interval, if several producers share the commit.
    pub group_interval_ns: Option<f64>,
}
