//! The flags of a bench that become its [`RunSpec`].

use std::fmt;
use std::str::FromStr;

use clap::Args;

use super::{CommitIntervals, SetupArgs};
use crate::base::units::{Seconds, count, parse_seconds_or_none};
use crate::cli::flags::checkpoints::CheckpointArgs;
use crate::cli::flags::client::ClientFlags;
use crate::spec::kafka::KafkaInfo;
use crate::spec::options::{
    ArrivalArgs, FlagConflict, GroupCommitArgs, KeyArgs, MAX_PRELOADED_VERSIONS, MAX_UNTIL_DECIDED,
    PercentileArgs, ProcessArgs, RetentionArgs, SubscriptionArgs, TimelineArgs,
    repeatable_subscription,
};
use crate::spec::setting::{Setting, SettingArg};
use crate::spec::{
    ClientSpec, Features, GivenTiming, GroupCommit, QueueSpec, RunSpec, TableSpec, Target, Timing,
    Topic, TransportKind,
};

#[derive(Clone, Debug, Args)]
#[command(mut_args = repeatable_subscription)]
pub(crate) struct RunFlags {
    /// How long to send at each rate. `auto` sends until the objective is clearly met or missed,
    /// for ten minutes at most. With --slo on latency, the default is to send until it is decided
    /// too, for at least a minute, unless --consumer-pause or --repeat is given
    #[arg(id = "seconds_to_stream", long, setting = Setting::Duration)]
    pub(crate) length: RunLength,

    #[command(flatten)]
    pub(super) processes: ProcessArgs,

    #[command(flatten)]
    arrival: ArrivalArgs,

    #[command(flatten)]
    pub(super) keys: KeyArgs,

    #[command(flatten)]
    pub(super) client: ClientFlags,

    /// How often each producer commits. With `auto`, a batch is committed as soon as the previous
    /// one is, at most once a millisecond. A full batch is committed sooner. `fit` takes the
    /// longest interval that meets the objective on latency, since that is the cheapest. Trials of
    /// under two minutes find it, and choose group commit too. With a list such as
    /// 100ms,1s, each rate is run with each interval, and the results are in
    /// OUTPUT_DIR/interval-100ms and so on
    #[arg(
        id = "autocommit_duration_ms",
        long,
        setting = Setting::CommitInterval,
        value_name = CommitIntervals::VALUE_NAME
    )]
    pub(crate) commit_intervals: CommitIntervals,

    #[command(flatten)]
    group_commit: GroupCommitArgs,

    #[command(flatten)]
    checkpoint: CheckpointArgs,

    #[command(flatten)]
    retention: RetentionArgs,

    /// Before each run, add this many versions of one message each to the queue, to simulate an old
    /// queue. These messages are not measured
    #[arg(
        long,
        setting = Setting::PreloadVersions,
        value_parser = count::<u64>(0..=MAX_PRELOADED_VERSIONS)
    )]
    pub(super) preload_versions: u64,

    /// Stop the first consumer for this long in the middle of each run, as in a redeployment, and
    /// measure how it catches up. At most a third of the measured time
    #[arg(long, setting = Setting::ConsumerPause)]
    pub(super) consumer_pause: Option<Seconds>,

    #[command(flatten)]
    pub(super) subscription: SubscriptionArgs,

    #[command(flatten)]
    timeline: TimelineArgs,

    #[command(flatten)]
    percentiles: PercentileArgs,

    /// Warm-up that is not measured, rounded up to whole commit intervals
    #[arg(long, setting = Setting::WarmupSeconds, value_parser = parse_seconds_or_none)]
    warmup_seconds: Option<f64>,
}

impl SetupArgs {
    /// What a run on `transport` does. The payload file isn't read yet.
    pub(crate) fn spec(&self, transport: TransportKind) -> Result<RunSpec, FlagConflict> {
        let mut spec = self.unchecked_spec(transport).resolve(self.timing())?;
        if transport == TransportKind::Delta {
            self.poll.check()?;
        } else if self.transport.has_delta() {
            // Kafka takes the table's warm-up, so that both measure the same messages.
            spec.timing = self.spec(TransportKind::Delta)?.timing;
        }
        Ok(spec)
    }

