//! How far each latency in a chart can be trusted.

use super::chart::Quality;
use super::curves::Curves;
use crate::base::units::Rate;
use crate::judge::{Run, latency_mark};
use crate::results::result::Outcome;

impl Curves<'_> {
    pub(super) fn quality(&self, sweep_index: usize, rate: Rate, percentile: f64) -> Quality {
        let Some(run) = self.sweeps[sweep_index].run_at(rate) else {
            return Quality::Firm;
        };
        let has_value = self.reading(sweep_index, rate, percentile).ms.is_some();
        if run.outcome() != Outcome::Sustained {
            Quality::Unsteady(run.verdict)
        } else if has_value && is_rough(run, percentile) {
            Quality::Rough
        } else {
            Quality::Firm
        }
    }
}

/// Whether the estimate of a percentile is imprecise. A percentile without a confidence interval
/// counts as imprecise if a lower percentile is.
fn is_rough(run: &Run, percentile: f64) -> bool {
    let is_marked = |percentile| !latency_mark(run, percentile).is_empty();
    if run.measured.bounds(percentile).is_some() {
        return is_marked(percentile);
    }
    let known = run
        .measured
        .confidence_intervals
        .iter()
        .map(|bounds| bounds.percentile);
    is_marked(percentile) || known.filter(|&other| other < percentile).any(is_marked)
}
