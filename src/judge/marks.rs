//! Decides which figures get the mark `~` of doubt.

use crate::judge::run::Run;
use crate::results::result::StepReport;
use crate::spec::figure::Figure;

/// Returns the prefix `~` if a latency percentile is unreliable, or if the measuring machine may
/// have raised it.
pub(crate) fn latency_mark(run: &Run, percentile: f64) -> &'static str {
    let step = &run.measured;
    let is_unbounded = step
        .bounds(percentile)
        .is_some_and(|bounds| bounds.high_us.is_none());
    // An interruption cuts off the slowest messages.
    let is_cut_off = step.producer.interrupted && step.consumer.received < step.to_receive();
    let is_rough = is_unbounded || is_cut_off || has_too_few_messages(step, percentile);
    if is_rough || step.verdict.harness_bound {
        "~"
    } else {
        ""
    }
}

/// Whether too few messages lie beyond a percentile to rely on it.
pub(crate) fn has_too_few_messages(step: &StepReport, percentile: f64) -> bool {
    let Some(latency) = &step.consumer.latency else {
        return false;
    };
    latency
        .unsupported_percentiles
        .iter()
        .any(|&unsupported| f64::from(unsupported) == percentile)
}

impl Figure {
    /// Returns the prefix `~` if the step's value of this figure is unreliable.
    pub(crate) fn mark(self, run: &Run) -> &'static str {
        match self {
            Self::Percentile(percentile) => latency_mark(run, percentile),
            Self::Cost => run.cost.mark(),
            _ => "",
        }
    }
}
