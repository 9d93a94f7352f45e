//! Assertions about the figures of a rate: `p99<1s`, `lost=0`, and for a single rate
//! `10k:p99<250ms`.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use super::doubt::{cost_may_cross, uneven_excess_usd};
use super::figure::{Figure, SENT_NOT_CARRIED, Unit, latency};
use crate::measure::{Bounds, Percentiles};
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;

/// A condition for all rates, or for a single rate.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Assertion {
    rate: Option<Rate>,
    wanted: Condition,
}

#[derive(Clone, Debug, PartialEq)]
enum Condition {
    /// `sustained`, the verdict.
    Sustained,
    /// A limit of a figure.
    Limit {
        figure: Figure,
        relation: Relation,
        limit: f64,
    },
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Relation {
    Below,
    AtMost,
    Above,
    AtLeast,
    Equal,
}

impl Relation {
    fn holds(self, value: f64, limit: f64) -> bool {
        match self {
            Self::Below => value < limit,
            Self::AtMost => value <= limit,
            Self::Above => value > limit,
            Self::AtLeast => value >= limit,
            Self::Equal => value == limit,
        }
    }
}

/// Longer signs come first, so that `<=` isn't parsed as `<`.
const RELATIONS: [(&str, Relation); 5] = [
    ("<=", Relation::AtMost),
    (">=", Relation::AtLeast),
    ("<", Relation::Below),
    (">", Relation::Above),
    ("=", Relation::Equal),
];

impl FromStr for Assertion {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (rate, rest) = match text.split_once(':') {
            Some((rate, rest)) => (Some(rate.trim().parse::<Rate>()?), rest),
            None => (None, text),
        };
        if rest.trim().eq_ignore_ascii_case("sustained") {
            return Ok(Self {
                rate,
                wanted: Condition::Sustained,
            });
        }
        let split = RELATIONS
            .iter()
            .find_map(|(sign, relation)| Some((rest.split_once(sign)?, *relation)));
        let Some(((figure, limit), relation)) = split else {
            return Err("must be a figure, a relation and a limit, such as p99<1s, lost=0 or 10k:p99<250ms; or sustained"
                .to_owned());
        };
        let figure = figure.trim().parse::<Figure>()?;
        if relation == Relation::Equal && figure.unit() != Unit::Messages {
            return Err(format!("{figure} is never exactly a value; use < or >"));
        }
        let limit = figure.unit().parse(limit.trim())?;
        Ok(Self {
            rate,
            wanted: Condition::Limit {
                figure,
                relation,
                limit,
            },
        })
    }
}

/// Formats the assertion as results store it or, with `{:#}`, as people write it.
impl fmt::Display for Assertion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Condition::Limit {
            figure,
            relation,
            limit,
        } = &self.wanted
        else {
            return f.write_str("sustained");
        };
        let sign = RELATIONS
            .iter()
            .find(|(_, other)| other == relation)
            .map_or("", |(sign, _)| sign);
        let limit = if f.alternate() {
            figure.unit().show_limit(*limit)
        } else {
            figure.unit().show(*limit)
        };
        write!(f, "{figure} {sign} {limit}")
    }
}

/// Parses an assertion that applies to all rates.
///
/// # Errors
/// When the text is no assertion, or is one for a single rate.
pub(crate) fn parse_objective(text: &str) -> Result<Assertion, String> {
    let assertion: Assertion = text.parse()?;
    match assertion.rate {
        Some(rate) => Err(format!("leave the rate out: `{rate}:` is for --assert")),
        None => Ok(assertion),
    }
}

impl Assertion {
    pub(crate) const SUSTAINED: Self = Self {
        rate: None,
        wanted: Condition::Sustained,
    };

    /// Whether the assertion applies to this rate or, with `None`, to all rates.
    pub(crate) fn applies_to(&self, rate: Option<Rate>) -> bool {
        self.rate.is_none() || self.rate == rate
    }

    pub(super) fn is_limit(&self) -> bool {
        self.wanted != Condition::Sustained
    }

    fn upper_limit(&self) -> Option<(Figure, f64)> {
        match self.wanted {
            Condition::Limit {
                figure,
                relation: Relation::Below | Relation::AtMost,
                limit,
            } => Some((figure, limit)),
            _ => None,
        }
    }

    /// The highest latency that the assertion allows, in seconds.
    pub(crate) fn max_seconds(&self) -> Option<f64> {
        self.upper_limit()
            .and_then(|(figure, limit)| (figure.unit() == Unit::Seconds).then_some(limit))
    }

