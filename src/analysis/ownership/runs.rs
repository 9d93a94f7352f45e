//! Finds the directories of the runs that one command made.

use std::path::{Path, PathBuf};

use super::{Origin, RateFile, entries, is_outdated, name_of, rates_in, why_no_results};
use crate::analysis::ReadError;
use crate::model::result::Invocation;

/// The runs that were found in a directory or in its subdirectories.
#[derive(Debug, Default)]
pub(crate) struct RunDirectories {
    /// The directory itself, or subdirectories in the order of their numbers; at least one.
    pub(crate) directories: Vec<PathBuf>,
    /// The number of further runs that were planned or begun, and have no results.
    pub(crate) unfinished: usize,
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
            .chain([directory])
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

        let (mut with_results, without_results): (Vec<_>, Vec<_>) =
            entries(directory).partition(|path| !rates_in(path).is_empty());
        with_results.sort_by_key(|path| (leading_number(path).unwrap_or(u64::MAX), path.clone()));
        let subdirectories: Vec<_> = with_results
            .iter()
            .map(|path| Subdirectory::read(path))
            .collect();
        let latest = subdirectories
            .iter()
            .filter_map(Subdirectory::creator)
            .max_by_key(|creator| creator.order);

        if !rates_in(directory).is_empty() {
            let is_superseded = latest.is_some_and(|latest| has_older_results(directory, latest));
            if !is_superseded {
                return Ok(Self {
                    directories: vec![directory.to_owned()],
                    ..Self::default()
                });
            }
        }
        if subdirectories.is_empty() {
            return Err(why_no_results(directory));
        }
        if let Some(latest) = latest {
            return Self::created_by(latest, &subdirectories);
        }

        let unfinished = without_results
            .iter()
            .filter(|path| has_partial_files(path))
            .count();
        Ok(Self {
            directories: with_results,
            unfinished,
            ..Self::default()
        })
    }

    /// Selects the subdirectories that `invocation` created, and notes which are left out.
    fn created_by(
        invocation: &Invocation,
        subdirectories: &[Subdirectory],
    ) -> Result<Self, ReadError> {
        let planned_runs = usize::from(invocation.repeat.unwrap_or(0));
        let mut runs = Self::default();
        for subdirectory in subdirectories {
            let path = subdirectory.path.clone();
            let Some(origin) = &subdirectory.origin else {
                // A damaged run stays in the set, so that reading it fails.
                runs.directories.push(path);
                continue;
            };
            let creator = subdirectory.creator();
            if creator.is_some_and(|creator| creator.id == invocation.id) {
                runs.directories.push(path);
                continue;
            }

            // If a later bench wrote the directory numbered one above the planned runs, the user
            // meant to add a run. That is an error too, because `--fail-on` must not pass while the
            // run is left out.
            let is_later = planned_runs > 0 && origin.key().order >= invocation.order;
            let last_number = if is_later {
                planned_runs + 1
            } else {
                planned_runs
            };
            if (1..=last_number).any(|number| number.to_string() == name_of(&path)) {
                return Err(ReadError::RunOfAnotherBench(path));
            }
            runs.notes.push(format!(
                "{} is left out, since the bench that made the other runs didn't write it",
                path.display()
            ));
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

/// Whether the latest results in `directory` itself were made before `invocation`.
fn has_older_results(directory: &Path, invocation: &Invocation) -> bool {
    Origin::latest_in(directory).is_some_and(|origin| origin.key().order < invocation.order)
}

fn has_partial_files(directory: &Path) -> bool {
    RateFile::all_in(directory)
        .iter()
        .any(|file| file.is_partial)
}

/// What a command made a subdirectory for, judging by its name.
#[derive(PartialEq)]
enum Purpose {
    RepeatedRun,
    Transport,
    TuningCandidate,
}

impl Purpose {
    fn of(subdirectory: &Path) -> Self {
        match name_of(subdirectory) {
            "delta" | "kafka" => Self::Transport,
            name if name.parse::<u16>().is_ok() => Self::RepeatedRun,
            _ => Self::TuningCandidate,
        }
    }
}

/// The subdirectories that earlier commands of the same kind made beside `subdirectory`: the runs
/// of `--repeat`, the transports, or the candidates of `tune`. Links are left out.
pub(crate) fn made_beside(subdirectory: &Path) -> Vec<PathBuf> {
    let Some(parent) = subdirectory.parent() else {
        return Vec::new();
    };
    entries(parent)
        .filter(|path| !path.is_symlink())
        .filter(|path| Purpose::of(path) == Purpose::of(subdirectory))
        .filter(|path| Subdirectory::read(path).creator().is_some())
        .collect()
}
