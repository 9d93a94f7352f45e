//! What a record says beyond the results: whether its command finished, and which runs ended with a
//! loss.

use std::collections::HashMap;
use std::fmt;
use std::path::Path;

use super::Experiment;
use crate::base::units::Rate;
use crate::results::files::ownership::SUMMARY;
use crate::results::record::{Ending, RunRecord, RunState, SweepRecord};
use crate::results::run_result::{RunResult, read_csv};
use crate::spec::variant::Variant;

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
        first: String,
        count: usize,
    },
}

impl Unfinished {
    /// The reason of the first command that didn't make all its runs, or else that of the last one
    /// whose results were deleted.
    pub(crate) fn of_all<'a>(
        experiments: impl IntoIterator<Item = &'a Experiment>,
    ) -> Option<Self> {
        let mut deleted = None;
        for reason in experiments.into_iter().filter_map(Experiment::unfinished) {
            if !reason.is_deletion() {
                return Some(reason);
            }
            deleted = Some(reason);
        }
        deleted
    }

    pub(crate) fn is_deletion(&self) -> bool {
        matches!(self, Self::Deleted { .. })
    }
}

/// Why runs have no results, with the error if there was one; `None` if all runs have results.
pub(crate) fn why_partial(experiments: &[Experiment]) -> Option<String> {
    if let Some(run) = experiments.iter().flat_map(Experiment::lost_runs).next() {
        return Some(format!("messages were lost: {}", run.error));
    }
    match &Unfinished::of_all(experiments)? {
        reason @ Unfinished::Failed { error } => Some(format!("{reason}: {error}")),
        reason => Some(reason.to_string()),
    }
}

/// Formats the reason as a clause.
impl fmt::Display for Unfinished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Interrupted => f.write_str("the command was interrupted"),
            Self::Failed { .. } => f.write_str("the command failed"),
            Self::NoEnding => f.write_str("the command was killed or is still running"),
            Self::MissingResult { run } => write!(f, "{run} has no finished result"),
            Self::Deleted { first, count: 1 } => write!(f, "the result of {first} was deleted"),
            Self::Deleted { first, count } => {
                write!(f, "{count} results were deleted, such as that of {first}")
            }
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
        let mut deleted = Vec::new();
        for sweep in &self.record.sweeps {
            for planned in &sweep.runs {
                if self.has_result(sweep, planned.rate)
                    || self.loss_without_result(sweep, planned).is_some()
                {
                    continue;
                }
                let run = sweep.name_of(planned.rate);
                if planned.state != RunState::Finished {
                    return Some(Unfinished::MissingResult { run });
                }
                deleted.push(run);
            }
        }
        Some(Unfinished::Deleted {
            first: deleted.first()?.clone(),
            count: deleted.len(),
        })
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
                let Some(error) = self.loss_without_result(sweep, run) else {
                    continue;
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

    /// Describes the loss of a run that ended with it, or whose result was deleted.
    pub(crate) fn loss_without_result(
        &self,
        sweep: &SweepRecord,
        run: &RunRecord,
    ) -> Option<String> {
        if run.state == RunState::Lost {
            return Some(run.error.clone().unwrap_or_default());
        }
        if self.has_result(sweep, run.rate) {
            return None;
        }
        Some(format!(
            "{}: {}",
            sweep.name_of(run.rate),
            run.loss.as_ref()?
        ))
    }
}

/// Notes the losses that the summaries show, for finished runs without a result. The records of
/// 0.1.8 don't note them. `directory` is that of the record.
pub(super) fn add_losses_of_summary(
    directory: &Path,
    sweep: &mut SweepRecord,
    results: &[RunResult],
) {
    for index in 0..sweep.runs.len() {
        let run = &sweep.runs[index];
        let has_result = results.iter().any(|stored| stored.result.rate == run.rate);
        if run.state == RunState::Finished
            && !has_result
            && is_lossy_in_summary(directory, sweep, run.rate)
        {
            sweep.runs[index]
                .loss
                .get_or_insert(format!("{SUMMARY} says that the run was lossy"));
        }
    }
}

/// Looks into the sweep's summary, and into the one above the variants, which outlives a deleted
/// directory.
fn is_lossy_in_summary(directory: &Path, sweep: &SweepRecord, rate: Rate) -> bool {
    let read = |directory: &Path| -> Vec<HashMap<String, String>> {
        read_csv(&directory.join(SUMMARY)).unwrap_or_default()
    };
    let mut rows = read(directory);
    rows.retain(|row| row.get("variant") == Some(&sweep.variant.to_text()));
    rows.retain(|row| row.get("repetition") == Some(&sweep.repetition.unwrap_or(1).to_string()));
    rows.extend(read(&sweep.path_in(directory)));
    rows.iter()
        .filter(|row| row.get("rate") == Some(&rate.to_string()))
        .any(|row| row.get("verdict").is_some_and(|verdict| verdict == "lossy"))
}
