//! `--duration auto`: periodically checks whether the objective of a running rate is decided.

#[cfg(test)]
mod tests;

use std::time::Duration;

use crate::base::measure::{Sections, Trend};
use crate::base::units::Rate;
use crate::cost::FILES_FOR_A_BILL;
use crate::spec::assertion::Assertion;

/// The time of the first check, in seconds after the start.
const FIRST_CHECK_SECONDS: f64 = 10.0;
/// The checks are spaced exponentially by this factor, because each check is another chance to stop
/// wrongly.
const SPACING: f64 = 1.2;
/// The confidence level needed to stop early. It is higher than the level reported in the results,
/// because repeated checks raise the chance of a wrong decision.
const CONFIDENCE: f64 = 0.99;
/// A limit on the cost needs a run of this many seconds. The bill of a shorter run is often rough,
/// and a single outage can lower all of its thirds.
const SECONDS_FOR_A_BILL: f64 = 60.0;
/// A limit on the cost also needs this many commit intervals, since a bill of too few data files
/// is rough. The first and the last interval may have no file.
const INTERVALS_FOR_A_BILL: f64 = FILES_FOR_A_BILL + 2.0;

/// Decides when a rate has run for long enough.
pub(super) struct StoppingRule {
    objective: Vec<Assertion>,
    next_check_seconds: f64,
    /// How long the run must be to decide a limit on the cost.
    bill_seconds: f64,
}

impl StoppingRule {
    pub(super) fn new(objective: &[Assertion], rate: Rate, commit_interval: Duration) -> Self {
        let objective = objective
            .iter()
            .filter(|assertion| assertion.applies_to(rate))
            .cloned()
            .collect();
        let intervals_seconds = INTERVALS_FOR_A_BILL * commit_interval.as_secs_f64();
        Self {
            objective,
            next_check_seconds: FIRST_CHECK_SECONDS,
            bill_seconds: intervals_seconds.max(SECONDS_FOR_A_BILL),
        }
    }

    /// Lets no run end before this many seconds.
    pub(super) fn not_before(mut self, seconds: f64) -> Self {
        self.next_check_seconds = self.next_check_seconds.max(seconds);
        self
    }

    /// Whether the run may end, `seconds` after its start. Always false until the next check is
    /// due.
    pub(super) fn is_decided(
        &mut self,
        seconds: f64,
        sections: &Sections,
        trend: impl FnOnce() -> Trend,
    ) -> bool {
        if seconds < self.next_check_seconds {
            return false;
        }
        self.next_check_seconds = seconds * SPACING;

        let percentiles = self
            .objective
            .iter()
            .filter_map(Assertion::bounded_percentile)
            .chain([99.0]);
        let bounds = sections.bounds(percentiles, CONFIDENCE);

        let margin_seconds = 0.0;
        let mut is_any_missed = false;
        let mut is_any_undecided = self.limits_cost() && seconds < self.bill_seconds;
        for limit in self.percentile_limits() {
            match limit.is_surely_met(&bounds, margin_seconds) {
                Some(true) => {}
                Some(false) => is_any_missed = true,
                None => is_any_undecided = true,
            }
        }

        match trend() {
            Trend::Growing { .. } => true,
            Trend::Unknown => is_any_missed,
            // Without an objective, the run lasts until the p99's confidence interval has an upper
            // bound.
            Trend::Level if self.objective.is_empty() => {
                bounds.iter().any(|p99| p99.high_us.is_some())
            }
            Trend::Level => is_any_missed || !is_any_undecided,
        }
    }

    fn limits_cost(&self) -> bool {
        self.objective
            .iter()
            .any(|assertion| assertion.max_usd().is_some())
    }

    /// The assertions of the objective that limit a percentile of the latency.
    fn percentile_limits(&self) -> impl Iterator<Item = &Assertion> {
        self.objective
            .iter()
            .filter(|assertion| assertion.bounded_percentile().is_some())
    }
}
