//! Finds the experiments that a directory stands for. Usually that is the latest command which had
//! the directory as its `--output-dir`. The user may also name a part of such a directory, or a
//! directory that groups several of them.

use std::fs;
use std::path::Path;

use super::stored::StoredRecords;
use super::{Experiment, guess, read_record, why_partial};
use crate::base::input;
use crate::results::files::ownership::{RateFile, places_of_sweeps, rates_in};
use crate::results::read_error::ReadError;
use crate::results::record::{Ending, Record};

/// Which figures a reader can use.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Figures {
    OnlyFinished,
    /// The figures so far of an interrupted run count too.
    AlsoPartial,
}

pub(crate) struct Finder {
    pub(crate) figures: Figures,
}

impl Finder {
    /// The experiments of `directory`. If its latest command has no figures, that command is
    /// followed by the earlier results, which are marked as outdated.
    ///
    /// # Errors
    /// If a result is damaged, or another bench has replaced one of several repetitions.
    pub(crate) fn find(&self, directory: &Path) -> Result<Vec<Experiment>, ReadError> {
        if directory.is_file() {
            return Err(ReadError::NotADirectory(directory.to_owned()));
        }
        let mut found = self.latest_in(directory)?;
        if self.has_figures(&found) {
            return Ok(found);
        }

        let mut group = Vec::new();
        let mut removed = Vec::new();
        for member in guess::members_of_group(directory) {
            let latest = self.latest_in(&member)?;
            if latest.is_empty() {
                removed.extend(self.finished_in(&member)?);
            }
            group.extend(latest);
        }
        if self.has_figures(&group) {
            // A reader must learn that the group isn't whole.
            group.extend(removed);
        }
        if self.has_figures(&group) || found.is_empty() {
            append_earlier(&mut found, group);
        }
        Ok(found)
    }

    /// Like [`Self::find`], but fails unless some experiment has figures.
    pub(crate) fn require(&self, directory: &Path) -> Result<Vec<Experiment>, ReadError> {
        let experiments = self.find(directory)?;
        if self.has_figures(&experiments) {
            return Ok(experiments);
        }
        match why_partial(&experiments) {
            Some(reason) => Err(ReadError::NoFinishedRun {
                directory: directory.to_owned(),
                reason,
            }),
            None => Err(why_no_results(directory)),
        }
    }

    /// The finished command that is recorded in `directory` itself, even if its results are gone.
    fn finished_in(&self, directory: &Path) -> Result<Option<Experiment>, ReadError> {
        match read_record(&directory.join(Record::FILE)) {
            Ok(Some(record)) if record.ending == Some(Ending::Finished) => {
                Experiment::load(directory, record).map(Some)
            }
            _ => Ok(None),
        }
    }

    fn has_figures(&self, experiments: &[Experiment]) -> bool {
        experiments.iter().any(|found| found.has(self.figures))
    }

    /// Whether the user has removed all results of a command. The record of a loss still counts.
    fn was_removed(&self, experiment: &Experiment) -> bool {
        let lacks_results = experiment.record.has_results() && !experiment.has(self.figures);
        lacks_results && !experiment.record.has_any_loss()
    }

    /// The commands that wrote to `directory`, from the latest back to the first that has figures.
    fn latest_in(&self, directory: &Path) -> Result<Vec<Experiment>, ReadError> {
        let stored = StoredRecords::read(directory);
        let mut found = Vec::new();
        for record in stored.records {
            let experiment = Experiment::load(directory, record)?;
            if !self.was_removed(&experiment) {
                append_earlier(&mut found, vec![experiment]);
            }
            if self.has_figures(&found) {
                break;
            }
        }

        if !self.has_figures(&found)
            && let Some(record) = guess::record(directory)?
            && (record.has_results() || found.is_empty())
        {
            let guessed = Experiment::load(directory, record)?;
            append_earlier(&mut found, vec![guessed]);
        }
        if let Some(latest) = found.first_mut() {
            latest.damage = stored.damage;
            latest.notes.extend(stored.notes);
            let hides_earlier = latest.has(self.figures) && !latest.has(Figures::OnlyFinished);
            if hides_earlier && directory.join(Record::FILE).exists() {
                let partial = directory.join(Record::PARTIAL_FILE);
                latest.notes.push(format!(
                    "to see the results of the earlier command, delete {}",
                    partial.display()
                ));
            }
        }
        Ok(found)
    }
}

/// Appends `earlier` experiments. They are outdated if `found` already has a later one.
fn append_earlier(found: &mut Vec<Experiment>, mut earlier: Vec<Experiment>) {
    if let Some(later) = found.first() {
        for experiment in &mut earlier {
            experiment.is_outdated = true;
            experiment.notes.push(format!(
                "a later bench in {} finished no rate, so these results are older than that bench",
                later.directory.display()
            ));
        }
    }
    found.extend(earlier);
}

fn has_sweep_in(record: &Record, place: &str) -> bool {
    record.sweeps.iter().any(|sweep| sweep.directory == place)
}

/// Names the subdirectories with results that a reader might take for sweeps of `record`.
pub(super) fn notes_on_other_sweeps(directory: &Path, record: &Record) -> Vec<String> {
    let mut notes = Vec::new();
    if has_sweep_in(record, "") || !record.has_results() {
        return notes;
    }
    for place in places_of_sweeps(directory) {
        let path = directory.join(&place);
        if has_sweep_in(record, &place) || rates_in(&path).is_empty() {
            continue;
        }
        if place.is_empty() {
            notes.push(format!(
                "the rates in {} itself are of an earlier command and left out; to see them, copy \
                 them to another directory",
                directory.display()
            ));
        } else {
            notes.push(format!(
                "{} is left out, since the bench that made the other runs didn't write it",
                path.display()
            ));
        }
    }
    notes
}

/// The error for a directory in which no results were found.
fn why_no_results(directory: &Path) -> ReadError {
    if let Err(error) = fs::read_dir(directory) {
        return ReadError::unreadable(directory, error);
    }
    for file in RateFile::all_in(directory) {
        if file.is_json && !file.is_partial {
            return match input::read_result(&file.path) {
                Ok(_) => ReadError::ForeignFile(file.path),
                Err(error) => ReadError::unreadable(&file.path, error),
            };
        }
    }
    ReadError::NoResults(directory.to_owned())
}
