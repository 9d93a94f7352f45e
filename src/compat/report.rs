//! The results of a run, and their files.
//!
//! [`RunInfo`] and [`StepReport`] keep the fields with which they were released. Current result
//! files have more fields, which are ignored when a file is read into these types.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::flags::RunArgs;
use crate::model::config::{CommitInterval, MessageArgs, PollArgs};
use crate::model::events::{
    Consumed, ConsumerSummary, MaintenanceRound, Mark, Produced, ProducerSummary,
};
use crate::model::result::planned_for_table;
use crate::model::units::Rate;
use crate::model::workload::MAX_BATCH_BYTES;
use crate::system::machine::Machine;

pub use crate::files::{PartialFile, prepare_file};
pub use crate::model::cost::{Cost, Load, Prices, Usage};
pub use crate::model::fleet::{Bounds, FleetReport, Host, HostReport};
pub use crate::model::kafka::KafkaInfo;
pub use crate::model::result::{
    BesidePause, Deadlines, FaultCount, FaultRules, Outcome, PauseEffect, PayloadFile, Process,
    RssGrowth, StoreModel, TransportKind, Verdict,
};

/// What all rates of a sweep have in common.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RunInfo {
    /// s3mq's version and commit.
    #[serde(deserialize_with = "leaked")]
    pub version: BuildText,
    /// Version of delta-rs.
    #[serde(deserialize_with = "leaked")]
    pub deltalake_version: BuildText,
    /// How s3mq was built: `release`, `debug` or `opt-level N`.
    #[serde(deserialize_with = "leaked")]
    pub build_profile: BuildText,
    /// When the sweep began (RFC 3339, UTC); empty if it resumes results that don't say.
    pub begun: String,
    /// The tags that the user gave.
    pub tags: BTreeMap<String, String>,
    /// The store, without secrets.
    pub store: String,
    /// The cluster and the client's settings, if Kafka carried the messages. The options of tables
    /// and stores then have no meaning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka: Option<KafkaInfo>,
    /// The number of workers that ran the roles; `None` if they ran on the machine of the bench.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workers: Option<u16>,
    /// The latency model of the store; `None` if it had none.
    pub store_model: Option<StoreModel>,
    /// The rules by which the store injected faults; `None` if it had none.
    pub faults: Option<FaultRules>,
    /// The deadlines of the run.
    pub deadlines: Deadlines,
    /// The options of each rate.
    #[serde(flatten)]
    pub run: RunArgs,
    /// Size and format of the messages.
    #[serde(flatten)]
    pub message: MessageArgs,
    /// The file with the messages; `None` if s3mq generated them.
    pub payload_file: Option<PayloadFile>,
    /// How the consumer polled.
    #[serde(flatten)]
    pub poll: PollArgs,
    /// Pause between two polls of the fixed policy; the expected commit interval of the adaptive
    /// one.
    pub poll_interval_ms: f64,
    /// Whether the roles were allowed to use notifications of the store.
    pub notifications: bool,
    /// Whether slow requests were hedged.
    pub hedging: bool,
    /// Whether bodies were left out of request signatures.
    pub unsigned_payload: bool,
    /// The prices of requests and storage.
    pub prices: Prices,
    /// The conditions that rates should meet, as `--assert` and `--slo` take them.
    pub objective: Vec<String>,
    /// The price of a broker to compare with, in US dollars a month; `None` if not given.
    pub broker_usd_per_month: Option<f64>,
    /// The machine of the bench. Without a fleet, the roles ran on it.
    pub machine: Machine,
}

/// Text that is compiled into the binary. With a plain `&str` field, serde would try to borrow from
/// the input; the alias prevents that.
type BuildText = &'static str;

/// Deserializes a text as `&'static str`, which leaks a few bytes for each run that is read.
fn leaked<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<BuildText, D::Error> {
    Ok(String::deserialize(deserializer)?.leak())
}

impl RunInfo {
    /// Lists the reasons why the figures don't describe a real store: a latency model, or injected
    /// faults.
    pub fn injected(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        if let Some(model) = &self.store_model {
            reasons.push(format!("modelled: {}", model.name));
        }
        if let Some(faults) = &self.faults {
            reasons.push(format!("faults injected: {}", faults.file));
        }
        reasons
    }

