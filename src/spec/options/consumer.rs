//! The flags for what a consumer measures, for its files, and for how far it reads ahead.

use std::path::PathBuf;

use clap::Args;
use serde::{Deserialize, Serialize};

use crate::base::measure::Percentiles;
use crate::base::units::{count, parse_bytes};
use s3mq_queue::ConsumerBuilder;

#[derive(Clone, Debug, Args)]
pub(crate) struct PercentileArgs {
    /// Percentiles to report in {rate}.intervals.csv, the JSON and the summary. {rate}.csv always
    /// has 50,75,85,95,99
    #[arg(long, value_name = "LIST", default_value_t = Percentiles::default())]
    pub(crate) percentiles: Percentiles,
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
    #[arg(
        long,
        value_name = "COUNT",
        default_value_t = ConsumerBuilder::DEFAULT_MAX_INFLIGHT_MESSAGES as u64,
        value_parser = count::<u64>(1..)
    )]
    pub(crate) max_inflight_messages: u64,

    /// Most bytes of data files that a consumer fetches ahead of delivering them. The same limit
    /// applies to their decoded size [default: 64 MiB, and up to 320 MiB of fetched files while
    /// more raises the throughput]
    #[arg(long, value_name = "BYTES", value_parser = parse_bytes)]
    pub(crate) max_inflight_bytes: Option<u64>,

    /// Skip each version that deletes, updates or restores rows, with a warning, instead of
    /// stopping. No row is delivered twice, but new rows of such a version are left out too.
    /// Overrides --ignore-removes
    #[arg(long)]
    pub(crate) skip_change_commits: bool,

    /// Continue past a version that removes rows, instead of stopping. The rows that such a version
    /// rewrites are delivered again
    #[arg(long)]
    pub(crate) ignore_removes: bool,
}
