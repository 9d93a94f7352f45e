//! The flags that become the settings of each run.

use std::str::FromStr;

use clap::Args;

use super::CommitIntervals;
use crate::cli::flags::checkpoints::CheckpointFlags;
use crate::cli::flags::client::ClientFlags;
use crate::model::config::{
    ArrivalArgs, FlagConflict, GroupCommitArgs, KeyArgs, MAX_PRELOADED_VERSIONS, MAX_UNTIL_DECIDED,
    ProcessArgs, RetentionArgs, StoredConsumerArgs, SubscriptionArgs, TimelineArgs,
    repeatable_subscription,
};
use crate::model::result::TransportKind;
use crate::model::run::{RunSettings, Timing};
use crate::model::units::{Seconds, count, parse_seconds_or_none};

#[derive(Clone, Debug, Args)]
#[command(mut_args = repeatable_subscription)]
pub(crate) struct RunFlags {
    /// How long to send at each rate. `auto` sends until the objective is clearly met or missed,
    /// for ten minutes at most
    #[arg(
        id = "seconds_to_stream",
        long = "seconds-to-stream",
        value_name = "SECONDS",
        default_value = "300"
    )]
    pub(crate) length: RunLength,

    #[command(flatten)]
    pub(super) processes: ProcessArgs,

    #[command(flatten)]
    arrival: ArrivalArgs,

    #[command(flatten)]
    pub(super) keys: KeyArgs,

    #[command(flatten)]
    client: ClientFlags,

    /// How often each producer commits. With `auto`, a batch is committed as soon as the previous
    /// one is, at most once a millisecond. A full batch is committed sooner. With a list such as
    /// 100ms,1s, each rate is run with each interval, and the results are in
    /// OUTPUT_DIR/interval-100ms and so on
    #[arg(
        id = "autocommit_duration_ms",
        long = "autocommit-duration-ms",
        value_name = CommitIntervals::VALUE_NAME,
        default_value = "1000"
    )]
    pub(crate) commit_intervals: CommitIntervals,

    #[command(flatten)]
    group_commit: GroupCommitArgs,

    #[command(flatten)]
    checkpoint: CheckpointFlags,

    #[command(flatten)]
    retention: RetentionArgs,

    /// Before each run, add this many versions of one message each to the queue, to simulate an old
    /// queue. These messages are not measured
    #[arg(long, value_name = "COUNT", default_value_t = 0,
          value_parser = count::<u64>(0..=MAX_PRELOADED_VERSIONS))]
    pub(super) preload_versions: u64,

    /// Stop the first consumer for this long in the middle of each run, as in a redeployment, and
    /// measure how it catches up. At most a third of the measured time
    #[arg(long, value_name = "SECONDS")]
    pub(super) consumer_pause: Option<Seconds>,

    #[command(flatten)]
    pub(super) subscription: SubscriptionArgs,

    #[command(flatten)]
    timeline: TimelineArgs,

    #[command(flatten)]
    consumer_args: StoredConsumerArgs,

    /// Warm-up that is not measured, rounded up to whole commit intervals [default: a tenth of
    /// --duration, at most 30]
    #[arg(long, value_name = "SECONDS", value_parser = parse_seconds_or_none)]
    warmup_seconds: Option<f64>,
}

impl RunFlags {
    /// The settings of a run on `transport`.
    pub(crate) fn resolve(&self, transport: TransportKind) -> Result<RunSettings, FlagConflict> {
        self.unchecked().resolve(self.timing(), transport)
    }

    /// Converts the flags to settings without validating them. Group commit and the warm-up are off
    /// unless the user has asked for them, and the measured time isn't computed yet.
    pub(crate) fn unchecked(&self) -> RunSettings {
        let client = self.client.client;
        RunSettings {
            duration: self.length.seconds(),
            until_decided: self.length.is_auto(),
            producers: self.processes.producers,
            consumers: self.processes.consumers,
            tables: self.processes.tables,
            arrival: self.arrival.arrival,
            seed: self.arrival.seed,
            key_count: self.keys.count(),
            key_distribution: self.keys.key_distribution,
            partition_by: self.keys.partition_by,
            client,
            commit_interval: self.commit_intervals.longest(),
            has_group_commit: self.group_commit.is_on(),
            checkpoint_interval: self.checkpoint.interval_or_default(client),
            names_default_checkpoint_interval: self.checkpoint.names_default(client),
            retention: self.retention(),
            preload_versions: self.preload_versions,
            consumer_pause: self.consumer_pause,
            subscription: self.subscription.clone(),
            timeline_interval: self.timeline.interval_seconds,
            consumer_args: self.consumer_args.clone(),
            warmup_seconds: self.warmup_seconds.unwrap_or(0.0),
            measured_seconds: 0.0,
        }
    }

    pub(crate) fn timing(&self) -> Timing {
        let mut timing = Timing {
            duration: self.length.seconds(),
            warmup_seconds: self.warmup_seconds,
            commit_interval: self.commit_intervals.longest(),
            group_commit: self.group_commit.given(),
        };
        if let RunLength::Auto { max } = self.length {
            timing.limit_duration(max);
        }
        timing
    }

    pub(crate) fn retention(&self) -> Option<Seconds> {
        self.retention.retention
    }
}

/// The value of `--duration`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RunLength {
    Fixed(Seconds),
    /// Each rate runs until the objective is clearly met or missed.
    Auto {
        max: Seconds,
    },
}

impl RunLength {
    pub(crate) fn is_auto(self) -> bool {
        matches!(self, Self::Auto { .. })
    }

    /// The longest that a run lasts.
    pub(crate) fn seconds(self) -> Seconds {
        match self {
            Self::Fixed(seconds) => seconds,
            Self::Auto { max } => max,
        }
    }

    /// Sets how long a run lasts at most with `auto`.
    pub(crate) fn limit_auto(&mut self, limit: Seconds) {
        if let Self::Auto { max } = self {
            *max = limit;
        }
    }
}

impl FromStr for RunLength {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.trim().eq_ignore_ascii_case("auto") {
            return Ok(Self::Auto {
                max: MAX_UNTIL_DECIDED,
            });
        }
        text.parse().map(Self::Fixed)
    }
}
