//! Keeps the record of the running command and its summaries up to date on the disk.
//!
//! The record has its partial name until a run has finished.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use super::archive::{EarlierFiles, Moved};
use super::earlier::discard_report;
use super::{BenchError, Config};
use crate::base::exit::{Exit, Failure};
use crate::base::units::Rate;
use crate::judge::Run;
use crate::report::{self, SummedSweep};
use crate::results::files::ownership::{Origin, SUMMARY, is_foreign};
use crate::results::files::{PartialFile, remove_if_exists};
use crate::results::groups::loss_cause;
use crate::results::record::{
    CommandKind, Ending, InvocationKey, Record, RunRecord, RunState, SweepRecord,
};

/// How a command relates to the latest one in its output directory.
#[derive(Clone, Copy)]
pub(crate) enum Beginning {
    New,
    Resumed,
    /// `--resume` was given, but the latest command finished no run or had another plan.
    NothingToResume,
}

pub(crate) struct Recorder {
    output_dir: PathBuf,
    record: Record,
    /// The finished runs, by the index of their sweep in the record.
    finished: BTreeMap<usize, SummedSweep>,
    /// Removes secrets from an error, since results are passed around.
    redact: fn(&str) -> String,
    /// The earlier results that this command has moved away. A refused command puts them back.
    moved: Vec<Moved>,
    is_saved: bool,
    has_discarded_report: bool,
}

impl Recorder {
    /// Begins a record without runs. `config` has the command's own output directory.
    pub(crate) fn new(command: CommandKind, config: &Config, redact: fn(&str) -> String) -> Self {
        let output_dir = config.output.output_dir.clone();
        let record = Record {
            record_version: Record::VERSION,
            command,
            invocation: Origin::of(&config.info).key(),
            objective: config.info.goals.objective.clone(),
            asserted: config.info.goals.asserted.clone(),
            baseline: None,
            dropped_settings: Vec::new(),
            sweeps: Vec::new(),
            ending: None,
        };
        Self {
            output_dir,
            record,
            finished: BTreeMap::new(),
            redact,
            moved: Vec::new(),
            is_saved: false,
            has_discarded_report: false,
        }
    }

    pub(super) fn output_dir(&self) -> &Path {
        &self.output_dir
    }

    pub(super) fn record(&self) -> &Record {
        &self.record
    }

    /// Whether the record is on the disk.
    pub(super) fn is_saved(&self) -> bool {
        self.is_saved
    }

    /// Adds the runs of `sweeps` that the record doesn't have yet.
    pub(crate) fn plan(&mut self, sweeps: &[Config]) {
        for config in sweeps {
            let index = self.find_or_add(config);
            let runs = &mut self.record.sweeps[index].runs;
            for &rate in &config.rates {
                if runs.iter().all(|run| run.rate != rate) {
                    runs.push(RunRecord::new(rate, RunState::Planned));
                }
            }
        }
    }

    /// The index of a sweep in the record. A new sweep is added.
    fn find_or_add(&mut self, config: &Config) -> usize {
        let path = &config.output.output_dir;
        let relative = path.trim_prefix(&self.output_dir);
        let directory = relative.display().to_string();
        let sweeps = &mut self.record.sweeps;
        if let Some(index) = sweeps.iter().position(|sweep| sweep.directory == directory) {
            return index;
        }
        sweeps.push(SweepRecord {
            directory,
            variant: config.info.origin.variant.clone(),
            repetition: config.repetition,
            runs: Vec::new(),
        });
        sweeps.len() - 1
    }

    /// Makes this the record of an earlier command, whose runs `--resume` keeps.
    pub(super) fn continue_invocation(&mut self, invocation: InvocationKey) {
        self.record.invocation = invocation;
    }

    /// Records a run. It takes the place of the planned or running one of the same rate, if any.
    pub(super) fn set_run(&mut self, config: &Config, run: RunRecord) {
        let index = self.find_or_add(config);
        let runs = &mut self.record.sweeps[index].runs;
        let is_open = |state| matches!(state, RunState::Planned | RunState::Running);
        match runs
            .iter_mut()
            .find(|other| other.rate == run.rate && is_open(other.state))
        {
            Some(open) => *open = run,
            None => runs.push(run),
        }
    }