    /// Megabytes of messages (10^6 bytes, without Parquet's overhead) that were handed over per
    /// second.
    pub fn megabytes_per_second(&self, step: &StepReport) -> Option<f64> {
        step.producer
            .achieved_rate
            .map(|rate| rate * self.mean_message_bytes() / 1e6)
    }

    /// How long it takes at `rate` to fill a producer's data file, in milliseconds; `None` if that
    /// is longer than the commit interval. Full files are committed before the interval is over, if
    /// the store is fast enough.
    pub fn full_file_ms(&self, rate: Rate) -> Option<f64> {
        let CommitInterval::Ms(interval_ms) = self.run.commit.autocommit_duration_ms else {
            return None;
        };
        let bytes_per_second =
            rate.per_second() * self.mean_message_bytes() / f64::from(self.run.processes.producers);
        let ms = MAX_BATCH_BYTES as f64 / bytes_per_second * 1e3;
        (ms < interval_ms as f64).then_some(ms)
    }

    /// Mean size of a message, in bytes.
    pub fn mean_message_bytes(&self) -> f64 {
        match &self.payload_file {
            Some(file) => file.mean_bytes,
            None => self.message.bytes() as f64,
        }
    }
}

/// The result of one rate.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StepReport {
    /// The target, in messages a second.
    pub rate: Rate,
    /// What carried the messages. Kafka has no files, commits, stages or requests, and its only
    /// cost is `machines_usd_per_month`, which is 0 if it wasn't given.
    #[serde(default)]
    pub transport: TransportKind,
    /// The hosts of the roles, if these ran on workers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fleet: Option<FleetReport>,
    /// The verdict on this rate.
    pub verdict: Verdict,
    /// The cost of requests and storage.
    pub cost: Cost,
    /// The sum of the median times of a PUT, a conditional PUT and two GETs of small objects, in
    /// microseconds. They are measured before the first rate; `None` if they weren't.
    pub round_trips_us: Option<u64>,
    /// Messages planned and never committed.
    pub unsent: u64,
    /// The start of the first interval of `{rate}.intervals.csv`, in Unix microseconds of the same
    /// clock as the raw output; `null` if the file has no rows.
    pub timeline_start_us: Option<i64>,
    /// Events that may affect latencies, such as checkpoints, in the order in which they ended.
    pub marks: Vec<Mark>,
    /// The rounds of retention.
    pub retention: Vec<MaintenanceRound>,
    /// The faults that the store injected, by rule; empty if it had no rules.
    pub faults: Vec<FaultCount>,
    /// The longest time that the bench process, and with it an embedded store, stood still, in
    /// seconds.
    pub bench_pause_seconds: f64,
    /// How much the memory of each role grew.
    pub rss_growth: RssGrowth,
    /// How a consumer's pause affected the others; `None` if none paused.
    pub pause_effect: Option<PauseEffect>,
    /// The summary of all producers together.
    pub producer: ProducerSummary,
    /// The summary of all consumers together.
    pub consumer: ConsumerSummary,
    /// The result of each producer.
    pub producers: Vec<Process<Produced>>,
    /// The result of each consumer.
    pub consumers: Vec<Process<Consumed>>,
}

impl StepReport {
    /// The number of messages that all consumers together should receive. Each consumer should
    /// receive all messages of its table, except that consumers of a subscription share them.
    pub fn to_receive(&self) -> u64 {
        // Consumers of a subscription share the messages.
        if self.consumer.subscription.is_some() {
            return self.producer.planned;
        }
        self.consumers
            .iter()
            .map(|consumer| planned_for_table(&self.producers, consumer.table))
            .sum()
    }
}

/// The content of `{rate}.json`.
pub fn step_json(info: &RunInfo, step: &StepReport) -> Vec<u8> {
    let mut file = json!({ "format_version": 3, "run": info, "result": step });
    let delays = match &info.faults {
        Some(faults) => super::names::delays(&faults.file),
        None => "",
    };
    file["run"]["delays"] = delays.into();
    crate::files::rate_json_of(file)
}
