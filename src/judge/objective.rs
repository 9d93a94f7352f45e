//! The objective of a run, as it applies to each rate.

use crate::judge::run::Run;
use crate::spec::assertion::Assertion;

impl Run {
    /// The conditions of the objective that apply at the run's rate, other than being sustained.
    pub(crate) fn limits(&self) -> Vec<&Assertion> {
        self.objective
            .iter()
            .filter(|assertion| assertion.is_limit() && assertion.applies_to(self.rate()))
            .collect()
    }

    /// Names the objective's conditions for this run, for use within a sentence; `None` if there
    /// are none.
    pub(crate) fn objective_name(&self) -> Option<String> {
        match self.limits()[..] {
            [] => None,
            [limit] => Some(format!("{limit:#}")),
            [first, second] => Some(format!("{first:#} and {second:#}")),
            _ => Some("the objective".to_owned()),
        }
    }

    /// The latency percentiles that the objective constrains at the run's rate, sorted and
    /// deduplicated.
    pub(crate) fn percentiles(&self) -> Vec<f64> {
        let mut percentiles: Vec<_> = self
            .objective
            .iter()
            .filter(|assertion| assertion.applies_to(self.rate()))
            .filter_map(Assertion::bounded_percentile)
            .collect();
        percentiles.sort_by(f64::total_cmp);
        percentiles.dedup();
        percentiles
    }
}
