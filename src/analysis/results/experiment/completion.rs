//! What the records say beyond the results: whether the commands finished, which runs ended with a
//! loss, and how the results compare with a baseline.

use std::fmt;

use super::{Checks, Experiment, Figures};
use crate::model::record::{BaselineRecord, Ending, RunState};
use crate::model::units::Rate;
use crate::model::variant::Variant;

#[derive(Clone, Debug, Default)]
pub(crate) struct Completion {
    /// Why the results are partial; `None` if every command finished.
    pub(crate) unfinished: Option<Unfinished>,
    /// Whether some results are older than the latest command in their directory.
    pub(crate) is_outdated: bool,
    pub(crate) lost_runs: Vec<LostRun>,
    /// The planned variants that have no figures at all.
    pub(crate) missing_variants: Vec<Variant>,
    /// The checks of all benches against their objectives.
    pub(crate) checks: Checks,
    pub(crate) baselines: Vec<BaselineRecord>,
    /// Whether a record can't be read, so that the other fields may lack something.
    pub(crate) has_damaged_record: bool,
}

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

impl Completion {
    pub(crate) fn of<'a>(experiments: impl IntoIterator<Item = &'a Experiment>) -> Self {
        let mut completion = Self::default();
        for experiment in experiments {
            if completion.unfinished.is_none() {
                completion.unfinished = experiment.unfinished();
            }
            let checks = experiment.checks();
            completion.checks.unmet.extend(checks.unmet);
            completion.checks.has_failing_rate |= checks.has_failing_rate;
            completion.is_outdated |= experiment.is_outdated;
            completion.lost_runs.extend(experiment.lost_runs());
            completion
                .baselines
                .extend(experiment.record.baseline.clone());
            if experiment.has(Figures::AlsoPartial) {
                completion
                    .missing_variants
                    .extend(experiment.missing_variants());
            }
            completion.has_damaged_record |= !experiment.damage.is_empty();
        }
        completion
    }

    pub(crate) fn is_partial(&self) -> bool {
        self.unfinished.is_some()
    }

    /// Whether the results are known to cover every run that began.
    pub(crate) fn covers_all_runs(&self) -> bool {
        !self.is_partial() && self.lost_runs.is_empty() && !self.has_damaged_record
    }

    /// Why runs have no results, with the error if there was one; `None` if all runs have results.
    pub(crate) fn explanation(&self) -> Option<String> {
        if let Some(run) = self.lost_runs.first() {
            return Some(format!("messages were lost: {}", run.error));
        }
        match self.unfinished.as_ref()? {
            reason @ Unfinished::Failed { error } => Some(format!("{reason}: {error}")),
            reason => Some(reason.to_string()),
        }
    }
}

impl Experiment {
    pub(super) fn unfinished(&self) -> Option<Unfinished> {
        match self.record.ending.clone() {
            None => Some(Unfinished::NoEnding),
            Some(Ending::Interrupted) => Some(Unfinished::Interrupted),
            Some(Ending::Failed { error }) => Some(Unfinished::Failed { error }),
            Some(Ending::Finished) => self.missing_result(),
        }
    }

    fn missing_result(&self) -> Option<Unfinished> {
        for sweep in &self.sweeps {
            if sweep.interrupted.is_some() {
                return Some(Unfinished::Interrupted);
            }
            for run in &sweep.record.runs {
                let has_result = sweep.steps().any(|step| step.rate == run.rate);
                if !has_result && run.state != RunState::Lost {
                    let run = sweep.record.name_of(run.rate);
                    return Some(Unfinished::MissingResult { run });
                }
            }
        }
        None
    }

    fn missing_variants(&self) -> Vec<Variant> {
        let mut missing = Vec::new();
        for variant in self.record.variants() {
            let mut sweeps = self
                .sweeps
                .iter()
                .filter(|sweep| sweep.record.variant == *variant);
            if !sweeps.any(|sweep| sweep.has(Figures::AlsoPartial)) {
                missing.push(variant.clone());
            }
        }
        missing
    }

    pub(super) fn lost_runs(&self) -> Vec<LostRun> {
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
