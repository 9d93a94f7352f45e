//! The search for the highest rate that meets an objective. It doubles the rate until a run fails,
//! bisects between the highest passing and the lowest failing rate, and confirms the result with a
//! longer run. This module only chooses the next run. The caller executes the run and records its
//! result.
//!
//! A stall or a cold server can make a sustainable rate fail, even in several runs in a row. The
//! search therefore retries the lowest rate that failed, and continues upwards if that rate now
//! passes. A short run can also pass at a rate that is too high, so only long runs finally accept
//! or reject a rate.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::base::amounts::significant;
use crate::base::units::Rate;
use crate::judge::doubt::AtLeast;
use crate::judge::run::Run;
use crate::results::attempt::Attempt;

/// Bisection stops once the lowest failing rate is within this factor of the highest passing rate.
const PRECISION: f64 = 1.05;
/// After the first failed long run, the rate is divided by this factor. It is small enough that the
/// old and the new rate are within `PRECISION` of each other even after rounding.
const STEP_DOWN: f64 = 1.04;
/// A rate is beyond the capacity once it has failed this many long runs.
const DECIDING_FAILURES: usize = 3;
/// The lowest rate that is tried, in messages a second.
const LOWEST_RATE: f64 = 1.0;

/// One trial run that the search asks for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Probe {
    pub(crate) rate: Rate,
    /// Whether this is a long run, which confirms a rate.
    pub(crate) is_long: bool,
}

impl Probe {
    fn short(rate: Rate) -> Self {
        Self {
            rate,
            is_long: false,
        }
    }

    fn long(rate: Rate) -> Self {
        Self {
            rate,
            is_long: true,
        }
    }
}

/// A probe that has run.
#[derive(Clone, Copy, Debug)]
struct ProbeResult {
    probe: Probe,
    /// Whether the run met the objective.
    is_met: bool,
}

/// A search and the results of its probes.
#[derive(Debug)]
pub(crate) struct Search {
    first: Rate,
    max: Rate,
    /// The results, in the order in which the probes ran.
    results: Vec<ProbeResult>,
}

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Found {
    /// The highest rate that met the objective.
    pub(crate) rate: Rate,
    /// Whether a long run confirmed `rate`.
    pub(crate) is_confirmed: bool,
    /// The lowest failing rate above `rate`. `None` if `rate` is the highest rate allowed, or the
    /// search ended early.
    pub(crate) missed: Option<Rate>,
    /// Why the capacity may be higher than `rate`. `None` if the search has shown that the
    /// transport carries no more, or if `rate` may be too high.
    pub(crate) at_least: Option<AtLeast>,
}

impl Attempt {
    pub(crate) fn new(run: &Run, seconds: f64) -> Self {
        let unmet = run.assessment.why_unmet();
        let is_too_slow = unmet.is_some() && !run.assessment.is_too_expensive();
        Self {
            held_back: is_too_slow && run.assessment.is_held_back(),
            rate: run.rate(),
            seconds,
            verdict: run.measured.verdict.to_string(),
            p99_seconds: run.percentile(99.0),
            usd_per_month: run.measured.cost.usd_per_month(),
            unmet: run.measured.stored_failure().or(unmet).unwrap_or_default(),
            bill_usd_per_month: run.measured.bill.as_ref().map(|bill| bill.usd_per_month),
        }
    }
}

impl Search {
    /// Rebuilds a search's result from its recorded attempts; `None` if it found no passing rate.
    pub(crate) fn replay(attempts: &[Attempt]) -> Option<Found> {
        let first = attempts.first()?;
        let mut search = Self::new(first.rate, Rate::MAX);
        for attempt in attempts {
            let probe = Probe {
                rate: attempt.rate,
                is_long: attempt.seconds > first.seconds,
            };
            search.record(probe, attempt.unmet.is_empty());
        }

        let mut found = search.found()?;
        let missed_rate_was_held_back = attempts
            .iter()
            .any(|attempt| Some(attempt.rate) == found.missed && attempt.held_back);
        if found.at_least.is_none() && found.is_confirmed && missed_rate_was_held_back {
            found.at_least = Some(AtLeast::HeldBack);
        }
        Some(found)
    }

    /// A search that begins at `first` and tries no rate above `max`.
    pub(crate) fn new(first: Rate, max: Rate) -> Self {
        Self {
            first: first.min(max),
            max,
            results: Vec::new(),
        }
    }

    /// Records the result of a probe.
    pub(crate) fn record(&mut self, probe: Probe, is_met: bool) {
        self.results.push(ProbeResult { probe, is_met });
    }

