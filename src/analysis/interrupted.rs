//! Reads the rate that an interruption cut short. Its files stay marked as partial, so an answer
//! includes the rate, but a comparison and `--resume` ignore it.

use std::fs;
use std::path::Path;

use super::{Attempt, RateFile, RateResult, RunDirectories, Upgrade, rates_in};
use crate::model::json;

impl RateResult {
    /// The latest interrupted rate in a directory. A partial file may be truncated, so unreadable
    /// files are skipped.
    fn interrupted_in(directory: &Path) -> Option<Self> {
        let read = |RateFile { path, .. }| {
            Some(Self {
                file: path.with_extension(""),
                ..json::parse(&fs::read(&path).ok()?).ok()?
            })
        };
        let partial = RateFile::all_in(directory)
            .into_iter()
            .filter(|file| file.is_json && file.is_partial);
        partial
            .filter_map(read)
            .filter(|rate| rate.result.producer.interrupted)
            .max_by_key(Self::origin)
    }
}

/// Which bench counts if one was interrupted before it had replaced the results of another.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Preference {
    Finished,
    Latest,
}

/// Like [`RateResult::read_directory`], with the rate at which the bench was interrupted.
pub(super) fn rates_and_notes(
    directory: &Path,
    upgrade: Upgrade,
    prefers: Preference,
) -> Result<(Vec<RateResult>, Vec<String>), String> {
    let finished = RateResult::read_directory(directory, upgrade);
    let Some(cut) = RateResult::interrupted_in(directory) else {
        return finished;
    };
    let is_of_its_bench =
        |rates: &[RateResult]| rates.iter().any(|rate| rate.origin() == cut.origin());
    let is_latest = |rates: &[RateResult]| {
        prefers == Preference::Latest && rates.iter().all(|rate| rate.origin() < cut.origin())
    };
    let (mut rates, mut notes) = match finished {
        Ok((rates, notes)) if is_of_its_bench(&rates) => (rates, notes),
        Ok((rates, notes)) if !is_latest(&rates) => return Ok((rates, notes)),
        Err(error) if prefers == Preference::Finished && !rates_in(directory).is_empty() => {
            return Err(error);
        }
        _ => return Ok((vec![cut], Vec::new())),
    };
    // Ignore the interrupted run in a search, which counts only whole runs, or if a longer run of
    // its rate exists.
    let attempts = Attempt::read_all(directory)?;
    let outweighs = |RateResult { result, .. }: &RateResult| {
        attempts.iter().any(|attempt| attempt.is_of(result))
            || (result.rate == cut.result.rate
                && result.producer.sending_seconds > cut.result.producer.sending_seconds)
    };
    if !rates.iter().any(outweighs) {
        rates.retain(|rate| rate.result.rate != cut.result.rate);
        notes.retain(|note| !note.starts_with(cut.file.to_string_lossy().trim_end_matches("json")));
        rates.push(cut);
        rates.sort_by_key(|rate| rate.result.rate);
    }
    Ok((rates, notes))
}

/// Like [`RunDirectories::find`], with the run in which the same bench was interrupted before it
/// had finished a rate.
pub(super) fn with_interrupted(
    directory: &Path,
    upgrade: Upgrade,
) -> Result<RunDirectories, String> {
    let below = fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    let unfinished = below
        .chain([directory.to_owned()])
        .filter(|path| rates_in(path).is_empty());
    let latest = unfinished
        .filter_map(|path| Some((RateResult::interrupted_in(&path)?.origin(), path)))
        .max();
    let Some((origin, interrupted)) = latest else {
        return RunDirectories::find(directory);
    };
    let Ok(mut runs) = RunDirectories::find(directory) else {
        return Ok(RunDirectories {
            directories: vec![interrupted],
            ..RunDirectories::default()
        });
    };
    if RateResult::read_directory(&runs.directories[0], upgrade)?
        .0
        .iter()
        .any(|rate| rate.origin() == origin)
    {
        runs.directories.push(interrupted);
    }
    Ok(runs)
}
