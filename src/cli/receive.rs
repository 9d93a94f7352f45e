//! `s3mq receive`.

use super::storage::{StorageArgs, connect_for};
use crate::exit::{Exit, Failure, interrupted};
use crate::messages::{ReceiveOptions, receive};
use crate::system::signals;
use crate::transport::delta::connect_store;
use s3mq_queue::storage::{LakePath, Needs};
use s3mq_queue::{Queue, StartAt};

/// Print a table's messages to standard output
///
/// A table without a column `data` is printed as rows of JSON. Without --subscription it only reads
/// from the store. Exits with 3 if committed messages are lost.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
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
    let (config, stop) = (
        args.storage.resolve_lake(&args.lake_path)?,
        signals::watch(false)?,
    );
    let connecting = async {
        // The preflight writes to the store, which only a subscription depends on.
        let create_bucket = args.storage.create_bucket;
        match args.options.subscription.is_some() || create_bucket {
            true => {
                connect_for(
                    Needs::Read,
                    config,
                    &args.lake_path.prefix,
                    create_bucket,
                    |_| {},
                )
                .await
            }
            false => connect_store(config).await,
        }
    };
    let store = stop
        .run_until_cancelled(connecting)
        .await
        .ok_or_else(interrupted)??;
    let queue = Queue::at(
        &store.with_hedging(!args.storage.no_hedging),
        args.lake_path.prefix,
    )?;
    receive(&queue, args.start, &args.options, &stop).await
}
