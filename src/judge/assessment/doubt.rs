//! The reasons why a figure of a run can't be taken as it stands.

use super::Check;
use crate::cost::{CostDoubt, MonthlyCost};
use crate::results::result::StepReport;
use crate::spec::variant::distinct;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Doubt {
    /// The run was too short to show whether the backlog grows.
    UnknownTrend,
    /// A percentile's confidence interval contains its limit.
    NearLimit {
        percentile: f64,
        low_us: u64,
        high_us: u64,
    },
    /// A percentile's confidence interval gets an upper bound only after `needs_seconds`.
    Unbounded {
        percentile: f64,
        needs_seconds: f64,
    },
    /// Too few messages lie beyond a percentile.
    TooFewMessages {
        percentile: f64,
    },
    /// An interruption has cut off the slowest messages.
    CutOff,
    Cost(CostDoubt),
}

impl Doubt {
    pub(crate) fn is_about_cost(&self) -> bool {
        matches!(self, Self::Cost(_))
    }
}

/// The doubts about the verdict, the cost, the p99, and the percentiles that `checks` limit.
pub(super) fn doubts(step: &StepReport, checks: &[Check]) -> Vec<Doubt> {
    let cost = MonthlyCost::of_run(step);
    let mut doubts: Vec<_> = cost.doubts.into_iter().map(Doubt::Cost).collect();
    if step.tentative {
        doubts.push(Doubt::UnknownTrend);
    }
    doubts.extend(percentile_doubt(step, 99.0));
    for check in checks {
        let Some(percentile) = check.condition.bounded_percentile() else {
            continue;
        };
        doubts.extend(percentile_doubt(step, percentile));
        if check.condition.is_undecided(step)
            && !check.is_left_open_by_clocks
            && let Some(bounds) = step.bounds(percentile)
            && let Some(high_us) = bounds.high_us
        {
            doubts.push(Doubt::NearLimit {
                percentile,
                low_us: bounds.low_us,
                high_us,
            });
        }
    }
    distinct(doubts)
}

/// Why a percentile is unreliable, whatever the objective is.
pub(crate) fn percentile_doubt(step: &StepReport, percentile: f64) -> Option<Doubt> {
    if let Some(bounds) = step.bounds(percentile)
        && bounds.high_us.is_none()
    {
        return Some(Doubt::Unbounded {
            percentile,
            needs_seconds: bounds.needs_seconds,
        });
    }
    if has_too_few_messages(step, percentile) {
        return Some(Doubt::TooFewMessages { percentile });
    }
    let is_cut_off = step.producer.interrupted && step.consumer.received < step.to_receive();
    is_cut_off.then_some(Doubt::CutOff)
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
