//! Decides whether a run meets an assertion, and how surely.

use std::time::Duration;

use crate::base::amounts::latency;
use crate::base::measure::{Bounds, Percentiles};
use crate::base::units::Rate;
use crate::cost::{LatencyLimit, MonthlyCost};
use crate::judge::figure::SENT_NOT_CARRIED;
use crate::judge::run::Run;
use crate::results::cause::Cause;
use crate::results::result::{Outcome, StepReport};
use crate::spec::assertion::{Assertion, Condition, FigureLimit, Relation};
use crate::spec::figure::{Figure, Unit};

/// An assertion is about a figure that the bench doesn't measure.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotMeasured {
    #[error("'{rate}:{assertion}': {rate} is none of the rates")]
    Rate { assertion: String, rate: Rate },
    #[error(
        "'{assertion}': p{percentile} isn't measured; give --percentiles {chosen},{percentile}"
    )]
    Percentile {
        assertion: String,
        chosen: Percentiles,
        percentile: f64,
    },
}

impl FigureLimit {
    fn allows(self, value: f64) -> bool {
        match self.relation {
            Relation::Below => value < self.threshold,
            Relation::AtMost => value <= self.threshold,
            Relation::Above => value > self.threshold,
            Relation::AtLeast => value >= self.threshold,
            Relation::Equal => value == self.threshold,
        }
    }

    /// Whether the limit allows a value that is only known to lie between `low` and `high`. `None`
    /// if it allows one end and not the other.
    fn allows_range(self, low: f64, high: f64) -> Option<bool> {
        match (self.allows(low), self.allows(high)) {
            (true, true) => Some(true),
            (false, false) => Some(false),
            _ => None,
        }
    }

    /// A value of the figure as text, with enough digits to differ from the threshold.
    fn show(self, value: f64) -> String {
        self.figure.unit().show_beside(value, self.threshold)
    }

    /// Returns why the run `step` violates this limit, or `None` if it meets the limit.
    fn failure(self, step: &StepReport) -> Option<String> {
        let figure = self.figure;
        if let Some(gap) = figure.gap(step) {
            let consumer = &step.consumer;
            let has_all = consumer.received >= step.to_receive() + consumer.integrity.duplicated();
            if has_all && consumer.has_only_duplicates() {
                return Some("the figure includes duplicates".to_owned());
            }
            let gap = match step.verdict.outcome {
                Outcome::Collapsed => "a consumer never caught up",
                _ => gap,
            };
            return Some(format!(
                "{gap}, so the figure covers only a part of the messages"
            ));
        }
        if figure == Figure::Cost && step.verdict.outcome == Outcome::Degrading {
            return Some(
                "the run fell behind, and a store that falls behind seems cheaper".to_owned(),
            );
        }

        match figure.value(step) {
            Ok(_) if figure == Figure::Cost => self.cost_failure(step),
            Ok(value) => self.value_failure(step, value),
            Err(no_value) => Some(no_value.to_string()),
        }
    }

    /// Checks the monthly cost. If the cost varied during the run, the most expensive third
    /// of the run has to meet the limit too.
    fn cost_failure(self, step: &StepReport) -> Option<String> {
        let cost = MonthlyCost::of_run(step);
        let usd = cost.ranked_usd();
        let includes_polling = cost.polling_usd > 0.0;
        if !self.allows(usd) {
            let shown = self.show(usd);
            if step.fewer_commits.is_some() {
                let polling = if includes_polling {
                    " and with polling"
                } else {
                    ""
                };
                return Some(format!("with all commits{polling}, it would be {shown}"));
            }
            if includes_polling && !self.allows(cost.low_usd) {
                return Some(format!("it is at least {}", self.show(cost.low_usd)));
            }
            if includes_polling {
                return Some(format!("with polling, it is up to {shown}"));
            }
            return Some(format!("it is {shown}"));
        }

        if self.allows(cost.high_usd()) {
            return None;
        }
        let polling = if includes_polling {
            "with polling, "
        } else {
            ""
        };
        let shown = self.show(cost.high_usd());
        Some(format!(
            "{polling}the dearest third of the run would cost {shown}"
        ))
    }

