//! Reads the results that one command has stored in one directory.

use std::path::{Path, PathBuf};

use super::run_result::mixed_setting;
use super::settings::quoted_name;
use crate::base::units::Rate;
use crate::results::attempt::Attempt;
use crate::results::files::ownership::RateFile;
use crate::results::read_error::ReadError;
use crate::results::record::{CommandKind, Record, RunState, SweepRecord};
use crate::results::run_result::RunResult;

#[derive(Clone)]
pub(crate) struct StoredSweep {
    pub(crate) directory: PathBuf,
    /// The longest run of each rate, lowest rate first; never empty. They include the figures so
    /// far of an interrupted run.
    pub(crate) rates: Vec<RunResult>,
    /// The finished runs alone.
    pub(crate) finished: Vec<RunResult>,
    pub(crate) has_interrupted_run: bool,
    /// The runs of a search for the capacity; empty for any other command.
    pub(crate) attempts: Vec<Attempt>,
    /// Notes on the sweep's directory, such as on rates that were not finished.
    pub(crate) notes: Vec<String>,
}

impl StoredSweep {
    /// Reads a `planned` sweep of `record` from its `directory`; `None` if it has no figures.
    pub(super) fn load(
        directory: &Path,
        record: &Record,
        planned: &SweepRecord,
    ) -> Result<Option<Self>, ReadError> {
        let mut files = RateFile::all_in(directory);
        // A copy of the directory may still have the partial files of runs that finished later.
        files.retain(|file| !(file.is_partial && planned.has_only_finished(file.rate)));

        let mut finished = Vec::new();
        let mut interrupted = None;
        for file in files
            .iter()
            .filter(|file| file.is_json && file.path.is_file())
        {
            let is_expected = !file.is_partial && planned.has_run(file.rate, RunState::Finished);
            let rate = match RunResult::read(file) {
                Ok(rate) if rate.invocation_key() == record.invocation => rate,
                Err(error) if is_expected => return Err(error),
                // The file is of another command or of the user, or it is partial and truncated.
                _ => continue,
            };
            if !file.is_partial {
                finished.push(rate);
            } else if rate.result.producer.interrupted {
                interrupted = Some(rate);
            }
        }

        let mut attempts = Vec::new();
        if record.command == CommandKind::Capacity && !finished.is_empty() {
            attempts = Attempt::read_all(directory)?;
            // A search draws its conclusions only from finished runs.
            interrupted = None;
        }

        let interrupted_rate = interrupted.as_ref().map(|run| run.result.rate);
        let rates = longest_of_each_rate(&finished, interrupted);
        if rates.is_empty() {
            return Ok(None);
        }
        let mut sweep = Self {
            directory: directory.to_owned(),
            rates,
            finished,
            has_interrupted_run: interrupted_rate.is_some(),
            attempts,
            notes: Vec::new(),
        };
        sweep.notes = sweep.notes_on(&files, interrupted_rate);
        Ok(Some(sweep))
    }

    /// Says which of the directory's `files` are left out, and whether the results fit together.
    fn notes_on(&self, files: &[RateFile], interrupted_rate: Option<Rate>) -> Vec<String> {
        let directory = self.directory.display();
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

/// The finished runs and the interrupted one, lowest rate first. Of two runs of the same rate,
/// the longer counts.
fn longest_of_each_rate(finished: &[RunResult], interrupted: Option<RunResult>) -> Vec<RunResult> {
    let mut rates = finished.to_vec();
    rates.extend(interrupted);
    let seconds = |rate: &RunResult| rate.result.producer.sending_seconds;
    rates.sort_by(|a, b| seconds(b).total_cmp(&seconds(a)));
    rates.sort_by_key(|rate| rate.result.rate);
    rates.dedup_by_key(|rate| rate.result.rate);
    rates
}
