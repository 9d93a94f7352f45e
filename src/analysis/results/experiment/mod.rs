//! An experiment is the record of one command, together with that command's results. Answers,
//! comparisons, exit codes and `--resume` all start from experiments.
//!
//! `find` chooses the experiments of a directory. `stored` reads their records, and `guess` makes
//! one up for results that have none. `completion` says what the results alone don't show, and
//! `gates` gives the exit code.

mod completion;
mod find;
mod gates;
mod guess;
mod stored;

use std::path::{Path, PathBuf};

use crate::analysis::results::context::parse_conditions;
use crate::analysis::results::ownership::RateFile;
use crate::analysis::results::rate_result::mixed_setting;
use crate::analysis::results::settings::quoted_name;
use crate::analysis::{Assertion, Attempt, Found, RateResult, ReadError, Search, Upgrade};
use crate::model::record::{CommandKind, Record, RunState, SweepRecord};
use crate::model::result::StepReport;

pub(crate) use completion::{Completion, LostRun, Unfinished};
pub(crate) use find::{Figures, Finder};
pub(crate) use gates::{Checks, GateCheck};
pub(crate) use stored::read_record;

pub(crate) struct Experiment {
    pub(crate) directory: PathBuf,
    pub(crate) record: Record,
    /// The results of each sweep of the record.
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
    pub(crate) fn load(
        directory: &Path,
        record: Record,
        upgrade: Upgrade,
    ) -> Result<Self, ReadError> {
        let mut sweeps = Vec::new();
        for planned in &record.sweeps {
            sweeps.push(StoredSweep::load(directory, &record, planned, upgrade)?);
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
        self.sweeps.iter().any(|sweep| sweep.has(figures))
    }

    /// All that a reader should know about the directory's files.
    pub(crate) fn all_notes(&self) -> impl Iterator<Item = String> {
        self.damage.iter().chain(&self.notes).cloned()
    }

    pub(crate) fn objective(&self) -> Vec<Assertion> {
        parse_conditions(&self.record.objective)
    }

    pub(crate) fn asserted(&self) -> Vec<Assertion> {
        parse_conditions(&self.record.asserted)
    }
}

/// The results that one command has in one directory. There may be none.
#[derive(Default)]
pub(crate) struct StoredSweep {
    pub(crate) directory: PathBuf,
    pub(crate) record: SweepRecord,
    /// The finished runs, lowest rate first.
    pub(crate) finished: Vec<RateResult>,
    /// The figures so far of a run that was interrupted. An answer shows them, but gates,
    /// comparisons and `--resume` ignore them.
    pub(crate) interrupted: Option<RateResult>,
    /// What a search for the capacity has found.
    pub(crate) capacity: Option<Found>,
    /// Notes on the directory's other files.
    pub(crate) notes: Vec<String>,
}

impl StoredSweep {
    fn load(
        output_dir: &Path,
        record: &Record,
        planned: &SweepRecord,
        upgrade: Upgrade,
    ) -> Result<Self, ReadError> {
        let mut sweep = Self {
            directory: output_dir.join(&planned.directory).components().collect(),
            record: planned.clone(),
            ..Self::default()
        };
        let files = RateFile::all_in(&sweep.directory);
        for file in files
            .iter()
            .filter(|file| file.is_json && file.path.is_file())
        {
            let is_expected = !file.is_partial && planned.has_run(file.rate, RunState::Finished);
            let rate = match RateResult::read(file, upgrade) {
                Ok(rate) if rate.invocation_key() == record.invocation => rate,
                Err(error) if is_expected => return Err(error),
                // The file is of another command or of the user, or it is partial and truncated.
                _ => continue,
            };
            if !file.is_partial {
                sweep.finished.push(rate);
            } else if rate.result.producer.interrupted {
                sweep.interrupted = Some(rate);
            }
        }

        if record.command == CommandKind::Capacity && !sweep.finished.is_empty() {
            sweep.capacity = Search::replay(&Attempt::read_all(&sweep.directory)?);
            // A search draws its conclusions only from finished runs.
            sweep.interrupted = None;
        }
        sweep.notes = sweep.notes_on(&files);
        Ok(sweep)
    }

    pub(crate) fn has(&self, figures: Figures) -> bool {
        let has_partial = figures == Figures::AlsoPartial && self.interrupted.is_some();
        has_partial || !self.finished.is_empty()
    }

    fn steps(&self) -> impl Iterator<Item = &StepReport> {
        self.finished.iter().map(|rate| &rate.result)
    }

    /// The finished runs and the interrupted one, lowest rate first. Of two runs of the same rate,
    /// the longer counts.
    pub(crate) fn shown_rates(&self) -> Vec<RateResult> {
        let mut rates = self.finished.clone();
        rates.extend(self.interrupted.clone());
        let seconds = |rate: &RateResult| rate.result.producer.sending_seconds;
        rates.sort_by(|a, b| seconds(b).total_cmp(&seconds(a)));
        rates.sort_by_key(|rate| rate.result.rate);
        rates.dedup_by_key(|rate| rate.result.rate);
        rates
    }

    /// Says which of the directory's `files` are left out, and whether the results fit together.
    fn notes_on(&self, files: &[RateFile]) -> Vec<String> {
        let directory = self.directory.display();
        let interrupted_rate = self.interrupted.as_ref().map(|run| run.result.rate);
        let mut notes = Vec::new();
        for file in files {
            if file.is_partial && Some(file.rate) != interrupted_rate {
                let path = file.path.display();
                notes.push(format!("{path} is of a rate that was not finished"));
            }
        }
        if let Some(setting) = mixed_setting(&self.finished) {
            notes.push(format!(
                "the rates in {directory} differ in {}; the lowest rate's value is shown",
                quoted_name(&setting)
            ));
        }

        let results = files.iter().filter(|file| file.is_result()).count();
        match results.saturating_sub(self.finished.len()) {
            0 => {}
            1 => notes.push(format!(
                "1 other rate in {directory} is of an earlier bench and left out"
            )),
            others => notes.push(format!(
                "{others} other rates in {directory} are of earlier benches and left out"
            )),
        }
        notes
    }
}
