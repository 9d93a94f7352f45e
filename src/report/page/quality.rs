//! How far each latency in a chart can be trusted.

use super::chart::Quality;
use super::curves::Curves;
use crate::analysis::{RunVerdict, latency_mark};
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;

impl Curves<'_> {
    pub(super) fn quality(&self, sweep_index: usize, rate: Rate, percentile: f64) -> Quality {
        let Some(step) = self.sweeps[sweep_index].step(rate) else {
            return Quality::Firm;
        };
        let has_value = self.reading(sweep_index, rate, percentile).ms.is_some();
        if step.verdict.outcome != Outcome::Sustained {
            Quality::Unsteady(RunVerdict::of(step))
        } else if has_value && is_rough(step, percentile) {
            Quality::Rough
        } else {
            Quality::Firm
        }
    }
}

/// Whether the estimate of a percentile is imprecise. A percentile without a confidence interval
/// counts as imprecise if a lower percentile is.
fn is_rough(step: &StepReport, percentile: f64) -> bool {
    let is_marked = |percentile| !latency_mark(step, percentile).is_empty();
    if step.bounds(percentile).is_some() {
        return is_marked(percentile);
    }
    let known = step
        .confidence_intervals
        .iter()
        .map(|bounds| bounds.percentile);
    is_marked(percentile) || known.filter(|&other| other < percentile).any(is_marked)
}
