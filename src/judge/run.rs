//! A run: what was asked for, what was measured, and what follows from the two.

use std::path::PathBuf;

use super::assessment::{Assessment, RunVerdict};
use super::currency::shows_dollars;
use super::doubt::DoubtKind;
use crate::base::units::Rate;
use crate::cost::{
    Deployment, KafkaSide, MonthlyCost, Tariff, add_unmeasured_costs, bill_counted_traffic,
    bill_whole_payload_file,
};
use crate::results::read_error::ReadError;
use crate::results::result::{Outcome, StepReport};
use crate::results::run_result::{Interval, RunResult, file_beside, read_csv};
use crate::results::settings::{MissingFields, Settings};
use crate::spec::assertion::Assertion;
use crate::spec::figure::Figure;
use crate::spec::info::{Goals, RunInfo};

/// One rate that was measured. Answers, tables, charts, gates, searches and exit codes all read
/// its judgements, so they can't disagree.
#[derive(Clone, Debug)]
pub(crate) struct Run {
    pub(crate) info: RunInfo,
    pub(crate) measured: StepReport,
    pub(crate) missing: MissingFields,
    /// The path of `{rate}.json`.
    pub(crate) file: PathBuf,

    /// The conditions, such as a latency limit, that a sustained rate must also meet to pass.
    pub(crate) objective: Vec<Assertion>,
    /// The conditions of the objective that every variant of a bench must meet. For the other
    /// conditions, one of several alternatives is enough.
    pub(crate) asserted: Vec<Assertion>,
    /// Whether the rate was carried. The objective has no part in this.
    pub(crate) verdict: RunVerdict,
    pub(crate) assessment: Assessment,
    /// Whether the run would pass without the objective's limits on the cost.
    pub(super) passes_apart_from_cost: bool,

    pub(crate) cost: MonthlyCost,
    pub(crate) tariff: Tariff,
    /// `None` for a run on Kafka.
    pub(crate) deployment: Option<Deployment>,

    // The runs beside this one in a `ResultSet` may change the following fields.
    /// The topic on Kafka; `None` if the size of its messages is unknown.
    pub(crate) kafka_side: Option<KafkaSide>,
    /// The runs of the same workload on Kafka. If there are any, they replace `kafka_side`.
    pub(crate) kafka_runs: Vec<KafkaRun>,
    /// Whether the answer gives costs in dollars, and not as requests and storage.
    pub(crate) shows_dollars: bool,
}

/// A run on Kafka, with which the store's run of the same rate is compared.
#[derive(Clone, Debug)]
pub(crate) struct KafkaRun {
    pub(crate) rate: Rate,
    pub(crate) passes: bool,
    /// An estimate for a rate that isn't sustained is no cost.
    pub(crate) has_cost: bool,
    /// `None` if the size of the messages is unknown.
    pub(crate) side: Option<KafkaSide>,
}

impl Run {
    /// Judges and prices a result. The `goals` are those of its command's record, since `--resume`
    /// may have changed them.
    pub(crate) fn new(stored: RunResult, goals: &Goals) -> Self {
        let info = stored.info;
        let mut measured = stored.result;
        // Older results lack these costs, but have everything to calculate them.
        if stored.missing.cost_of_topic {
            bill_counted_traffic(&mut measured, &info);
        }
        bill_whole_payload_file(&mut measured, &info);
        add_unmeasured_costs(&mut measured, &info);

        let objective = goals.conditions();
        let mut asserted = goals.asserted_conditions();
        if info.spec.ages() {
            // Such a cost can't be checked, so it must not fail a bench whose other client passes.
            asserted.retain(|condition| !condition.is_about_cost());
        }
        let mut apart_from_cost = objective.clone();
        apart_from_cost.retain(|limit| limit.max_usd().is_none());
        let commit_wait_seconds = info.commit_wait_seconds(measured.rate);
        let assess = |conditions| Assessment::new(conditions, &measured, commit_wait_seconds);
        Self {
            verdict: assess(&[]).verdict(),
            assessment: assess(&objective),
            passes_apart_from_cost: assess(&apart_from_cost).passes(),
            cost: MonthlyCost::of_run(&measured),
            tariff: Tariff::new(&info),
            deployment: Deployment::of_run(&info),
            kafka_side: KafkaSide::new(&info).counted_in(&measured),
            kafka_runs: Vec::new(),
            shows_dollars: shows_dollars(&info, goals),
            objective,
            asserted,
            info,
            measured,
            missing: stored.missing,
            file: stored.file,
        }
    }

