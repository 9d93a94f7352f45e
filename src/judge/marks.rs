//! Decides which figures get the mark `~` of doubt.

use super::assessment::percentile_doubt;
use crate::judge::run::Run;
use crate::spec::figure::Figure;

/// Returns the prefix `~` if a latency percentile is unreliable, or if the measuring machine may
/// have raised it.
pub(crate) fn latency_mark(run: &Run, percentile: f64) -> &'static str {
    if percentile_doubt(&run.measured, percentile).is_some() || run.measured.verdict.harness_bound {
        "~"
    } else {
        ""
    }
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
