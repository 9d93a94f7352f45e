//! What a record says beyond the results: whether its command finished, and which runs ended with a
//! loss.

use std::fmt;

use super::Experiment;
use crate::model::record::{Ending, RunState, SweepRecord};
use crate::model::units::Rate;
use crate::model::variant::Variant;

/// Why a command's results are partial.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Unfinished {
    Interrupted,
    Failed {
        error: String,
    },
    NoEnding,
    /// The record doesn't say why a run has no result.
    MissingResult {
        run: String,
    },
    /// The command finished, but a result has since been deleted or replaced.
    Deleted {
        run: String,
    },
}

/// Formats the reason as a clause.
impl fmt::Display for Unfinished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Interrupted => f.write_str("the command was interrupted"),
            Self::Failed { .. } => f.write_str("the command failed"),
            Self::NoEnding => f.write_str("the command was killed or is still running"),
            Self::MissingResult { run } => write!(f, "{run} has no finished result"),
            Self::Deleted { run } => write!(f, "the result of {run} was deleted"),
        }
    }
}

/// A run that found a loss, and has no result.
#[derive(Clone, Debug)]
pub(crate) struct LostRun {
    pub(crate) rate: Rate,
    pub(crate) variant: Variant,
    /// What happened, beginning with the name of the run.
    pub(crate) error: String,
}

impl Experiment {
    pub(crate) fn unfinished(&self) -> Option<Unfinished> {
        match self.record.ending.clone() {
            None => Some(Unfinished::NoEnding),
            Some(Ending::Interrupted) => Some(Unfinished::Interrupted),
            Some(Ending::Failed { error }) => Some(Unfinished::Failed { error }),
            Some(Ending::Finished) => self.missing_result(),
        }
    }

    fn missing_result(&self) -> Option<Unfinished> {
        if self.sweeps.iter().any(|sweep| sweep.has_interrupted_run) {
            return Some(Unfinished::Interrupted);
        }
        let mut deleted = None;
        for sweep in &self.record.sweeps {
            for planned in &sweep.runs {
                if self.has_result(sweep, planned.rate) || planned.state == RunState::Lost {
                    continue;
                }
                let run = sweep.name_of(planned.rate);
                if planned.state != RunState::Finished {
                    return Some(Unfinished::MissingResult { run });
                }
                deleted.get_or_insert(Unfinished::Deleted { run });
            }
        }
        deleted
    }

    fn has_result(&self, sweep: &SweepRecord, rate: Rate) -> bool {
        self.finished(sweep)
            .iter()
            .any(|run| run.result.rate == rate)
    }

    /// The planned variants that have no figures, although others have.
    pub(crate) fn missing_variants(&self) -> Vec<Variant> {
        let mut missing = Vec::new();
        if self.sweeps.is_empty() {
            return missing;
        }
        for variant in self.record.variants() {
            let mut planned = self
                .record
                .sweeps
                .iter()
                .filter(|sweep| sweep.variant == *variant);
            if planned.all(|sweep| self.sweep_of(sweep).is_none()) {
                missing.push(variant.clone());
            }
        }
        missing
    }

    pub(crate) fn lost_runs(&self) -> Vec<LostRun> {
        let mut lost = Vec::new();
        for sweep in &self.record.sweeps {
            for run in &sweep.runs {
                let error = match &run.loss {
                    Some(loss) if !self.has_result(sweep, run.rate) => {
                        format!("{}: {loss}", sweep.name_of(run.rate))
                    }
                    _ if run.state == RunState::Lost => run.error.clone().unwrap_or_default(),
                    _ => continue,
                };
                lost.push(LostRun {
                    rate: run.rate,
                    variant: sweep.variant.clone(),
                    error,
                });
            }
        }
        lost
    }
}
