//! Released groups of flags that no command uses any more. A bench has private groups in their
//! place, which can gain options.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::measure::Percentiles;
use crate::model::config::{
    ArrivalArgs, CheckpointArgs, CommitArgs, GroupCommitArgs, KeyArgs, MAX_PRELOADED_VERSIONS,
    ProcessArgs, RetentionArgs, SubscriptionArgs, TimelineArgs, repeatable_subscription,
};
use crate::model::units::{Seconds, count, parse_seconds_or_none};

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
