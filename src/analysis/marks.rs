//! Decides how reliable a step's figures are, and describes their uncertainty.

use std::fmt;
use std::ops::RangeInclusive;

use super::figure::{Figure, Unit, dollars, latency};
use super::{Decision, RunContext, Traffic, decision};
use crate::measure::Bounds;
use crate::model::config::MAX_UNTIL_DECIDED;
use crate::model::result::{Outcome, StepReport};

/// The number of data files that each producer must write for a reliable bill. With fewer files,
/// the few requests at a run's start or end change the bill by a tenth or more.
const FILES_FOR_A_BILL: u64 = 10;
/// Replaces `FILES_FOR_A_BILL` if the producers often compete for a version. Each conflict costs
/// requests, and the number of conflicts takes longer to average out.
const FILES_FOR_A_CONTENDED_BILL: u64 = 40;

/// The relative tolerance within which a run counts as steady. It applies to the bill of each third
/// of the run against the overall bill, and to the achieved rate against the target rate.
const STEADY_TOLERANCE: f64 = 0.08;
/// The dearest third of a steady run costs at most this many times as much as the cheapest. After a
/// change of the store, the overall bill lies between the two, and can be near enough to both.
const MAX_RATIO_OF_THIRDS: f64 = 1.1;

/// Whether the run was too short or too uneven for a reliable bill.
pub(super) fn has_rough_cost(step: &StepReport) -> bool {
    pays_for_requests(step) && has_rough_traffic(step)
}

/// Whether a run was too short or too uneven to predict a long one, whatever its requests cost.
pub(super) fn has_rough_traffic(step: &StepReport) -> bool {
    is_short(step) || is_uneven(step)
}

fn pays_for_requests(step: &StepReport) -> bool {
    step.verdict.outcome == Outcome::Sustained && step.cost.requests_usd_per_month > 0.0
}

fn is_too_short_for_a_bill(step: &StepReport) -> bool {
    pays_for_requests(step) && is_short(step)
}

fn has_uneven_cost(step: &StepReport) -> bool {
    pays_for_requests(step) && is_uneven(step)
}

/// Whether a run wrote too few files for a reliable bill, or never reached a steady state.
fn is_short(step: &StepReport) -> bool {
    let is_contended = step.producer.conflicts > step.producer.commits / 4;
    let needed_files = if is_contended {
        FILES_FOR_A_CONTENDED_BILL
    } else {
        FILES_FOR_A_BILL
    };
    let has_few_files = step.producer.files < needed_files * step.producers.len() as u64;
    // Older results, which have no `bill`, record no steady state however long they ran.
    let lacks_steady_state = step.bill.is_some() && !step.has_steady_state();
    has_few_files || lacks_steady_state
}

/// Whether the cost varied during the run, or the run deviated from its target rate. Typical causes
/// are a stall, a change in the store's speed, and random arrivals.
fn is_uneven(step: &StepReport) -> bool {
    let is_off = |value: f64, expected: f64| (value / expected - 1.0).abs() > STEADY_TOLERANCE;
    let has_uneven_third = step
        .thirds_usd_per_month
        .is_some_and(|thirds| thirds.iter().any(|&usd| is_off(usd, step.total_usd())));
    let do_thirds_differ = range_of_thirds(step)
        .is_some_and(|range| range.highest > MAX_RATIO_OF_THIRDS * range.lowest);
    // With random arrivals, a run that ends early can deviate from its target rate.
    let misses_rate = step
        .producer
        .achieved_rate
        .is_some_and(|achieved| is_off(achieved, step.rate.per_second()));
    has_uneven_third || do_thirds_differ || misses_rate
}

/// A range of monthly bills, in dollars.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct BillRange {
    pub(super) lowest: f64,
    pub(super) highest: f64,
}

/// Returns the range of the monthly bills that were extrapolated from each third of the run.
/// Returns `None` if the cost was steady, or if the run was too short for a reliable bill.
pub(super) fn uneven_bills(step: &StepReport) -> Option<BillRange> {
    if !has_uneven_cost(step) || is_too_short_for_a_bill(step) {
        return None;
    }
    range_of_thirds(step)
}

fn range_of_thirds(step: &StepReport) -> Option<BillRange> {
    let mut thirds = step.thirds_usd_per_month?;
    thirds.sort_by(f64::total_cmp);
    let [lowest, _, highest] = thirds;
    Some(BillRange { lowest, highest })
}