    /// The highest cost that the assertion allows, in dollars a month.
    pub(crate) fn max_usd(&self) -> Option<f64> {
        self.upper_limit()
            .and_then(|(figure, limit)| (figure == Figure::Cost).then_some(limit))
    }

    /// The percentile for which the assertion sets an upper limit.
    pub(crate) fn percentile(&self) -> Option<f64> {
        let (Figure::Percentile(percentile), _) = self.upper_limit()? else {
            return None;
        };
        Some(percentile)
    }

    /// The percentile whose confidence interval decides the assertion.
    pub(crate) fn bounded_percentile(&self) -> Option<f64> {
        let Condition::Limit {
            figure: Figure::Percentile(percentile),
            ..
        } = self.wanted
        else {
            return None;
        };
        Some(percentile)
    }

    /// Whether the assertion is met. `None` unless its percentile's confidence interval, widened by
    /// `margin` seconds, lies entirely on one side of the limit.
    pub(crate) fn is_surely_met(&self, bounds: &[Bounds], margin: f64) -> Option<bool> {
        let Condition::Limit {
            relation, limit, ..
        } = self.wanted
        else {
            return None;
        };
        let bounds = bounds
            .iter()
            .find(|bounds| Some(bounds.percentile) == self.bounded_percentile())?;
        let high = bounds.high_us.map_or(f64::INFINITY, |us| us as f64 / 1e6);
        let [low, high] = [bounds.low_us as f64 / 1e6 - margin, high + margin]
            .map(|end| relation.holds(end, limit));
        (low == high).then_some(low)
    }

    /// Whether a longer run might judge the assertion differently. Figures without a confidence
    /// interval count as decided.
    pub(super) fn is_undecided(&self, step: &StepReport) -> bool {
        let margin = step.uncertainty_seconds().unwrap_or(0.0);
        let has_bounds = self
            .bounded_percentile()
            .and_then(|percentile| step.bounds(percentile))
            .is_some();
        self.applies_to(Some(step.rate))
            && match self.wanted {
                Condition::Sustained => step.tentative,
                Condition::Limit {
                    figure: Figure::Cost,
                    ..
                } => step.tentative && step.verdict.outcome == Outcome::Degrading,
                Condition::Limit { .. } => {
                    has_bounds
                        && self
                            .is_surely_met(&step.confidence_intervals, margin)
                            .is_none()
                }
            }
    }

    /// Whether the assertion limits the cost, and the measured cost is too rough to compare with
    /// the limit.
    pub(super) fn is_near_rough_cost(&self, step: &StepReport) -> bool {
        self.applies_to(Some(step.rate))
            && self.max_usd().is_some_and(|usd| cost_may_cross(step, usd))
    }

    /// The assertion's [failure](Self::failure) as a clause, which calls it "missed" or "undecided"
    /// as the answer does.
    fn failure_in_words(&self, step: &StepReport) -> Option<String> {
        let is_open =
            self.is_undecided(step) || self.lacks_messages(step) || self.is_near_rough_cost(step);
        let word = if is_open { "undecided" } else { "missed" };
        Some(format!("{self:#} is {word}: {}", self.failure(step)?))
    }

    /// Whether the assertion limits a percentile that has too few messages beyond it.
    pub(super) fn lacks_messages(&self, step: &StepReport) -> bool {
        let mut chosen = step.consumer.percentiles.iter();
        self.applies_to(Some(step.rate))
            && chosen.any(|one| Some(one.percentile) == self.bounded_percentile() && !one.supported)
    }

    /// Refuses an assertion that no run with these rates and percentiles can meet.
    ///
    /// # Errors
    /// What is missing, on one line.
    pub(crate) fn check(&self, rates: &[Rate], percentiles: &Percentiles) -> Result<(), String> {
        if let Some(rate) = self.rate.filter(|rate| !rates.contains(rate)) {
            return Err(format!("'{rate}:{self}': {rate} is none of the rates"));
        }
        let Condition::Limit {
            figure: Figure::Percentile(percentile),
            ..
        } = self.wanted
        else {
            return Ok(());
        };
        if !percentiles.iter().any(|chosen| chosen == percentile) {
            return Err(format!(
                "'{self}': choose it with --percentiles {percentiles},{percentile}"
            ));
        }
        Ok(())
    }

    /// The assertion as text that can be parsed again.
    pub(crate) fn to_text(&self) -> String {
        self.rate
            .map_or_else(|| self.to_string(), |rate| format!("{rate}:{self}"))
    }

