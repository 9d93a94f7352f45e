//! What a run does. Flags, files, variants, plans and the roles that users start all make a
//! [`RunSpec`], and each role receives it as it is.

pub(crate) mod assertion;
pub(crate) mod client;
pub(crate) mod figure;
pub(crate) mod info;
pub(crate) mod kafka;
pub(crate) mod options;
pub(crate) mod prices;
mod resolve;
pub(crate) mod role;
pub(crate) mod settings;
pub(crate) mod store;
mod stored;
mod target;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod variant;
pub(crate) mod workload;

use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::stored::{StoredSpec, null_as_default};
use crate::base::measure::Percentiles;
use crate::base::units::Seconds;
use crate::spec::options::{MessageArgs, RecordStats, defaults};
use crate::spec::workload::{
    Arrival, KeyDistribution, Keys, MessageKeys, PartitionBy, PayloadFormat, Records,
};

pub(crate) use resolve::GivenTiming;
pub(crate) use target::{ClientSpec, KafkaSpec, QueueSpec, TableSpec, Target, TransportKind};

/// What is sent, for how long, and through what. It is the same for all rates of a sweep.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(from = "StoredSpec", into = "StoredSpec")]
pub(crate) struct RunSpec {
    pub(crate) topic: Topic,
    pub(crate) timing: Timing,
    pub(crate) target: Target,
}

/// The messages, and who sends and receives them.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Topic {
    /// The number of producers on all tables together. They share the rate.
    pub(crate) producers: u16,
    /// The number of consumers on each table. With subscriptions, each subscription has this many.
    pub(crate) consumers: u16,
    /// The number of tables that each rate is spread over.
    pub(crate) tables: u16,
    /// How messages are spread over time.
    pub(crate) arrival: Arrival,
    /// The seed of Poisson arrivals and of the keys.
    pub(crate) seed: u64,
    /// The number of different keys that are drawn; `None` if none are.
    #[serde(rename = "keys")]
    pub(crate) key_count: Option<u32>,
    /// The field of the payload file's records that has their keys, if one has.
    #[serde(rename = "key", default, skip_serializing_if = "Option::is_none")]
    pub(crate) key_field: Option<String>,
    /// The distribution of the drawn keys.
    pub(crate) key_distribution: KeyDistribution,
    /// How the messages are divided among the producers.
    pub(crate) partition_by: PartitionBy,
    /// How long the first consumer stops in the middle of each run; `None` if it doesn't stop.
    #[serde(rename = "consumer_pause_seconds")]
    pub(crate) consumer_pause: Option<Seconds>,
    /// Size and content of generated messages.
    #[serde(flatten)]
    pub(crate) message: MessageArgs,
    /// The file with the messages; `None` if s3mq generated them.
    pub(crate) payload_file: Option<PayloadFile>,
}

/// One producer and one consumer of the smallest messages.
impl Default for Topic {
    fn default() -> Self {
        Self {
            producers: 1,
            consumers: 1,
            tables: 1,
            arrival: Arrival::Uniform,
            seed: 0,
            key_count: None,
            key_field: None,
            key_distribution: KeyDistribution::Uniform,
            partition_by: PartitionBy::RoundRobin,
            consumer_pause: None,
            message: defaults(),
            payload_file: None,
        }
    }
}

/// A file whose records were sent as messages, repeatedly.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct PayloadFile {
    /// The file's path, as it was given.
    pub file: PathBuf,
    /// How the file's records are delimited.
    pub format: PayloadFormat,
    /// The number of records.
    pub records: usize,
    /// The mean size of a record, in bytes.
    pub mean_bytes: f64,
}

impl PayloadFile {
    pub(crate) fn stats(&self) -> RecordStats {
        RecordStats {
            count: self.records,
            mean_bytes: self.mean_bytes,
        }
    }
}

