//! How sure the figures of a rate are, in words.

use std::fmt;

use super::figure::{Figure, Unit, dollars, latency};
use super::{Decision, RunContext, decision};
use crate::measure::Bounds;
use crate::model::config::MAX_UNTIL_DECIDED;
use crate::model::result::{Outcome, StepReport};

/// With fewer data files for each producer, a few requests of a run's start or end change its bill
/// by a tenth or more.
const FILES_FOR_A_BILL: u64 = 10;

/// A run is steady if the bill of each third, and its rate, are off by at most this share.
const STEADY_SHARE: f64 = 0.08;

/// Whether the bill of a run is in doubt.
pub(super) fn has_rough_cost(step: &StepReport) -> bool {
    is_too_short_for_a_bill(step) || has_uneven_cost(step)
}

fn pays_for_requests(step: &StepReport) -> bool {
    step.verdict.outcome == Outcome::Sustained && step.cost.requests_usd_per_month > 0.0
}

/// Older results have no steady state however long they ran, so only their files count.
fn is_too_short_for_a_bill(step: &StepReport) -> bool {
    let has_few = step.producer.files < FILES_FOR_A_BILL * step.producers.len() as u64;
    let lacks_steady_state = step.bill.is_some() && !step.has_steady_state();
    pays_for_requests(step) && (has_few || lacks_steady_state)
}

/// Whether a stall, a change of the store or random arrivals have moved the bill.
fn has_uneven_cost(step: &StepReport) -> bool {
    let is_off = |value: f64, expected: f64| (value / expected - 1.0).abs() > STEADY_SHARE;
    let mut thirds = step.thirds_usd_per_month.into_iter().flatten();
    // Random arrivals miss their rate in a run that ends early.
    let achieved = step.producer.achieved_rate;
    let is_uneven = thirds.any(|usd| is_off(usd, step.total_usd()))
        || achieved.is_some_and(|achieved| is_off(achieved, step.rate.per_second()));
    pays_for_requests(step) && is_uneven
}

/// The lowest and the highest bill of a run's thirds, if their difference is why its bill is rough.
pub(super) fn uneven_bills(step: &StepReport) -> Option<[f64; 2]> {
    let mut thirds = step.thirds_usd_per_month?;
    thirds.sort_by(f64::total_cmp);
    let [lowest, _, highest] = thirds;
    (has_uneven_cost(step) && !is_too_short_for_a_bill(step)).then_some([lowest, highest])
}

/// By how many dollars a month the dearest third of an uneven run exceeds its bill; 0 for a steady
/// run. A store that stalls gets fewer requests, so that third is the one to hold against a limit.
pub(super) fn uneven_excess_usd(step: &StepReport) -> f64 {
    match step.thirds_usd_per_month {
        Some(thirds) if has_uneven_cost(step) => {
            let highest = thirds.into_iter().fold(step.total_usd(), f64::max);
            highest - step.total_usd()
        }
        _ => 0.0,
    }
}

/// Whether the bill of a longer run may be on the other side of `usd`. A run's start and end can
/// double a rough bill, and polling can raise any.
pub(super) fn cost_may_cross(step: &StepReport, usd: f64) -> bool {
    let measured = step.total_usd();
    let highest = (2.0 * measured).max(measured + uneven_excess_usd(step));
    let is_near = (measured / 2.0..=highest + step.polling_usd()).contains(&usd);
    (has_rough_cost(step) && is_near) || step.polling_decides_against(usd)
}

/// `~` if the bill of a run is in doubt.
pub(crate) fn cost_mark(step: &StepReport) -> &'static str {
    if has_rough_cost(step) { "~" } else { "" }
}

/// `~` if a percentile of the latency is in doubt: it has no upper bound, too few messages lie beyond
/// it, or an interruption has cut off the slowest messages.
pub(crate) fn latency_mark(step: &StepReport, percentile: f64) -> &'static str {
    let is_unbounded = step
        .bounds(percentile)
        .is_some_and(|bounds| bounds.high_us.is_none());
    let has_few = step.consumer.latency.as_ref().is_some_and(|latency| {
        let mut unsupported = latency.unsupported_percentiles.iter();
        unsupported.any(|one| f64::from(*one) == percentile)
    });
    let is_cut_off = step.producer.interrupted && step.consumer.received < step.to_receive();
    if is_unbounded || has_few || is_cut_off {
        "~"
    } else {
        ""
    }
}

/// A percentile of the latency, given in seconds, with its mark.
pub(crate) fn marked_latency(step: &StepReport, percentile: f64, seconds: f64) -> String {
    format!("{}{}", latency_mark(step, percentile), latency(seconds))
}

impl Figure {
    /// `~` if this figure of a rate is in doubt.
    pub(super) fn mark(self, step: &StepReport) -> &'static str {
        match self {
            Self::Percentile(percentile) => latency_mark(step, percentile),
            Self::Cost => cost_mark(step),
            _ => "",
        }
    }
}

/// The bill of a month, with its mark.
pub(super) fn marked_cost(step: &StepReport) -> String {
    format!("{}{}", cost_mark(step), dollars(step.total_usd()))
}

