//! The search for the highest rate that meets an objective. It doubles the rate until one fails, halves the distance
//! between the highest rate that passed and the lowest that failed, and confirms the result with a longer run. It only
//! decides what to run next. The caller runs it and records the result.

use std::path::Path;

use serde::{Deserialize, Serialize, Serializer};

use crate::model::result::StepReport;
use crate::model::units::Rate;

/// In the end, the lowest rate that failed is at most this many times the highest that passed.
const PRECISION: f64 = 1.05;
/// The maximum number of long runs that try to confirm a rate.
const MAX_CONFIRMATIONS: usize = 3;
/// The lowest rate that is tried, in messages a second.
const LOWEST: f64 = 1.0;

/// What to run next.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Probe {
    /// At this rate.
    pub(crate) rate: Rate,
    /// Whether this is a long run, which confirms a rate.
    pub(crate) is_long: bool,
}

/// A search and the results of its probes.
#[derive(Debug)]
pub(crate) struct Search {
    first: Rate,
    max: Rate,
    /// The probes in order, each with whether it met the objective.
    probes: Vec<(Probe, bool)>,
}

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Found {
    /// The highest rate that met the objective.
    pub(crate) rate: Rate,
    /// Whether a long run confirmed it.
    pub(crate) is_confirmed: bool,
    /// The lowest rate above it that failed. `None` if none did: it is the highest rate allowed, or the search ended early.
    pub(crate) missed: Option<Rate>,
}

/// A run of a search, as a row of its file.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Attempt {
    #[serde(serialize_with = "as_given")]
    rate: Rate,
    seconds: f64,
    verdict: String,
    p99_seconds: Option<f64>,
    usd_per_month: f64,
    /// Why the rate doesn't meet the objective; empty if it does.
    unmet: String,
    /// What an objective on the cost is judged by.
    #[serde(default)]
    bill_usd_per_month: Option<f64>,
}

fn as_given<S: Serializer>(rate: &Rate, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(rate)
}

fn p99_seconds(step: &StepReport) -> Option<f64> {
    step.consumer.latency.as_ref().map(|latency| latency.p99_us as f64 / 1e6)
}

impl Attempt {
    pub(crate) const FILE: &str = "search.csv";

    pub(crate) fn new(step: &StepReport, seconds: f64, unmet: Option<String>) -> Self {
        Self {
            rate: step.rate,
            seconds,
            verdict: step.verdict.to_string(),
            p99_seconds: p99_seconds(step),
            usd_per_month: step.cost.usd_per_month(),
            unmet: unmet.unwrap_or_default(),
            bill_usd_per_month: step.bill.as_ref().map(|bill| bill.usd_per_month),
        }
    }

    /// The runs of the search that wrote to a directory; none if no search did.
    pub(super) fn read_all(directory: &Path) -> Result<Vec<Self>, String> {
        let file = directory.join(Self::FILE);
        if !super::ownership::is_ours(&file) {
            return Ok(Vec::new());
        }
        let rows = csv::Reader::from_path(&file).and_then(|reader| reader.into_deserialize().collect());
        rows.map_err(|error| format!("cannot read {}: {error}", file.display()))
    }

    /// Whether this run had that result.
    pub(super) fn is_of(&self, step: &StepReport) -> bool {
        (self.rate, self.p99_seconds) == (step.rate, p99_seconds(step))
            && (self.usd_per_month - step.cost.usd_per_month()).abs() < 1e-6
    }
}

impl Search {
    /// What a search with these runs found.
    pub(super) fn replay(attempts: &[Attempt]) -> Option<Found> {
        let first = attempts.first()?;
        let mut search = Self::new(first.rate, Rate::MAX);
        for attempt in attempts {
            search.record(
                Probe { rate: attempt.rate, is_long: attempt.seconds > first.seconds },
                attempt.unmet.is_empty(),
            );
        }
        search.found()
    }

    /// A search that begins at `first` and tries no rate above `max`.
    pub(crate) fn new(first: Rate, max: Rate) -> Self {
        Self { first: first.min(max), max, probes: Vec::new() }
    }

    /// Records the result of a probe.
    pub(crate) fn record(&mut self, probe: Probe, is_met: bool) {
        self.probes.push((probe, is_met));
    }

    fn probes_at(&self, rate: Rate) -> impl Iterator<Item = (bool, bool)> {
        self.probes
            .iter()
            .filter(move |(probe, _)| probe.rate == rate)
            .map(|&(probe, is_met)| (probe.is_long, is_met))
    }

    /// Whether a rate has failed. If it had long runs, the last one decides. Otherwise it takes two failed short runs, so
    /// that a single stall of the store doesn't end the search.
    fn is_missed(&self, rate: Rate) -> bool {
        let long = self.probes_at(rate).filter(|(is_long, _)| *is_long).last();
        match long {
            Some((_, is_met)) => !is_met,
            None => !self.probes_at(rate).any(|(_, is_met)| is_met) && self.probes_at(rate).count() > 1,
        }
    }

    fn rates(&self) -> impl Iterator<Item = Rate> {
        self.probes.iter().map(|(probe, _)| probe.rate)
    }

    /// The lowest rate that has failed.
    fn missed(&self) -> Option<Rate> {
        self.rates().filter(|&rate| self.is_missed(rate)).min()
    }