    /// The latest result of each rate, lowest rate first.
    fn latest_results(&self) -> impl Iterator<Item = ProbeResult> {
        let mut by_rate = BTreeMap::new();
        for result in &self.results {
            by_rate.insert(result.probe.rate, *result);
        }
        by_rate.into_values()
    }

    /// The latest probe of the highest passing rate that has no failing rate below it.
    fn highest_passed(&self) -> Option<Probe> {
        self.latest_results()
            .take_while(|result| result.is_met)
            .last()
            .map(|result| result.probe)
    }

    /// The latest probe of each rate, if that probe failed, lowest rate first.
    fn failed_probes(&self) -> impl Iterator<Item = Probe> {
        self.latest_results()
            .filter(|result| !result.is_met)
            .map(|result| result.probe)
    }

    fn lowest_failed(&self) -> Option<Probe> {
        self.failed_probes().next()
    }

    fn failure_count(&self, probe: Probe) -> usize {
        self.results
            .iter()
            .filter(|result| result.probe == probe && !result.is_met)
            .count()
    }

    /// Whether the search accepts this failure and moves to lower rates. A failed short run is
    /// retried once first, because a retry costs less than searching below it.
    fn is_failure_accepted(&self, failed: Probe) -> bool {
        failed.is_long || self.failure_count(failed) > 1
    }

    /// Whether a rate has failed often enough to count as beyond the capacity.
    fn is_beyond_capacity(&self, failed: Probe) -> bool {
        failed.is_long && self.failure_count(failed) >= DECIDING_FAILURES
    }

    /// The result so far; `None` if no rate has met the objective.
    fn found(&self) -> Option<Found> {
        let passed = self.highest_passed()?;
        let is_confirmed = passed.is_long;
        let missed = self
            .failed_probes()
            .find(|&probe| self.is_failure_accepted(probe));
        let at_least = match self.lowest_failed() {
            None => Some(AtLeast::Untried),
            // A long run has failed and none has confirmed `passed`. The capacity may be below that
            // rate, so it is not reported as a lower bound.
            Some(failed) if failed.is_long && !is_confirmed => None,
            Some(failed) if self.is_beyond_capacity(failed) => None,
            Some(_) => Some(AtLeast::Undecided),
        };
        Some(Found {
            rate: passed.rate,
            is_confirmed,
            missed: missed.map(|probe| probe.rate),
            at_least,
        })
    }

    /// Chooses the next probe; `None` at the end of the search.
    pub(crate) fn next(&self) -> Option<Probe> {
        match (self.highest_passed(), self.lowest_failed()) {
            (None, None) => Some(Probe::short(self.first)),
            (Some(passed), None) => self.double(passed),
            (_, Some(failed)) if !self.is_failure_accepted(failed) => Some(failed),
            (None, Some(failed)) => Self::halve(failed),
            (Some(passed), Some(failed)) => self.narrow(passed, failed),
        }
    }

    /// Doubles the rate while no probe fails. At the highest rate allowed, it asks for a long run
    /// as confirmation, and then ends the search.
    fn double(&self, passed: Probe) -> Option<Probe> {
        if passed.rate < self.max {
            let doubled = scaled(passed.rate, 2.0).unwrap_or(self.max);
            Some(Probe::short(doubled.min(self.max)))
        } else if passed.is_long {
            None
        } else {
            Some(Probe::long(passed.rate))
        }
    }

    /// Halves the rate while even the lowest probe fails. Returns `None` if the rate can't go any
    /// lower.
    fn halve(failed: Probe) -> Option<Probe> {
        let rate = rounded((failed.rate.per_second() / 2.0).max(LOWEST_RATE))?;
        if rate >= failed.rate {
            return None;
        }
        Some(Probe { rate, ..failed })
    }

    /// Chooses the next probe once the capacity lies between `passed` and `failed`. It bisects that
    /// range, and then confirms both ends.
    fn narrow(&self, passed: Probe, failed: Probe) -> Option<Probe> {
        if failed.is_long && !passed.is_long {
            return Some(self.step_down(passed, failed));
        }
        if failed.rate.per_second() / passed.rate.per_second() > PRECISION {
            let rate = between(passed.rate, failed.rate)?;
            return Some(Probe { rate, ..failed });
        }

        // The two rates are close enough. Long runs have to confirm both.
        if !passed.is_long {
            return Some(Probe::long(passed.rate));
        }
        if !self.is_beyond_capacity(failed) {
            return Some(Probe::long(failed.rate));
        }
        None
    }

