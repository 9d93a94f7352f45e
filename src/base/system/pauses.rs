//! Measures the pauses in which this process did not run. A thread sleeps for a fixed interval, and
//! any time by which it wakes late counts as a pause. All times are on the monotonic clock.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use s3mq_clock::monotonic_ns;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// The number of recent samples that are kept. They cover at least a minute.
const MAX_SAMPLES: usize = 600;

static PAUSES: Mutex<Pauses> = Mutex::new(Pauses::NONE);

/// The body of the sampling thread.
pub(super) fn sample_forever() {
    loop {
        lock_pauses().sample(monotonic_ns());
        std::thread::sleep(SAMPLE_INTERVAL);
    }
}

/// The sum of this process's pauses that ended within the last `time`. Zero without
/// [`watch_pauses`](super::machine::watch_pauses).
pub(crate) fn paused_within(time: Duration) -> Duration {
    lock_pauses().within(monotonic_ns(), time)
}

pub(super) fn longest_pause_ns() -> u64 {
    lock_pauses().longest_ns
}

fn lock_pauses() -> MutexGuard<'static, Pauses> {
    PAUSES.lock().unwrap_or_else(PoisonError::into_inner)
}

struct Pause {
    end_ns: u64,
    length_ns: u64,
}

struct Pauses {
    /// When the sampling thread was last awake.
    last_sample_ns: Option<u64>,
    longest_ns: u64,
    /// How late the sampling thread woke for each recent sample, oldest first.
    latest: VecDeque<Pause>,
}

impl Pauses {
    const NONE: Self = Self {
        last_sample_ns: None,
        longest_ns: 0,
        latest: VecDeque::new(),
    };

    /// How long the next sample is overdue.
    fn overdue_ns(&self, now_ns: u64) -> u64 {
        let Some(last_sample_ns) = self.last_sample_ns else {
            return 0;
        };
        let due_ns = last_sample_ns + SAMPLE_INTERVAL.as_nanos() as u64;
        now_ns.saturating_sub(due_ns)
    }

    /// Records that the sampling thread has woken.
    fn sample(&mut self, now_ns: u64) {
        let length_ns = self.overdue_ns(now_ns);
        if self.latest.len() == MAX_SAMPLES {
            self.latest.pop_front();
        }
        self.latest.push_back(Pause {
            end_ns: now_ns,
            length_ns,
        });
        self.last_sample_ns = Some(now_ns);
        self.longest_ns = self.longest_ns.max(length_ns);
    }

    /// The sum of the pauses that ended at most `time` before `now_ns`.
    fn within(&self, now_ns: u64, time: Duration) -> Duration {
        // Include a pause that isn't recorded yet. When a pause ends, the caller may run before the
        // sampling thread does.
        let mut paused_ns = self.overdue_ns(now_ns);
        for pause in &self.latest {
            let age = Duration::from_nanos(now_ns.saturating_sub(pause.end_ns));
            if age <= time {
                paused_ns += pause.length_ns;
            }
        }
        Duration::from_nanos(paused_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_pauses_add_up_and_one_that_just_ended_counts() {
        const MS: u64 = 1_000_000;
        let mut pauses = Pauses::NONE;
        for ms in [0, 5_100, 5_200, 20_000, 20_100, 21_200, 22_300] {
            pauses.sample(ms * MS);
        }

        assert_eq!(pauses.longest_ns, 14_700 * MS);

        let within = |now_ms, ms| {
            pauses
                .within(now_ms * MS, Duration::from_millis(ms))
                .as_millis()
        };
        assert_eq!(within(22_350, 2_000), 2_000);
        assert_eq!(within(22_350, 3_000), 16_700);
        assert_eq!(within(26_400, 1_000), 4_000);
    }
}
