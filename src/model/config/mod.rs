//! The flags that several commands share, each declared once. Their validated values are used for
//! the run and written to `{rate}.json`.

mod consumer;
mod message;
mod poll;
mod subscription;
mod validation;

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, ValueEnum};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::measure::Percentiles;
use crate::model::groups::Assignment;
use crate::model::units::{Seconds, count, parse_ms, parse_seconds_or_none};
use crate::model::workload::{Arrival, KeyDistribution, Keys, PartitionBy, Share};
use s3mq_queue::command::ProducerSettings;
use s3mq_queue::storage::Prefix;
use s3mq_queue::{OptionalColumn, RetentionOptions};

pub(crate) use consumer::{ConsumerFiles, FlowArgs};
pub(crate) use message::{CompressibilityArgs, RecordStats, compresses_too_well};
pub use message::{MessageArgs, PayloadFileArgs};
pub use poll::{PollArgs, PollPolicy};
pub(crate) use subscription::{KAFKA_ACK_INTERVAL, KAFKA_LEASE, Subscribed};
pub use subscription::{SubscriptionArgs, WorkTime};

/// What each rate of a sweep is run with.
#[derive(Clone, Debug, Args, Serialize, Deserialize, JsonSchema)]
#[command(mut_args = subscription::repeatable)]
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

/// The upper limit of `--preload-versions`. At 1,700 versions a second, adding this many takes more
/// than an hour and a half.
pub const MAX_PRELOADED_VERSIONS: u64 = 10_000_000;

/// The longest time for which messages are sent at one rate with `--duration auto`.
pub(crate) const MAX_UNTIL_DECIDED: Seconds = Seconds::whole(600);

// In the public API, each group of flags is named after its main flag, which leads to field paths
// such as `keys.keys`. These accessors hide that repetition.
impl RunArgs {
    pub(crate) fn arrival(&self) -> Arrival {
        self.arrival.arrival
    }

    pub(crate) fn key_count(&self) -> Option<u32> {
        self.keys.count()
    }

    /// The keys of the messages, drawn from the run's seed.
    pub(crate) fn keys(&self) -> Option<Keys> {
        self.keys.keys(self.arrival.seed)
    }

    pub(crate) fn percentiles(&self) -> &Percentiles {
        &self.percentiles.percentiles
    }

    pub(crate) fn retention(&self) -> Option<Seconds> {
        self.retention.retention
    }

    pub(crate) fn has_subscription(&self) -> bool {
        self.subscription.subscription.is_some()
    }
}

impl RunArgs {
    /// Makes each run last for `max` unless it is ended earlier. The default warm-up is then at
    /// most 3 s, as in a short run.
    pub(crate) fn limit_duration(&mut self, max: Seconds) {
        self.seconds_to_stream = max;
        if self.warmup_seconds.is_none() {
            self.warmup_seconds = Some((max.as_f64() / 10.0).min(3.0));
        }
    }

    /// The number of consumer groups, which is how many times each message is delivered. Each
    /// subscription is a group. Without subscriptions, each consumer is a group of its own.
    pub(crate) fn consumer_groups(&self) -> u16 {
        match self.subscription.names().count() {
            0 => self.processes.consumers,
            subscriptions => u16::try_from(subscriptions).unwrap_or(u16::MAX),
        }
    }

    /// How many consumers one group has on each table. They share that table's messages.
    fn members(&self) -> u16 {
        if self.has_subscription() {
            self.processes.consumers
        } else {
            1
        }
    }

    /// The consumers of all groups on each table.
    pub(crate) fn consumers_per_table(&self) -> u16 {
        self.consumer_groups() * self.members()
    }

    /// The consumers of all groups on all tables.
    pub(crate) fn all_consumers(&self) -> u16 {
        self.consumers_per_table() * self.processes.tables
    }

