//! Measures the load of a role in its steady state: the least-squares slope of its request counters
//! over time.
//!
//! The counters are read at batches, so always at the same phase of a commit interval. The first
//! third of the run is left out, in which consumers learn when to poll and subscriptions settle,
//! and so is the last interval, in which streams end.

use std::time::Duration;

use super::cost::Load;

/// At this many readings, every second one is dropped.
const MAX_READINGS: usize = 512;
/// The fewest readings that show a steady state.
const MIN_READINGS: usize = 3;

/// Measures `N` counters over the same time.
#[derive(Debug)]
pub(crate) struct SteadyMeter<const N: usize> {
    commit_interval_ns: u64,
    /// The least time between two readings.
    gap_ns: u64,
    /// The time of each reading, and the totals by then.
    readings: Vec<(u64, [Load; N])>,
}

impl<const N: usize> SteadyMeter<N> {
    pub(crate) fn new(commit_interval: Duration) -> Self {
        let commit_interval_ns = commit_interval.as_nanos() as u64;
        Self {
            commit_interval_ns,
            gap_ns: commit_interval_ns / 8,
            readings: Vec::new(),
        }
    }

    /// Notes a batch of messages. `totals` returns all that the role has sent so far.
    pub(crate) fn sample(&mut self, now_ns: u64, totals: impl FnOnce() -> [Load; N]) {
        if self
            .readings
            .last()
            .is_some_and(|(last_ns, _)| now_ns <= last_ns + self.gap_ns)
        {
            return;
        }
        if self.readings.len() == MAX_READINGS {
            self.readings = self.readings.iter().copied().step_by(2).collect();
            self.gap_ns = (now_ns - self.readings[0].0) / self.readings.len() as u64;
        }
        self.readings.push((now_ns, totals()));
    }

    /// The loads; `None` if there were too few batches, or they came within less than two commit
    /// intervals.
    pub(crate) fn finish(&self) -> Option<[Load; N]> {
        let (first_ns, last_ns) = (self.readings.first()?.0, self.readings.last()?.0);
        // A little less than an interval, so that jitter doesn't decide which batches count.
        let interval_ns = self.commit_interval_ns / 10 * 9;
        let window = first_ns + (last_ns - first_ns) / 3..=last_ns.saturating_sub(interval_ns);
        let steady: Vec<_> = self
            .readings
            .iter()
            .filter(|(at_ns, _)| window.contains(at_ns))
            .collect();
        let &&(from_ns, before) = steady.first()?;
        if steady.len() < MIN_READINGS || steady.last()?.0 - from_ns < 2 * interval_ns {
            return None;
        }
        let seconds = |at_ns: &u64| (at_ns - from_ns) as f64 / 1e9;
        let mean =
            steady.iter().map(|(at_ns, _)| seconds(at_ns)).sum::<f64>() / steady.len() as f64;
        let squares: f64 = steady
            .iter()
            .map(|(at_ns, _)| (seconds(at_ns) - mean).powi(2))
            .sum();
        Some(std::array::from_fn(|counter| {
            let weighted = steady.iter().map(|(at_ns, totals)| {
                let since = totals[counter].combine(before[counter], |now, then| now - then);
                since * ((seconds(at_ns) - mean) / squares)
            });
            weighted.sum()
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A batch and two PUTs a second, with 50 more PUTs at the start and at the end.
    fn metered(seconds: u64) -> SteadyMeter<1> {
        let mut meter = SteadyMeter::new(Duration::from_secs(1));
        for second in 1..=seconds {
            let attempts = 2 * second + 50 * (u64::from(second > 1) + u64::from(second == seconds));
            meter.sample(second * 1_000_000_000, || {
                [Load {
                    puts: attempts as f64,
                    ..Load::default()
                }]
            });
        }
        meter
    }

    #[test]
    fn a_short_run_has_the_load_of_a_long_one() {
        for seconds in [6, 10, 90, 86_400] {
            let meter = metered(seconds);
            let [load] = meter.finish().unwrap();
            assert!(
                (load.puts - 2.0).abs() < 1e-9 && load.gets == 0.0,
                "{seconds} s: {load:?}"
            );
            assert!(meter.readings.len() <= MAX_READINGS);
        }
    }

    #[test]
    fn a_few_batches_show_no_steady_state() {
        assert!((0..=5).all(|seconds| metered(seconds).finish().is_none()));
    }
}