/// What a run is too short for.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Doubt {
    /// The highest percentile that has no upper bound, and the length of a run that would give one,
    /// in seconds.
    rough: Option<(f64, Option<u64>)>,
    /// A percentile whose limit lies within its interval, with the bounds in microseconds.
    close: Option<(f64, u64, u64)>,
    has_rough_cost: bool,
    is_tentative: bool,
    may_run_auto: bool,
}

impl RunContext {
    /// What the run of a rate leaves open; `None` if nothing.
    pub(super) fn doubt(&self, step: &StepReport) -> Option<Doubt> {
        let asked = self
            .percentiles(step)
            .into_iter()
            .chain([99.0])
            .filter_map(|percentile| step.bounds(percentile));
        let unbounded = asked
            .filter(|bounds| bounds.high_us.is_none())
            .max_by(|a, b| a.percentile.total_cmp(&b.percentile));
        let rough = unbounded.map(
            |Bounds {
                 percentile,
                 needs_seconds,
                 ..
             }| {
                // The default warm-up is a tenth of the run, and at most 30 s.
                let seconds = (needs_seconds
                    + self.warmup_seconds.max((needs_seconds / 9.0).min(30.0)))
                    as u64
                    + 1;
                (
                    *percentile,
                    Some(seconds.next_multiple_of(if seconds > 120 { 60 } else { 10 })),
                )
            },
        );
        let has_few = step
            .consumer
            .latency
            .as_ref()
            .is_some_and(|all| all.unsupported_percentiles.contains(&99));
        let rough = rough
            .or((has_few && step.verdict.outcome != Outcome::Collapsed).then_some((99.0, None)));
        let is_open = decision(&self.objective, step) == Decision::Undecided;
        let close = self
            .objective
            .iter()
            .filter(|one| is_open && one.is_undecided(step))
            .find_map(|one| {
                let bounds = step.bounds(one.bounded_percentile()?)?;
                Some((bounds.percentile, bounds.low_us, bounds.high_us?))
            });
        let may_run_auto = self.may_run_auto && self.can_be_decided(step, MAX_UNTIL_DECIDED);
        let has_rough_cost = is_too_short_for_a_bill(step);
        (rough.is_some() || close.is_some() || has_rough_cost || step.tentative).then_some(Doubt {
            rough,
            close,
            has_rough_cost,
            is_tentative: step.tentative,
            may_run_auto,
        })
    }
}

/// The text continues "the run is too short", and ends with advice.
impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let open = [
            self.close.map(|(percentile, low, high)| {
                format!(
                    "to place p{percentile} ({}) against its limit",
                    range(low, high)
                )
            }),
            match (self.rough, self.has_rough_cost) {
                (Some((percentile, _)), true) => {
                    Some(format!("to be sure of p{percentile} and the cost (~)"))
                }
                (Some((percentile, _)), false) => Some(format!("to be sure of p{percentile} (~)")),
                (None, is_rough) => is_rough.then(|| "to be sure of the cost (~)".to_owned()),
            },
            self.is_tentative
                .then(|| "to show whether the backlog grows".to_owned()),
        ];
        let advice = match self
            .rough
            .and_then(|(_, seconds)| seconds)
            .filter(|_| self.close.is_none())
        {
            Some(seconds @ ..=120) => format!("; try --duration {seconds}s"),
            Some(seconds) => format!("; try --duration {}m", seconds / 60),
            None if self.has_rough_cost => "; raise --duration".to_owned(),
            None if self.may_run_auto => "; a bench with --duration auto can tell".to_owned(),
            None => String::new(),
        };
        write!(
            f,
            "{}{advice}",
            Vec::from_iter(open.into_iter().flatten()).join(" or ")
        )
    }
}

/// Two latencies in microseconds: `231-282 ms`, `950 ms-1.20 s`.
pub(super) fn range(low_us: u64, high_us: u64) -> String {
    let [low, high] = [low_us, high_us].map(|us| latency(us as f64 / 1e6));
    match low.split_once(' ').zip(high.split_once(' ')) {
        Some(((number, unit), (_, same))) if unit == same => format!("{number}-{high}"),
        _ => format!("{low}-{high}"),
    }
}

/// A confidence interval, as far as it is known.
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
/// chance. A missing upper end is estimated by mirroring the lower end at the measured value.
/// Otherwise a short run would overlap every slower run.
pub(super) fn intervals_overlap(a: &StepReport, b: &StepReport, percentile: f64) -> bool {
    let ends = |step: &StepReport| {
        let (bounds, seconds) = (
            step.bounds(percentile)?,
            Figure::Percentile(percentile).value(step).ok()?,
        );
        let mirrored_us = || ((seconds * 1e6).powi(2) / bounds.low_us as f64) as u64;
        (bounds.low_us > 0).then(|| (bounds.low_us, bounds.high_us.unwrap_or_else(mirrored_us)))
    };
    ends(a)
        .zip(ends(b))
        .is_some_and(|(a, b)| a.0 <= b.1 && b.0 <= a.1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::fixtures::with_p99;
    use crate::analysis::unmet;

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
            assert_eq!(unmet(&conditions, step).is_none(), passes, "{objective}");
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
