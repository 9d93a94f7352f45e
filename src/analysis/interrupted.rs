//! Reads the rate that an interruption cut short. Its files stay marked as partial, so an answer
//! includes the rate, but a comparison and `--resume` ignore it.

use std::path::{Path, PathBuf};

use super::ownership::{InvocationKey, RateFile, RunDirectories, places_of_sweeps};
use super::rate_result::DirectoryResults;
use super::{Attempt, RateResult, ReadError, Upgrade, rates_in};
use crate::input;
use crate::model::json;

impl RateResult {
    /// The latest interrupted rate in a directory. A partial file may be truncated, so unreadable
    /// files are skipped.
    fn interrupted_in(directory: &Path) -> Option<Self> {
        RateFile::all_in(directory)
            .into_iter()
            .filter(|file| file.is_json && file.is_partial)
            .filter_map(|file| Self::read_partial(&file.path))
            .filter(|rate| rate.result.producer.interrupted)
            .max_by_key(Self::invocation_key)
    }

    /// Reads a `{rate}.json.partial`.
    fn read_partial(path: &Path) -> Option<Self> {
        let bytes = input::read_result(path).ok()?;
        let mut rate: Self = json::parse(&bytes).ok()?;
        rate.file = path.with_extension("");
        Some(rate)
    }

    /// Whether this is a run of the same rate as `other` that sent for longer.
    fn is_longer_run_than(&self, other: &Self) -> bool {
        self.result.rate == other.result.rate
            && self.result.producer.sending_seconds > other.result.producer.sending_seconds
    }
}

/// Which results to use if a bench was interrupted before it had replaced the results of an earlier
/// bench.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Preference {
    /// Use the results of the earlier bench, because it has finished rates.
    Finished,
    /// Use the partial results of the interrupted bench.
    Latest,
}

impl DirectoryResults {
    /// A single rate without notes.
    fn only(rate: RateResult) -> Self {
        Self {
            rates: vec![rate],
            notes: Vec::new(),
        }
    }
}

/// Like [`RateResult::read_directory`], but includes the rate at which the bench was interrupted.
pub(super) fn rates_and_notes(
    directory: &Path,
    upgrade: Upgrade,
    preference: Preference,
) -> Result<DirectoryResults, ReadError> {
    let finished = RateResult::read_directory(directory, upgrade);
    let Some(interrupted) = RateResult::interrupted_in(directory) else {
        return finished;
    };
    let DirectoryResults {
        mut rates,
        mut notes,
    } = match finished {
        Ok(finished) => finished,
        Err(error) if preference == Preference::Finished && !rates_in(directory).is_empty() => {
            return Err(error);
        }
        Err(_) => return Ok(DirectoryResults::only(interrupted)),
    };

    let invocation = interrupted.invocation_key();
    let is_same_bench = rates.iter().any(|rate| rate.invocation_key() == invocation);
    if !is_same_bench {
        let is_latest = rates.iter().all(|rate| rate.invocation_key() < invocation);
        if preference == Preference::Latest && is_latest {
            return Ok(DirectoryResults::only(interrupted));
        }
        return Ok(DirectoryResults { rates, notes });
    }

    // The interrupted run is ignored in two cases: the bench was a search, which uses only
    // completed runs, or a longer run of the same rate exists.
    let attempts = Attempt::read_all(directory)?;
    let is_search = rates
        .iter()
        .any(|rate| attempts.iter().any(|attempt| attempt.is_of(&rate.result)));
    let has_longer_run = rates
        .iter()
        .any(|rate| rate.is_longer_run_than(&interrupted));
    if is_search || has_longer_run {
        return Ok(DirectoryResults { rates, notes });
    }

    // The interrupted rate is included, so its partial files need no notes.
    let json_path = interrupted.file.to_string_lossy();
    let path_prefix = json_path.trim_end_matches("json");
    notes.retain(|note| !note.starts_with(path_prefix));

    rates.retain(|rate| rate.result.rate != interrupted.result.rate);
    rates.push(interrupted);
    rates.sort_by_key(|rate| rate.result.rate);
    Ok(DirectoryResults { rates, notes })
}

/// A run that was interrupted before it had finished a rate. Later invocations sort last.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct InterruptedRun {
    invocation: InvocationKey,
    directory: PathBuf,
}

impl InterruptedRun {
    fn read(directory: PathBuf) -> Option<Self> {
        if !rates_in(&directory).is_empty() {
            return None;
        }
        let invocation = RateResult::interrupted_in(&directory)?.invocation_key();
        Some(Self {
            invocation,
            directory,
        })
    }
}

/// Like [`RunDirectories::find`], but includes a run of the same bench that was interrupted
/// before it had finished a rate.
pub(super) fn runs_with_interrupted(
    directory: &Path,
    upgrade: Upgrade,
) -> Result<RunDirectories, ReadError> {
    let candidates = places_of_sweeps(directory).into_iter();
    let Some(interrupted) = candidates.filter_map(InterruptedRun::read).max() else {
        return RunDirectories::find(directory);
    };
    let Ok(mut runs) = RunDirectories::find(directory) else {
        return Ok(RunDirectories {
            directories: vec![interrupted.directory],
            ..RunDirectories::default()
        });
    };

    let first_run = RateResult::read_directory(&runs.directories[0], upgrade)?.rates;
    let is_same_bench = first_run
        .iter()
        .any(|rate| rate.invocation_key() == interrupted.invocation);
    if is_same_bench {
        runs.directories.push(interrupted.directory);
    }
    Ok(runs)
}