    /// The result so far; `None` if no rate has met the objective.
    pub(crate) fn found(&self) -> Option<Found> {
        let missed = self.missed();
        let is_met = |rate: &Rate| self.probes_at(*rate).any(|(_, is_met)| is_met);
        let rate =
            self.rates().filter(|rate| missed.is_none_or(|missed| *rate < missed)).filter(is_met).max()?;
        let is_confirmed = self.probes_at(rate).any(|probe| probe == (true, true));
        Some(Found { rate, is_confirmed, missed })
    }

    /// What to run next; `None` at the end of the search.
    pub(crate) fn next(&self) -> Option<Probe> {
        let short = |rate| Some(Probe { rate, is_long: false });
        let Some(&(last, is_met)) = self.probes.last() else { return short(self.first) };
        if !is_met && !last.is_long && self.probes_at(last.rate).count() == 1 {
            return Some(last);
        }
        let confirmations = self.probes.iter().filter(|(probe, _)| probe.is_long).count();
        let found = self.found();
        if last.is_long {
            // If a confirmation failed, the highest sustained rate is a little lower. Not below one that has passed, which
            // would then be the result without a confirmation.
            let lower = scaled(last.rate, 1.0 / PRECISION).max(found.map(|found| found.rate));
            let goes_on = !is_met && confirmations < MAX_CONFIRMATIONS;
            return lower.filter(|_| goes_on).map(|rate| Probe { rate, is_long: true });
        }
        match found {
            None => {
                let missed = self.missed()?;
                let lower = (missed.per_second() / 2.0).max(LOWEST);
                rounded(lower).filter(|&lower| lower < missed).and_then(short)
            }
            Some(Found { rate, missed: None, .. }) if rate < self.max => {
                short(scaled(rate, 2.0).map_or(self.max, |doubled| doubled.min(self.max)))
            }
            Some(Found { rate, missed: Some(missed), .. })
                if missed.per_second() / rate.per_second() > PRECISION =>
            {
                short(between(rate, missed)?)
            }
            Some(Found { rate, .. }) => Some(Probe { rate, is_long: true }),
        }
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
    if per_second < LOWEST {
        return None;
    }
    let unit = 10f64.powf(per_second.log10().floor() - 2.0);
    Rate::try_from((per_second / unit).round() * unit).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rate(per_second: f64) -> Rate {
        per_second.try_into().unwrap()
    }

    /// Searches a store that carries up to `capacity`, where `is_stalled` says which of the probes go wrong anyway.
    fn search(capacity: f64, max: f64, is_stalled: impl Fn(usize) -> bool) -> (Search, usize) {
        let mut search = Search::new(rate(1_000.0), rate(max));
        for number in 0..100 {
            let Some(probe) = search.next() else { return (search, number) };
            search.record(probe, probe.rate.per_second() <= capacity && !is_stalled(number));
        }
        panic!("it goes on for ever: {:?}", search.probes);
    }

    #[test]
    fn finds_the_capacity_within_five_percent() {
        for capacity in [1.5, 17.0, 999.0, 1_000.0, 1_001.0, 12_345.0, 250_000.0, 6_100_000.0] {
            let (search, probes) = search(capacity, 1e8, |_| false);
            let found = search.found().unwrap();
            let share = found.rate.per_second() / capacity;
            assert!((1.0 / 1.056..=1.0).contains(&share), "{capacity}: {found:?}");
            assert!(found.is_confirmed && found.missed.is_some() && probes < 30, "{capacity}: {probes}");
        }
    }

    #[test]
    fn one_stall_does_not_change_the_capacity() {
        let (plain, probes) = search(100_000.0, 1e8, |_| false);
        for stalled in 0..probes - 1 {
            let (search, _) = search(100_000.0, 1e8, |number| number == stalled);
            let share = search.found().unwrap().rate.per_second() / plain.found().unwrap().rate.per_second();
            assert!((0.95..=1.05).contains(&share), "probe {stalled}: {search:?}");
        }
    }

    #[test]
    fn stops_at_the_max_rate() {
        let (search, _) = search(1e9, 30_000.0, |_| false);
        assert_eq!(search.found(), Some(Found { rate: rate(30_000.0), is_confirmed: true, missed: None }));
    }

    #[test]
    fn stops_at_the_largest_representable_rate() {
        let (search, _) = search(1e9, 1e8, |_| false);
        assert_eq!(search.found(), Some(Found { rate: Rate::MAX, is_confirmed: true, missed: None }));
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
                let limit = if probe.is_long { 0.97 * capacity } else { capacity };
                search.record(probe, probe.rate.per_second() <= limit);
            }
            assert!(search.found().unwrap().is_confirmed, "{search:?}");
        }
    }

    /// What looks well for a short time may still be too much.
    #[test]
    fn a_failed_confirmation_lowers_the_result_and_leaves_it_unconfirmed() {
        let mut search = Search::new(rate(1_000.0), rate(1e8));
        while let Some(probe) = search.next() {
            search.record(probe, !probe.is_long && probe.rate.per_second() <= 10_000.0);
        }
        let found = search.found().unwrap();
        assert!(!found.is_confirmed && found.rate.per_second() < 9_000.0, "{found:?}");
        assert_eq!(search.probes.iter().filter(|(probe, _)| probe.is_long).count(), MAX_CONFIRMATIONS);
    }
}
