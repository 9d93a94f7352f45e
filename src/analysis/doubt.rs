//! How sure the figures of a rate are, in decisions and in words.

use super::assertion::Assertion;
use super::figure::{Figure, latency};
use crate::measure::Bounds;
use crate::model::result::StepReport;

/// Whether a rate is sustained and meets the objective, as far as its run can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    Met,
    Missed,
    Undecided,
}

pub(crate) fn decision(objective: &[Assertion], step: &StepReport) -> Decision {
    let all = || objective.iter().chain([&Assertion::SUSTAINED]);
    if all().any(|one| one.failure(step).is_some() && !one.is_undecided(step)) {
        Decision::Missed
    } else if all().any(|one| one.is_undecided(step)) {
        Decision::Undecided
    } else {
        Decision::Met
    }
}

/// A clause for each limit of a percentile that leaves the objective undecided.
pub(super) fn undecided(objective: &[Assertion], step: &StepReport) -> Vec<String> {
    let is_open = decision(objective, step) == Decision::Undecided;
    let in_words = |one: &Assertion| {
        let bounds = step.bounds(one.bounded_percentile()?)?;
        let state = if one.failure(step).is_none() { "met" } else { "missed" };
        Some(format!(
            "{one} is not yet decided: it is {state} as measured, but the true p{} may be {}",
            bounds.percentile,
            if bounds.low_us == 0 { "anything".to_owned() } else { interval_in_words(bounds) }
        ))
    };
    objective.iter().filter(|one| is_open && one.is_undecided(step)).filter_map(in_words).collect()
}

/// `231.0 ms to 282.0 ms`.
pub(crate) fn interval_in_words(bounds: &Bounds) -> String {
    let time = |us: u64| latency(us as f64 / 1e6);
    match (bounds.low_us, bounds.high_us) {
        (low, Some(high)) => format!("{} to {}", time(low), time(high)),
        (0, None) => "unknown".to_owned(),
        (low, None) => format!("{} or more", time(low)),
    }
}

/// Whether the difference between two runs in a percentile may be chance: their intervals overlap. Without an upper end,
/// the lower one is mirrored at the measured value, or a short run would differ from no slower one.
pub(super) fn differ_by_noise(a: &StepReport, b: &StepReport, percentile: f64) -> bool {
    let ends = |step: &StepReport| {
        let (bounds, seconds) = (step.bounds(percentile)?, Figure::Percentile(percentile).of(step).ok()?);
        let mirrored_us = || ((seconds * 1e6).powi(2) / bounds.low_us as f64) as u64;
        (bounds.low_us > 0).then(|| (bounds.low_us, bounds.high_us.unwrap_or_else(mirrored_us)))
    };
    ends(a).zip(ends(b)).is_some_and(|(a, b)| a.0 <= b.1 && b.0 <= a.1)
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
        let older = StepReport { confidence_intervals: Vec::new(), ..open.clone() };
        let tentative = StepReport { tentative: true, ..bounded.clone() };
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
            let conditions: Vec<_> = objective.split(' ').map(|one| one.parse().unwrap()).collect();
            assert_eq!(decision(&conditions, step), decided, "{objective}");
            assert_eq!(unmet(&conditions, step).is_none(), passes, "{objective}");
            assert_eq!(
                undecided(&conditions, step).len(),
                usize::from(decided == Undecided && !step.tentative)
            );
        }
    }

    #[test]
    fn runs_whose_intervals_overlap_differ_by_noise() {
        let (bounded, open) = (with_p99(200, 250, Some(300)), with_p99(200, 250, None));
        let slower = with_p99(290, 330, None);
        assert!(differ_by_noise(&bounded, &slower, 99.0) && differ_by_noise(&slower, &bounded, 99.0));
        assert!(differ_by_noise(&open, &slower, 99.0));
        assert!(!differ_by_noise(&open, &with_p99(320, 330, None), 99.0));
    }
}
