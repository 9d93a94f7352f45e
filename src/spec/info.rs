//! The description of a run, which its result stores.
//!
//! Its fields are grouped by purpose. The groups are flattened, so a file doesn't show them. A
//! comparison of runs takes whole groups, so a field's group decides whether the field counts.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::assertion::Assertion;
use super::client::Client;
use crate::base::system::machine::Machine;
use crate::base::units::{Rate, Seconds};
use crate::spec::RunSpec;
use crate::spec::kafka::{KafkaBatches, codec_name};
use crate::spec::options::{CommitInterval, DeadlineArgs};
use crate::spec::prices::{KafkaPrices, Prices};
use crate::spec::store::{StoreKind, StoreTraits, model_in_header};
use crate::spec::variant::Variant;
use crate::spec::workload::{KeyProfile, KeyStats, MAX_BATCH_BYTES};
use s3mq_queue::DataCompression;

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
    #[serde(flatten)]
    pub(crate) spec: RunSpec,
    /// The keys of the payload file, if `key` names their field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) key_stats: Option<KeyStats>,
    #[serde(flatten)]
    pub(crate) compression: CompressionEstimates,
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
    /// How `--commit-interval fit` has chosen the interval; absent if the user has given it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) fit: Option<Fitted>,
}

/// What a fitted commit interval is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Fitted {
    /// That of a trial, which measures the store.
    Trial,
    /// The longest at which the objective should be met.
    Longest,
    /// A shorter one, after a run that didn't clearly meet the objective.
    Corrected,
    /// The shortest at which the store keeps up, since the objective seems out of its reach.
    Shortest,
}

/// What the run was made on: the build, the store, and the machines.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Environment {
    /// How s3mq was built: `release` if it is fully optimized, `debug` if it has debug assertions,
    /// or else `opt-level N`.
    pub(crate) build_profile: String,
    /// The store in words, without secrets.
    pub(crate) store: String,
    /// What the store is, by its address, the options and its `Server` header.
    pub(crate) store_traits: StoreTraits,
    /// Whether bodies were left out of request signatures.
    pub(crate) unsigned_payload: bool,
    /// The number of workers that ran the roles; `None` if they ran on the machine of the bench.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) workers: Option<u16>,
    /// The latency model of the store; `None` if it had none.
    pub(crate) store_model: Option<StoreModel>,
    /// The rules by which the store injected faults; `None` if it had none.
    pub(crate) faults: Option<FaultRules>,
    /// The delays that the store added to requests, as text. Only older results have this field,
    /// and those of 0.1.0 have no `faults` beside it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) delays: String,
    /// The machine of the bench. Without a fleet, the roles ran on it.
    pub(crate) machine: Machine,
    /// What takes the place of `machine` and `store` for a fleet. Older results lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) worker_settings: Option<WorkerSettings>,
}

/// A latency model with all its values, so that results can be compared and runs repeated.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct StoreModel {
    /// The model's name.
    pub name: String,
    /// The seed of the model's random numbers.
    pub seed: u64,
    /// The longest sleep of a request that finds its key locked, in milliseconds; 0 if keys aren't
    /// locked.
    pub key_lock_ms: u16,
    /// Whether the store offers notifications.
    pub notifications: bool,
    /// By operation: percentiles in milliseconds, and the speeds of bodies.
    pub operations: BTreeMap<String, BTreeMap<String, f64>>,
}

/// A fault file with all its rules, so that results can be compared and runs repeated.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct FaultRules {
    /// The file's path, as it was given.
    pub file: String,
    /// The seed of the rules' random numbers.
    pub seed: u64,
    /// The rules, as written in the file.
    pub rules: Vec<serde_json::Value>,
}

/// The deadlines of a run, in seconds.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Deadlines {
    /// Timeouts of requests, and of an outage of the store.
    #[serde(flatten)]
    pub requests: DeadlineArgs,
    /// How long consumers may take to catch up once the producers are done.
    pub drain_timeout_seconds: Seconds,
}

/// The settings that a fleet's workers bring along. Each different value is listed once.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct WorkerSettings {
    /// The workers' machines.
    pub(crate) machines: Vec<Machine>,
    /// The addresses at which the workers reach the store or Kafka, in words.
    pub(crate) stores: BTreeSet<String>,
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
    /// How well the payload file's records would compress in Kafka's batches with zstd. `None` if
    /// the topic is compressed, if `zstd_share` is unknown, and in results before 0.3.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kafka_batches_with_zstd: Option<KafkaBatches>,
}

/// What the run is billed at.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Pricing {
    /// The prices of requests and storage.
    pub(crate) prices: Prices,
    /// The price of a broker to compare with, in US dollars a month; `None` if not given.
    pub(crate) broker_usd_per_month: Option<f64>,
}

