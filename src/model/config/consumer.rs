//! The options of a consumer.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use serde::{Deserialize, Serialize};

use super::{CommitArgs, PercentileArgs, PollArgs, SubscriptionArgs, TimelineArgs};
use crate::exit::Failure;
use crate::model::units::{Seconds, count, parse_bytes, parse_seconds_or_none};
use s3mq_queue::StartAt;
use s3mq_queue::command::ConsumerSettings;

/// The options of a consumer, whatever it receives from.
#[derive(Clone, Debug, Args)]
pub(crate) struct ConsumerArgs {
    #[command(flatten)]
    pub(crate) files: ConsumerFiles,

    /// End after this many messages [default: when the producers have finished]
    #[arg(long, value_name = "COUNT", value_parser = count::<u64>(1..))]
    pub(crate) expected_messages: Option<u64>,

    /// End once this many producers have finished; ignored with --expected-messages
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = count::<u16>(1..))]
    pub(crate) producers: u16,

    /// Write a row to the CSV of --output-path each time this many messages have arrived
    #[arg(long, value_name = "COUNT", default_value_t = 1000, value_parser = count::<u64>(1..))]
    pub(crate) log_frequency: u64,

    #[command(flatten)]
    pub(crate) commit: CommitArgs,

    #[command(flatten)]
    pub(crate) timeline: TimelineArgs,

    #[command(flatten)]
    pub(crate) percentiles: PercentileArgs,

    /// Where to begin: `earliest`, `latest`, `snapshot` (the rows that the table has now), a
    /// version, a time (2026-12-24T08:00:00Z, or a date in UTC) or an age (2h)
    #[arg(long, value_name = "WHERE", default_value = "earliest")]
    pub(crate) start: StartAt,

    /// Don't measure the messages that were due within this time after the first message. With
    /// --subscription, that is the first message of the run, whichever consumer gets it
    #[arg(long, value_name = "SECONDS", default_value = "0", value_parser = parse_seconds_or_none)]
    pub(crate) warmup_seconds: f64,

    /// Leave messages out of the figures that were due this long after the warm-up, or later
    #[arg(long, value_name = "SECONDS", hide = true)]
    pub(crate) measured_seconds: Option<Seconds>,

    /// Stop once for this long, then reopen the table as a restarted consumer would. Latency is not
    /// measured until it has caught up
    #[arg(
        long,
        value_name = "SECONDS",
        requires = "pause_after_seconds",
        conflicts_with = "subscription"
    )]
    pub(crate) pause_seconds: Option<Seconds>,

    /// Time from the first message to the pause of --pause-seconds
    #[arg(long, value_name = "SECONDS", requires = "pause_seconds")]
    pub(crate) pause_after_seconds: Option<Seconds>,

    /// Give up if the first message doesn't arrive within this time. Time in which the store
    /// doesn't answer isn't counted
    #[arg(long, value_name = "SECONDS", default_value = "300")]
    pub(crate) wait_timeout_seconds: Seconds,

    /// Give up if messages have arrived, and then none arrives for this long. Time in which the
    /// store doesn't answer isn't counted, but an outage of Kafka is
    #[arg(long, value_name = "SECONDS", default_value = "60")]
    pub(crate) drain_timeout_seconds: Seconds,

    #[command(flatten)]
    pub(crate) poll: PollArgs,

    #[command(flatten)]
    pub(crate) flow: FlowArgs,

    #[command(flatten)]
    pub(crate) subscription: SubscriptionArgs,

    /// How the bench that started this consumer spreads messages over time; `None` if it was
    /// started by hand.
    #[arg(skip)]
    pub(crate) bench_arrival: Option<crate::model::workload::Arrival>,
}

impl ConsumerArgs {
    /// Refuses options that can't be combined.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        self.subscription.check(1).map_err(Failure::usage)?;
        self.poll.policy(&self.commit).map_err(Failure::usage)?;
        one_file_each(&self.files)
    }
}

/// The files that a consumer writes.
#[derive(Clone, Debug, Default, Args, Serialize, Deserialize)]
pub(crate) struct ConsumerFiles {
    /// CSV of latency percentiles over time. It is named FILE.partial until it is complete
    /// [default: none is written]
    #[arg(long, value_name = "FILE")]
    pub(crate) output_path: Option<PathBuf>,

    /// CSV of every message's due and received time, in Unix microseconds. With --subscription, a
    /// row also has the message's position, its number of earlier deliveries and the generation of
    /// the consumer's lease, and is written before the message is acknowledged [default: none is
    /// written]
    #[arg(long, value_name = "FILE")]
    pub(crate) raw_output_path: Option<PathBuf>,

    /// HdrHistogram interval log. For each interval of --interval-seconds, it has a histogram of
    /// the latencies and one of each stage, in microseconds [default: none is written]
    #[arg(long, value_name = "FILE")]
    pub(crate) hlog_output_path: Option<PathBuf>,
}

/// How far a consumer reads ahead.
#[derive(Clone, Debug, Args)]
pub(crate) struct FlowArgs {
    /// Most messages that a consumer fetches ahead of delivering them
    #[arg(long, value_name = "COUNT", default_value_t = ConsumerSettings::default().max_inflight_messages as u64,
          value_parser = count::<u64>(1..), help_heading = "Flow")]
    pub(crate) max_inflight_messages: u64,

    /// Most bytes of data files that a consumer fetches ahead of delivering them. The same limit
    /// applies to their decoded size [default: 64 MiB, and up to 192 MiB while more raises the
    /// throughput]
    #[arg(long, value_name = "BYTES", value_parser = parse_bytes, help_heading = "Flow")]
    pub(crate) max_inflight_bytes: Option<u64>,

    /// Skip each version that deletes, updates or restores rows, with a warning, instead of
    /// stopping. No row is delivered twice, but new rows of such a version are left out too.
    /// Overrides --ignore-removes
    #[arg(long, help_heading = "Flow")]
    pub(crate) skip_change_commits: bool,

    /// Continue past a version that removes rows, instead of stopping. The rows that such a version
    /// rewrites are delivered again
    #[arg(long, help_heading = "Flow")]
    pub(crate) ignore_removes: bool,
}

/// Refuses two outputs that name the same file.
fn one_file_each(args: &ConsumerFiles) -> Result<(), Failure> {
    let files = [
        ("--output-path", &args.output_path),
        ("--raw-output-path", &args.raw_output_path),
        ("--hlog-output-path", &args.hlog_output_path),
    ];
    let mut taken = BTreeMap::new();
    for (flag, path) in files {
        if let Some(file) = path
            .as_ref()
            .and_then(|path| std::path::absolute(path).ok())
            && let Some(other) = taken.insert(file.clone(), flag)
        {
            let file = file.display();
            return Err(Failure::usage(format!(
                "{other} and {flag} name the same file, {file}"
            )));
        }
    }
    Ok(())
}
