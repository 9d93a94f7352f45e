//! The flags for a run's processes, its workload, the upkeep of its table and its timeline.

use clap::Args;

use super::{MessageArgs, parse_retention};
use crate::base::exit::Failure;
use crate::base::units::{Seconds, count};
use crate::spec::Topic;
use crate::spec::setting::{Setting, SettingArg};
use crate::spec::workload::{Arrival, KeyDistribution, PartitionBy};

/// How many producers and consumers each rate has.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct ProcessArgs {
    /// Producer processes. They share the rate
    #[arg(long, setting = Setting::Producers, value_parser = count::<u16>(1..))]
    pub producers: u16,

    /// Consumer processes. Each consumer receives all messages. With --subscription, each
    /// subscription has this many consumers, which share its messages
    #[arg(long, setting = Setting::Consumers, value_parser = count::<u16>(1..))]
    pub consumers: u16,
}

/// The schedule of what is sent at a rate.
#[derive(Clone, Debug, Args)]
pub(crate) struct ArrivalArgs {
    /// How messages are spread over time
    #[arg(long, setting = Setting::Arrival, value_enum)]
    pub arrival: Arrival,

    /// Seed of --arrival poisson and of --keys; the same seed gives the same times and the same
    /// keys
    #[arg(long, setting = Setting::Seed, value_name = "NUMBER", value_parser = count::<u64>(0..))]
    pub seed: u64,
}

/// The keys of messages.
#[derive(Clone, Debug, Args)]
pub(crate) struct KeyArgs {
    /// Give each message one of this many keys, drawn with --seed. A key is a number from 1 to
    /// COUNT, stored as text in the column `key`. A table has that column if it was created with
    /// keys
    #[arg(long, setting = Setting::Keys, value_parser = count::<u32>(1..))]
    pub keys: Option<u32>,

    /// Take each message's key from this field of the JSON records in --payload-file
    #[arg(
        long,
        setting = Setting::Key,
        value_name = "FIELD",
        conflicts_with_all = ["keys", "key_distribution"]
    )]
    pub key: Option<String>,

    /// Distribution of the --keys
    #[arg(long, setting = Setting::KeyDistribution, value_enum)]
    pub key_distribution: KeyDistribution,

    /// How the messages are divided among the producers
    #[arg(long, setting = Setting::PartitionBy, value_enum)]
    pub partition_by: PartitionBy,
}

impl KeyArgs {
    /// The workload of one producer with these keys.
    pub(crate) fn topic(&self, arrival: &ArrivalArgs, message: &MessageArgs) -> Topic {
        Topic {
            arrival: arrival.arrival,
            seed: arrival.seed,
            key_count: self.keys,
            key_field: self.key.clone(),
            key_distribution: self.key_distribution,
            partition_by: self.partition_by,
            message: message.clone(),
            ..Topic::default()
        }
    }

    /// Refuses to divide messages by keys that they don't have.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        if self.partition_by == PartitionBy::Key && self.keys.is_none() && self.key.is_none() {
            return Err(Failure::usage(
                "--partition-by key needs keys; give --keys, or --key with a --payload-file",
            ));
        }
        Ok(())
    }
}

/// Retention beside a producer.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct RetentionArgs {
    /// Expire messages that are older than this, at least 10s. One producer runs `s3mq maintain`
    /// ten times within this time, but at most every 5 s and at least once an hour
    #[arg(long, setting = Setting::Retention, value_parser = parse_retention)]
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
#[derive(Clone, Debug, Args)]
pub(crate) struct TimelineArgs {
    /// Length of the intervals in which figures over time are reported, at least 10ms
    #[arg(long, setting = Setting::IntervalSeconds, value_parser = parse_interval)]
    pub interval_seconds: Seconds,
}
