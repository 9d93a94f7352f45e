//! A lease that a consumer of a subscription lost, and why.

use std::fmt;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Another consumer took this one's messages, because it didn't renew its lease in time. The
/// consumer ends, and what it hadn't saved as acknowledged is delivered again.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct LeaseLoss {
    /// When the consumer noticed, in Unix microseconds.
    pub(crate) at_us: i64,
    /// The length of the lease, in seconds.
    pub(crate) lease_seconds: f64,
    /// How long the consumer's process didn't run during the two lease lengths before `at_us`, in
    /// seconds.
    pub(crate) stood_still_seconds: f64,
    /// Why the consumer lost the lease.
    pub(crate) cause: LeaseLossCause,
}

/// Why a lease wasn't renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LeaseLossCause {
    /// The process didn't run for at least half of the lease: its host was busy, or it was stopped.
    NotScheduled,
    /// The process was running.
    #[serde(other)]
    Unknown,
}

/// A lease that one of a run's consumers lost.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct LostLease {
    /// The consumer's number, counted from 1.
    pub(crate) consumer: u16,
    #[serde(flatten)]
    pub(crate) loss: LeaseLoss,
}

impl LeaseLoss {
    /// Records the loss of a lease, and infers its cause. The callback `paused_within(window)` must
    /// return how long the process was frozen during the most recent `window`.
    pub(crate) fn new(
        at_us: i64,
        lease: Duration,
        paused_within: impl FnOnce(Duration) -> Duration,
    ) -> Self {
        // Losing a lease takes one lease length, and noticing the loss takes up to another.
        let stood_still = paused_within(2 * lease);
        let cause = if stood_still >= lease / 2 {
            LeaseLossCause::NotScheduled
        } else {
            LeaseLossCause::Unknown
        };
        Self {
            at_us,
            lease_seconds: lease.as_secs_f64(),
            stood_still_seconds: stood_still.as_secs_f64(),
            cause,
        }
    }
}

/// The text completes a sentence that begins with the consumer's name.
impl fmt::Display for LeaseLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "lost its lease of {} s ", self.lease_seconds)?;
        match self.cause {
            LeaseLossCause::NotScheduled => write!(
                f,
                "because its host did not run it for {:.1} s, so others got its messages again; \
                 give it more processor time, or raise --lease-seconds",
                self.stood_still_seconds
            ),
            LeaseLossCause::Unknown => f.write_str(
                "while it was running, so others got its messages again; if the store is slow, \
                 raise --lease-seconds",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_is_blamed_only_for_a_long_standstill() {
        let after = |ms| LeaseLoss::new(0, Duration::from_secs(3), |_| Duration::from_millis(ms));
        assert_eq!(after(1_499).cause, LeaseLossCause::Unknown);
        assert!(!after(1_499).to_string().contains("host"));
        assert_eq!(after(1_500).cause, LeaseLossCause::NotScheduled);
        assert!(
            after(5_100)
                .to_string()
                .contains("lease of 3 s because its host did not run it for 5.1 s")
        );
    }
}
