//! Makes up a record for results that have none: those of releases up to 0.1.7, and those that a
//! user has copied without their record. The files show which runs belong together, but a run that
//! left no file may go unnoticed.

use std::path::{Path, PathBuf};

use crate::results::attempt::Attempt;
use crate::results::files::ownership::{
    Origin, RateFile, entries, is_archived, name_of, places_of_sweeps,
};
use crate::results::read_error::ReadError;
use crate::results::record::{
    CommandKind, Ending, InvocationKey, Record, RunRecord, RunState, SweepRecord,
};
use crate::results::run_result::RunResult;
use crate::spec::info::Invocation;
use crate::spec::variant::{Variant, VariedOption, distinct};

/// How `bench.partial` began in release 0.1.7, where it was a sentence and not a record.
pub(super) const OLD_MARKER: &[u8] = b"The latest bench of s3mq";

/// The record of a command of which nothing is known, except that it is the latest in `directory`
/// and finished no run.
pub(super) fn command_without_results(directory: &Path) -> Record {
    let mut record = Record::default();
    record.invocation.order = u64::MAX;
    for place in places_of_sweeps(directory) {
        if place.starts_with("interval-") {
            record.sweeps.push(SweepRecord {
                directory: place,
                ..SweepRecord::default()
            });
        }
    }
    record
}

/// The subdirectories in which a user may have grouped benches, in the order of their numbers.
pub(super) fn members_of_group(directory: &Path) -> Vec<PathBuf> {
    let mut members: Vec<_> = entries(directory).collect();
    members.retain(|path| path.is_dir() && !is_archived(path));
    members.sort_by_key(|path| (leading_number(path).unwrap_or(u64::MAX), path.clone()));
    members
}

fn leading_number(directory: &Path) -> Option<u64> {
    let digits: String = name_of(directory)
        .chars()
        .take_while(char::is_ascii_digit)
        .collect();
    digits.parse().ok()
}

/// Whether `place` has the number of one of the record's repetitions. The next higher number counts
/// too, because the user meant to add a run there.
pub(super) fn is_named_like_repetition(record: &Record, place: &str) -> bool {
    let Ok(number) = place.parse::<u32>() else {
        return false;
    };
    let has_repetitions_here = record.sweeps.iter().any(|sweep| sweep.directory == "1");
    has_repetitions_here && (1..=u32::from(record.repeat()) + 1).contains(&number)
}

/// The record of the latest command that has results in `directory`, or in subdirectories that it
/// made there.
///
/// # Errors
/// If another bench has replaced one of the command's repetitions.
pub(super) fn record(directory: &Path) -> Result<Option<Record>, ReadError> {
    let mut places = Vec::new();
    for name in places_of_sweeps(directory) {
        places.extend(Place::read(directory, name));
    }
    places.sort_by_key(Place::first_due_us);

    let candidates = places
        .iter()
        .filter(|place| place.is_root() || place.creator.is_some());
    let Some(latest) = candidates.max_by_key(|place| place.recency()) else {
        return Ok(None);
    };
    let members: Vec<_> = places
        .iter()
        .filter(|place| place.belongs_with(latest))
        .collect();
    let mut record = Record {
        record_version: Record::VERSION,
        command: latest.command(directory)?,
        invocation: latest.key().unwrap_or_default(),
        sweeps: members.iter().map(|place| place.sweep.clone()).collect(),
        ending: Some(Ending::Finished),
        ..Record::default()
    };

    // If the bench was resumed with another objective, its last result has the later objective.
    let results = members.iter().flat_map(|place| &place.results);
    if let Some(last) = results.max_by_key(|rate| rate.result.first_due_us) {
        record.objective.clone_from(&last.info.goals.objective);
        record.asserted.clone_from(&last.info.goals.asserted);
    }
    if let Some(invocation) = &latest.creator
        && record.command == CommandKind::Bench
    {
        add_missing_intervals(&mut record, invocation, latest);
        add_missing_repetitions(&mut record, invocation);
        add_missing_rates(&mut record);
    }

    for place in &places {
        let name = &place.sweep.directory;
        if let Some(origin) = &place.origin
            && origin.is_later_than(&record.invocation)
            && is_named_like_repetition(&record, name)
        {
            // Leaving this run out could make `--fail-on` pass.
            return Err(ReadError::RunOfAnotherBench(directory.join(name)));
        }
    }
    Ok(Some(record))
}

/// Adds the commit intervals that the bench never reached.
fn add_missing_intervals(record: &mut Record, invocation: &Invocation, example: &Place) {
    // The user may have named the directory of a single interval.
    if invocation.subdirectory.as_ref() != Some(&example.sweep.directory) {
        return;
    }
    for &interval in &invocation.commit_intervals {
        let option = VariedOption::interval(interval);
        if record
            .sweeps
            .iter()
            .any(|sweep| sweep.variant.options.contains(&option))
        {
            continue;
        }
        let variant = Variant::default().with(option);
        let mut directory = variant.directory();
        if invocation.repeat.is_some() {
            directory += "/1";
        }
        record.sweeps.push(SweepRecord {
            directory,
            variant,
            ..SweepRecord::default()
        });
    }
}

