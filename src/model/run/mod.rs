//! The settings that apply to every step of a bench, after the flags have been checked and their
//! defaults filled in.

mod resolve;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use super::client::Client;
use super::config::{CommitInterval, StoredConsumerArgs, SubscriptionArgs};
use super::groups::Assignment;
use super::units::Seconds;
use super::workload::{Arrival, KeyDistribution, Keys, PartitionBy};

pub(crate) use resolve::Timing;

/// The settings of each rate.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct RunSettings {
    /// How long messages are sent at each rate.
    #[serde(rename = "seconds_to_stream")]
    pub(crate) duration: Seconds,
    /// Whether a rate ended once its objective was decided, so that `seconds_to_stream` and
    /// `measured_seconds` were only limits. The producers' `sending_seconds` is its length.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) until_decided: bool,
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
    /// The number of different keys; `None` if messages have no key.
    #[serde(rename = "keys")]
    pub(crate) key_count: Option<u32>,
    /// The distribution of the keys.
    pub(crate) key_distribution: KeyDistribution,
    /// How the messages are divided among the producers.
    pub(crate) partition_by: PartitionBy,
    /// The client that writes and reads the tables. Older results lack it, and mean `s3mq`. It is
    /// null for Kafka.
    #[serde(default, deserialize_with = "null_as_default")]
    #[schemars(with = "Option<Client>")]
    pub(crate) client: Client,
    /// How often each producer commits. A full data file is committed sooner.
    #[serde(rename = "autocommit_duration_ms")]
    pub(crate) commit_interval: CommitInterval,
    /// Whether the producers of a table share their commits.
    #[serde(rename = "group_commit", default, deserialize_with = "null_as_default")]
    #[schemars(with = "Option<bool>")]
    pub(crate) has_group_commit: bool,
    /// The least number of versions between two checkpoints; 0 for no checkpoints.
    pub(crate) checkpoint_interval: u64,
    /// Whether `checkpoint_interval` was given although it has its default value. Any given
    /// interval turns extra checkpoints off.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) names_default_checkpoint_interval: bool,
    /// The age at which messages expire; `None` if they never do.
    #[serde(rename = "retention_seconds")]
    pub(crate) retention: Option<Seconds>,
    /// The number of versions that are added to each table before a run. They are not measured.
    pub(crate) preload_versions: u64,
    /// How long the first consumer stops in the middle of each run; `None` if it doesn't stop.
    #[serde(rename = "consumer_pause_seconds")]
    pub(crate) consumer_pause: Option<Seconds>,
    /// How consumers acknowledge messages.
    #[serde(
        serialize_with = "SubscriptionArgs::serialized",
        deserialize_with = "SubscriptionArgs::deserialized"
    )]
    #[schemars(with = "Option<SubscriptionArgs>")]
    pub(crate) subscription: SubscriptionArgs,
    /// The length of the intervals in which figures over time are reported.
    #[serde(rename = "interval_seconds")]
    pub(crate) timeline_interval: Seconds,
    /// The options that each consumer gets as they were given.
    #[serde(flatten)]
    pub(crate) consumer_args: StoredConsumerArgs,
    /// The warm-up, which is not measured. It is rounded up to whole commit intervals.
    #[serde(default, deserialize_with = "null_as_default")]
    #[schemars(with = "Option<f64>")]
    pub(crate) warmup_seconds: f64,
    /// How long after the warm-up messages are measured: to the end of the last whole commit
    /// interval.
    pub(crate) measured_seconds: f64,
}

/// Reads null as the default, such as `false` or 0. A result that was written with the library's
/// `report::step_json` has null for a flag that wasn't given.
fn null_as_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

impl RunSettings {
    /// The checkpoint interval that the user has chosen; `None` if the queue decides.
    pub(crate) fn given_checkpoint_interval(&self) -> Option<u64> {
        let default = self.client.default_checkpoint_interval();
        let is_given =
            self.checkpoint_interval != default || self.names_default_checkpoint_interval;
        is_given.then_some(self.checkpoint_interval)
    }

    /// The generator of message keys, seeded with the run's seed; `None` if messages have no keys.
    pub(crate) fn keys(&self) -> Option<Keys> {
        Some(Keys::new(self.key_count?, self.key_distribution, self.seed))
    }

    pub(crate) fn has_subscription(&self) -> bool {
        self.subscription.names().next().is_some()
    }

    /// The number of the table that producer or consumer `number` uses. Both numbers count from 1.
    pub(crate) fn table_of(&self, number: u16) -> u16 {
        (number - 1) % self.tables + 1
    }

    /// The number of consumer groups, which is how many times each message is delivered. Each
    /// subscription is a group. Without subscriptions, each consumer is a group of its own.
    pub(crate) fn consumer_groups(&self) -> u16 {
        match self.subscription.names().count() {
            0 => self.consumers,
            subscriptions => u16::try_from(subscriptions).unwrap_or(u16::MAX),
        }
    }

    /// How many consumers one group has on each table. They share that table's messages.
    pub(crate) fn members(&self) -> u16 {
        if self.has_subscription() {
            self.consumers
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
        self.consumers_per_table() * self.tables
    }

    /// The table and the group of the consumer with this number. Consumers are numbered group by
    /// group.
    pub(crate) fn assignment_of(&self, consumer: u16) -> Assignment {
        let group = (consumer - 1) / (self.members() * self.tables);
        Assignment {
            table: self.table_of(consumer),
            group: group.into(),
        }
    }
}
