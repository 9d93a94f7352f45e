//! Finds the directories of the runs that one command made.

use std::path::{Path, PathBuf};

use super::layout::{Purpose, repetitions_in};
use super::{Origin, RateFile, entries, is_outdated, name_of, rates_in, why_no_results};
use crate::analysis::ReadError;
use crate::model::config::CommitInterval;
use crate::model::result::Invocation;

/// The runs that were found in a directory or in its subdirectories.
#[derive(Debug, Default)]
pub(crate) struct RunDirectories {
    /// The directory itself, or subdirectories in the order of their numbers; at least one.
    pub(crate) directories: Vec<PathBuf>,
    /// The number of further runs that were planned or begun, and have no results.
    pub(crate) unfinished: usize,
    /// The commit intervals of the bench, if it made a subdirectory here for each of them.
    pub(crate) commit_intervals: Vec<CommitInterval>,
    /// Whether some run is outdated: a later bench began in its directory, but finished no rate.
    pub(crate) is_outdated: bool,
    /// Which subdirectories are left out, and which results are outdated.
    pub(crate) notes: Vec<String>,
}

impl RunDirectories {
    /// Finds the results of the latest command that had `directory` as its `--output-dir`. If there
    /// was no such command, each subdirectory with results is a run.
    ///
    /// # Errors
    /// If there are no results, or another bench has replaced one of the runs.
    pub(crate) fn find(directory: &Path) -> Result<Self, ReadError> {
        let mut runs = Self::with_results(directory)?;

        let outdated = runs
            .directories
            .iter()
            .map(PathBuf::as_path)
            .chain([directory, output_dir_of(directory)])
            .find(|path| is_outdated(path));
        if let Some(outdated) = outdated {
            runs.is_outdated = true;
            runs.notes.push(format!(
                "a later bench in {} finished no rate, so these results are older than that bench",
                outdated.display()
            ));
        }
        Ok(runs)
    }

    /// Chooses between the results in `directory` itself and those in its subdirectories.
    fn with_results(directory: &Path) -> Result<Self, ReadError> {
        if directory.is_file() {
            return Err(ReadError::NotADirectory(directory.to_owned()));
        }

        let subdirectories = Subdirectory::all_with_results(directory);
        let latest_creator = subdirectories
            .iter()
            .filter_map(Subdirectory::creator)
            .max_by_key(|creator| creator.order);

        if has_current_results(directory, latest_creator) {
            return Ok(Self {
                directories: vec![directory.to_owned()],
                ..Self::default()
            });
        }
        if subdirectories.is_empty() {
            return Err(why_no_results(directory));
        }
        match latest_creator {
            Some(invocation) => Self::created_by(invocation, directory, &subdirectories),
            None => Ok(Self::arranged_by_user(directory, subdirectories)),
        }
    }

    /// Takes each of the `subdirectories` as a run. The user has made them, and not one command.
    fn arranged_by_user(directory: &Path, subdirectories: Vec<Subdirectory>) -> Self {
        let directories: Vec<_> = subdirectories.into_iter().map(|run| run.path).collect();
        let unfinished = entries(directory)
            .filter(|path| !directories.contains(path) && has_partial_files(path))
            .count();
        Self {
            directories,
            unfinished,
            ..Self::default()
        }
    }

    /// Selects the subdirectories that `invocation` created, and notes which are left out.
    fn created_by(
        invocation: &Invocation,
        directory: &Path,
        subdirectories: &[Subdirectory],
    ) -> Result<Self, ReadError> {
        let mut runs = Self::default();
        for subdirectory in subdirectories {
            let path = subdirectory.path.clone();
            // A damaged run stays in the set, so that reading the set fails.
            if subdirectory.is_created_by(invocation) || subdirectory.is_damaged() {
                runs.directories.push(path);
            } else if subdirectory.is_named_like_run_of(invocation, directory) {
                // Leaving this run out could make `--fail-on` pass.
                return Err(ReadError::RunOfAnotherBench(path));
            } else {
                runs.notes.push(format!(
                    "{} is left out, since the bench that made the other runs didn't write it",
                    path.display()
                ));
            }
        }

        let mut planned_runs = usize::from(invocation.repeat.unwrap_or(1));
        // The user may also have given the directory of a single interval, with its repetitions.
        let created = directory.join(invocation.subdirectory.as_deref().unwrap_or_default());
        let is_output_dir = runs.directories.contains(&created);
        if is_output_dir && !invocation.commit_intervals.is_empty() {
            runs.commit_intervals
                .clone_from(&invocation.commit_intervals);
            planned_runs *= runs.commit_intervals.len();
        }
        runs.unfinished = planned_runs.saturating_sub(runs.directories.len());
        Ok(runs)
    }
}

/// A subdirectory that may hold a run.
struct Subdirectory {
    path: PathBuf,
    /// The origin of its latest results; `None` if no result can be read.
    origin: Option<Origin>,
}

