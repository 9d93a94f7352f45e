//! Detects *freezes*: periods in which this process didn't run, because it was stopped, or paused
//! between two invocations of a serverless function. No system clock excludes such periods. So
//! waiting code reads the clock often, and treats a long gap between two readings as a freeze.

use std::time::Duration;

/// The longest sleep between two readings of the clock.
pub(crate) const LOOK_INTERVAL: Duration = Duration::from_millis(200);
const LOOK_INTERVAL_NS: u64 = LOOK_INTERVAL.as_nanos() as u64;
/// The threshold above which a gap between clock readings counts as a freeze. The scheduler may
/// cause shorter gaps.
const MIN_FREEZE_NS: u64 = 3 * LOOK_INTERVAL_NS;

/// Sleeps for `time`. A freeze of any length counts as one [`LOOK_INTERVAL`] of the sleep.
pub(in crate::storage) async fn sleep_unfrozen(mut time: Duration) {
    while !time.is_zero() {
        let step = time.min(LOOK_INTERVAL);
        tokio::time::sleep(step).await;
        time -= step;
    }
}

/// Accumulates the time in which this process was frozen, by the monotonic clock.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Freezes {
    looked_ns: u64,
    total_ns: u64,
}

impl Freezes {
    /// Restarts the detection after an idle period, so that the period doesn't count as a freeze.
    pub(crate) fn resume(&mut self, now_ns: u64) {
        self.looked_ns = now_ns;
    }

    /// Returns how long the process was frozen since the last clock reading. One [`LOOK_INTERVAL`]
    /// of each gap counts as running time, so that timeouts still expire in a CPU-starved process.
    pub(crate) fn look(&mut self, now_ns: u64) -> u64 {
        let gap_ns = now_ns.saturating_sub(self.looked_ns);
        let frozen_ns = if gap_ns > MIN_FREEZE_NS {
            gap_ns - LOOK_INTERVAL_NS
        } else {
            0
        };
        self.looked_ns += gap_ns;
        self.total_ns += frozen_ns;
        frozen_ns
    }

    pub(crate) fn total_ns(&self) -> u64 {
        self.total_ns
    }

    /// Looks for a freeze, and returns the time on a clock that stands still during freezes.
    pub(crate) fn running_time(&mut self, now_ns: u64) -> Duration {
        self.look(now_ns);
        Duration::from_nanos(self.looked_ns - self.total_ns)
    }
}
