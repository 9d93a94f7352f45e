//! The description of a run, which its result stores and each of its roles gets.
//!
//! Its fields are grouped by purpose. The groups are flattened, so a file doesn't show them. A
//! comparison of runs takes whole groups, so a field's group decides whether the field counts.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::client::Client;
use super::hosts::WorkerSettings;
use crate::model::config::{CommitInterval, FlagConflict, MessageArgs, PollPolicy};
use crate::model::cost::{KafkaPrices, Prices};
use crate::model::kafka::{KafkaBatches, KafkaInfo};
use crate::model::result::{
    Deadlines, FaultRules, PayloadFile, StepReport, StoreModel, TransportKind,
};
use crate::model::run::{RunSettings, Timing};
use crate::model::store::{StoreKind, StoreTraits};
use crate::model::units::Rate;
use crate::model::variant::Variant;
use crate::model::workload::RowsInfo;
use crate::system::machine::Machine;
use s3mq_queue::Poll;

/// What all rates of a sweep have in common.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct RunInfo {
    #[serde(flatten)]
    pub(crate) origin: RunOrigin,
    /// The tags that the user gave.
    pub(crate) tags: BTreeMap<String, String>,
    #[serde(flatten)]
    pub(crate) environment: Environment,
    /// The deadlines of the run.
    pub(crate) deadlines: Deadlines,
    /// The options of each rate.
    #[serde(flatten)]
    pub(crate) settings: RunSettings,
    #[serde(flatten)]
    pub(crate) content: MessageContent,
    #[serde(flatten)]
    pub(crate) compression: CompressionEstimates,
    #[serde(flatten)]
    pub(crate) requests: RequestSettings,
    #[serde(flatten)]
    pub(crate) pricing: Pricing,
    #[serde(flatten)]
    pub(crate) price_basis: PriceBasis,
    #[serde(flatten)]
    pub(crate) goals: Goals,
}

/// Which build and which command made the run.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct RunOrigin {
    /// s3mq's version and commit.
    pub(crate) version: String,
    /// Version of delta-rs.
    pub(crate) deltalake_version: String,
    /// When the sweep began (RFC 3339, UTC); empty if it resumes results that don't say.
    pub(crate) begun: String,
    /// The command that made the result; older results lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) invocation: Option<Invocation>,
    /// The options that the bench has varied, with their values in this sweep.
    #[serde(default, skip_serializing_if = "Variant::is_empty")]
    pub(crate) variant: Variant,
}

/// What the run was made on: the build, the store or cluster, and the machines.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Environment {
    /// How s3mq was built: `release` if it is fully optimized, `debug` if it has debug assertions,
    /// or else `opt-level N`.
    pub(crate) build_profile: String,
    /// The store in words, without secrets.
    pub(crate) store: String,
    /// What the store is, by its address, the options and its `Server` header.
    pub(crate) store_traits: StoreTraits,
    /// The cluster and the client's settings, if Kafka carried the messages. The options of tables
    /// and stores then have no meaning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kafka: Option<KafkaInfo>,
    /// The number of workers that ran the roles; `None` if they ran on the machine of the bench.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) workers: Option<u16>,
    /// The latency model of the store; `None` if it had none.
    pub(crate) store_model: Option<StoreModel>,
    /// The rules by which the store injected faults; `None` if it had none.
    pub(crate) faults: Option<FaultRules>,
    /// Deprecated: the values of `--delay`, which `faults` has as rules.
    #[serde(default)]
    pub(crate) delays: String,
    /// The machine of the bench. Without a fleet, the roles ran on it.
    pub(crate) machine: Machine,
    /// What takes the place of `machine` and `store` for a fleet. Older results lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) worker_settings: Option<WorkerSettings>,
}

/// What the messages contain.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct MessageContent {
    /// Size and format of the messages.
    #[serde(flatten)]
    pub(crate) message: MessageArgs,
    /// The factor by which compression shrinks the generated messages; `None` if `payload` alone
    /// decides that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) compression_ratio: Option<f64>,
    /// The file with the messages; `None` if s3mq generated them.
    pub(crate) payload_file: Option<PayloadFile>,
    /// The table that held the payload file's records as rows; `None` if they were bytes, as on
    /// Kafka. `message_bytes` is the size of their JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rows: Option<RowsInfo>,
}

