//! Groups of flags that are part of the public API. Adding or renaming a field would break that
//! API, so the layers below `cli` don't use these types. A bench has a private group in place of
//! [`RunArgs`].

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::measure::Percentiles;
use crate::model::client::Client;
use crate::model::config::{
    CommitArgs, CommitInterval, FlagConflict, GroupCommitArgs, MAX_PRELOADED_VERSIONS, PollPolicy,
    SubscriptionArgs, parse_retention, repeatable_subscription,
};
use crate::model::units::{Seconds, count, parse_ms, parse_seconds_or_none};
use crate::model::workload::{Arrival, KeyDistribution, Keys, PartitionBy};
use s3mq_queue::command::ProducerSettings;
use s3mq_queue::{OptionalColumn, Poll};

/// What each rate of a sweep is run with.
#[derive(Clone, Debug, Args, Serialize, Deserialize, JsonSchema)]
#[command(mut_args = repeatable_subscription)]
pub struct RunArgs {
    /// How long to send at each rate
    #[arg(long, value_name = "SECONDS", default_value = "300")]
    pub seconds_to_stream: Seconds,

    /// How many producers, consumers and tables there are.
    #[command(flatten)]
    #[serde(flatten)]
    pub processes: ProcessArgs,

    /// How messages are spread over time.
    #[command(flatten)]
    #[serde(flatten)]
    pub arrival: ArrivalArgs,

    /// Which keys the messages have.
    #[command(flatten)]
    #[serde(flatten)]
    pub keys: KeyArgs,

    /// How often producers commit.
    #[command(flatten)]
    #[serde(flatten)]
    pub commit: CommitArgs,

    /// Who commits.
    #[command(flatten)]
    #[serde(flatten)]
    pub group_commit: GroupCommitArgs,

    /// Checkpoints of the table.
    #[command(flatten)]
    #[serde(flatten)]
    pub checkpoint: CheckpointArgs,

    /// How long messages stay.
    #[command(flatten)]
    #[serde(flatten)]
    pub retention: RetentionArgs,

    /// Before each run, add this many versions of one message each to the table, to simulate an old
    /// table. These messages are not measured
    #[arg(long, value_name = "COUNT", default_value_t = 0,
          value_parser = count::<u64>(0..=MAX_PRELOADED_VERSIONS))]
    pub preload_versions: u64,

    /// Stop the first consumer for this long in the middle of each run, as in a redeployment, and
    /// measure how it catches up. At most a third of the measured time
    #[arg(long, value_name = "SECONDS")]
    #[serde(rename = "consumer_pause_seconds")]
    pub consumer_pause: Option<Seconds>,

    /// How consumers acknowledge messages.
    #[command(flatten)]
    #[serde(
        serialize_with = "SubscriptionArgs::serialized",
        deserialize_with = "SubscriptionArgs::deserialized"
    )]
    #[schemars(with = "Option<SubscriptionArgs>")]
    pub subscription: SubscriptionArgs,

    /// How finely the timeline is cut.
    #[command(flatten)]
    #[serde(flatten)]
    pub timeline: TimelineArgs,

    /// Which percentiles the extra files show.
    #[command(flatten)]
    #[serde(flatten)]
    pub percentiles: PercentileArgs,

    /// Warm-up that is not measured, rounded up to whole commit intervals [default: a tenth of
    /// --duration, at most 30]
    #[arg(long, value_name = "SECONDS", value_parser = parse_seconds_or_none)]
    pub warmup_seconds: Option<f64>,

    /// How long after the warm-up messages are measured: to the end of the last whole commit
    /// interval.
    #[arg(skip)]
    pub measured_seconds: f64,
}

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

/// Which percentiles the extra files show.
#[derive(Clone, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub struct PercentileArgs {
    /// Percentiles to report in {rate}.intervals.csv, the JSON and the summary. {rate}.csv always
    /// has 50,75,85,95,99
    #[arg(long, value_name = "LIST", default_value_t = Percentiles::default())]
    #[serde(with = "crate::model::text")]
    #[schemars(with = "String")]
    pub percentiles: Percentiles,
}

/// How a consumer polls.
#[derive(Clone, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub struct PollArgs {
    /// How consumers find new versions
    #[arg(long, value_enum, default_value = "auto")]
    pub poll: PollPolicy,

    /// Polling interval of --poll fixed [default: a tenth of --commit-interval, at least 1]
    #[arg(long, value_name = "MS", value_parser = parse_ms)]
    #[serde(skip)]
    pub poll_interval_ms: Option<u64>,
}

impl PollArgs {
    /// Replaces `auto` by the only policy of a client that has neither notifications nor aimed
    /// polls.
    pub(crate) fn for_client(mut self, client: Client) -> Self {
        if self.poll == PollPolicy::Auto && client == Client::Deltalake {
            self.poll = PollPolicy::Fixed;
        }
        self
    }

    /// Whether consumers use the store's notifications, if it has any.
    pub(crate) fn uses_notifications(&self) -> bool {
        self.poll == PollPolicy::Auto
    }

    /// How consumers poll while they get no notifications.
    pub(crate) fn policy(&self) -> PollPolicy {
        match self.poll {
            PollPolicy::Auto | PollPolicy::Adaptive => PollPolicy::Adaptive,
            PollPolicy::Fixed => PollPolicy::Fixed,
        }
    }

    /// How to poll a table whose producers have this commit interval.
    pub(crate) fn resolve(&self, commit_interval: CommitInterval) -> Result<Poll, FlagConflict> {
        if self.poll_interval_ms.is_some() && self.poll != PollPolicy::Fixed {
            return Err(FlagConflict::PollIntervalWithoutFixed);
        }
        Ok(self.poll.polling(commit_interval, self.poll_interval_ms))
    }
}
