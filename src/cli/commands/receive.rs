//! `s3mq receive`.

use crate::base::exit::{Exit, Failure};
use crate::cli::interrupt::unless_interrupted;
use crate::cli::storage::{StorageArgs, UncheckedStore};
use crate::console::process::signals;
use crate::tools::{ReceiveOptions, receive};
use crate::transport::delta::connect_offering_creation;
use s3mq_queue::storage::{LakePath, Needs};
use s3mq_queue::{Queue, StartAt};

/// Print a queue's messages to standard output
///
/// Typed rows are printed as JSON. Without --subscription it only reads from the store.
/// Exits with 3 if committed messages are lost.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The queue: s3://BUCKET/PATH, or a PATH within the configured bucket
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
    let prefix = args.lake_path.prefix;

    // A command that only reads skips the preflight, which writes to the store.
    if args.options.subscription.is_none() && !args.storage.create_bucket {
        let store = unless_interrupted(&stop, connect_offering_creation(config)).await?;
        let queue = Queue::at(&store.with_hedging(!args.storage.no_hedging), prefix)?;
        return receive(&queue, args.start, &args.options, &stop).await;
    }

    let connecting = UncheckedStore::open(Needs::Read, config, prefix.clone(), &args.storage);
    let unchecked = unless_interrupted(&stop, connecting).await?;
    if args.options.subscription.is_none() {
        // Only a subscription awaits the preflight by itself.
        unless_interrupted(&stop, unchecked.preflight.clone()).await?;
    }
    let queue = Queue::at(&unchecked.store, prefix)?.with_preflight(unchecked.preflight.clone());
    let receiving = receive(&queue, args.start, &args.options, &stop);
    unchecked.run(&stop, Box::pin(receiving)).await
}
