//! A sweep has the results of one command in one directory. Reports, gates, comparisons and
//! `--resume` all use this one type.

use std::path::{Path, PathBuf};

use super::context::parse_conditions;
use super::rate_result::mixed_setting;
use super::settings::quoted_name;
use crate::analysis::judge::search::{Found, Search};
use crate::analysis::results::attempt::Attempt;
use crate::analysis::results::context::{RunContext, interval_name};
use crate::analysis::results::rate_result::RateResult;
use crate::analysis::results::read_error::ReadError;
use crate::files::ownership::RateFile;
use crate::model::record::{CommandKind, Record, RunState, SweepRecord};
use crate::model::result::{RunInfo, StepReport};
use crate::model::units::Rate;
use crate::model::variant::distinct;

#[derive(Clone)]
pub(crate) struct Sweep {
    pub(crate) directory: PathBuf,
    /// The name that distinguishes this sweep from the others.
    pub(crate) name: String,
    /// What an answer's sentences and rows call this sweep; `None` if it needs no name there.
    pub(crate) label: Option<String>,
    /// The name that repeated runs share: that of the directory that the user gave, or of the
    /// setting in which they differ from other runs.
    pub(crate) set: String,
    /// The index of the sweep's colour, which the runs of a set and the candidates of a tuning
    /// share.
    pub(crate) colour: usize,
    /// The results that an answer shows, lowest rate first; never empty. They include the figures
    /// so far of an interrupted run.
    pub(crate) rates: Vec<RateResult>,
    /// The finished runs alone, for gates, comparisons and `--resume`.
    pub(crate) finished: Vec<RateResult>,
    pub(crate) has_interrupted_run: bool,
    pub(crate) context: RunContext,
    /// What a search for the capacity has found.
    pub(crate) capacity: Option<Found>,
    /// Whether each rate is the worst of several repeated runs.
    pub(crate) has_worst_runs: bool,
    /// Notes on the sweep's directory, such as on rates that were not finished.
    pub(crate) notes: Vec<String>,
}

impl Sweep {
    /// A sweep of these finished runs, still without names; `None` if there are none.
    pub(crate) fn new(rates: Vec<RateResult>) -> Option<Self> {
        Some(Self {
            directory: PathBuf::new(),
            name: String::new(),
            label: None,
            set: String::new(),
            colour: 0,
            context: RunContext::new(&rates.last()?.run),
            finished: rates.clone(),
            rates,
            has_interrupted_run: false,
            capacity: None,
            has_worst_runs: false,
            notes: Vec::new(),
        })
    }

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
            let rate = match RateResult::read(file) {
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

        let mut capacity = None;
        if record.command == CommandKind::Capacity && !finished.is_empty() {
            capacity = Search::replay(&Attempt::read_all(directory)?);
            // A search draws its conclusions only from finished runs.
            interrupted = None;
        }

        let interrupted_rate = interrupted.as_ref().map(|run| run.result.rate);
        let Some(mut sweep) = Self::new(longest_of_each_rate(&finished, interrupted)) else {
            return Ok(None);
        };
        sweep.directory = directory.to_owned();
        sweep.finished = finished;
        sweep.has_interrupted_run = interrupted_rate.is_some();
        sweep.capacity = capacity;
        // The record has the objective, since `--resume` may have changed it.
        sweep.context.objective = parse_conditions(&record.objective);
        sweep.context.asserted = parse_conditions(&record.asserted);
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

    pub(crate) fn label(&self) -> Option<&str> {
        self.label.as_deref()
    }

    /// A copy whose findings don't name it.
    pub(crate) fn unlabelled(&self) -> Self {
        Self {
            label: None,
            ..self.clone()
        }
    }

    pub(crate) fn finished_steps(&self) -> impl Iterator<Item = &StepReport> {
        self.finished.iter().map(|rate| &rate.result)
    }

    /// Each result with its settings.
    pub(crate) fn runs(&self) -> impl Iterator<Item = (&StepReport, &RunContext)> {
        self.steps().map(|step| (step, &self.context))
    }

    pub(crate) fn steps(&self) -> impl Iterator<Item = &StepReport> {
        self.rates.iter().map(|rate| &rate.result)
    }

    pub(crate) fn step(&self, rate: Rate) -> Option<&StepReport> {
        self.steps().find(|step| step.rate == rate)
    }

    /// The settings of the lowest rate.
    pub(crate) fn info(&self) -> &RunInfo {
        &self.rates[0].run
    }

    /// The name that this sweep shares with its repetitions: that of its set, followed by its
    /// variant if the set has several.
    pub(crate) fn series(&self, sweeps: &[Self]) -> String {
        let own_set = sweeps.iter().filter(|sweep| sweep.set == self.set);
        if span_variants(own_set.map(Self::info)) {
            format!("{}, {}", self.set, self.context.variant_name())
        } else {
            self.set.clone()
        }
    }

    /// The result of the lowest rate.
    pub(crate) fn first(&self) -> &StepReport {
        &self.rates[0].result
    }

    /// The name of this sweep's run at `rate`, among the runs of all `sweeps`.
    pub(crate) fn name_of_run(&self, sweeps: &[Self], rate: Rate) -> String {
        let rate = rate.grouped();
        if sweeps.len() == 1 {
            return format!("{rate}/s");
        }
        format!("{rate}/s, {}", self.full_name())
    }

    /// The name for places where a bare "100 ms" would look like a latency.
    pub(crate) fn full_name(&self) -> String {
        let interval = interval_name(self.context.commit_interval());
        if self.name.starts_with(&interval) {
            return format!("commit interval {}", self.name);
        }
        self.name.clone()
    }

    /// `name`, with the name of this sweep before it if there are several sweeps.
    pub(crate) fn name_of(&self, sweeps: &[Self], name: &str) -> String {
        if sweeps.len() > 1 {
            format!("{}: {name}", self.name)
        } else {
            name.to_owned()
        }
    }
}

/// The finished runs and the interrupted one, lowest rate first. Of two runs of the same rate,
/// the longer counts.
fn longest_of_each_rate(
    finished: &[RateResult],
    interrupted: Option<RateResult>,
) -> Vec<RateResult> {
    let mut rates = finished.to_vec();
    rates.extend(interrupted);
    let seconds = |rate: &RateResult| rate.result.producer.sending_seconds;
    rates.sort_by(|a, b| seconds(b).total_cmp(&seconds(a)));
    rates.sort_by_key(|rate| rate.result.rate);
    rates.dedup_by_key(|rate| rate.result.rate);
    rates
}

/// Whether these runs cover more than one variant of a bench.
pub(crate) fn span_variants<'a>(runs: impl IntoIterator<Item = &'a RunInfo>) -> bool {
    let variants = runs.into_iter().map(|info| &info.variant);
    distinct(variants.filter(|variant| !variant.is_empty())).len() > 1
}