    /// Checks any figure but the cost. A latency has to meet the limit even if the hosts' clocks
    /// are off by their whole uncertainty.
    fn value_failure(self, step: &StepReport, value: f64) -> Option<String> {
        let margin = match self.figure.unit() {
            Unit::Seconds => step.uncertainty_seconds().unwrap_or(0.0),
            _ => 0.0,
        };
        match self.allows_range(value - margin, value + margin) {
            Some(true) => None,
            Some(false) => Some(format!("it is {}", self.show(value))),
            None => Some(format!(
                "it is {} ± {}, so the hosts' clocks leave it open",
                self.show(value),
                latency(margin)
            )),
        }
    }
}

/// Why a rate isn't sustained; `None` if it is.
fn why_not_sustained(step: &StepReport) -> Option<String> {
    if step.verdict.outcome == Outcome::Sustained {
        return None;
    }
    let reason = step.causes.first().map(Cause::for_people);
    Some(reason.unwrap_or_else(|| "no reason is known".to_owned()))
}

impl Assertion {
    pub(crate) const SUSTAINED: Self = Self {
        rate: None,
        condition: Condition::Sustained,
    };

    pub(crate) fn applies_to(&self, rate: Rate) -> bool {
        self.applies_to_all_rates() || self.rate == Some(rate)
    }

    pub(crate) fn applies_to_all_rates(&self) -> bool {
        self.rate.is_none()
    }

    pub(crate) fn is_limit(&self) -> bool {
        self.condition != Condition::Sustained
    }

    pub(crate) fn is_about_cost(&self) -> bool {
        self.limit()
            .is_some_and(|limit| limit.figure == Figure::Cost)
    }

    fn limit(&self) -> Option<FigureLimit> {
        match self.condition {
            Condition::Limit(limit) => Some(limit),
            Condition::Sustained => None,
        }
    }

    fn upper_limit(&self) -> Option<FigureLimit> {
        self.limit()
            .filter(|limit| matches!(limit.relation, Relation::Below | Relation::AtMost))
    }

    /// Whether the assertion demands that a figure is worse than its limit, as `p99>1s` does.
    pub(crate) fn demands_worse(&self) -> bool {
        let Some(limit) = self.limit() else {
            return false;
        };
        match limit.relation {
            Relation::Below | Relation::AtMost => limit.figure.is_better_higher(),
            Relation::Above | Relation::AtLeast => !limit.figure.is_better_higher(),
            Relation::Equal => false,
        }
    }

    /// The highest latency that the assertion allows, in seconds.
    pub(crate) fn max_seconds(&self) -> Option<f64> {
        let limit = self.upper_limit()?;
        match limit.figure.unit() {
            Unit::Seconds => Some(limit.threshold),
            _ => None,
        }
    }

    /// The highest cost that the assertion allows, in dollars a month.
    pub(crate) fn max_usd(&self) -> Option<f64> {
        let limit = self.upper_limit()?;
        match limit.figure {
            Figure::Cost => Some(limit.threshold),
            _ => None,
        }
    }

    /// The percentile for which the assertion sets an upper limit.
    pub(crate) fn percentile(&self) -> Option<f64> {
        match self.upper_limit()?.figure {
            Figure::Percentile(percentile) => Some(percentile),
            _ => None,
        }
    }

    /// The percentile whose confidence interval decides the assertion.
    pub(crate) fn bounded_percentile(&self) -> Option<f64> {
        match self.limit()?.figure {
            Figure::Percentile(percentile) => Some(percentile),
            _ => None,
        }
    }

    /// Whether the assertion is met. `None` unless its percentile's confidence interval, widened by
    /// `margin` seconds, lies entirely on one side of the limit.
    pub(crate) fn is_surely_met(&self, bounds: &[Bounds], margin: f64) -> Option<bool> {
        let percentile = self.bounded_percentile()?;
        let bounds = bounds
            .iter()
            .find(|bounds| bounds.percentile == percentile)?;
        let low = bounds.low_us as f64 / 1e6;
        let high = bounds.high_us.map_or(f64::INFINITY, |us| us as f64 / 1e6);
        self.limit()?.allows_range(low - margin, high + margin)
    }

    /// Whether the run is too uncertain for the assertion. Figures without a confidence
    /// interval count as decided.
    pub(crate) fn is_undecided(&self, step: &StepReport) -> bool {
        if !self.applies_to(step.rate) {
            return false;
        }
        let Condition::Limit(limit) = self.condition else {
            return step.tentative;
        };

        match limit.figure {
            // A degrading run fails every cost assertion. If the "degrading" verdict is only
            // tentative, so is that failure.
            Figure::Cost => step.tentative && step.verdict.outcome == Outcome::Degrading,
            Figure::Percentile(percentile) if step.bounds(percentile).is_some() => {
                let margin = step.uncertainty_seconds().unwrap_or(0.0);
                self.is_surely_met(&step.confidence_intervals, margin)
                    .is_none()
            }
            _ => false,
        }
    }