/// How well the messages compress, which follows from their content.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct CompressionEstimates {
    /// The share of a data file's bytes that zstd leaves, estimated from the payload file's
    /// records or from `compression_ratio`; `None` if it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) zstd_share: Option<f64>,
    /// The factor by which the codec of `data_compression` shrinks about 1 MiB of the messages.
    /// `None` without a codec, or if `compression_ratio` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sampled_compression_ratio: Option<f64>,
    /// How well the messages compress in Kafka's batches. `None` without a codec, if
    /// `compression_ratio` is set, and in older results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kafka_batches: Option<KafkaBatches>,
}

/// How the roles made their requests to the store.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct RequestSettings {
    /// How the consumer polled.
    pub(crate) poll: PollPolicy,
    /// Pause between two polls of the fixed policy; the expected commit interval of the adaptive
    /// one.
    pub(crate) poll_interval_ms: f64,
    /// Whether the roles were allowed to use notifications of the store.
    pub(crate) notifications: bool,
    /// Whether slow requests were hedged.
    pub(crate) hedging: bool,
    /// Whether bodies were left out of request signatures.
    pub(crate) unsigned_payload: bool,
}

/// What the run is billed at.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Pricing {
    /// The average rate, in messages a second. Runs at higher rates are billed at this rate. `None`
    /// if each run is billed at its own rate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) average_rate: Option<Rate>,
    /// The prices of requests and storage.
    pub(crate) prices: Prices,
    /// The price of a broker to compare with, in US dollars a month; `None` if not given.
    pub(crate) broker_usd_per_month: Option<f64>,
}

/// Where the prices come from, and what the estimates beside the bill assume.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct PriceBasis {
    /// The region of a store of AWS, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) region: Option<String>,
    /// Whether the user gave prices for the store, with `--prices`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) prices_given: bool,
    /// The store that charges these prices; `None` if they are the user's own.
    pub(crate) priced_store: Option<StoreKind>,
    /// The price of a million calls to KMS, in US dollars, if the store makes one for each object
    /// that is written or read. They count as requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kms_per_million: Option<f64>,
    /// What the estimate of Kafka's cost assumes.
    #[serde(default)]
    pub(crate) kafka_prices: KafkaPrices,
    /// Whether `kafka_prices` describes the user's own cluster, from a `[kafka]` section.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) kafka_prices_given: bool,
}

/// What the run is judged by.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Goals {
    /// The conditions that rates should meet, as `--assert` and `--slo` take them.
    pub(crate) objective: Vec<String>,
    /// The conditions of `objective` that `--assert` gave. Every variant must meet them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) asserted: Vec<String>,
}

/// The command that made a result. A bench with `--resume` continues the invocation whose rates it
/// keeps.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Invocation {
    /// A random id, which all results of the command share.
    pub(crate) id: String,
    /// A number that orders commands: the time as YYYYMMDDhhmmss, raised if necessary above the
    /// `order` of every result that was already in the output directory.
    pub(crate) order: u64,
    /// The subdirectory of `--output-dir` that the command made for this result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) subdirectory: Option<String>,
    /// The number of runs that `--repeat` asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) repeat: Option<u16>,
    /// The commit intervals of a bench that was given several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) commit_intervals: Vec<CommitInterval>,
}

impl RunInfo {
    /// These settings with another timing, and with the defaults that follow from that timing.
    pub(crate) fn with_timing(
        &self,
        timing: Timing,
        given_poll_interval_ms: Option<u64>,
    ) -> Result<Self, FlagConflict> {
        let mut info = self.clone();
        info.settings = info.settings.resolve(timing, self.transport())?;
        let poll = info
            .requests
            .poll
            .polling(info.settings.commit_interval, given_poll_interval_ms);
        info.requests.poll_interval_ms = poll.interval().as_secs_f64() * 1e3;
        Ok(info)
    }

    pub(crate) fn transport(&self) -> TransportKind {
        if self.environment.kafka.is_some() {
            TransportKind::Kafka
        } else {
            TransportKind::Delta
        }
    }

    /// The client of the tables; `None` for Kafka, which has no tables.
    pub(crate) fn client(&self) -> Option<Client> {
        match self.transport() {
            TransportKind::Delta => Some(self.settings.client),
            TransportKind::Kafka => None,
        }
    }

