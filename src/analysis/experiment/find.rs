//! Finds the experiments that a directory stands for. Usually that is the latest command which had
//! the directory as its `--output-dir`. The user may also name a part of such a directory, or a
//! directory that groups several of them.

use std::cmp::Reverse;
use std::path::{Component, Path};

use super::{Completion, Experiment, guess};
use crate::analysis::ownership::{Origin, places_of_sweeps, rates_in, why_no_results};
use crate::analysis::{Assertion, ReadError, Upgrade};
use crate::input;
use crate::model::record::{CommandKind, Record};

/// A sweep lies at most this far below its record: in a repetition of a variant.
const MAX_DEPTH: usize = 2;

/// Which figures a reader can use.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Figures {
    OnlyFinished,
    /// The figures so far of an interrupted run count too.
    AlsoPartial,
}

pub(crate) struct Finder {
    pub(crate) figures: Figures,
    pub(crate) upgrade: Upgrade,
}

impl Finder {
    /// Like [`Self::find`], but fails unless some experiment has figures.
    pub(crate) fn require(&self, directory: &Path) -> Result<Vec<Experiment>, ReadError> {
        let experiments = self.find(directory)?;
        if self.has_figures(&experiments) {
            return Ok(experiments);
        }
        match Completion::of(&experiments).explanation() {
            Some(reason) => Err(ReadError::NoFinishedRun {
                directory: directory.to_owned(),
                reason,
            }),
            None => Err(why_no_results(directory)),
        }
    }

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
        for member in guess::members_of_group(directory) {
            group.extend(self.latest_in(&member)?);
        }
        if self.has_figures(&group) {
            append_earlier(&mut found, group);
        }
        Ok(found)
    }

    fn has_figures(&self, experiments: &[Experiment]) -> bool {
        experiments.iter().any(|found| found.has(self.figures))
    }

    /// The commands that wrote to `directory`, from the latest back to the first that has figures.
    fn latest_in(&self, directory: &Path) -> Result<Vec<Experiment>, ReadError> {
        let mut damage = Vec::new();
        let mut found = Vec::new();
        for record in records_of(directory, &mut damage) {
            let experiment = Experiment::load(directory, record, self.upgrade)?;
            let were_results_removed =
                experiment.record.has_results() && !experiment.has(self.figures);
            if !were_results_removed {
                append_earlier(&mut found, vec![experiment]);
            }
            if self.has_figures(&found) {
                break;
            }
        }

        if !self.has_figures(&found)
            && let Some(record) = guess::record(directory, self.upgrade)?
            && (record.has_results() || found.is_empty())
        {
            let guessed = Experiment::load(directory, record, self.upgrade)?;
            append_earlier(&mut found, vec![guessed]);
        }
        if let Some(latest) = found.first_mut() {
            latest.damage = damage;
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

/// The records in or above `directory` that have sweeps in it, latest first. A record that can't be
/// read adds a line to `damage`.
fn records_of(directory: &Path, damage: &mut Vec<String>) -> Vec<Record> {
    let mut records = Vec::new();
    for name in [Record::PARTIAL_FILE, Record::FILE] {
        let file = directory.join(name);
        match read_record(&file) {
            Ok(record) => records.extend(record),
            Err(error) => {
                damage.push(format!("{error}; the results are read without it"));
                if name == Record::PARTIAL_FILE {
                    records.push(guess::command_without_results(directory));
                }
            }
        }
        records.extend(records_above(directory, name));
    }
    records.retain(|record| !is_superseded(directory, record));
    records.sort_by_key(|record| Reverse(record.invocation.order));
    records
}

/// The parts of the records called `name` above `directory` that are about that directory.
fn records_above(directory: &Path, name: &str) -> Vec<Record> {
    let directory = directory.canonicalize().unwrap_or_default();
    let mut records = Vec::new();
    for above in directory.ancestors().skip(1).take(MAX_DEPTH) {
        if let Ok(Some(record)) = read_record(&above.join(name))
            && let Ok(subdirectory) = directory.strip_prefix(above)
        {
            records.extend(part_in(subdirectory, record));
        }
    }
    records
}

/// Narrows a record to its sweeps in `subdirectory`; `None` if it has none there.
fn part_in(subdirectory: &Path, mut record: Record) -> Option<Record> {
    for mut sweep in std::mem::take(&mut record.sweeps) {
        if let Ok(rest) = Path::new(&sweep.directory).strip_prefix(subdirectory) {
            sweep.directory = rest.display().to_string();
            record.sweeps.push(sweep);
        }
    }
    if record.sweeps.is_empty() {
        return None;
    }
    // A comparison and a tuning are about all sweeps together.
    record.baseline = None;
    if record.command == CommandKind::Tune {
        record.command = CommandKind::Bench;
    }
    Some(record)
}

/// Reads a record; `None` if there is no such file.
fn read_record(file: &Path) -> Result<Option<Record>, ReadError> {
    if !file.is_file() {
        return Ok(None);
    }
    let bytes = input::read_result(file).map_err(|error| ReadError::unreadable(file, error))?;
    if bytes.starts_with(guess::OLD_MARKER) {
        return Ok(file.parent().map(guess::command_without_results));
    }
    let record: Record =
        serde_json::from_slice(&bytes).map_err(|error| ReadError::unreadable(file, error))?;
    match flaw_of(&record) {
        Some(flaw) => Err(ReadError::unreadable(file, flaw)),
        None => Ok(Some(record)),
    }
}

/// Why a record can't be used although it has all fields.
fn flaw_of(record: &Record) -> Option<&'static str> {
    if record.record_version > Record::VERSION {
        return Some("it needs a newer s3mq");
    }
    for sweep in &record.sweeps {
        let mut parts = Path::new(&sweep.directory).components();
        if !parts.all(|part| matches!(part, Component::Normal(_))) {
            return Some("it names a directory outside its own");
        }
    }
    let mut conditions = record.objective.iter().chain(&record.asserted);
    if conditions.any(|text| text.parse::<Assertion>().is_err()) {
        return Some("its objective is invalid");
    }
    None
}

/// Whether a later command has written results without replacing `record`. That command may be of
/// an earlier release, or may have had the directory of one sweep as its `--output-dir`.
fn is_superseded(directory: &Path, record: &Record) -> bool {
    for place in places_of_sweeps(directory) {
        let Some(origin) = Origin::latest_in(&directory.join(&place)) else {
            continue;
        };
        let is_relevant = place.is_empty()
            || has_sweep_in(record, &place)
            || guess::is_named_like_repetition(record, &place)
            || origin.creator_of(directory, &place).is_some();
        if is_relevant && origin.is_later_than(&record.invocation) {
            return true;
        }
    }
    false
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
        if !place.is_empty() && !has_sweep_in(record, &place) && !rates_in(&path).is_empty() {
            notes.push(format!(
                "{} is left out, since the bench that made the other runs didn't write it",
                path.display()
            ));
        }
    }
    notes
}
