//! Takes the exit code of a command that has made all of its runs from its conclusion.

use super::result_set::ResultSet;
use crate::base::exit::{Exit, Failure};
use crate::results::experiment::Experiment;
use crate::results::groups::loss_cause;
use crate::results::record::CommandKind;
use crate::results::result::StepReport;

impl ResultSet {
    /// Fails if results are missing, messages were lost, or a gate has failed. These must be the
    /// results [of](Self::of) the `experiment`.
    pub(crate) fn outcome(&self, experiment: &Experiment) -> Result<(), Failure> {
        if let Some(reason) = &self.conclusion.unfinished {
            let directory = experiment.directory.display();
            return Err(Failure::runtime(format!(
                "the results in {directory} are partial, since {reason}; run the command again"
            )));
        }
        if let Some(message) = experiment.loss() {
            return Err(Failure {
                exit: Exit::Lossy,
                message,
            });
        }
        let missed = if experiment.record.command == CommandKind::Capacity {
            self.missing_capacity(experiment)
        } else {
            self.failed_checks()
        };
        match missed {
            Some(message) => Err(Failure {
                exit: Exit::AssertionFailed,
                message,
            }),
            None => Ok(()),
        }
    }

    fn failed_checks(&self) -> Option<String> {
        match self.conclusion.failures.len() {
            0 => None,
            count => Some(format!(
                "the objective (--slo, --assert) is missed or undecided: {count} of its checks \
                 failed"
            )),
        }
    }

    /// Describes the first search that has found no rate.
    fn missing_capacity(&self, experiment: &Experiment) -> Option<String> {
        let goal = if experiment.record.objective.is_empty() {
            "is sustained"
        } else {
            "meets the objective"
        };
        for planned in experiment.record.gated_sweeps() {
            let directory = planned.path_in(&experiment.directory);
            let sweep = self
                .sweeps
                .iter()
                .find(|sweep| sweep.directory == directory);
            if sweep.is_none_or(|sweep| sweep.capacity.is_none()) {
                return Some(format!(
                    "no rate that was tried {goal}; the results are in {}",
                    directory.display()
                ));
            }
        }
        None
    }
}

impl Experiment {
    /// Describes the worst run in which messages were lost, duplicated or reordered.
    pub(crate) fn loss(&self) -> Option<String> {
        if let Some(run) = self.lost_runs().into_iter().next() {
            return Some(run.error);
        }
        let mut lossy = Vec::new();
        for sweep in &self.record.sweeps {
            let steps = self.finished(sweep).iter().map(|run| &run.result);
            if let Some(step) = StepReport::worst_lossy(steps) {
                lossy.push((sweep, step));
            }
        }
        let (sweep, step) = lossy
            .into_iter()
            .min_by_key(|(_, step)| step.consumer.has_only_duplicates())?;
        let reason = loss_cause(&step.consumer, &step.subscriptions);
        Some(format!("{}: {reason}", sweep.name_of(step.rate)))
    }
}
