//! The record that a measuring command keeps beside its results.

use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::units::Rate;
use crate::spec::info::Goals;
use crate::spec::variant::{Variant, distinct};

/// What a command planned, what became of each run, and how the command ended.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Record {
    /// The version of this format. Added fields don't change it.
    pub(crate) record_version: u32,
    pub(crate) command: CommandKind,
    /// Identifies the command's results, which have the same values in `run.invocation`.
    pub(crate) invocation: InvocationKey,
    /// The conditions of `--slo` and `--assert`.
    pub(crate) objective: Vec<String>,
    /// The conditions of `--assert` alone, which every variant must meet.
    pub(crate) asserted: Vec<String>,
    /// The comparison of `bench --baseline`, which only releases up to 0.3 had; otherwise null.
    pub(crate) baseline: Option<BaselineRecord>,
    /// The settings of a `--config` file or a variable that the command didn't use, in words.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) dropped_settings: Vec<String>,
    /// One sweep for each variant and repetition.
    pub(crate) sweeps: Vec<SweepRecord>,
    /// Null if the command is still running, or was killed.
    pub(crate) ending: Option<Ending>,
}

impl Record {
    pub(crate) fn goals(&self) -> Goals {
        Goals {
            objective: self.objective.clone(),
            asserted: self.asserted.clone(),
        }
    }

    pub(crate) const VERSION: u32 = 1;
    /// The file's name. It doesn't end in `.json`, because scripts take `*.json` for the rates.
    pub(crate) const FILE: &str = "bench.record";
    /// The file's name until a run has finished.
    pub(crate) const PARTIAL_FILE: &str = "bench.partial";

    pub(crate) fn has_results(&self) -> bool {
        self.sweeps.iter().any(SweepRecord::has_results)
    }

    pub(crate) fn has_loss_without_result(&self) -> bool {
        let mut runs = self.sweeps.iter().flat_map(|sweep| &sweep.runs);
        runs.any(|run| run.state == RunState::Lost)
    }

    /// Whether any run had a loss, with or without a result.
    pub(crate) fn has_any_loss(&self) -> bool {
        let mut runs = self.sweeps.iter().flat_map(|sweep| &sweep.runs);
        self.has_loss_without_result() || runs.any(|run| run.loss.is_some())
    }

    /// The name that the record's file has now.
    pub(crate) fn file_name(&self) -> &'static str {
        if self.has_results() {
            Self::FILE
        } else {
            Self::PARTIAL_FILE
        }
    }

    pub(crate) fn variants(&self) -> Vec<&Variant> {
        distinct(self.sweeps.iter().map(|sweep| &sweep.variant))
    }

    /// The sweeps that the exit code goes by.
    pub(crate) fn gated_sweeps(&self) -> impl Iterator<Item = &SweepRecord> {
        self.sweeps.iter().filter(|sweep| sweep.variant.is_gated())
    }

    pub(crate) fn has_variants(&self) -> bool {
        self.variants().len() > 1
    }

    /// The value of `--repeat`.
    pub(crate) fn repeat(&self) -> u16 {
        let numbers = self.sweeps.iter().filter_map(|sweep| sweep.repetition);
        numbers.max().unwrap_or(1)
    }
}

/// A command that measures rates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CommandKind {
    #[default]
    Bench,
    Capacity,
    // Only releases up to 0.3 had this command.
    Tune,
}

/// A key that is equal for the results of one command, and higher for a later command.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub(crate) struct InvocationKey {
    pub(crate) order: u64,
    /// Empty for results that have no `run.invocation`.
    pub(crate) id: String,
}

/// The runs whose results share a directory.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct SweepRecord {
    /// The directory, relative to that of the record; empty for that directory itself.
    pub(crate) directory: String,
    pub(crate) variant: Variant,
    /// The number of the repetition, from 1; null without `--repeat`.
    pub(crate) repetition: Option<u16>,
    /// A search adds runs as it goes. If it runs a rate again, the later result replaces the
    /// earlier one.
    pub(crate) runs: Vec<RunRecord>,
}