    /// Chooses a slightly lower rate after a long run has failed. Short runs usually overestimate
    /// the capacity only a little, so the reduction starts small, and grows with each rate that
    /// fails.
    fn step_down(&self, passed: Probe, failed: Probe) -> Probe {
        let long_failures = self.failed_probes().filter(|probe| probe.is_long).count();
        let factor = STEP_DOWN.powi(-(long_failures as i32));
        let lower = scaled(failed.rate, factor).unwrap_or(passed.rate);
        Probe::long(lower.max(passed.rate))
    }
}

fn scaled(rate: Rate, factor: f64) -> Option<Rate> {
    rounded(rate.per_second() * factor)
}

/// The geometric mean of two rates.
fn between(low: Rate, high: Rate) -> Option<Rate> {
    rounded((low.per_second() * high.per_second()).sqrt())
}

/// The rate rounded to three significant digits, for readability. `None` if it is out of range.
fn rounded(per_second: f64) -> Option<Rate> {
    if per_second < LOWEST_RATE {
        return None;
    }
    Rate::try_from(significant(per_second, 3)).ok()
}

#[cfg(test)]
mod tests {
    use crate::fixtures::judged;
    use rand::rngs::SmallRng;
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::base::system::machine::MachineLoad;
    use crate::fixtures::with_p99;

    fn rate(per_second: f64) -> Rate {
        per_second.try_into().unwrap()
    }

    /// Searches a store that carries up to `capacity`, and returns the search and its number of
    /// probes. `is_stalled` says which probes fail whatever their rate.
    fn search(capacity: f64, max: f64, is_stalled: impl Fn(usize) -> bool) -> (Search, usize) {
        let mut search = Search::new(rate(1_000.0), rate(max));
        for number in 0..100 {
            let Some(probe) = search.next() else {
                return (search, number);
            };
            let is_met = probe.rate.per_second() <= capacity && !is_stalled(number);
            search.record(probe, is_met);
        }
        panic!("it goes on for ever: {:?}", search.results);
    }

    #[test]
    fn finds_the_capacity_within_five_percent() {
        for capacity in [
            1.5,
            17.0,
            999.0,
            1_000.0,
            1_001.0,
            12_345.0,
            250_000.0,
            6_100_000.0,
        ] {
            let (search, probes) = search(capacity, 1e8, |_| false);

            let found = search.found().unwrap();
            let share = found.rate.per_second() / capacity;
            assert!(
                (1.0 / 1.056..=1.0).contains(&share),
                "{capacity}: {found:?}"
            );
            assert!(found.is_confirmed, "{capacity}: {probes}");
            assert!(found.at_least.is_none(), "{capacity}: {probes}");
            assert!(probes < 30 + DECIDING_FAILURES, "{capacity}: {probes}");
        }
    }

    #[test]
    fn one_stall_does_not_change_the_capacity() {
        let (plain, probes) = search(100_000.0, 1e8, |_| false);
        for stalled in 0..probes {
            let (search, _) = search(100_000.0, 1e8, |number| number == stalled);
            let share = search.found().unwrap().rate.per_second()
                / plain.found().unwrap().rate.per_second();
            assert!(
                (0.95..=1.05).contains(&share),
                "probe {stalled}: {search:?}"
            );
        }
    }

    #[test]
    fn stops_at_the_max_rate() {
        let (search, _) = search(1e9, 30_000.0, |_| false);
        assert_eq!(
            search.found(),
            Some(Found {
                rate: rate(30_000.0),
                is_confirmed: true,
                missed: None,
                at_least: Some(AtLeast::Untried)
            })
        );
    }

    #[test]
    fn stops_at_the_largest_representable_rate() {
        let (search, _) = search(1e9, 1e8, |_| false);
        assert_eq!(
            search.found(),
            Some(Found {
                rate: Rate::MAX,
                is_confirmed: true,
                missed: None,
                at_least: Some(AtLeast::Untried)
            })
        );
    }

    #[test]
    fn nothing_is_found_where_nothing_is_met() {
        let (search, probes) = search(0.0, 1e8, |_| false);
        assert_eq!(search.found(), None);
        assert!(probes < 25);
    }

    #[test]
    fn a_long_run_that_passes_after_one_that_failed_is_the_result() {
        for capacity in (10_000..20_000).step_by(100).map(f64::from) {
            let mut search = Search::new(rate(1_000.0), rate(1e8));
            while let Some(probe) = search.next() {
                let limit = if probe.is_long {
                    0.97 * capacity
                } else {
                    capacity
                };
                search.record(probe, probe.rate.per_second() <= limit);
            }
            assert!(search.found().unwrap().is_confirmed, "{search:?}");
        }
    }

