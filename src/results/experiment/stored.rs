//! Reads the files of records, and checks that they still describe their directory.

use std::cmp::Reverse;
use std::path::{Component, Path};

use super::guess;
use crate::base::input;
use crate::results::files::ownership::{Origin, places_of_sweeps};
use crate::results::read_error::ReadError;
use crate::results::record::{CommandKind, Record};
use crate::spec::assertion::Assertion;

/// A sweep lies at most this far below its record: in a repetition of a variant.
const MAX_DEPTH: usize = 2;

/// The records in or above a directory that have sweeps in it.
#[derive(Default)]
pub(super) struct StoredRecords {
    /// Latest first.
    pub(super) records: Vec<Record>,
    /// A line for each record that can't be read.
    pub(super) damage: Vec<String>,
    /// A line for each record that later results have superseded.
    pub(super) notes: Vec<String>,
}

impl StoredRecords {
    pub(super) fn read(directory: &Path) -> Self {
        let mut stored = Self::default();
        let absolute = directory.canonicalize().unwrap_or_default();
        for name in [Record::PARTIAL_FILE, Record::FILE] {
            let file = directory.join(name);
            match stored.read_file(&file) {
                Some(record) => stored.add(directory, &file, record),
                None if name == Record::PARTIAL_FILE && file.is_file() => {
                    stored
                        .records
                        .push(guess::command_without_results(directory));
                }
                None => {}
            }

            for above in absolute.ancestors().skip(1).take(MAX_DEPTH) {
                let file = above.join(name);
                if let Some(record) = stored.read_file(&file)
                    && let Ok(subdirectory) = absolute.strip_prefix(above)
                    && let Some(part) = part_in(subdirectory, record)
                {
                    stored.add(directory, &file, part);
                }
            }
        }
        // A copy that was made during a command and again afterwards has both of its records.
        let with_results = stored.records.iter().filter(|record| record.has_results());
        let later: Vec<_> = with_results
            .map(|record| record.invocation.clone())
            .collect();
        stored.records.retain(|record| {
            record.has_results()
                || record.has_loss_without_result()
                || !later.contains(&record.invocation)
        });
        stored
            .records
            .sort_by_key(|record| Reverse(record.invocation.order));
        stored
    }

    fn read_file(&mut self, file: &Path) -> Option<Record> {
        match read_record(file) {
            Ok(record) => record,
            Err(error) => {
                self.damage
                    .push(format!("{error}; the results are read without it"));
                None
            }
        }
    }

    fn add(&mut self, directory: &Path, file: &Path, record: Record) {
        if !is_superseded(directory, &record) {
            self.records.push(record);
        } else if record.has_loss_without_result() {
            self.notes.push(format!(
                "{} says that an earlier bench lost messages; these results are of a later one",
                file.display()
            ));
        }
    }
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
pub(crate) fn read_record(file: &Path) -> Result<Option<Record>, ReadError> {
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

/// Whether a later command has taken the directory over without replacing `record`, as those of
/// earlier releases do. If a command has replaced only one variant, the record stays valid, and
/// that variant has no results.
fn is_superseded(directory: &Path, record: &Record) -> bool {
    for place in places_of_sweeps(directory) {
        let Some(origin) = Origin::latest_in(&directory.join(&place)) else {
            continue;
        };
        let is_relevant = place.is_empty()
            || guess::is_named_like_repetition(record, &place)
            || origin.creator_of(directory, &place).is_some();
        if is_relevant && origin.is_later_than(&record.invocation) {
            return true;
        }
    }
    false
}