    /// Whether the commit interval alone takes up about all of the latency that the assertion
    /// allows: a message that is sent right after a commit waits for a whole interval.
    pub(crate) fn is_below_commit_wait(&self, commit_interval: Duration) -> bool {
        // Leaves room for the time that the store takes.
        const ROOM: f64 = 1.1;
        let wait = self
            .share_of_interval()
            .map(|share| share * commit_interval.as_secs_f64() * ROOM);
        self.max_seconds()
            .zip(wait)
            .is_some_and(|(limit, wait)| limit < wait)
    }

    /// The share of a commit interval that the limited figure includes, such as half for the mean.
    pub(super) fn share_of_interval(&self) -> Option<f64> {
        match self.upper_limit()?.0 {
            Figure::Percentile(percentile) => Some(percentile / 100.0),
            Figure::Mean => Some(0.5),
            Figure::Max => Some(1.0),
            _ => None,
        }
    }

    /// The limited latency in seconds, at the upper end of its confidence interval if that end is
    /// known.
    pub(super) fn highest_seconds(&self, step: &StepReport) -> Option<f64> {
        let high_us = self
            .percentile()
            .and_then(|percentile| step.bounds(percentile)?.high_us);
        let seconds = self
            .upper_limit()?
            .0
            .value(step)
            .ok()?
            .max(high_us.unwrap_or(0) as f64 / 1e6);
        Some(seconds + step.uncertainty_seconds().unwrap_or(0.0))
    }

    /// Why a rate doesn't meet the assertion; `None` if it does, or if the assertion is for another
    /// rate.
    pub(super) fn failure(&self, step: &StepReport) -> Option<String> {
        if !self.applies_to(Some(step.rate)) {
            return None;
        }
        let Condition::Limit {
            figure,
            relation,
            limit,
        } = self.wanted
        else {
            let verdict = &step.verdict;
            let why = verdict
                .reasons
                .first()
                .map_or_else(String::new, |reason| format!(": {reason}"));
            return (verdict.outcome != Outcome::Sustained)
                .then(|| format!("it is {verdict}{why}"));
        };
        if let Some(gap) = figure.gap(step) {
            return Some(format!(
                "{gap}, so the figure covers only a part of the messages"
            ));
        }
        if figure == Figure::Cost && step.verdict.outcome == Outcome::Degrading {
            return Some(
                "the rate isn't sustained, and a store that falls behind seems cheaper".to_owned(),
            );
        }
        let value = match figure.value(step) {
            Ok(value) => value,
            Err(why) => return Some(why),
        };
        let unit = figure.unit();
        if figure == Figure::Cost && relation.holds(value, limit) {
            let highest = value + uneven_excess_usd(step);
            let shown = unit.show_beside(highest, limit);
            let polling = if step.polling_usd() > 0.0 {
                "with polling, "
            } else {
                ""
            };
            return (!relation.holds(highest, limit))
                .then(|| format!("{polling}the dearest third of the run would cost {shown}"));
        }
        let margin = step
            .uncertainty_seconds()
            .filter(|_| unit == Unit::Seconds)
            .unwrap_or(0.0);
        match [value - margin, value + margin].map(|value| relation.holds(value, limit)) {
            [true, true] => None,
            [false, false] if figure == Figure::Cost && step.polling_usd() > 0.0 => Some(format!(
                "with polling, it is up to {}",
                unit.show_beside(value, limit)
            )),
            [false, false] => Some(format!("it is {}", unit.show_beside(value, limit))),
            _ => Some(format!(
                "it is {} ± {}, so the hosts' clocks leave it open",
                unit.show_beside(value, limit),
                latency(margin)
            )),
        }
    }
}

/// The objective as part of a sentence, without the assertions for single rates.
pub(crate) fn in_words(objective: &[Assertion]) -> String {
    let of_all = objective
        .iter()
        .filter(|one| one.rate.is_none() && one.wanted != Condition::Sustained);
    let limits: Vec<_> = of_all.map(|one| format!("{one:#}")).collect();
    if limits.is_empty() {
        "sustained".to_owned()
    } else {
        format!("sustained with {}", limits.join(" and "))
    }
}