impl SweepRecord {
    /// The sweep's directory, if the record lies in `output_dir`.
    pub(crate) fn path_in(&self, output_dir: &Path) -> PathBuf {
        output_dir.join(&self.directory).components().collect()
    }

    pub(crate) fn has_results(&self) -> bool {
        self.runs.iter().any(|run| run.state == RunState::Finished)
    }

    pub(crate) fn has_run(&self, rate: Rate, state: RunState) -> bool {
        self.runs
            .iter()
            .any(|run| run.rate == rate && run.state == state)
    }

    /// Whether a rate has run, and each of its runs has finished.
    pub(crate) fn has_only_finished(&self, rate: Rate) -> bool {
        let mut runs = self.runs.iter().filter(|run| run.rate == rate);
        self.has_run(rate, RunState::Finished) && runs.all(|run| run.state == RunState::Finished)
    }

    /// Names one of the runs in a message: `run 2, rate 500 (100 ms)`.
    pub(crate) fn name_of(&self, rate: Rate) -> String {
        let name = self.variant.qualify(&format!("rate {rate}"));
        match self.repetition {
            Some(number) => format!("run {number}, {name}"),
            None => name,
        }
    }
}

/// One measurement of one rate.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct RunRecord {
    pub(crate) rate: Rate,
    pub(crate) state: RunState,
    /// What went wrong, in the states `failed` and `lost`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
    /// What a finished run has lost, duplicated or reordered. It counts even if the result is deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) loss: Option<String>,
}

impl RunRecord {
    pub(crate) fn new(rate: Rate, state: RunState) -> Self {
        Self {
            rate,
            state,
            error: None,
            loss: None,
        }
    }
}

/// What became of a run.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RunState {
    /// The run hasn't begun.
    Planned,
    /// The run is going on, or the command was killed during it.
    Running,
    /// The run has a result, whose verdict may be good or bad.
    Finished,
    /// A signal ended the run. Its partial files may have the figures so far.
    Interrupted,
    /// An error ended the run. It is unknown whether all messages arrived.
    Failed,
    /// The run didn't finish, but it found that committed messages did not come through whole.
    Lost,
}

/// How a command ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "state", rename_all = "snake_case")]
pub(crate) enum Ending {
    /// The command made all of its runs. Their results say whether it passed its gates.
    Finished,
    /// A signal ended the command.
    Interrupted,
    /// An error ended the command.
    Failed { error: String },
}

/// `--baseline` and `--fail-on`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct BaselineRecord {
    /// The value of `--baseline`.
    pub(crate) name: String,
    /// The limits of `--fail-on`.
    pub(crate) fail_on: Vec<String>,
    /// The findings, which are stored because the baseline may be gone when a report is made. Null
    /// if the bench didn't finish, or lost messages.
    pub(crate) comparison: Option<ComparisonRecord>,
}

impl BaselineRecord {
    pub(crate) fn is_left_open_by_clocks(&self) -> bool {
        let comparison = self.comparison.as_ref();
        comparison.is_some_and(|comparison| comparison.is_left_open_by_clocks)
    }

    /// The limits of `--fail-on` that have failed, in words.
    pub(crate) fn failures(&self) -> &[String] {
        match &self.comparison {
            Some(comparison) => &comparison.failures,
            None => &[],
        }
    }
}

/// What the comparison with a baseline found. The texts are for people.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct ComparisonRecord {
    /// The findings in a sentence.
    pub(crate) verdict: String,
    /// The limits of `--fail-on` that are exceeded, or that can't be checked.
    pub(crate) failures: Vec<String>,
    /// Whether all `failures` are limits that the hosts' clocks can't resolve.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_left_open_by_clocks: bool,
    pub(crate) notes: Vec<String>,
    pub(crate) figures: Vec<ComparedFigure>,
}

/// A row in the table of a comparison.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct ComparedFigure {
    pub(crate) variant: Variant,
    pub(crate) rate: Rate,
    pub(crate) figure: String,
    pub(crate) before: String,
    pub(crate) after: String,
    pub(crate) change: Option<String>,
    /// The 95 % confidence interval of the change.
    pub(crate) interval: Option<String>,
    pub(crate) finding: String,
}
