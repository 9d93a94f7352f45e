//! `s3mq receive`.

use crate::cli::interrupt::unless_interrupted;
use crate::cli::storage::{StorageArgs, connect_for};
use crate::exit::{Exit, Failure};
use crate::messages::{ReceiveOptions, receive};
use crate::system::signals;
use crate::transport::delta::connect_offering_creation;
use s3mq_queue::storage::{Config, LakePath, Needs, Store};
use s3mq_queue::{Queue, StartAt};

/// Print a table's messages to standard output
///
/// A table without a column `data` is printed as rows of JSON. Without --subscription it only reads
/// from the store. Exits with 3 if committed messages are lost.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The table: s3://BUCKET/PATH, or a PATH within the configured bucket
    #[arg(long, value_name = "PATH")]
    lake_path: LakePath,

    /// Where to begin: `earliest`, `latest`, `snapshot` (the rows that the table has now), a
    /// version, a time (2026-12-24T08:00:00Z, or a date in UTC) or an age (2h). An existing
    /// subscription resumes at its cursor
    #[arg(long, value_name = "WHERE", default_value = "earliest")]
    start: StartAt,

    #[command(flatten)]
    options: ReceiveOptions,

    #[command(flatten)]
    storage: StorageArgs,
}

pub(super) async fn run(args: Args) -> Result<Exit, Failure> {
    let config = args.storage.resolve_lake(&args.lake_path)?;
    let stop = signals::stop_token()?;
    let store = unless_interrupted(&stop, connect(&args, config)).await?;
    let queue = Queue::at(
        &store.with_hedging(!args.storage.no_hedging),
        args.lake_path.prefix,
    )?;
    receive(&queue, args.start, &args.options, &stop).await
}

/// Connects to the store. A command that only reads skips the preflight, which writes to the store.
async fn connect(args: &Args, config: Config) -> Result<Store, s3mq_queue::Error> {
    let create_bucket = args.storage.create_bucket;
    if args.options.subscription.is_none() && !create_bucket {
        return connect_offering_creation(config).await;
    }
    let prefix = &args.lake_path.prefix;
    connect_for(Needs::Read, config, prefix, create_bucket, |_| {}).await
}
