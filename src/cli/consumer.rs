//! `s3mq consumer`.

use clap::Args as ClapArgs;

use super::role::{RoleArgs, Task};
use super::storage::StorageArgs;
use super::transport::TransportArgs;
use crate::exit::{Exit, Failure};
use crate::model::config::ConsumerArgs;
use s3mq_queue::storage::LakePath;

/// Measure the latency of a table's messages, and discard them
///
/// May be started before the table exists. With --subscription it acknowledges the messages that it
/// discards; `s3mq receive` prints them. Writes one JSON event a line to standard output (ready,
/// progress, received, subscription, consumed, failed).
#[derive(Debug, ClapArgs)]
pub(super) struct Args {
    /// The table: s3://BUCKET/PATH, or a PATH within the configured bucket
    #[arg(long, value_name = "PATH", required_unless_present = "transport")]
    lake_path: Option<LakePath>,

    #[command(flatten)]
    consumer: ConsumerArgs,

    #[command(flatten)]
    transport: TransportArgs,

    #[command(flatten)]
    storage: StorageArgs,

    #[command(flatten)]
    role: RoleArgs,
}

pub(super) async fn run(args: Args) -> Result<Exit, Failure> {
    args.role
        .run_on(
            Task::Consumer(args.consumer),
            &args.transport,
            args.lake_path,
            &args.storage,
        )
        .await
}
