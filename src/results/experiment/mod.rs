//! An experiment is the record of one command, together with that command's results. Answers,
//! comparisons, exit codes and `--resume` all start from experiments.
//!
//! `find` chooses the experiments of a directory. `stored` reads their records, and `guess` makes
//! one up for results that have none. `completion` says what became of the planned runs.

mod completion;
mod find;
mod guess;
mod old_topics;
mod old_tunings;
mod stored;

use std::path::{Path, PathBuf};

use crate::results::read_error::ReadError;
use crate::results::record::{CommandKind, Record, SweepRecord};
use crate::results::run_result::RunResult;
use crate::results::sweep::StoredSweep;

pub(crate) use completion::{LostRun, Unfinished, why_partial};
pub(crate) use find::{Figures, Finder};
pub(crate) use stored::read_record;

pub(crate) struct Experiment {
    pub(crate) directory: PathBuf,
    pub(crate) record: Record,
    /// The sweeps of the record that have figures.
    pub(crate) sweeps: Vec<StoredSweep>,
    /// Whether a later command began in the directory, but finished no run.
    pub(crate) is_outdated: bool,
    /// Why a record in the directory can't be read, for each such record.
    pub(crate) damage: Vec<String>,
    /// Notes on the other results in the directory.
    pub(crate) notes: Vec<String>,
}

impl Experiment {
    /// Reads the results of `record`, which belongs to `directory`.
    ///
    /// # Errors
    /// If one of these results is damaged.
    pub(crate) fn load(directory: &Path, mut record: Record) -> Result<Self, ReadError> {
        let mut sweeps = Vec::new();
        for index in 0..record.sweeps.len() {
            let path = record.sweeps[index].path_in(directory);
            let sweep = StoredSweep::load(&path, &record, &record.sweeps[index])?;
            let results = sweep.as_ref().map_or(&[][..], |sweep| &sweep.finished);
            completion::add_losses_of_summary(directory, &mut record.sweeps[index], results);
            sweeps.extend(sweep);
        }
        old_topics::restore_topics(&mut sweeps);
        if record.command == CommandKind::Tune {
            old_tunings::add_variants(directory, &mut record.sweeps, &mut sweeps);
        }
        Ok(Self {
            directory: directory.to_owned(),
            notes: find::notes_on_other_sweeps(directory, &record),
            record,
            sweeps,
            is_outdated: false,
            damage: Vec::new(),
        })
    }

    pub(crate) fn has(&self, figures: Figures) -> bool {
        self.sweeps
            .iter()
            .any(|sweep| figures == Figures::AlsoPartial || !sweep.finished.is_empty())
    }

    /// All that a reader should know about the directory's files.
    pub(crate) fn all_notes(&self) -> impl Iterator<Item = String> {
        self.damage.iter().chain(&self.notes).cloned()
    }

    pub(crate) fn sweep_of(&self, planned: &SweepRecord) -> Option<&StoredSweep> {
        let directory = planned.path_in(&self.directory);
        self.sweeps
            .iter()
            .find(|sweep| sweep.directory == directory)
    }

    /// The results of a planned sweep's finished runs.
    pub(crate) fn finished(&self, planned: &SweepRecord) -> &[RunResult] {
        self.sweep_of(planned).map_or(&[], |sweep| &sweep.finished)
    }

    /// A warning if an unoptimized build has measured any result.
    pub(crate) fn note_on_build(&self) -> Option<String> {
        // An empty profile is accepted, because the oldest results don't name their build.
        let mut rates = self.sweeps.iter().flat_map(|sweep| &sweep.rates);
        if rates.all(|rate| matches!(rate.info.environment.build_profile.as_str(), "release" | ""))
        {
            return None;
        }
        Some(format!(
            "{} was measured by a build that isn't fully optimized; measure again with \
             `cargo run --release`",
            self.directory.display()
        ))
    }
}