    /// The description as a result stores it, in which Kafka's client is null.
    pub(crate) fn to_json(&self) -> Value {
        let mut json = json!(self);
        json["client"] = json!(self.client());
        json
    }

    pub(crate) fn polls_at_fixed_times(&self) -> bool {
        self.requests.poll == PollPolicy::Fixed
    }

    /// How the consumers poll.
    pub(crate) fn polling(&self) -> Poll {
        // The flag takes whole milliseconds, so an interval with a fraction must be the default.
        let ms = self.requests.poll_interval_ms.round();
        let is_whole = (self.requests.poll_interval_ms - ms).abs() < 1e-3;
        let given_ms = is_whole.then_some(ms as u64);
        self.requests
            .poll
            .polling(self.settings.commit_interval, given_ms)
    }

    /// The time between two polls of a consumer while no messages are sent.
    pub(crate) fn idle_pause(&self) -> Duration {
        self.polling().longest_pause()
    }

    /// Why the figures don't describe the real store: a latency model, or injected faults.
    pub(crate) fn injected(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        if let Some(model) = &self.environment.store_model {
            reasons.push(format!("modelled: {}", model.name));
        }
        if let Some(faults) = &self.environment.faults {
            reasons.push(format!("faults injected: {}", faults.file));
        }
        reasons
    }

    /// Megabytes of messages (10^6 bytes, without Parquet's overhead) that were handed over per
    /// second.
    pub(crate) fn megabytes_per_second(&self, step: &StepReport) -> Option<f64> {
        step.producer
            .achieved_rate
            .map(|rate| rate * self.sent_message_bytes(step) / 1e6)
    }

    /// How long it takes at `rate` to fill a producer's data file, in milliseconds; `None` if that
    /// is longer than the commit interval. Full files are committed before the interval is over, if
    /// the store is fast enough.
    pub(crate) fn full_file_ms(&self, rate: Rate) -> Option<f64> {
        let CommitInterval::Ms(interval_ms) = self.settings.commit_interval else {
            return None;
        };
        let bytes_per_second =
            rate.per_second() * self.mean_bytes_in_batch() / f64::from(self.settings.producers);
        let ms = self.settings.client.max_batch_bytes() as f64 / bytes_per_second * 1e3;
        (ms < interval_ms as f64).then_some(ms)
    }

    /// Mean size of a message's key, in bytes.
    pub(crate) fn mean_key_bytes(&self) -> f64 {
        self.settings.keys().map_or(0.0, |keys| keys.mean_bytes())
    }

    /// How many bytes an average message counts towards a full data file.
    pub(crate) fn mean_bytes_in_batch(&self) -> f64 {
        match &self.content.rows {
            Some(rows) => rows.mean_bytes,
            None => self.mean_message_bytes(),
        }
    }

    /// Like [`Self::mean_message_bytes`], for the messages that a run has sent.
    pub(crate) fn sent_message_bytes(&self, step: &StepReport) -> f64 {
        if self.content.payload_file.is_none() {
            return self.mean_message_bytes();
        }
        self.mean_message_bytes() * step.size_factor(self.expected_data_bytes())
    }

    /// What an average message adds to a producer's `data_bytes`.
    pub(crate) fn expected_data_bytes(&self) -> f64 {
        match &self.content.rows {
            // A row includes its key. The rows were measured with keys of one digit.
            Some(rows) => rows.mean_bytes + (self.mean_key_bytes() - 1.0).max(0.0),
            None => self.mean_message_bytes(),
        }
    }

    /// Mean size of a message without its key, in bytes. For a row, this is the size of its JSON.
    pub(crate) fn mean_message_bytes(&self) -> f64 {
        match &self.content.payload_file {
            Some(file) => file.mean_bytes,
            None => self.content.message.bytes() as f64,
        }
    }
}

/// The option behind a field of the results, if the two are spelled differently.
pub(crate) fn option_of_setting(name: &str) -> Option<String> {
    if let Some(property) = name.strip_prefix("kafka.settings.") {
        return Some(format!("--kafka-config {property}"));
    }
    let option = match name {
        "autocommit_duration_ms" => "--commit-interval (ms)",
        "seconds_to_stream" => "--duration (s)",
        "until_decided" => "--duration auto",
        "message_bytes" => "--message-size (bytes)",
        "subscription.more_names" => "--subscription",
        _ => return None,
    };
    Some(option.to_owned())
}