    /// Whether the assertion limits the cost, and the measured cost is too rough to compare with
    /// the limit.
    pub(crate) fn is_near_rough_cost(&self, step: &StepReport) -> bool {
        self.applies_to(step.rate)
            && self
                .max_usd()
                .is_some_and(|usd| MonthlyCost::of_run(step).may_cross(usd))
    }

    /// Whether the assertion is on a percentile that has too few samples above it to be estimated.
    pub(crate) fn lacks_messages(&self, step: &StepReport) -> bool {
        if !self.applies_to(step.rate) {
            return false;
        }
        let Some(percentile) = self.bounded_percentile() else {
            return false;
        };
        step.consumer
            .percentiles
            .iter()
            .any(|chosen| chosen.percentile == percentile && !chosen.supported)
    }

    /// Refuses an assertion that no run with these rates and percentiles can meet.
    pub(crate) fn check(
        &self,
        rates: &[Rate],
        percentiles: &Percentiles,
    ) -> Result<(), NotMeasured> {
        if let Some(rate) = self.rate
            && !rates.contains(&rate)
        {
            return Err(NotMeasured::Rate {
                assertion: self.to_string(),
                rate,
            });
        }
        if let Some(percentile) = self.bounded_percentile()
            && !percentiles.iter().any(|chosen| chosen == percentile)
        {
            return Err(NotMeasured::Percentile {
                assertion: self.to_string(),
                chosen: percentiles.clone(),
                percentile,
            });
        }
        Ok(())
    }

    /// Whether the commit interval alone takes up about all of the latency that the assertion
    /// allows: a message that is sent right after a commit waits for a whole interval.
    pub(crate) fn is_below_commit_wait(&self, commit_interval: Duration) -> bool {
        let limit = self.latency_limit();
        limit.is_some_and(|limit| limit.rules_out(commit_interval.as_secs_f64()))
    }

    /// The assertion as the cost model takes it; `None` unless it is an upper limit on a latency.
    pub(crate) fn latency_limit(&self) -> Option<LatencyLimit> {
        let limit = self.upper_limit()?;
        let share_of_interval = match limit.figure {
            Figure::Percentile(percentile) => percentile / 100.0,
            Figure::Mean => 0.5,
            Figure::Max => 1.0,
            _ => return None,
        };
        Some(LatencyLimit {
            rate: self.rate,
            max_seconds: limit.threshold,
            share_of_interval,
        })
    }

    /// The measured value of the figure that this assertion limits from above.
    pub(crate) fn limited_value(&self, step: &StepReport) -> Option<f64> {
        self.upper_limit()?.figure.value(step).ok()
    }

    /// A pessimistic estimate of the asserted latency, in seconds: the upper confidence bound (or
    /// else the measured value), plus the clock uncertainty.
    pub(crate) fn highest_seconds(&self, step: &StepReport) -> Option<f64> {
        let measured = self.limited_value(step)?;
        let high_us = self
            .percentile()
            .and_then(|percentile| step.bounds(percentile)?.high_us);
        let seconds = measured.max(high_us.unwrap_or(0) as f64 / 1e6);
        Some(seconds + step.uncertainty_seconds().unwrap_or(0.0))
    }

    /// Why a rate doesn't meet the assertion; `None` if it does, or if the assertion is for another
    /// rate.
    pub(crate) fn failure(&self, step: &StepReport) -> Option<String> {
        if !self.applies_to(step.rate) {
            return None;
        }
        match self.condition {
            Condition::Sustained => why_not_sustained(step),
            Condition::Limit(limit) => limit.failure(step),
        }
    }

    /// Whether the hosts' clocks leave a limit on a latency open, rather than the run's length.
    pub(crate) fn is_left_open_by_clocks(&self, step: &StepReport) -> bool {
        let (Some(margin), Some(limit)) = (step.uncertainty_seconds(), self.limit()) else {
            return false;
        };
        let Ok(value) = limit.figure.value(step) else {
            return false;
        };
        if limit.figure.unit() != Unit::Seconds || step.verdict.outcome != Outcome::Sustained {
            return false;
        }
        if limit.allows_range(value - margin, value + margin).is_some() {
            return false;
        }
        if self
            .is_surely_met(&step.confidence_intervals, 0.0)
            .is_some()
        {
            return true;
        }

        // Both may leave the limit open, so the larger uncertainty counts.
        let bounds = self
            .bounded_percentile()
            .and_then(|percentile| step.bounds(percentile));
        let noise = bounds.map_or(0.0, |bounds| value - bounds.low_us as f64 / 1e6);
        margin >= noise
    }

