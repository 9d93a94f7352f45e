//! What the user needs, whichever candidate carries it. All candidates of a bench get the same
//! [`Topic`], and every run and every bill is made from it.
//!
//! The peak rate and the objective are kept beside it, because a sweep has several rates, and
//! `--resume` may change the objective.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::units::{Rate, Seconds};
use crate::spec::options::{MessageArgs, RecordStats, SubscriptionArgs, defaults};
use crate::spec::workload::{Arrival, KeyDistribution, PartitionBy, PayloadFormat, RowsInfo};
use s3mq_queue::{DataCompression, SubscriptionName};

/// The messages, who sends and receives them, and how they are kept.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Topic {
    /// The number of producers. They share the rate.
    pub(crate) producers: u16,
    /// The number of consumers. With subscriptions, each subscription has this many.
    pub(crate) consumers: u16,
    /// The number of tables that each rate was spread over. It is 1, except in some results from
    /// before release 0.4.0. There, `producers` counts those of all tables together, and
    /// `consumers` those of one table.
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
    /// The codec with which the producers compress.
    #[serde(rename = "data_compression")]
    pub(crate) compression: DataCompression,
    /// The average rate, in messages a second. Runs at higher rates are billed at this rate. `None`
    /// if each run is billed at its own rate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) average_rate: Option<Rate>,
    #[serde(skip)]
    pub(crate) features: Features,
}

/// The parts of a topic that only s3mq's own client runs as they are given.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Features {
    /// The age at which messages expire; `None` if they never do.
    #[serde(rename = "retention_seconds")]
    pub(crate) retention: Option<Seconds>,
    /// How consumers handle and acknowledge messages; `None` if they don't.
    pub(crate) subscription: Option<SubscriptionArgs>,
    /// The table that held the payload file's records as rows; `None` if they were bytes, as on
    /// Kafka. `message_bytes` is the size of their JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rows: Option<RowsInfo>,
}

/// A part of a topic that a candidate may leave out.
#[derive(Clone, Copy, Debug, PartialEq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum TopicPart {
    Subscriptions,
    Retention,
    #[strum(to_string = "typed rows")]
    Rows,
}

impl Features {
    /// The parts that the topic has.
    pub(crate) fn parts(&self) -> Vec<TopicPart> {
        let mut parts = Vec::new();
        if self.subscription.is_some() {
            parts.push(TopicPart::Subscriptions);
        }
        if self.retention.is_some() {
            parts.push(TopicPart::Retention);
        }
        if self.rows.is_some() {
            parts.push(TopicPart::Rows);
        }
        parts
    }
}

impl Topic {
    /// The most messages a second that the handlers can take, if that is less than `rate`.
    pub(crate) fn limit_of_handlers(&self, rate: Rate) -> Option<f64> {
        let subscription = self.features.subscription.as_ref()?;
        let capacity = subscription.capacity(self.consumers, self.key_count);
        (capacity < rate.per_second()).then_some(capacity)
    }

    /// The subscriptions, which are consumer groups on Kafka.
    pub(crate) fn subscription_names(&self) -> &[SubscriptionName] {
        let subscription = self.features.subscription.as_ref();
        subscription.map_or(&[], SubscriptionArgs::names)
    }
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
            compression: DataCompression::None,
            average_rate: None,
            features: Features::default(),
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
