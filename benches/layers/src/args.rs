//! The options of the command line, and the checks that they must pass.

use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use s3mq::cli::storage::{BackendArg, StorageArgs};
use s3mq::cli::{Failure, VERSION};
use s3mq::layers::MAX_BATCH_BYTES;
use s3mq::layers::{FormatArgs, MessageArgs};
use s3mq::layers::{Rate, Seconds, parse_ms};
use s3mq_queue::storage::Prefix;

use super::job::Layer;

/// Measure what the queue costs over plain requests, and the roles over the queue
///
/// One process carries the same messages by plain requests of two HTTP clients, by the queue, by
/// the producer and consumer roles, by two types of subscription, and by single calls of the
/// library, in interleaved rounds, and compares them; BENCHMARKS.md describes the method. With
/// --s3-backend embedded the store is a process of its own. The defaults take a few minutes, and on
/// two fast cores about 12 GB go through the store, of which it holds one run at a time; what a
/// flood sends grows with --seconds, the whole with --rounds.
#[derive(Debug, Parser)]
#[command(name = "s3mq-layers", version = VERSION)]
pub(super) struct Args {
    /// Rate at which latency is measured; messages a second are measured without one
    #[arg(long, value_name = "PER_SECOND", default_value = "10000")]
    pub(super) rate: Rate,

    /// Commit interval at that rate
    #[arg(long, value_name = "MS", default_value_t = 20, value_parser = parse_ms)]
    pub(super) autocommit_duration_ms: u64,

    /// Messages of a batch where messages a second are measured
    #[arg(
        long,
        value_name = "COUNT",
        default_value_t = 100_000,
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    pub(super) batch_messages: u64,

    /// The least that each measured run lasts
    #[arg(long, value_name = "SECONDS", default_value = "5")]
    pub(super) seconds: Seconds,

    /// Rounds; six or more give each ratio a confidence interval
    #[arg(
        long,
        value_name = "COUNT",
        default_value_t = 3,
        value_parser = clap::value_parser!(u16).range(1..)
    )]
    pub(super) rounds: u16,

    /// Measure only these layers, separated by commas, and compare the pairs of BENCHMARKS.md among
    /// them. Needs --output, and leaves the page as it is
    #[arg(
        long,
        value_name = "LAYER",
        value_delimiter = ',',
        requires = "output",
        conflicts_with = "stored"
    )]
    pub(super) only: Vec<Layer>,

    /// Pause of all readers after asking for something that isn't there yet
    #[arg(long, value_name = "MS", default_value_t = 1, value_parser = parse_ms)]
    pub(super) poll_interval_ms: u64,

    /// Results, as JSON
    #[arg(
        long,
        value_name = "FILE",
        default_value = "benches/results/layers.json"
    )]
    pub(super) output: PathBuf,

    /// Page whose tables, between two marks, are made anew [default: none]
    #[arg(long, value_name = "FILE")]
    pub(super) page: Option<PathBuf>,

    /// Measure nothing: make the tables from the results in --output
    #[arg(long)]
    pub(super) stored: bool,

    /// Where in the bucket to write, at PREFIX/{layer}: nothing but objects of s3mq may be there,
    /// which are deleted before and after
    #[arg(
        long,
        value_name = "PREFIX",
        default_value = "adhoc/s3-messaging/layers"
    )]
    pub(super) prefix: Prefix,

    /// Print no progress
    #[arg(long)]
    pub(super) quiet: bool,

    #[command(flatten, next_help_heading = "Messages")]
    pub(super) message: MessageArgs,

    #[command(flatten)]
    pub(super) producer: FormatArgs,

    #[command(flatten, next_help_heading = "Store")]
    pub(super) storage: StorageArgs,
}

impl Args {
    pub(super) fn is_embedded(&self) -> bool {
        self.storage.backend() == BackendArg::Embedded
    }

    /// The layers to measure, from the lowest up.
    pub(super) fn layers(&self) -> Vec<Layer> {
        Layer::ALL
            .into_iter()
            .filter(|layer| self.only.is_empty() || self.only.contains(layer))
            .collect()
    }

    pub(super) fn commit_interval(&self) -> Duration {
        Duration::from_millis(self.autocommit_duration_ms)
    }

    pub(super) fn poll_interval(&self) -> Duration {
        Duration::from_millis(self.poll_interval_ms)
    }

    /// How many messages become due in one commit interval of the paced job.
    pub(super) fn messages_per_interval(&self) -> f64 {
        self.rate.per_second() * self.commit_interval().as_secs_f64()
    }

    /// The warm-up of a paced job. Messages that are due during the warm-up are left out of the
    /// latency.
    pub(super) fn warmup(&self) -> Duration {
        self.seconds.as_duration() / 10
    }

    /// Refuses options that contradict each other, or that would give meaningless figures.
    pub(super) fn check(&self) -> Result<(), Failure> {
        if !self.only.iter().all(|layer| layer.has_figures()) {
            return Err(Failure::usage(
                "--only raw_sdk needs an optimized AWS SDK; run it with `just layers`",
            ));
        }
        self.message.size().map_err(Failure::usage)?;
        self.check_batch_size("--batch-messages", self.batch_messages as f64)?;
        self.check_batch_size(
            "--rate and --autocommit-duration-ms",
            self.messages_per_interval(),
        )?;
        if self.is_embedded() {
            self.storage.refuse_other_store()?;
        }
        Ok(())
    }

    /// Refuses batches so large that the producer role would split them. The lower layers never
    /// split a batch, so the layers would do different work.
    fn check_batch_size(&self, flags: &str, messages: f64) -> Result<(), Failure> {
        let bytes = messages * self.message.bytes() as f64;
        if bytes > MAX_BATCH_BYTES as f64 {
            return Err(Failure::usage(format!(
                "{flags} make batches of {bytes:.0} bytes, more than {MAX_BATCH_BYTES}, \
                 where the roles cut them"
            )));
        }
        Ok(())
    }
}