    /// Whether the producers shared their commits. Producers that chose by themselves count as
    /// having done so if most of their data files were stored for that.
    pub(crate) fn has_group_commit(&self) -> bool {
        let producer = &self.measured.producer;
        let given = self.info.spec.group_commit().as_option();
        given.unwrap_or(2 * producer.grouped_files > producer.files)
    }

    /// Whether several producers competed for the versions of a table.
    pub(crate) fn has_races(&self) -> bool {
        let topic = &self.info.spec.topic;
        topic.producers > topic.tables && !self.has_group_commit()
    }

    /// Whether the measured time began before the producers could have joined their group.
    pub(crate) fn was_measured_before_joining(&self) -> bool {
        let spec = &self.info.spec;
        let (Some(deployment), Some(time_to_join)) = (&self.deployment, spec.time_to_join()) else {
            return false;
        };
        let will_join = deployment.has_group_commit(self.rate().per_second());
        will_join && spec.timing.warmup_seconds < time_to_join.as_secs_f64() - 1e-6
    }

    /// Judges a run that a bench has just made, by the goals that it was made with.
    pub(crate) fn just_measured(info: &RunInfo, measured: StepReport) -> Self {
        let result = RunResult {
            info: info.clone(),
            result: measured,
            missing: MissingFields::default(),
            file: PathBuf::new(),
        };
        Self::new(result, &info.goals)
    }

    pub(crate) fn rate(&self) -> Rate {
        self.measured.rate
    }

    /// Whether the latency was measured on another store than the one that has the run's prices.
    pub(crate) fn is_measured_elsewhere(&self) -> bool {
        let tariff = &self.tariff;
        self.measured.has_store() && (!tariff.is_on_priced_store || tariff.is_on_test_server)
    }

    /// The stored outcome, which is finer than the verdict but knows no doubt.
    pub(crate) fn outcome(&self) -> Outcome {
        self.measured.verdict.outcome
    }

    /// A percentile of the latency, in seconds. Every run has the median and the p99, however few
    /// messages lie beyond them. Any other must be among `--percentiles`, and have enough messages.
    pub(crate) fn percentile(&self, percentile: f64) -> Option<f64> {
        let summary = self.measured.consumer.latency.as_ref()?;
        match percentile {
            50.0 => Some(summary.p50_us as f64 / 1e6),
            99.0 => Some(summary.p99_us as f64 / 1e6),
            _ => Figure::Percentile(percentile).value(&self.measured).ok(),
        }
    }

    /// The verdict for a table or a line of progress: `undecided (too short)`.
    pub(crate) fn verdict_in_words(&self) -> String {
        let word = self.verdict.word();
        let producer = &self.measured.producer;
        if producer.interrupted {
            return format!("{word} (partial, {:.0} s)", producer.sending_seconds);
        }
        match self.verdict {
            RunVerdict::Undecided(DoubtKind::Kafka) => format!("{word} (throttled)"),
            RunVerdict::Undecided(DoubtKind::Machine) => format!("{word} (slow machine)"),
            RunVerdict::Undecided(_) => format!("{word} (too short)"),
            _ => word.to_owned(),
        }
    }

    /// The conditions that this run doesn't meet, one line for each.
    pub(crate) fn failures(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for check in &self.assessment.checks {
            if let Some(failure) = check.failure_in_words() {
                lines.push(format!("rate {}: {failure}", self.rate().grouped()));
            }
        }
        lines
    }

    pub(crate) fn settings(&self) -> Settings {
        Settings::measured(&self.info, &self.measured, &self.missing)
    }

    /// The file of this run with another extension.
    pub(crate) fn file_with_extension(&self, extension: &str) -> PathBuf {
        file_beside(&self.file, &self.measured, extension)
    }

    /// Reads the run's timeline.
    pub(crate) fn timeline(&self) -> Result<Vec<Interval>, ReadError> {
        read_csv(&self.file_with_extension("intervals.csv"))
    }
}