/// The settings that `--commit-interval fit` gives on the model of the priced store.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct PricedFit {
    pub(crate) interval_ms: u64,
    /// `None` if group commit isn't the fit's choice.
    pub(crate) group_commit: Option<bool>,
    /// False if even this interval, the shortest that helps, would miss the objective.
    pub(crate) meets_objective: bool,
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
    /// Set if `--commit-interval fit` has measured another store than the priced one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) priced_fit: Option<PricedFit>,
    /// What the estimate of Kafka's cost assumes.
    #[serde(default)]
    pub(crate) kafka_prices: KafkaPrices,
    /// Whether `kafka_prices` describes the user's own cluster, from a `[kafka]` section.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) kafka_prices_given: bool,
    /// The partitions that the user gave for the estimate of Kafka's cost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kafka_partitions: Option<u16>,
    /// The `linger.ms` that the user gave for that estimate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kafka_linger_ms: Option<f64>,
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

impl Goals {
    pub(crate) fn conditions(&self) -> Vec<Assertion> {
        parse_conditions(&self.objective)
    }

    pub(crate) fn asserted_conditions(&self) -> Vec<Assertion> {
        parse_conditions(&self.asserted)
    }
}

/// Parses stored conditions. Reading a record has already checked them.
fn parse_conditions(texts: &[String]) -> Vec<Assertion> {
    texts.iter().filter_map(|text| text.parse().ok()).collect()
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

    /// The name of the store's latency model. If the store is a separate `s3mq serve` process, its
    /// `Server` header has that name.
    pub(crate) fn model_name<'a>(&'a self, header: Option<&'a str>) -> Option<&'a str> {
        match &self.environment.store_model {
            Some(model) => Some(&model.name),
            None => header.and_then(model_in_header),
        }
    }

    /// How long it takes at `rate` to fill a producer's data file, in milliseconds; `None` if that
    /// is longer than the commit interval. Full files are committed before the interval is over, if
    /// the store is fast enough.
    pub(crate) fn full_file_ms(&self, rate: Rate) -> Option<f64> {
        let interval_ms = self.spec.commit_ms()?;
        let bytes_per_second =
            rate.per_second() * self.mean_bytes_in_batch() / f64::from(self.spec.topic.producers);
        let ms = MAX_BATCH_BYTES as f64 / bytes_per_second * 1e3;
        (ms < interval_ms as f64).then_some(ms)
    }

    /// A copy in which group commit is on or off, if the client has it.
    pub(crate) fn with_group_commit(&self, is_on: bool) -> Self {
        let mut info = self.clone();
        if let Some(queue) = info.spec.queue_mut() {
            queue.group_commit = super::GroupCommit::of_option(Some(is_on));
        }
        info
    }

    /// The longest that a message waits for its commit at `rate`, on any machine. It is 0 if the
    /// client has no fixed interval.
    pub(crate) fn commit_wait_seconds(&self, rate: Rate) -> f64 {
        let interval_ms = self.spec.commit_ms().unwrap_or(0);
        self.full_file_ms(rate).unwrap_or(interval_ms as f64) / 1e3
    }

    /// The client's name, with the version of the library if that is the client; `None` for Kafka.
    pub(crate) fn client_with_version(&self) -> Option<String> {
        let client = self.spec.client()?;
        Some(match client {
            Client::S3mq => client.to_string(),
            Client::Deltalake => format!("{client} {}", self.origin.deltalake_version),
        })
    }

    /// The codec with which the client compresses the messages, if it does.
    pub(crate) fn codec(&self) -> Option<String> {
        if let Some(kafka) = self.spec.kafka() {
            return kafka.codec().map(|codec| codec.to_lowercase());
        }
        match self.spec.topic.compression {
            DataCompression::None => None,
            codec => Some(codec_name(codec).to_owned()),
        }
    }

    pub(crate) fn is_compressed(&self) -> bool {
        self.codec().is_some()
    }

    /// `None` if messages have no keys.
    pub(crate) fn key_profile(&self) -> Option<KeyProfile> {
        match &self.key_stats {
            Some(stats) => Some(KeyProfile::OfRecords(stats.clone())),
            None => self.spec.drawn_keys().map(KeyProfile::Drawn),
        }
    }

    /// Mean size of a message's key, in bytes.
    pub(crate) fn mean_key_bytes(&self) -> f64 {
        self.key_profile().map_or(0.0, |keys| keys.mean_bytes())
    }

    /// How many bytes an average message counts towards a full data file.
    pub(crate) fn mean_bytes_in_batch(&self) -> f64 {
        match self.spec.rows() {
            Some(rows) => rows.mean_bytes,
            None => self.mean_message_bytes(),
        }
    }

    /// What an average message adds to a producer's `data_bytes`.
    pub(crate) fn expected_data_bytes(&self) -> f64 {
        match self.spec.rows() {
            // A row includes its key. The rows were measured with keys of one digit.
            Some(rows) => rows.mean_bytes + (self.mean_key_bytes() - 1.0).max(0.0),
            None => self.mean_message_bytes(),
        }
    }

    /// Mean size of a message without its key, in bytes. For a row, this is the size of its JSON.
    pub(crate) fn mean_message_bytes(&self) -> f64 {
        match &self.spec.topic.payload_file {
            Some(file) => file.mean_bytes,
            None => self.spec.topic.message.bytes() as f64,
        }
    }
}