    /// Like [`Self::spec`], without its checks and without the defaults that depend on the timing.
    pub(crate) fn unchecked_spec(&self, transport: TransportKind) -> RunSpec {
        let run = &self.run;
        RunSpec {
            topic: self.topic(),
            timing: Timing {
                duration: run.length.seconds(),
                until_decided: run.length.is_auto(),
                least_seconds: run.length.least_seconds(),
                warmup_seconds: run.warmup_seconds.unwrap_or(0.0),
                measured_seconds: 0.0,
                timeline_interval: run.timeline.interval_seconds,
                percentiles: run.percentiles.percentiles.clone(),
            },
            target: match transport {
                TransportKind::Delta => self.table_target(),
                TransportKind::Kafka => Target::Kafka(KafkaInfo::default()),
            },
        }
    }

    /// The topic that every candidate gets, without what the payload file tells.
    fn topic(&self) -> Topic {
        let run = &self.run;
        Topic {
            producers: run.processes.producers,
            consumers: run.processes.consumers,
            consumer_pause: run.consumer_pause,
            compression: self.format.data_compression,
            average_rate: self.prices.average_rate,
            features: Features {
                retention: run.retention(),
                subscription: run.subscription.if_named(),
                rows: None,
            },
            ..run.keys.topic(&run.arrival, &self.message)
        }
    }

    fn table_target(&self) -> Target {
        let run = &self.run;
        let queue = QueueSpec {
            group_commit: GroupCommit::of_option(run.group_commit.given()),
            notifications: self.poll.uses_notifications(),
            hedging: !self.storage.no_hedging,
        };
        let client = ClientSpec::new(run.client.client, queue);
        Target::delta(TableSpec {
            given_checkpoint_interval: run.checkpoint.checkpoint_interval,
            preload_versions: run.preload_versions,
            data_encoding: self.format.data_encoding,
            poll: self.poll.policy(),
            ..TableSpec::new(client, run.commit_intervals.longest())
        })
    }

    pub(crate) fn timing(&self) -> GivenTiming {
        let run = &self.run;
        let mut timing = GivenTiming {
            duration: run.length.seconds(),
            warmup_seconds: run.warmup_seconds,
            usual_warmup_seconds: None,
            commit_interval: run.commit_intervals.longest(),
            group_commit: run.group_commit.given(),
            poll_interval_ms: self.poll.poll_interval_ms,
        };
        if let RunLength::Auto { max, .. } = run.length {
            timing.limit_duration(max);
        }
        timing
    }
}

impl RunFlags {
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
        /// Whether the user has given no length, so that `max` follows from the objective.
        follows_objective: bool,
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
            Self::Auto { max, .. } => max,
        }
    }

    pub(super) fn follows_objective(self) -> bool {
        matches!(
            self,
            Self::Auto {
                follows_objective: true,
                ..
            }
        )
    }

    /// A user who gives no length expects a bill that can be quoted, which takes a minute.
    fn least_seconds(self) -> f64 {
        if self.follows_objective() { 60.0 } else { 0.0 }
    }

    /// Sets how long a run lasts at most with `auto`.
    pub(crate) fn limit_auto(&mut self, limit: Seconds) {
        if let Self::Auto { max, .. } = self {
            *max = limit;
        }
    }
}

impl fmt::Display for RunLength {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fixed(seconds) => seconds.fmt(f),
            Self::Auto { .. } => f.write_str("auto"),
        }
    }
}

impl FromStr for RunLength {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.trim().eq_ignore_ascii_case("auto") {
            return Ok(Self::Auto {
                max: MAX_UNTIL_DECIDED,
                follows_objective: false,
            });
        }
        text.parse().map(Self::Fixed)
    }
}
