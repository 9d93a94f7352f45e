//! Estimates a role's steady-state request rate (its load) as the least-squares slope of its
//! cumulative request counters over time.
//!
//! The counters are read when a batch is handled, so always at the same phase of a commit interval.
//! The first third of the run is left out, because consumers are still learning when to poll, and
//! subscriptions are settling. The last interval is left out too, because streams end in it.
//!
//! A stall or a slower store makes the counters grow more slowly, so the slope comes out too low.
//! The load of each third of the run is therefore measured too. Comparing the thirds shows whether
//! there was a steady state at all.

use std::time::Duration;

use crate::results::cost::Load;

/// When this many readings are stored, half of them are dropped.
const MAX_READINGS: usize = 512;
/// The minimum number of readings for estimating a steady-state rate.
const MIN_READINGS: usize = 3;

/// The request rates that were estimated from `N` counters.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Steady<const N: usize> {
    /// Each counter's steady-state rate, from a least-squares fit.
    pub(crate) fitted: [Load; N],
    /// Each counter's mean rate in each third of the run.
    pub(crate) thirds: [[Load; N]; 3],
}

/// A snapshot of `N` cumulative request counters.
#[derive(Clone, Copy, Debug)]
struct Reading<const N: usize> {
    at_ns: u64,
    /// The counts so far, in the fields of a rate. Divided by a time, they become a rate.
    totals: [Load; N],
}

impl<const N: usize> Reading<N> {
    fn seconds_since(&self, earlier: &Self) -> f64 {
        (self.at_ns - earlier.at_ns) as f64 / 1e9
    }

    fn sent_since(&self, earlier: &Self, counter: usize) -> Load {
        self.totals[counter].minus(earlier.totals[counter])
    }

    /// Each counter's mean rate since an earlier reading; `None` if no time has passed.
    fn mean_since(&self, earlier: &Self) -> Option<[Load; N]> {
        let seconds = self.seconds_since(earlier);
        let mean = |counter| self.sent_since(earlier, counter) * seconds.recip();
        (seconds > 0.0).then(|| std::array::from_fn(mean))
    }
}

/// Samples `N` cumulative request counters together, to estimate their steady-state rates.
#[derive(Debug)]
pub(crate) struct SteadyMeter<const N: usize> {
    commit_interval_ns: u64,
    /// The minimum time between two readings.
    gap_ns: u64,
    readings: Vec<Reading<N>>,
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

    /// Takes a reading when a batch is handled, unless the last reading is too recent. `totals`
    /// returns the counts of all requests that the role has sent so far.
    pub(crate) fn sample(&mut self, now_ns: u64, totals: impl FnOnce() -> [Load; N]) {
        if let Some(last) = self.readings.last()
            && now_ns <= last.at_ns + self.gap_ns
        {
            return;
        }
        if self.readings.len() == MAX_READINGS {
            self.thin_out(now_ns);
        }
        self.readings.push(Reading {
            at_ns: now_ns,
            totals: totals(),
        });
    }

    /// Downsamples: drops every second reading, and widens `gap_ns` to match the new spacing.
    fn thin_out(&mut self, now_ns: u64) {
        self.readings = self.readings.iter().copied().step_by(2).collect();
        self.gap_ns = (now_ns - self.readings[0].at_ns) / self.readings.len() as u64;
    }

    /// Forgets the readings so far.
    pub(crate) fn restart(&mut self) {
        self.readings.clear();
    }

    /// Estimates the request rates. Returns `None` if the steady part of the run has too few
    /// readings, or is shorter than about two commit intervals.
    pub(crate) fn finish(&self) -> Option<Steady<N>> {
        let first = self.readings.first()?;
        let last_ns = self.readings.last()?.at_ns;
        // Readings are about one commit interval apart. If the thresholds below were whole
        // intervals, jitter would decide which side a reading falls on. So use 90 % of an interval.
        let short_interval_ns = self.commit_interval_ns / 10 * 9;
        let from_ns = first.at_ns + (last_ns - first.at_ns) / 3;
        let window = from_ns..=last_ns.saturating_sub(short_interval_ns);

        let mut steady = self.readings.clone();
        steady.retain(|reading| window.contains(&reading.at_ns));
        let start = steady.first()?;
        let end = steady.last()?;
        if steady.len() < MIN_READINGS || end.at_ns - start.at_ns < 2 * short_interval_ns {
            return None;
        }

        let fitted = std::array::from_fn(|counter| slope(&steady, counter));
        let middle_ns = start.at_ns.midpoint(end.at_ns);
        let middle = steady.iter().find(|reading| reading.at_ns >= middle_ns)?;
        let thirds = [
            start.mean_since(first),
            middle.mean_since(start),
            end.mean_since(middle),
        ];
        Some(Steady {
            fitted,
            // After a long stall, one third of the run may have no readings. That third falls back
            // on the fitted rate, and the stall shows in the previous third.
            thirds: thirds.map(|third| third.unwrap_or(fitted)),
        })
    }
}

/// The least-squares slope of a counter over at least two readings.
fn slope<const N: usize>(readings: &[Reading<N>], counter: usize) -> Load {
    let start = &readings[0];
    let seconds = |reading: &Reading<N>| reading.seconds_since(start);
    let mean = readings.iter().map(seconds).sum::<f64>() / readings.len() as f64;
    let mut products = Load::default();
    let mut squares = 0.0;
    for reading in readings {
        let from_mean = seconds(reading) - mean;
        products = products + reading.sent_since(start, counter) * from_mean;
        squares += from_mean.powi(2);
    }
    products * squares.recip()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A batch and two PUTs a second, with 50 more PUTs at the start and at the end.
    fn metered(seconds: u64) -> SteadyMeter<1> {
        let mut meter = SteadyMeter::new(Duration::from_secs(1));
        for second in 1..=seconds {
            let mut attempts = 2 * second;
            if second > 1 {
                attempts += 50;
            }
            if second == seconds {
                attempts += 50;
            }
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
            let [load] = meter.finish().unwrap().fitted;

            assert!((load.puts - 2.0).abs() < 1e-9, "{seconds} s: {load:?}");
            assert_eq!(load.gets, 0.0, "{seconds} s: {load:?}");
            assert!(meter.readings.len() <= MAX_READINGS);
        }
    }

    #[test]
    fn a_few_batches_show_no_steady_state() {
        assert!((0..=5).all(|seconds| metered(seconds).finish().is_none()));
    }
}