/// Numbers the repetitions of each variant, and adds those that the bench never reached.
fn add_missing_repetitions(record: &mut Record, invocation: &Invocation) {
    let Some(repeat) = invocation.repeat else {
        return;
    };
    let found = std::mem::take(&mut record.sweeps);
    for sibling in &found {
        for number in 1..=repeat {
            let path = Path::new(&sibling.directory).with_file_name(number.to_string());
            let directory = path.display().to_string();
            if record
                .sweeps
                .iter()
                .any(|added| added.directory == directory)
            {
                break;
            }
            let known = found.iter().find(|sweep| sweep.directory == directory);
            record.sweeps.push(SweepRecord {
                runs: known.map(|sweep| sweep.runs.clone()).unwrap_or_default(),
                directory,
                variant: sibling.variant.clone(),
                repetition: Some(number),
            });
        }
    }
}

/// Plans each rate for all sweeps, since the sweeps of a bench have the same rates.
fn add_missing_rates(record: &mut Record) {
    let runs = record.sweeps.iter().flat_map(|sweep| &sweep.runs);
    for rate in distinct(runs.map(|run| run.rate)) {
        for sweep in &mut record.sweeps {
            if sweep.runs.iter().all(|run| run.rate != rate) {
                sweep.runs.push(RunRecord::new(rate, RunState::Planned));
            }
        }
    }
}

/// A directory, and the files that its latest command has left there.
struct Place {
    sweep: SweepRecord,
    /// `None` if no result can be read.
    origin: Option<Origin>,
    /// The command that made this subdirectory; `None` if the user made it.
    creator: Option<Invocation>,
    /// The results that can be read, finished or partial.
    results: Vec<RunResult>,
    has_finished_run: bool,
}

impl Place {
    /// Reads the subdirectory `name`; `None` if it has no files of a run.
    fn read(directory: &Path, name: String) -> Option<Self> {
        let path = directory.join(&name);
        let mut files = RateFile::all_in(&path);
        files.retain(|file| file.is_partial || file.is_result());
        if files.is_empty() {
            return None;
        }
        let has_finished_run = files.iter().any(|file| !file.is_partial);
        let origin = if has_finished_run {
            Origin::latest_in(&path)
        } else {
            files
                .iter()
                .filter_map(Origin::read)
                .max_by_key(Origin::key)
        };
        let creator = match &origin {
            Some(origin) if !name.is_empty() => origin.creator_of(directory, &name).cloned(),
            _ => None,
        };

        let mut place = Self {
            sweep: SweepRecord {
                directory: name,
                ..SweepRecord::default()
            },
            origin,
            creator,
            results: Vec::new(),
            has_finished_run,
        };
        for file in &files {
            place.add(file);
        }
        Some(place)
    }

    /// Adds the run of a file, unless the file is of an earlier command.
    fn add(&mut self, file: &RateFile) {
        let key = Origin::read(file).map(|origin| origin.key());
        // A damaged result counts as a run, so that reading the experiment fails.
        let is_damaged = key.is_none() && !file.is_partial;
        if key != self.key() && !is_damaged {
            return;
        }
        let state = if file.is_partial {
            RunState::Interrupted
        } else {
            RunState::Finished
        };
        self.sweep.runs.push(RunRecord::new(file.rate, state));
        if key.is_some()
            && let Ok(rate) = RunResult::read(file)
        {
            self.sweep.variant = rate.info.origin.variant.clone();
            self.results.push(rate);
        }
    }

    fn is_root(&self) -> bool {
        self.sweep.directory.is_empty()
    }

    fn key(&self) -> Option<InvocationKey> {
        self.origin.as_ref().map(Origin::key)
    }

    fn first_due_us(&self) -> Option<i64> {
        self.results.first()?.result.first_due_us
    }

    /// A key that is highest for the place whose command the directory stands for. Damaged results
    /// may be the latest, so they count as such.
    fn recency(&self) -> impl Ord + use<> {
        let order = self.key().map_or(u64::MAX, |key| key.order);
        (self.has_finished_run, order, self.is_root())
    }

    /// Whether the command that made `other` has made this place too, or may have.
    fn belongs_with(&self, other: &Self) -> bool {
        if self.is_root() || other.is_root() {
            return self.is_root() && other.is_root();
        }
        let is_damaged = self.origin.is_none() && self.has_finished_run;
        is_damaged || (self.creator.is_some() && self.key() == other.key())
    }

    fn command(&self, directory: &Path) -> Result<CommandKind, ReadError> {
        // A result must match an attempt, because a later bench may have replaced the results of a
        // search.
        let attempts = Attempt::read_all(&directory.join(&self.sweep.directory))?;
        for rate in &self.results {
            if attempts.iter().any(|attempt| attempt.is_of(&rate.result)) {
                return Ok(CommandKind::Capacity);
            }
        }
        // A bench makes subdirectories only for repetitions and variants.
        match &self.creator {
            Some(creator) if creator.repeat.is_none() && self.sweep.variant.is_empty() => {
                Ok(CommandKind::Tune)
            }
            _ => Ok(CommandKind::Bench),
        }
    }
}
