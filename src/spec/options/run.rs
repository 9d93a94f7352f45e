//! The flags for a run's processes, its workload, the upkeep of its tables and its timeline. These
//! groups were released, so they can't gain a field.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::parse_retention;
use crate::model::units::{Seconds, count};
use crate::model::workload::{Arrival, KeyDistribution, Keys, PartitionBy};
use s3mq_queue::OptionalColumn;
use s3mq_queue::command::ProducerSettings;

/// How many producers, consumers and tables each rate has.
#[derive(Clone, Copy, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub struct ProcessArgs {
    /// Producer processes in total, divided evenly among the tables. They share the rate
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = count::<u16>(1..))]
    pub producers: u16,

    /// Consumer processes on each table. Each consumer receives all of the table's messages. With
    /// --subscription, each subscription has this many consumers, which share its messages
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = count::<u16>(1..))]
    pub consumers: u16,

    /// Number of tables that each rate is spread over. Several tables are placed at
    /// PREFIX/{rate}/1, PREFIX/{rate}/2 and so on
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = count::<u16>(1..))]
    pub tables: u16,
}

impl ProcessArgs {
    /// The number of the table that producer or consumer `number` uses. Both numbers count from 1.
    pub fn table_of(&self, number: u16) -> u16 {
        (number - 1) % self.tables + 1
    }
}

/// The schedule of what is sent at a rate.
#[derive(Clone, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub struct ArrivalArgs {
    /// How messages are spread over time
    #[arg(long, value_enum, default_value = "uniform")]
    pub arrival: Arrival,

    /// Seed of --arrival poisson and of --keys; the same seed gives the same times and the same
    /// keys
    #[arg(long, value_name = "NUMBER", default_value_t = 0, value_parser = count::<u64>(0..))]
    pub seed: u64,
}

/// The keys of messages.
#[derive(Clone, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub struct KeyArgs {
    /// Give each message one of this many keys, drawn with --seed. A key is a number from 1 to
    /// COUNT, stored as text in the column `key`. A table has that column if it was created with
    /// keys
    #[arg(long, value_name = "COUNT", value_parser = count::<u32>(1..))]
    pub keys: Option<u32>,

    /// Distribution of the --keys
    #[arg(long, value_enum, default_value = "uniform", requires = "keys")]
    pub key_distribution: KeyDistribution,

    /// How the messages are divided among the producers
    #[arg(
        long,
        value_enum,
        default_value = "round-robin",
        requires_if("key", "keys")
    )]
    pub partition_by: PartitionBy,
}

impl KeyArgs {
    /// The number of different keys; `None` if messages have no key.
    pub(crate) fn count(&self) -> Option<u32> {
        self.keys
    }

    /// Creates the generator of message keys from `seed`; `None` if messages have no key.
    pub fn keys(&self, seed: u64) -> Option<Keys> {
        self.keys
            .map(|count| Keys::new(count, self.key_distribution, seed))
    }

    /// The column that a table needs for the keys.
    pub fn column(&self) -> Option<OptionalColumn> {
        self.keys.map(|_| OptionalColumn::Key)
    }
}

/// Checkpoints of the table.
#[derive(Clone, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub struct CheckpointArgs {
    /// Write a checkpoint after this many versions, or after 5 % of the table's versions if that is
    /// more. 0 disables checkpoints. They are written in the background
    #[arg(
        long,
        value_name = "VERSIONS",
        default_value_t = ProducerSettings::default().checkpoint_interval,
        value_parser = count::<u64>(0..)
    )]
    pub checkpoint_interval: u64,
}

/// Retention beside a producer.
#[derive(Clone, Copy, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub struct RetentionArgs {
    /// Expire messages that are older than this, at least 10s. One producer of each table runs
    /// `s3mq maintain` ten times within this time, but at most every 5 s and at least once an hour
    #[arg(long, value_name = "SECONDS", value_parser = parse_retention)]
    #[serde(rename = "retention_seconds")]
    pub retention: Option<Seconds>,
}

/// Parses the length of the timeline's intervals. Intervals under 10 ms would fill the disk.
fn parse_interval(text: &str) -> Result<Seconds, String> {
    let interval = text.parse::<Seconds>()?;
    if interval.as_f64() < 0.01 {
        Err("must be at least 0.01".to_owned())
    } else {
        Ok(interval)
    }
}

/// How finely the timeline is cut.
#[derive(Clone, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub struct TimelineArgs {
    /// Length of the intervals in which figures over time are reported, at least 10ms
    #[arg(long, value_name = "SECONDS", default_value = "1", value_parser = parse_interval)]
    pub interval_seconds: Seconds,
}