/// Whether a rate that fails the objective might meet it, if the hosts' clocks were known exactly.
pub(super) fn is_open(objective: &[Assertion], step: &StepReport) -> bool {
    let Some(margin) = step.uncertainty_seconds() else {
        return false;
    };
    let is_near = |one: &Assertion| {
        one.upper_limit().is_some_and(|(figure, limit)| {
            figure.unit() == Unit::Seconds
                && figure.value(step).is_ok_and(|value| value - margin < limit)
        })
    };
    step.verdict.outcome == Outcome::Sustained
        && objective
            .iter()
            .all(|one| one.failure(step).is_none() || is_near(one))
}

/// Why a rate isn't sustained, or doesn't meet the objective; `None` if neither is the case.
pub(crate) fn unmet(objective: &[Assertion], step: &StepReport) -> Option<String> {
    Assertion::SUSTAINED
        .failure(step)
        .or_else(|| objective.iter().find_map(|one| one.failure_in_words(step)))
}

/// The assertions that these rates don't meet, one line for each.
pub(crate) fn failed(assertions: &[Assertion], steps: &[StepReport]) -> Vec<String> {
    let of_step = |step: &StepReport| {
        let failures = assertions
            .iter()
            .filter_map(|assertion| assertion.failure_in_words(step));
        failures
            .map(|failure| format!("rate {}: {failure}", step.rate))
            .collect::<Vec<_>>()
    };
    steps.iter().flat_map(of_step).collect()
}

/// A warning if a rate passes a limit of `achieved`, and the whole objective, although it isn't
/// sustained.
pub(crate) fn misleading_pass(objective: &[Assertion], step: &StepReport) -> Option<String> {
    let limits_achieved = |one: &Assertion| {
        one.applies_to(Some(step.rate))
            && matches!(
                one.wanted,
                Condition::Limit {
                    figure: Figure::Achieved,
                    ..
                }
            )
    };
    let passes = objective.iter().all(|one| one.failure(step).is_none());
    (passes && step.verdict.outcome != Outcome::Sustained && objective.iter().any(limits_achieved))
        .then(|| {
            format!(
                "rate {} passes although it is {}: {SENT_NOT_CARRIED}; add --assert sustained",
                step.rate, step.verdict
            )
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::fixtures::nothing_measured;
    use crate::measure::Latencies;

    fn step(latency_us: i64, count: u64) -> StepReport {
        let mut latencies = Latencies::default();
        latencies.record(latency_us, count);
        let mut step = nothing_measured();
        step.consumer.percentiles = Percentiles::default().of(&latencies);
        step.consumer.latency = latencies.summary();
        (step.verdict.outcome, step.unsent) = (Outcome::Sustained, 0);
        step
    }

    #[track_caller]
    fn failures(assertion: &str, step: &StepReport) -> Vec<String> {
        failed(&[assertion.parse().unwrap()], std::slice::from_ref(step))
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
            assert!(
                failures(met, &step).is_empty(),
                "{met}: {:?}",
                failures(met, &step)
            );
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
        let step = crate::analysis::fixtures::with_p99(200, 250, Some(300));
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
        let fleet = crate::model::fleet::FleetReport {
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
            assert_eq!(
                failures(limit, &step)[0].contains("leave it open"),
                open,
                "{limit}"
            );
            assert_eq!(is_open(&[limit.parse().unwrap()], &step), open, "{limit}");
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
        for assertion in ["p99<1s", "lost=0", "cost<1000", "sustained"] {
            assert!(
                failures(assertion, &collapsed)[0].contains("collapsed"),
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
        let rates = ["1000".parse().unwrap()];
        let check = |text: &str| {
            text.parse::<Assertion>()
                .unwrap()
                .check(&rates, &Percentiles::default())
        };
        assert_eq!(check("1000:p95<1s"), Ok(()));
        assert!(
            check("2000:p99<1s")
                .unwrap_err()
                .contains("none of the rates")
        );
        assert!(
            check("p99.9<1s")
                .unwrap_err()
                .contains("--percentiles 50,75,85,95,99,99.9")
        );
    }

    #[test]
    fn achieved_passes_with_a_warning_where_the_store_fell_behind() {
        let (mut step, objective) = (
            step(1_000, 5_000),
            ["achieved>990".parse().unwrap(), Assertion::SUSTAINED],
        );
        step.producer.achieved_rate = Some(1_000.0);
        assert_eq!(misleading_pass(&objective[..1], &step), None);
        step.verdict.outcome = Outcome::Degrading;
        assert!(
            misleading_pass(&objective[..1], &step)
                .unwrap()
                .contains("counts what was sent")
        );
        assert_eq!(misleading_pass(&objective, &step), None);
    }
}