impl Subdirectory {
    fn read(path: &Path) -> Self {
        Self {
            path: path.to_owned(),
            origin: Origin::latest_in(path),
        }
    }

    /// The subdirectories of `directory` that have a finished rate, in the order of their numbers.
    fn all_with_results(directory: &Path) -> Vec<Self> {
        let mut found = Vec::new();
        for path in entries(directory) {
            found.extend(Self::repetitions_of_interval(&path));
            if !rates_in(&path).is_empty() {
                found.push(Self::read(&path));
            }
        }
        found.sort_by_key(|run| {
            (
                leading_number(&run.path).unwrap_or(u64::MAX),
                run.path.clone(),
            )
        });
        found
    }

    /// The repetitions that a bench with several intervals made in the directory of one interval.
    /// There are none if that directory was itself the `--output-dir` of a bench.
    fn repetitions_of_interval(directory: &Path) -> Vec<Self> {
        let mut repetitions = Vec::new();
        for path in repetitions_in(directory) {
            let run = Self::read(&path);
            if run.has_listed_interval() {
                repetitions.push(run);
            }
        }
        repetitions
    }

    /// Whether a bench with several commit intervals created this subdirectory.
    fn has_listed_interval(&self) -> bool {
        self.creator()
            .is_some_and(|creator| !creator.commit_intervals.is_empty())
    }

    fn is_damaged(&self) -> bool {
        self.origin.is_none()
    }

    fn is_created_by(&self, invocation: &Invocation) -> bool {
        self.creator()
            .is_some_and(|creator| creator.id == invocation.id)
    }

    /// Whether the name is the number of a run that `invocation` planned with `--repeat`. The next
    /// higher number counts too if a later bench wrote it, because the user meant to add a run.
    fn is_named_like_run_of(&self, invocation: &Invocation, directory: &Path) -> bool {
        let mut last_number = usize::from(invocation.repeat.unwrap_or(0));
        // The runs of a bench with several intervals aren't directly in its output directory.
        let is_beside_runs = self.path.parent() == Some(directory)
            && (invocation.commit_intervals.is_empty()
                || Purpose::of(directory) == Purpose::CommitInterval);
        if last_number == 0 || !is_beside_runs {
            return false;
        }
        if let Some(origin) = &self.origin
            && origin.key().order >= invocation.order
        {
            last_number += 1;
        }
        (1..=last_number).any(|number| number.to_string() == name_of(&self.path))
    }

    /// The invocation that created this subdirectory; `None` if it counts as the user's.
    fn creator(&self) -> Option<&Invocation> {
        self.origin.as_ref()?.creator_of(&self.path)
    }
}

/// The number with which a directory's name begins.
fn leading_number(directory: &Path) -> Option<u64> {
    let digits: String = name_of(directory)
        .chars()
        .take_while(char::is_ascii_digit)
        .collect();
    digits.parse().ok()
}

/// Whether `directory` itself has results that aren't known to be older than `latest_creator`, the
/// latest command that made a subdirectory there.
fn has_current_results(directory: &Path, latest_creator: Option<&Invocation>) -> bool {
    if rates_in(directory).is_empty() {
        return false;
    }
    let Some(creator) = latest_creator else {
        return true;
    };
    Origin::latest_in(directory).is_none_or(|origin| origin.key().order >= creator.order)
}

fn has_partial_files(directory: &Path) -> bool {
    RateFile::all_in(directory)
        .iter()
        .any(|file| file.is_partial)
}

/// The `--output-dir` above the directory of a commit interval. Any other `directory` is returned
/// as it is.
fn output_dir_of(directory: &Path) -> &Path {
    match directory.parent() {
        Some(parent) if Purpose::of(directory) == Purpose::CommitInterval => parent,
        _ => directory,
    }
}

/// The subdirectories that earlier commands of the same kind made beside `subdirectory`: the runs
/// of `--repeat`, the transports, the commit intervals, or the candidates of `tune`. The
/// repetitions of an interval come before its own directory. Links are left out.
pub(crate) fn made_beside(subdirectory: &Path) -> Vec<PathBuf> {
    let Some(parent) = subdirectory.parent() else {
        return Vec::new();
    };
    let mut made = Vec::new();
    for path in entries(parent) {
        if path.is_symlink() || Purpose::of(&path) != Purpose::of(subdirectory) {
            continue;
        }
        let repetitions = Subdirectory::repetitions_of_interval(&path);
        let has_only_repetitions = !repetitions.is_empty() && rates_in(&path).is_empty();
        for run in repetitions {
            if !run.path.is_symlink() {
                made.push(run.path);
            }
        }
        if has_only_repetitions || Subdirectory::read(&path).creator().is_some() {
            made.push(path);
        }
    }
    made
}
