//! `s3mq producer`.

use clap::Args as ClapArgs;

use super::role::{RoleArgs, Task};
use super::schema::SchemaArgs;
use super::storage::StorageArgs;
use super::stored_payload;
use super::transport::TransportArgs;
use crate::exit::{Exit, Failure};
use crate::model::config::ProducerArgs;
use s3mq_queue::storage::LakePath;

/// Send test messages at a rate into a table
///
/// Writes one JSON event a line to standard output (ready, progress, sent, mark, maintained,
/// produced, failed).
#[derive(Debug, ClapArgs)]
pub(super) struct Args {
    /// The table: s3://BUCKET/PATH, or a PATH within the configured bucket
    #[arg(long, value_name = "PATH", required_unless_present = "transport")]
    lake_path: Option<LakePath>,

    #[command(flatten)]
    producer: ProducerArgs,

    #[command(flatten)]
    schema: SchemaArgs,

    #[command(flatten)]
    transport: TransportArgs,

    #[command(flatten)]
    storage: StorageArgs,

    #[command(flatten)]
    role: RoleArgs,
}

pub(super) async fn run(mut args: Args) -> Result<Exit, Failure> {
    args.producer.rows = args.schema.read(&args.producer.keys)?;
    let _copy = stored_payload::localize(
        &mut args.producer.payload_file,
        args.producer.rows.as_ref(),
        &args.storage,
    )?;
    args.role
        .run_on(
            Task::Producer(args.producer),
            &args.transport,
            args.lake_path,
            &args.storage,
        )
        .await
}