    /// A cache or a burst allowance may carry much more for a short time.
    #[test]
    fn long_runs_find_the_capacity_where_short_runs_promise_too_much() {
        for capacity in [300.0, 5_000.0, 8_000.0] {
            let mut search = Search::new(rate(1_000.0), rate(1e8));

            while let Some(probe) = search.next() {
                let limit = if probe.is_long { capacity } else { 10_000.0 };
                search.record(probe, probe.rate.per_second() <= limit);
            }

            let found = search.found().unwrap();
            assert!(found.is_confirmed, "{search:?}");
            assert!(
                (0.95..=1.0).contains(&(found.rate.per_second() / capacity)),
                "{search:?}"
            );
        }
    }

    /// The share of a store's capacity that runs of 5 s find within ten minutes. The store carries
    /// half as much for up to 100 s, and stalls for up to 5 s about every minute and a half. A
    /// stall fails every run that it touches, and a backlog fails a run from half a second on.
    fn share_found_on_a_noisy_store(seed: u64) -> f64 {
        let mut random = SmallRng::seed_from_u64(seed);
        let capacity = 10f64.powf(random.random_range(4.0..6.0));
        let warm_at = random.random_range(0..100);
        let mut stalled: Vec<u32> = Vec::new();
        for second in 0..600 {
            if random.random_bool(1.0 / 90.0) {
                let length: u32 = random.random_range(1..=5);
                stalled.extend(second..second + length);
            }
        }

        let mut search = Search::new(rate(1_000.0), Rate::MAX);
        let mut now = 0;
        while now < 585
            && let Some(probe) = search.next()
        {
            let seconds = if probe.is_long { 15 } else { 5 };
            let carried = if now < warm_at {
                capacity / 2.0
            } else {
                capacity
            };
            let backlog_seconds = f64::from(seconds) * (probe.rate.per_second() / carried - 1.0);
            let is_stalled = stalled.iter().any(|at| (now..now + seconds).contains(at));
            search.record(probe, backlog_seconds < 0.5 && !is_stalled);
            now += seconds;
        }
        search
            .found()
            .map_or(0.0, |found| found.rate.per_second() / capacity)
    }

    #[test]
    fn nine_of_ten_searches_are_within_ten_percent_despite_a_cold_start_and_stalls() {
        let close = (0..200)
            .map(share_found_on_a_noisy_store)
            .filter(|share| (0.9..=1.1).contains(share))
            .count();
        println!("{close} of 200 searches are within 10 %");
        assert!(close >= 180);
    }

    /// A run with the objective of a p99 below 500 ms.
    fn attempt(per_second: f64, seconds: f64, is_met: bool, busy_share: f64) -> Attempt {
        let mut step = if is_met {
            with_p99(100, 200, Some(300))
        } else {
            with_p99(600, 700, Some(800))
        };
        step.rate = rate(per_second);
        step.machine_load = Some(MachineLoad {
            busy_share,
            others_share: 0.0,
        });
        Attempt::new(&judged(&step, &["p99<500ms"]), seconds)
    }

    #[test]
    fn a_search_that_ends_while_stepping_down_gives_no_lower_bound() {
        for busy_share in [0.3, 0.9] {
            let runs = [
                (1_000.0, 5.0, true),
                (2_000.0, 5.0, true),
                (2_000.0, 15.0, false),
            ];
            let attempts =
                runs.map(|(rate, seconds, is_met)| attempt(rate, seconds, is_met, busy_share));

            let found = Search::replay(&attempts).unwrap();

            assert_eq!(found.rate, rate(1_000.0), "{busy_share}");
            assert!(!found.is_confirmed, "{busy_share}");
            assert_eq!(found.at_least, None, "{busy_share}");
        }
    }

    #[test]
    fn the_result_is_a_lower_bound_until_three_long_runs_fail_with_processors_to_spare() {
        for (failures, busy_share, at_least) in [
            (0, 0.3, Some(AtLeast::Untried)),
            (2, 0.3, Some(AtLeast::Undecided)),
            (3, 0.9, Some(AtLeast::HeldBack)),
            (3, 0.3, None),
        ] {
            let mut attempts =
                Vec::from([5.0, 15.0].map(|seconds| attempt(1_000.0, seconds, true, 0.9)));
            attempts.extend((0..failures).map(|_| attempt(1_040.0, 15.0, false, busy_share)));

            let found = Search::replay(&attempts).unwrap();

            assert_eq!(found.rate, rate(1_000.0), "{failures}, {busy_share}");
            assert!(found.is_confirmed, "{failures}, {busy_share}");
            assert_eq!(found.at_least, at_least, "{failures}, {busy_share}");
        }
    }
}
