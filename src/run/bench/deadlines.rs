//! The timeouts that a bench applies to its child processes. If the bench process is frozen, every
//! deadline is extended by the length of that pause.

use std::time::Duration;

use tokio::time::{Instant, Interval, MissedTickBehavior};

/// Ticks once a second while the bench runs.
pub(super) struct Ticks {
    seconds: Interval,
    /// The longest time for which the bench process was frozen.
    pub(super) longest_pause: Duration,
}

/// A tick that is at least this late means that the bench process was frozen.
const MIN_PAUSE: Duration = Duration::from_millis(500);

impl Ticks {
    pub(super) fn begin() -> Self {
        let second = Duration::from_secs(1);
        let mut seconds = tokio::time::interval_at(Instant::now() + second, second);
        seconds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            seconds,
            longest_pause: Duration::ZERO,
        }
    }

    /// Waits for the next tick. Returns how long the bench process was frozen, judging by the
    /// tick's delay, or zero if it wasn't. Cancel safe.
    pub(super) async fn next(&mut self) -> Duration {
        let due = self.seconds.tick().await;
        let late = Instant::now() - due;
        if late < MIN_PAUSE {
            return Duration::ZERO;
        }
        self.longest_pause = self.longest_pause.max(late);
        late
    }
}

/// Detects a hung child process by counting its seconds of silence. A healthy child reports every
/// second.
pub(super) struct IdleTimeout {
    seconds: u64,
    max_seconds: u64,
}

impl IdleTimeout {
    pub(super) fn new(max: Duration) -> Self {
        Self {
            seconds: 0,
            max_seconds: max.as_secs(),
        }
    }

    /// Starts counting again, because the role has reported something.
    pub(super) fn reset(&mut self) {
        self.seconds = 0;
    }

    /// Counts another second. Returns whether the role has been idle for too long.
    pub(super) fn tick(&mut self) -> bool {
        self.seconds += 1;
        self.seconds > self.max_seconds
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_timeout_is_over_after_its_seconds_without_a_report() {
        let mut idle = IdleTimeout::new(Duration::from_secs(3));
        assert!((0..3).all(|_| !idle.tick()));
        idle.reset();
        assert!((0..3).all(|_| !idle.tick()));
        assert!(idle.tick());
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_of_the_bench_is_one_late_tick() {
        let mut ticks = Ticks::begin();
        assert_eq!(ticks.next().await, Duration::ZERO);
        tokio::time::advance(Duration::from_millis(3_500)).await;
        let late = ticks.next().await;
        assert!(late >= Duration::from_secs(2), "{late:?}");
        assert_eq!(ticks.longest_pause, late);
        assert_eq!(ticks.next().await, Duration::ZERO);
    }
}