/// The dollars a month by which the most expensive third of an uneven run exceeds the overall bill;
/// 0 for a steady run. Cost limits are checked against the most expensive third, because a stalled
/// store gets fewer requests and so seems cheaper.
pub(super) fn uneven_excess_usd(step: &StepReport) -> f64 {
    match step.thirds_usd_per_month {
        Some(thirds) if has_uneven_cost(step) => {
            let highest = thirds.into_iter().fold(step.total_usd(), f64::max);
            highest - step.total_usd()
        }
        _ => 0.0,
    }
}

/// Whether the threshold `usd` lies within the uncertainty of the measured bill. An unreliable bill
/// may be off by a factor of two, because of the requests at the run's start and end. Any bill may
/// also lack the cost of polling.
pub(super) fn cost_may_cross(step: &StepReport, usd: f64) -> bool {
    let measured = step.total_usd();
    let highest = (2.0 * measured).max(measured + uneven_excess_usd(step));
    let is_near = (measured / 2.0..=highest + step.polling_usd()).contains(&usd);
    (has_rough_cost(step) && is_near) || step.polling_may_cross(usd)
}

/// Returns the prefix `~` if the bill is unreliable, and otherwise an empty string.
pub(crate) fn cost_mark(step: &StepReport) -> &'static str {
    if has_rough_cost(step) { "~" } else { "" }
}

/// Whether too few messages lie beyond a percentile to rely on it.
fn has_too_few_messages(step: &StepReport, percentile: f64) -> bool {
    let Some(latency) = &step.consumer.latency else {
        return false;
    };
    latency
        .unsupported_percentiles
        .iter()
        .any(|&unsupported| f64::from(unsupported) == percentile)
}

/// Returns the prefix `~` if a latency percentile is unreliable: its confidence interval has no
/// upper bound, too few messages lie beyond it, or an interruption has cut off the slowest
/// messages.
pub(crate) fn latency_mark(step: &StepReport, percentile: f64) -> &'static str {
    let is_unbounded = step
        .bounds(percentile)
        .is_some_and(|bounds| bounds.high_us.is_none());
    let is_cut_off = step.producer.interrupted && step.consumer.received < step.to_receive();
    if is_unbounded || has_too_few_messages(step, percentile) || is_cut_off {
        "~"
    } else {
        ""
    }
}

/// Formats a percentile of the latency, given in seconds, with a leading `~` if it is in doubt.
pub(crate) fn marked_latency(step: &StepReport, percentile: f64, seconds: f64) -> String {
    format!("{}{}", latency_mark(step, percentile), latency(seconds))
}

impl Figure {
    /// Returns the prefix `~` if the step's value of this figure is unreliable.
    pub(super) fn mark(self, step: &StepReport) -> &'static str {
        match self {
            Self::Percentile(percentile) => latency_mark(step, percentile),
            Self::Cost => cost_mark(step),
            _ => "",
        }
    }
}

/// Formats the monthly bill, with a leading `~` if it is in doubt.
pub(super) fn marked_cost(step: &StepReport) -> String {
    format!("{}{}", cost_mark(step), dollars(step.total_usd()))
}

/// Formats the requests a second, with a leading `~` if they are in doubt.
pub(super) fn marked_requests(step: &StepReport) -> String {
    let requests = Traffic::measured(step).load().requests();
    format!("{}{requests:.1}", cost_mark(step))
}

/// The questions that a run was too short to answer.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Doubt {
    rough_percentile: Option<RoughPercentile>,
    undecided_percentile: Option<UndecidedPercentile>,
    is_too_short_for_a_bill: bool,
    /// What the answer calls the bill, or the figure that it shows instead.
    bill_name: &'static str,
    /// Whether the run was too short to show if the backlog grows.
    is_tentative: bool,
    /// Whether `--duration auto` is allowed, and could run long enough to tell pass from fail.
    may_run_auto: bool,
}

/// A percentile that is unreliable, because its confidence interval has no upper bound or too few
/// messages lie beyond it.
#[derive(Clone, Copy, Debug, PartialEq)]
struct RoughPercentile {
    percentile: f64,
    /// The `--duration` that would give the confidence interval an upper bound, if known.
    suggested_seconds: Option<u64>,
}

/// A latency percentile that may or may not meet the objective, because its confidence interval
/// contains the objective's threshold.
#[derive(Clone, Copy, Debug, PartialEq)]
struct UndecidedPercentile {
    percentile: f64,
    low_us: u64,
    high_us: u64,
}