/// How long a run lasts, and what of it is measured.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Timing {
    /// How long messages are sent at each rate.
    #[serde(rename = "seconds_to_stream")]
    pub(crate) duration: Seconds,
    /// Whether a rate ended once its objective was decided, so that `seconds_to_stream` and
    /// `measured_seconds` were only limits. The producers' `sending_seconds` is its length.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) until_decided: bool,
    /// The warm-up, which is not measured. It is rounded up to whole commit intervals.
    #[serde(default, deserialize_with = "null_as_default")]
    #[schemars(with = "Option<f64>")]
    pub(crate) warmup_seconds: f64,
    /// How long after the warm-up messages are measured: to the end of the last whole commit
    /// interval.
    pub(crate) measured_seconds: f64,
    /// The length of the intervals in which figures over time are reported.
    #[serde(rename = "interval_seconds")]
    pub(crate) timeline_interval: Seconds,
    /// The percentiles that `{rate}.intervals.csv`, the JSON and the summary report.
    #[serde(with = "crate::base::text")]
    #[schemars(with = "String")]
    pub(crate) percentiles: Percentiles,
}

/// A run without an end, all of which is measured.
impl Default for Timing {
    fn default() -> Self {
        Self {
            duration: Seconds::MAX,
            until_decided: false,
            warmup_seconds: 0.0,
            measured_seconds: f64::INFINITY,
            timeline_interval: Seconds::whole(1),
            percentiles: Percentiles::default(),
        }
    }
}

/// A consumer's table and group. Consumers with the same assignment divide the table's messages
/// among themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Assignment {
    /// The table's number, counted from 1.
    pub(crate) table: u16,
    /// The group's number, counted from 0 in the order of the subscriptions.
    pub(crate) group: usize,
}

impl RunSpec {
    /// A run of the default workload, without an end.
    pub(crate) fn on(target: Target) -> Self {
        Self {
            topic: Topic::default(),
            timing: Timing::default(),
            target,
        }
    }

    pub(crate) fn has_keys(&self) -> bool {
        self.topic.key_count.is_some() || self.topic.key_field.is_some()
    }

    /// The keys of the messages, which may be these `records`; `None` if messages have no keys.
    pub(crate) fn keys(&self, records: Option<&Records>) -> Option<MessageKeys> {
        match records.and_then(|records| records.keys.clone()) {
            Some(keys) => Some(MessageKeys::OfRecords(keys)),
            None => self.drawn_keys().map(MessageKeys::Drawn),
        }
    }

    /// Reads this run's payload file from `path`; `None` if that fails, or the run has no such file.
    pub(crate) fn reread_records(&self, path: &Path) -> Option<Records> {
        let format = self.topic.payload_file.as_ref()?.format;
        Records::read(path, format, self.topic.key_field.as_deref()).ok()
    }

    fn drawn_keys(&self) -> Option<Keys> {
        let topic = &self.topic;
        Some(Keys::new(
            topic.key_count?,
            topic.key_distribution,
            topic.seed,
        ))
    }

    pub(crate) fn has_subscription(&self) -> bool {
        !self.subscription_names().is_empty()
    }

    /// The number of the table that producer or consumer `number` uses. Both numbers count from 1.
    pub(crate) fn table_of(&self, number: u16) -> u16 {
        (number - 1) % self.topic.tables + 1
    }

    /// The number of consumer groups, which is how many times each message is delivered. Each
    /// subscription is a group. Without subscriptions, each consumer is a group of its own.
    pub(crate) fn consumer_groups(&self) -> u16 {
        match self.subscription_names().len() {
            0 => self.topic.consumers,
            subscriptions => u16::try_from(subscriptions).unwrap_or(u16::MAX),
        }
    }

    /// How many consumers one group has on each table. They share that table's messages.
    pub(crate) fn members(&self) -> u16 {
        if self.has_subscription() {
            self.topic.consumers
        } else {
            1
        }
    }

    /// The number of consumers on one table, summed over all groups.
    pub(crate) fn consumers_per_table(&self) -> u16 {
        self.consumer_groups() * self.members()
    }

    /// The total number of consumers, over all groups and tables.
    pub(crate) fn all_consumers(&self) -> u16 {
        self.consumers_per_table() * self.topic.tables
    }

    /// The table and the group of the consumer with this number. Consumers are numbered group by
    /// group.
    pub(crate) fn assignment_of(&self, consumer: u16) -> Assignment {
        let group = (consumer - 1) / (self.members() * self.topic.tables);
        Assignment {
            table: self.table_of(consumer),
            group: group.into(),
        }
    }
}
