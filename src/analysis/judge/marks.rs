//! Decides which figures get the mark `~` of doubt.

use super::assessment::percentile_doubt;
use crate::cost::MonthlyCost;
use crate::model::figure::Figure;
use crate::model::result::StepReport;

/// Returns the prefix `~` if a latency percentile is unreliable, or if the measuring machine may
/// have raised it.
pub(crate) fn latency_mark(step: &StepReport, percentile: f64) -> &'static str {
    if percentile_doubt(step, percentile).is_some() || step.verdict.harness_bound {
        "~"
    } else {
        ""
    }
}

impl Figure {
    /// Returns the prefix `~` if the step's value of this figure is unreliable.
    pub(crate) fn mark(self, step: &StepReport) -> &'static str {
        match self {
            Self::Percentile(percentile) => latency_mark(step, percentile),
            Self::Cost => MonthlyCost::of_run(step).mark(),
            _ => "",
        }
    }
}