impl RunContext {
    /// Collects the questions that the step was too short to answer; `None` if there are none.
    pub(super) fn doubt(&self, step: &StepReport) -> Option<Doubt> {
        let doubt = Doubt {
            rough_percentile: self.rough_percentile(step),
            undecided_percentile: self.undecided_percentile(step),
            is_too_short_for_a_bill: is_too_short_for_a_bill(step),
            bill_name: if self.shows_dollars() {
                "the cost"
            } else {
                "the requests"
            },
            is_tentative: step.tentative,
            may_run_auto: self.may_run_auto && self.can_be_decided(step, MAX_UNTIL_DECIDED),
        };
        if doubt.open_questions().is_empty() {
            return None;
        }
        Some(doubt)
    }

    /// Finds the highest unreliable percentile among p99 and the percentiles of the objective.
    fn rough_percentile(&self, step: &StepReport) -> Option<RoughPercentile> {
        let highest_unbounded = self
            .percentiles(step)
            .into_iter()
            .chain([99.0])
            .filter_map(|percentile| step.bounds(percentile))
            .filter(|bounds| bounds.high_us.is_none())
            .max_by(|a, b| a.percentile.total_cmp(&b.percentile));
        if let Some(bounds) = highest_unbounded {
            return Some(RoughPercentile {
                percentile: bounds.percentile,
                suggested_seconds: Some(self.duration_to_measure(bounds.needs_seconds)),
            });
        }

        if has_too_few_messages(step, 99.0) && step.verdict.outcome != Outcome::Collapsed {
            return Some(RoughPercentile {
                percentile: 99.0,
                suggested_seconds: None,
            });
        }
        None
    }

    /// A round `--duration`, in seconds, that leaves `measured_seconds` after the warm-up.
    fn duration_to_measure(&self, measured_seconds: f64) -> u64 {
        // The default warm-up is a tenth of the run, and at most 30 s. A tenth of the run is a
        // ninth of the measured time.
        let default_warmup = (measured_seconds / 9.0).min(30.0);
        let warmup = self.warmup_seconds.max(default_warmup);
        let seconds = (measured_seconds + warmup) as u64 + 1;
        if seconds > 120 {
            seconds.next_multiple_of(60)
        } else {
            seconds.next_multiple_of(10)
        }
    }

    /// If the step is undecided, finds the first percentile whose confidence interval has an upper
    /// bound and contains the objective's threshold.
    fn undecided_percentile(&self, step: &StepReport) -> Option<UndecidedPercentile> {
        if decision(&self.objective, step) != Decision::Undecided {
            return None;
        }
        for assertion in &self.objective {
            if assertion.is_undecided(step)
                && let Some(percentile) = assertion.bounded_percentile()
                && let Some(bounds) = step.bounds(percentile)
                && let Some(high_us) = bounds.high_us
            {
                return Some(UndecidedPercentile {
                    percentile: bounds.percentile,
                    low_us: bounds.low_us,
                    high_us,
                });
            }
        }
        None
    }
}

impl Doubt {
    /// A clause for each open question. Each clause continues "the run is too short".
    fn open_questions(&self) -> Vec<String> {
        let mut clauses = Vec::new();
        if let Some(undecided) = self.undecided_percentile {
            clauses.push(format!(
                "to place p{} ({}) against its limit",
                undecided.percentile,
                range(undecided.low_us, undecided.high_us)
            ));
        }

        let mut rough_figures = Vec::new();
        if let Some(rough) = self.rough_percentile {
            rough_figures.push(format!("p{}", rough.percentile));
        }
        if self.is_too_short_for_a_bill {
            rough_figures.push(self.bill_name.to_owned());
        }
        if !rough_figures.is_empty() {
            clauses.push(format!("to be sure of {} (~)", rough_figures.join(" and ")));
        }

        if self.is_tentative {
            clauses.push("to show whether the backlog grows".to_owned());
        }
        clauses
    }

    /// The `--duration` to suggest. Returns `None` if a percentile's confidence interval contains
    /// its threshold, because the time needed to resolve that can't be predicted.
    fn suggested_seconds(&self) -> Option<u64> {
        if self.undecided_percentile.is_some() {
            return None;
        }
        self.rough_percentile?.suggested_seconds
    }
}

/// The text continues "the run is too short", and ends with advice.
impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.open_questions().join(" or "))?;
        match self.suggested_seconds() {
            Some(seconds) if seconds <= 120 => write!(f, "; try --duration {seconds}s"),
            Some(seconds) => write!(f, "; try --duration {}m", seconds / 60),
            None if self.is_too_short_for_a_bill => f.write_str("; raise --duration"),
            None if self.may_run_auto => f.write_str("; a bench with --duration auto can tell"),
            None => Ok(()),
        }
    }
}