    /// The table and the group of the consumer with this number. Consumers are numbered group by
    /// group.
    pub(crate) fn assignment_of(&self, consumer: u16) -> Assignment {
        let group = (consumer - 1) / (self.members() * self.processes.tables);
        Assignment {
            table: self.processes.table_of(consumer),
            group: group.into(),
        }
    }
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

/// The most processes that a bench may have in total.
const MAX_PROCESSES: u32 = 10_000;
/// The most processes that a bench may have without workers.
pub(crate) const MAX_LOCAL_PROCESSES: u32 = 64;

impl ProcessArgs {
    /// The number of the table that producer or consumer `number` uses. Both numbers count from 1.
    pub fn table_of(&self, number: u16) -> u16 {
        (number - 1) % self.tables + 1
    }
}

/// Where a bench writes.
#[derive(Clone, Debug, Args)]
pub struct OutputArgs {
    /// Directory for the results. Earlier results in it are replaced, but not before this bench has
    /// finished a run
    #[arg(long, value_name = "DIR", default_value = "benchmark-results")]
    pub output_dir: PathBuf,

    /// Also write {rate}.raw.csv: every message's due and received time, in Unix microseconds
    #[arg(long)]
    pub raw_output: bool,

    /// Where in the bucket to put the tables. Each rate's table is at PREFIX/{rate}, which is
    /// emptied before and after the run. A bench deletes only tables of test messages. It refuses
    /// to start if a real queue is at PREFIX/{rate}, or if PREFIX holds an object that s3mq didn't
    /// write
    #[arg(long, value_name = "PREFIX", default_value = "adhoc/s3-messaging")]
    pub prefix: Prefix,

    /// Keep the tables after the run
    #[arg(long)]
    pub keep_data: bool,

    /// Write one line of JSON for each finished rate to standard output, with the columns of
    /// summary.csv; other output goes to standard error
    #[arg(long)]
    pub json: bool,
}

impl OutputArgs {
    pub(crate) fn cleanup(&self) -> Cleanup {
        if self.keep_data {
            Cleanup::KeepData
        } else {
            Cleanup::DeleteData
        }
    }
}

/// What a bench does with the messages of a rate after it has measured them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cleanup {
    DeleteData,
    KeepData,
}

/// How long a store is waited for.
#[derive(Clone, Copy, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub struct DeadlineArgs {
    /// Timeout of an attempt that makes no progress; at most 8 s while the store is checked at
    /// startup
    #[arg(long, value_name = "SECONDS", default_value = "30")]
    pub request_timeout_seconds: Seconds,

    /// How long to retry a failing request while the store answers other requests; at most 12 s
    /// while the store is checked at startup
    #[arg(long, value_name = "SECONDS", default_value = "60")]
    pub retry_timeout_seconds: Seconds,

    /// How long to wait for a store that answers nothing. Meanwhile requests are retried beyond
    /// --retry-timeout-seconds, and other timeouts are suspended
    #[arg(long, value_name = "SECONDS", default_value = "120")]
    pub stall_timeout_seconds: Seconds,
}

/// The schedule of what is sent at a rate.
#[derive(Clone, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub struct ArrivalArgs {
    /// How messages are spread over time
    #[arg(long, value_enum, default_value = "uniform")]
    pub arrival: Arrival,

    /// Seed of --arrival poisson and of --keys; the same seed gives the same times and the same
    /// keys
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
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

    /// A producer's `share` of the messages, divided as `--partition-by` says.
    pub(crate) fn partition(&self, share: Share, seed: u64) -> Share {
        match self.keys(seed) {
            Some(keys) if self.partition_by == PartitionBy::Key => share.by_key(keys),
            _ => share,
        }
    }

    /// The keys, drawn from this seed.
    pub fn keys(&self, seed: u64) -> Option<Keys> {
        self.keys
            .map(|count| Keys::new(count, self.key_distribution, seed))
    }

    /// The column that a table needs for the keys.
    pub fn column(&self) -> Option<OptionalColumn> {
        self.keys.map(|_| OptionalColumn::Key)
    }
}

/// The default commit interval, in milliseconds.
pub const DEFAULT_COMMIT_MS: u64 = 1000;

/// The shortest commit interval, which `auto` uses.
pub(crate) const AUTO_INTERVAL: Duration = s3mq_queue::Cadence::MIN_INTERVAL;

/// How often producers commit.
#[derive(Clone, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub struct CommitArgs {
    /// How often each producer commits. With `auto`, a batch is committed as soon as the previous
    /// one is, at most once a millisecond. A full data file (8 MiB) is committed sooner
    #[arg(long, value_name = "MS|auto", default_value_t = CommitInterval::Ms(DEFAULT_COMMIT_MS))]
    pub autocommit_duration_ms: CommitInterval,
}

