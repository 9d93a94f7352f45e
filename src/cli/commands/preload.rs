//! `s3mq preload`.

use std::num::NonZeroU16;

use clap::Args as ClapArgs;

use crate::base::exit::{Exit, Failure};
use crate::base::units::count;
use crate::cli::flags::checkpoints::CheckpointArgs;
use crate::cli::flags::role::RoleArgs;
use crate::cli::storage::StorageArgs;
use crate::console::process::signals;
use crate::run::roles::process::until_stopped;
use crate::spec::client::Client;
use crate::spec::options::{MAX_PRELOADED_VERSIONS, WriteArgs};
use crate::transport::delta::Preload;
use s3mq_queue::measure::{OptionalColumn, PreloadOptions};
use s3mq_queue::storage::{LakePath, Needs};

/// Age a queue: add many versions to it, with data files of one message each
///
/// No other process may read or write the queue meanwhile. Each version takes about 4 KB.
/// Checkpoints are written as a producer would write them, and also at the last version, unless
/// --checkpoint-interval is 0. To skip the preloaded messages, give a consumer --start with the
/// printed `last_version` + 1.
///
/// Writes one JSON event a line to standard output (ready, progress with versions, preloaded,
/// failed).
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// The queue: s3://BUCKET/PATH, or a PATH within the configured bucket. It is created if it
    /// doesn't exist
    #[arg(long, value_name = "PATH")]
    lake_path: LakePath,

    /// How many versions to add
    #[arg(long, value_name = "COUNT", value_parser = count::<u64>(1..=MAX_PRELOADED_VERSIONS))]
    versions: u64,

    /// Imitate this many producers. They take turns, or with --group-commit each adds a data file
    /// to every version
    #[arg(long, value_name = "COUNT", default_value = "1", value_parser = parse_producers)]
    producers: NonZeroU16,

    /// Write as producers with --group-commit would
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    group_commit: Option<bool>,

    #[command(flatten)]
    checkpoint: CheckpointArgs,

    /// Optional columns that the queue is created with, for producers that need them
    #[arg(long, value_enum, value_name = "LIST", value_delimiter = ',')]
    columns: Vec<OptionalColumn>,

    #[command(flatten)]
    write: WriteArgs,

    #[command(flatten)]
    storage: StorageArgs,

    #[command(flatten)]
    role: RoleArgs,
}

fn parse_producers(text: &str) -> Result<NonZeroU16, String> {
    let producers = count::<u16>(1..)(text)?;
    NonZeroU16::try_from(producers).map_err(|error| error.to_string())
}

pub(super) async fn run(args: Args) -> Result<Exit, Failure> {
    let options = PreloadOptions {
        versions: args.versions,
        producers: args.producers,
        group_commit: args.group_commit == Some(true),
        checkpoint_interval: args.checkpoint.interval_or_default(Client::S3mq),
        columns: args.columns,
        append_to_existing: args.write.append_to_existing,
        anchor: s3mq_clock::Anchor::now(),
    };
    let preload = Preload { options };

    let role = &args.role;
    role.serve_metrics()?;
    let store = args.storage.resolve_lake(&args.lake_path)?;
    let stop = signals::stop_token()?;
    let work = Box::pin(async {
        let table = role
            .connect(Needs::Write, store, &args.lake_path, &args.storage)
            .await?;
        let queue = table.for_test_messages().queue;
        preload.run(queue, stop.clone(), role.quiet).await
    });
    until_stopped(&stop, work).await
}