/// A range of latencies as text: `231-282 ms`, `950 ms-1.20 s`.
pub(super) fn range(low_us: u64, high_us: u64) -> String {
    let low = latency(low_us as f64 / 1e6);
    let high = latency(high_us as f64 / 1e6);
    if let Some((low_number, low_unit)) = low.split_once(' ')
        && let Some((_, high_unit)) = high.split_once(' ')
        && low_unit == high_unit
    {
        return format!("{low_number}-{high}");
    }
    format!("{low}-{high}")
}

/// A confidence interval as text. If its upper end is unknown, only the lower end is shown.
pub(super) fn interval(bounds: &Bounds) -> String {
    match bounds.high_us {
        Some(high_us) => range(bounds.low_us, high_us),
        None => format!("at least {}", latency(bounds.low_us as f64 / 1e6)),
    }
}

/// A confidence interval to a tenth of a millisecond, as tables show it: `231.0 ms to 282.0 ms`.
pub(crate) fn interval_in_words(bounds: &Bounds) -> String {
    let time = |us: u64| Unit::Seconds.show_rounded(us as f64 / 1e6);
    match (bounds.low_us, bounds.high_us) {
        (low, Some(high)) => format!("{} to {}", time(low), time(high)),
        (0, None) => "unknown".to_owned(),
        (low, None) => format!("{} or more", time(low)),
    }
}

/// Whether two runs' confidence intervals of a percentile overlap, so that their difference may be
/// chance.
pub(super) fn intervals_overlap(a: &StepReport, b: &StepReport, percentile: f64) -> bool {
    let Some(a) = closed_interval_us(a, percentile) else {
        return false;
    };
    let Some(b) = closed_interval_us(b, percentile) else {
        return false;
    };
    a.start() <= b.end() && b.start() <= a.end()
}

/// The confidence interval of a percentile; `None` if its lower bound is unknown. A missing upper
/// bound is inferred by mirroring the lower bound around the measured value, on a logarithmic
/// scale. Otherwise a short run's interval would overlap that of every slower run.
fn closed_interval_us(step: &StepReport, percentile: f64) -> Option<RangeInclusive<u64>> {
    let bounds = step.bounds(percentile)?;
    let seconds = Figure::Percentile(percentile).value(step).ok()?;
    if bounds.low_us == 0 {
        return None;
    }
    let high_us = match bounds.high_us {
        Some(high_us) => high_us,
        None => ((seconds * 1e6).powi(2) / bounds.low_us as f64) as u64,
    };
    Some(bounds.low_us..=high_us)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::fixtures::with_p99;
    use crate::analysis::why_unmet;

    #[test]
    fn an_objective_is_decided_by_the_interval_and_passes_by_the_measured_value() {
        use Decision::*;
        let (bounded, open) = (with_p99(200, 250, Some(300)), with_p99(200, 250, None));
        let older = StepReport {
            confidence_intervals: Vec::new(),
            ..open.clone()
        };
        let tentative = StepReport {
            tentative: true,
            ..bounded.clone()
        };
        for (step, objective, decided, passes) in [
            (&bounded, "p99<301ms", Met, true),
            (&bounded, "p99<299ms", Undecided, true),
            (&bounded, "p99<201ms", Undecided, false),
            (&bounded, "p99<199ms", Missed, false),
            (&bounded, "p99>220ms", Undecided, true),
            (&bounded, "p99<299ms max<1ms", Missed, false),
            (&bounded, "7:p99<299ms", Met, true),
            (&open, "p99<60s", Undecided, true),
            (&open, "p99<199ms", Missed, false),
            (&older, "p99<251ms", Met, true),
            (&tentative, "p99<301ms", Undecided, true),
        ] {
            let conditions: Vec<_> = objective
                .split(' ')
                .map(|one| one.parse().unwrap())
                .collect();
            assert_eq!(decision(&conditions, step), decided, "{objective}");
            assert_eq!(
                why_unmet(&conditions, step).is_none(),
                passes,
                "{objective}"
            );
            let doubt = RunContext {
                objective: conditions,
                ..RunContext::default()
            }
            .doubt(step);
            assert_eq!(
                doubt.is_some(),
                decided == Undecided || std::ptr::eq(step, &open),
                "{objective}"
            );
        }
    }

    #[test]
    fn runs_whose_intervals_overlap_differ_by_noise() {
        let (bounded, open) = (with_p99(200, 250, Some(300)), with_p99(200, 250, None));
        let slower = with_p99(290, 330, None);
        assert!(
            intervals_overlap(&bounded, &slower, 99.0)
                && intervals_overlap(&slower, &bounded, 99.0)
        );
        assert!(intervals_overlap(&open, &slower, 99.0));
        assert!(!intervals_overlap(&open, &with_p99(320, 330, None), 99.0));
    }
}
