//! The objective of a run, as it applies to each rate.

use crate::analysis::judge::assessment::Assessment;
use crate::analysis::judge::context::RunContext;
use crate::model::assertion::Assertion;
use crate::model::result::StepReport;
use crate::model::units::Seconds;

impl RunContext {
    pub(crate) fn assess(&self, step: &StepReport) -> Assessment {
        Assessment::new(&self.objective, step)
    }

    /// The conditions of the objective that apply at the step's rate, other than being sustained.
    pub(crate) fn limits(&self, step: &StepReport) -> Vec<&Assertion> {
        self.objective
            .iter()
            .filter(|assertion| assertion.is_limit() && assertion.applies_to(step.rate))
            .collect()
    }

    /// Names the objective's conditions for this step, for use within a sentence; `None` if there
    /// are none.
    pub(crate) fn objective_name(&self, step: &StepReport) -> Option<String> {
        match self.limits(step)[..] {
            [] => None,
            [limit] => Some(format!("{limit:#}")),
            [first, second] => Some(format!("{first:#} and {second:#}")),
            _ => Some("the objective".to_owned()),
        }
    }

    /// The latency percentiles that the objective constrains at the step's rate, sorted and
    /// deduplicated.
    pub(crate) fn percentiles(&self, step: &StepReport) -> Vec<f64> {
        let mut percentiles: Vec<_> = self
            .objective
            .iter()
            .filter(|assertion| assertion.applies_to(step.rate))
            .filter_map(Assertion::bounded_percentile)
            .collect();
        percentiles.sort_by(f64::total_cmp);
        percentiles.dedup();
        percentiles
    }

    /// Whether a run of `max_duration` could tell if this step passes. A pass needs an upper
    /// confidence bound for each percentile of the objective, which may take longer to measure.
    pub(crate) fn can_be_decided(&self, step: &StepReport, max_duration: Seconds) -> bool {
        if step.tentative || !self.assess(step).passes() {
            return true;
        }
        self.percentiles(step)
            .into_iter()
            .filter_map(|percentile| step.bounds(percentile))
            .all(|bounds| bounds.needs_seconds < max_duration.as_f64())
    }
}