impl CommitArgs {
    pub(crate) const AUTO: Self = Self {
        autocommit_duration_ms: CommitInterval::Auto,
    };

    /// The commit interval; for `auto`, the shortest possible one.
    pub fn interval(&self) -> Duration {
        match self.autocommit_duration_ms {
            CommitInterval::Ms(ms) => Duration::from_millis(ms),
            CommitInterval::Auto => AUTO_INTERVAL,
        }
    }

    fn is_auto(&self) -> bool {
        self.autocommit_duration_ms == CommitInterval::Auto
    }
}

/// How long messages are collected in a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CommitInterval {
    /// Until the previous batch is committed.
    Auto,
    /// This many milliseconds, or longer if the store takes longer to commit.
    #[serde(untagged)]
    Ms(u64),
}

impl FromStr for CommitInterval {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.trim().eq_ignore_ascii_case("auto") {
            return Ok(Self::Auto);
        }
        parse_ms(text)
            .map(Self::Ms)
            .map_err(|error| format!("{error}, or auto"))
    }
}

impl fmt::Display for CommitInterval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ms(ms) => ms.fmt(f),
            Self::Auto => f.write_str("auto"),
        }
    }
}

/// Who commits the data files of several producers.
#[derive(Clone, Copy, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub struct GroupCommitArgs {
    /// Share commits with the table's other producers that use this option: once an interval, one
    /// of them commits everyone's data files [default: in a bench, true with 4 or more producers on
    /// a table, or with 2 or 3 whose commits would be less than 100 ms apart]
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    group_commit: Option<bool>,
}

impl GroupCommitArgs {
    pub(crate) const ON: Self = Self {
        group_commit: Some(true),
    };
    pub(crate) const OFF: Self = Self {
        group_commit: Some(false),
    };

    /// Whether the option was given, or has been filled in.
    pub(crate) fn is_set(&self) -> bool {
        self.group_commit.is_some()
    }

    /// Whether producers commit together.
    pub fn is_on(&self) -> bool {
        self.group_commit == Some(true)
    }

    /// Returns an error if `--group-commit` is combined with `--commit-interval auto`: commits that
    /// follow each other at once leave no time to wait for other producers.
    pub(crate) fn check(&self, commit: &CommitArgs) -> Result<(), String> {
        let problem =
            "--group-commit needs a commit interval such as 100ms, not --commit-interval auto";
        if self.is_on() && commit.is_auto() {
            Err(problem.to_owned())
        } else {
            Ok(())
        }
    }
}

/// Which tables are written to.
#[derive(Clone, Copy, Debug, Args)]
pub struct WriteArgs {
    /// Also write to a table that s3mq didn't create, or create one in a place that holds other
    /// files. Otherwise both are refused
    #[arg(long)]
    pub append_to_existing: bool,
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

/// How long a data file is kept by default after it was removed from the table.
pub const DELETED_FILE_RETENTION: Seconds = Seconds::whole(86_400);

/// Parses how long messages are kept in the table.
pub fn parse_retention(text: &str) -> Result<Seconds, String> {
    parse_at_least(RetentionOptions::MIN_RETENTION, text)
}

/// Parses how long a data file is kept after it was removed from the table.
pub fn parse_deleted_file_retention(text: &str) -> Result<Seconds, String> {
    parse_at_least(RetentionOptions::MIN_DELETED_FILE_RETENTION, text)
}

fn parse_at_least(min: Duration, text: &str) -> Result<Seconds, String> {
    let given = text.parse::<Seconds>()?;
    if given.as_f64() < min.as_secs_f64() {
        return Err(format!("must be at least {} s", min.as_secs_f64()));
    }
    Ok(given)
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
    #[serde(with = "super::text")]
    #[schemars(with = "String")]
    pub percentiles: Percentiles,
}

/// The values of a group of options when none of them is given.
#[expect(clippy::expect_used, reason = "no input is parsed")]
pub(crate) fn defaults<Group: Args>() -> Group {
    let matches = Group::augment_args(clap::Command::new("")).try_get_matches_from([""]);
    matches
        .and_then(|matches| Group::from_arg_matches(&matches))
        .expect("no option of the group is required")
}

/// The name of a value on the command line.
pub fn value_name(value: &impl ValueEnum) -> String {
    value
        .to_possible_value()
        .map(|value| value.get_name().to_owned())
        .unwrap_or_default()
}