    /// Whether this is an upper limit on a latency, which a sustained rate might meet if the hosts'
    /// clocks were known exactly.
    pub(crate) fn may_pass_with_exact_clocks(&self, step: &StepReport) -> bool {
        let Some(margin) = step.uncertainty_seconds() else {
            return false;
        };
        let Some(limit) = self.upper_limit() else {
            return false;
        };
        if limit.figure.unit() != Unit::Seconds || step.verdict.outcome != Outcome::Sustained {
            return false;
        }
        limit
            .figure
            .value(step)
            .is_ok_and(|seconds| seconds - margin < limit.threshold)
    }
}

/// The objective as part of a sentence, without the assertions for single rates.
pub(crate) fn objective_in_words(objective: &[Assertion]) -> String {
    let limits: Vec<_> = objective
        .iter()
        .filter(|assertion| assertion.rate.is_none() && assertion.is_limit())
        .map(|assertion| format!("{assertion:#}"))
        .collect();
    if limits.is_empty() {
        "sustained".to_owned()
    } else {
        format!("sustained with {}", limits.join(" and "))
    }
}

/// Returns a warning if a run isn't sustained, but still passes an objective that checks `achieved`
/// (the send rate). The warning is worded to follow the run's name.
pub(crate) fn misleading_pass(objective: &[Assertion], run: &Run) -> Option<String> {
    let checks: Vec<_> = run.assessment.checks_of(objective).collect();
    let limits_achieved = checks
        .iter()
        .filter_map(|check| check.condition.limit())
        .any(|limit| limit.figure == Figure::Achieved);
    let fails = checks.iter().any(|check| check.fails());
    if !limits_achieved || fails || run.outcome() == Outcome::Sustained {
        return None;
    }
    Some(format!(
        "passes although it is {}: {SENT_NOT_CARRIED}; add --assert sustained",
        run.verdict_in_words()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::measure::Latencies;
    use crate::fixtures::nothing_measured;

    fn step(latency_us: i64, count: u64) -> StepReport {
        let mut latencies = Latencies::default();
        latencies.record(latency_us, count);
        let mut step = nothing_measured();
        step.consumer.percentiles = Percentiles::default().of(&latencies);
        step.consumer.latency = latencies.summary();
        step.verdict.outcome = Outcome::Sustained;
        step.unsent = 0;
        step
    }

    #[track_caller]
    fn failures(assertion: &str, step: &StepReport) -> Vec<String> {
        crate::fixtures::judged(step, &[assertion]).failures()
    }

    #[test]
    fn checks_figures_against_limits() {
        let step = step(250_000, 5_000);

        for met in [
            "p99<1s",
            "P99 < 1s",
            "Sustained",
            "p99<=250ms",
            "max < 0.3s",
            "lost=0",
            "p50>=100ms",
            "unsent<1",
            "7777:p99<1ms",
        ] {
            let failed = failures(met, &step);
            assert!(failed.is_empty(), "{met}: {failed:?}");
        }

        assert_eq!(
            failures("p99<250ms", &step),
            [format!(
                "rate {}: p99 < 250 ms is missed: it is 250 ms",
                step.rate
            )]
        );
        assert_eq!(failures(&format!("{}:mean<1ms", step.rate), &step).len(), 1);
    }

    #[test]
    fn undecided_is_not_reported_as_missed() {
        let step = crate::fixtures::with_p99(200, 250, Some(300));
        assert!(failures("p99<220ms", &step)[0].contains("is undecided: it is 250 ms"));
        assert!(failures("p99<190ms", &step)[0].contains("is missed: it is 250 ms"));
    }

    #[test]
    fn a_miss_shows_only_the_digits_needed() {
        assert!(
            failures("mean<1s", &step(1_467_391, 10))[0]
                .ends_with("mean < 1 s is missed: it is 1.47 s")
        );
        assert!(failures("mean<250ms", &step(250_300, 10))[0].contains("it is 250."));
    }

    #[test]
    fn a_limit_within_the_clock_uncertainty_is_undecided() {
        let fleet = crate::results::fleet::FleetReport {
            hosts: Vec::new(),
            requests: Default::default(),
            uncertainty_us: 10_000,
        };
        let step = StepReport {
            fleet: Some(fleet),
            ..step(250_000, 5_000)
        };

        assert!(failures("p99<261ms", &step).is_empty());
        for (limit, open) in [
            ("p99<259ms", true),
            ("p99<241ms", true),
            ("p99<239ms", false),
        ] {
            let failed = failures(limit, &step);
            assert_eq!(failed[0].contains("leave it open"), open, "{limit}");
            assert_eq!(failed[0].contains("is undecided"), open, "{limit}");
        }
    }

    #[test]
    fn an_unmeasured_figure_fails() {
        let nothing = step(1_000, 0);
        assert!(failures("p99<1s", &nothing)[0].contains("nothing was measured"));
        let few = step(1_000, 999);
        assert!(failures("p99<1s", &few)[0].contains("fewer than ten"));
        assert!(failures("p95<1s", &few).is_empty());
        assert!(failures("sustained", &few).is_empty());
        let mut collapsed = step(1_000, 5_000);
        collapsed.verdict.outcome = Outcome::Collapsed;
        collapsed.verdict.reasons = vec!["the consumer never caught up".to_owned()];
        for assertion in ["p99<1s", "lost=0", "cost<1000", "sustained"] {
            assert!(
                failures(assertion, &collapsed)[0].contains("never caught up"),
                "{assertion}"
            );
        }
    }

    #[test]
    fn assertions_round_trip_through_text() {
        for text in [
            "p99<1s",
            "mean <= 12.5ms",
            "cost<50",
            "achieved>=20k",
            "lost=0",
            "sustained",
            "10k:max<20s",
        ] {
            let assertion: Assertion = text.parse().unwrap();
            assert_eq!(assertion.to_text().parse(), Ok(assertion), "{text}");
        }
    }

    #[test]
    fn a_commit_interval_leaves_no_room_for_a_shorter_latency() {
        let is_within = |text: &str| {
            text.parse::<Assertion>()
                .unwrap()
                .is_below_commit_wait(Duration::from_secs(1))
        };
        assert!(
            ["p99<1s", "p50<500ms", "max<=1s", "mean<0.5s"]
                .into_iter()
                .all(is_within)
        );
        assert!(
            !["p99<1.2s", "p50<700ms", "cost<1", "lost=0", "p99>1ms"]
                .into_iter()
                .any(is_within)
        );
    }

    #[test]
    fn invalid_assertions_are_refused() {
        for (text, why) in [
            ("p99", "such as"),
            ("p99<", "number"),
            ("p99<100", "100ms or 100s"),
            ("p0<1s", "no figure"),
            ("p100<1s", "no figure"),
            ("latency<1s", "no figure"),
            ("p99=1s", "use < or >"),
            ("lost<x", "no count"),
            ("cost<nan", "no number"),
            ("x:p99<1s", "number of messages"),
        ] {
            let error = text.parse::<Assertion>().unwrap_err();
            assert!(error.contains(why), "{text}: {error}");
        }
    }

    #[test]
    fn an_assertion_needs_a_rate_and_a_percentile_that_are_measured() {
        let rates = ["1000".parse().unwrap()];
        let check = |text: &str| {
            text.parse::<Assertion>()
                .unwrap()
                .check(&rates, &Percentiles::default())
                .map_err(|error| error.to_string())
        };

        assert_eq!(check("1000:p95<1s"), Ok(()));

        let error = check("2000:p99<1s").unwrap_err();
        assert!(error.contains("none of the rates"), "{error}");

        let error = check("p99.9<1s").unwrap_err();
        assert!(
            error.contains("--percentiles 50,75,85,95,99,99.9"),
            "{error}"
        );
    }

    #[test]
    fn achieved_passes_with_a_warning_where_the_store_fell_behind() {
        let mut step = step(1_000, 5_000);
        let warning = |step: &StepReport, objective: &[&str]| {
            let run = crate::fixtures::judged(step, objective);
            misleading_pass(&run.objective, &run)
        };
        step.producer.achieved_rate = Some(1_000.0);
        assert_eq!(warning(&step, &["achieved>990"]), None);

        step.verdict.outcome = Outcome::Degrading;
        assert_eq!(warning(&step, &["achieved>990", "sustained"]), None);
        let warning = warning(&step, &["achieved>990"]).unwrap();
        assert!(warning.contains("counts what was sent"), "{warning}");
    }
}