    /// Records a result whose files are in place.
    pub(super) fn add_result(&mut self, config: &Config, run: &Run) {
        let mut record = RunRecord::new(run.rate(), RunState::Finished);
        if run.measured.is_lossy() {
            record.loss =
                Some(loss_cause(&run.measured.consumer, &run.measured.subscriptions).to_string());
        }
        self.set_run(config, record);
        let index = self.find_or_add(config);
        let sweep = self.finished.entry(index).or_insert(SummedSweep {
            repetition: config.repetition.unwrap_or(1),
            runs: Vec::new(),
        });
        sweep.runs.retain(|earlier| earlier.rate() != run.rate());
        sweep.runs.push(run.clone());
        sweep.runs.sort_by_key(Run::rate);
    }

    pub(super) fn begin_run(&mut self, config: &Config, rate: Rate) -> io::Result<()> {
        self.set_run(config, RunRecord::new(rate, RunState::Running));
        self.save()
    }

    pub(super) fn finish_run(&mut self, config: &Config, run: &Run) -> io::Result<()> {
        self.add_result(config, run);
        self.save()?;
        self.write_summaries(config)
    }

    /// Records why the current run has no result. A run that had already finished stays finished.
    pub(super) fn abort_run(&mut self, error: &BenchError) {
        let mut runs = self
            .record
            .sweeps
            .iter_mut()
            .flat_map(|sweep| &mut sweep.runs);
        let Some(run) = runs.find(|run| run.state == RunState::Running) else {
            return;
        };
        if let Some(loss) = error.loss() {
            run.state = RunState::Lost;
            run.error = Some((self.redact)(&loss));
        } else if error.is_interruption() {
            run.state = RunState::Interrupted;
        } else {
            run.state = RunState::Failed;
            run.error = Some((self.redact)(&error.to_string()));
        }
    }

    pub(crate) fn set_dropped_settings(&mut self, clauses: &[String]) {
        self.record.dropped_settings = clauses.to_vec();
    }

    /// Records how the command ended. A command that was refused before it had a result leaves no
    /// record, since the user knows that it has measured nothing.
    pub(crate) fn end(&mut self, failure: Option<&Failure>) -> io::Result<()> {
        if !self.is_saved {
            return Ok(());
        }
        let ending = match failure {
            None => Ending::Finished,
            Some(failure) if failure.exit == Exit::Interrupted => Ending::Interrupted,
            Some(failure) if failure.exit == Exit::Usage && !self.record.has_results() => {
                return self.take_back();
            }
            Some(failure) => Ending::Failed {
                error: (self.redact)(&failure.message),
            },
        };
        self.record.ending = Some(ending);
        self.save()
    }

    fn take_back(&mut self) -> io::Result<()> {
        self.is_saved = false;
        remove_if_exists(&self.output_dir.join(Record::PARTIAL_FILE))?;
        for moved in self.moved.drain(..) {
            moved.put_back()?;
        }
        Ok(())
    }

    /// Moves away the results of earlier commands, and any others that the planned runs would
    /// replace. This must precede the first [`Self::save`].
    pub(crate) fn make_room(&mut self, beginning: Beginning) -> io::Result<()> {
        let earlier = EarlierFiles::find(&self.output_dir, &self.record);
        let would_replace = match beginning {
            Beginning::New => earlier.has_findings(),
            Beginning::Resumed => false,
            Beginning::NothingToResume => earlier.has_finished_run(),
        };
        if would_replace {
            self.moved.push(earlier.move_away()?);
        }
        Ok(())
    }

    pub(crate) fn save(&mut self) -> io::Result<()> {
        let json = serde_json::to_string_pretty(&self.record)? + "\n";
        let file = self.output_dir.join(self.record.file_name());
        PartialFile::write_whole(&file, json.as_bytes())?;
        if self.record.has_results() {
            remove_if_exists(&self.output_dir.join(Record::PARTIAL_FILE))?;
            if !self.has_discarded_report {
                discard_report(&self.output_dir)?;
                self.has_discarded_report = true;
            }
        }
        self.is_saved = true;
        Ok(())
    }

    /// Writes the summaries that have the results of a sweep: its own, and that of all variants.
    pub(super) fn write_summaries(&mut self, config: &Config) -> io::Result<()> {
        let index = self.find_or_add(config);
        let Some(sweep) = self.finished.get(&index) else {
            return Ok(());
        };
        let csv = report::summary_csv(&sweep.runs);
        PartialFile::write_whole(&config.output.output_dir.join(SUMMARY), &csv)?;

        let file = self.output_dir.join(SUMMARY);
        if self.record.has_variants() && !is_foreign(&file) {
            let sweeps: Vec<_> = self.finished.values().collect();
            PartialFile::write_whole(&file, &report::summary_of_variants(&sweeps))?;
        }
        Ok(())
    }
}
