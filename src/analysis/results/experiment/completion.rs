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
    /// The record doesn't say why a run has no result. The user may have deleted it.
    MissingResult {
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
        }
    }
}

/// A run that found a loss, and ended without a result.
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
        for sweep in &self.record.sweeps {
            for run in &sweep.runs {
                if !self.has_result(sweep, run.rate) && run.state != RunState::Lost {
                    let run = sweep.name_of(run.rate);
                    return Some(Unfinished::MissingResult { run });
                }
            }
        }
        None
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
            for run in sweep.runs.iter().filter(|run| run.state == RunState::Lost) {
                lost.push(LostRun {
                    rate: run.rate,
                    variant: sweep.variant.clone(),
                    error: run.error.clone().unwrap_or_default(),
                });
            }
        }
        lost
    }
}
