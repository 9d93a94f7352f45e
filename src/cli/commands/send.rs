//! `s3mq send`.

use std::path::PathBuf;

use crate::base::exit::{Exit, Failure};
use crate::base::units::grouped;
use crate::cli::given_file;
use crate::cli::interrupt::unless_interrupted;
use crate::cli::storage::{StorageArgs, UncheckedStore};
use crate::console::process::signals;
use crate::console::terminal::eprint_wrapped;
use crate::tools::{SendOptions, send};
use crate::transport::delta::Table;
use s3mq_queue::Schema;
use s3mq_queue::storage::{LakePath, Needs};

/// Send your own messages from standard input to a queue
///
/// Creates the queue if it doesn't exist. Old messages stay until `s3mq maintain` deletes them. The
/// input may be compressed with gzip. The exit code is 0 only if every message was committed, or
/// saved by --rejected. Otherwise the error says how many messages were committed.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The queue: s3://BUCKET/PATH, or a PATH within the configured bucket
    #[arg(long, value_name = "PATH")]
    lake_path: LakePath,

    /// Create a queue of rows with this schema, in Delta's JSON form. Each message for such a queue
    /// is a JSON object
    #[arg(long, value_name = "FILE", conflicts_with = "key_delimiter")]
    schema: Option<PathBuf>,

    #[command(flatten)]
    options: SendOptions,

    /// Don't print the number of messages to standard error
    #[arg(long)]
    quiet: bool,

    #[command(flatten)]
    storage: StorageArgs,
}

pub(super) async fn run(args: Args) -> Result<Exit, Failure> {
    let Args {
        lake_path,
        schema,
        options,
        quiet,
        storage,
    } = args;
    options.check()?;
    let schema = schema
        .map(|path| given_file::read("--schema", &path, |json| Schema::from_json(json)))
        .transpose()?;

    let stop = signals::stop_token()?;
    let config = storage.resolve_lake(&lake_path)?;
    let connecting = UncheckedStore::open(Needs::Write, config, lake_path.prefix.clone(), &storage);
    let unchecked = unless_interrupted(&stop, connecting).await?;
    let table = Table::new(&unchecked.store, &lake_path, storage.flags())?;
    let queue = table.queue.with_preflight(unchecked.preflight.clone());

    let sending = send(&queue, &options, schema, table.checkpoints(), &stop);
    let sent = unchecked.run(&stop, Box::pin(sending)).await?;
    if !quiet {
        let skipped = match sent.blank_lines {
            0 => String::new(),
            lines => format!(", blank lines skipped: {}", grouped(lines)),
        };
        eprint_wrapped(&format!("messages committed: {}{skipped}", sent.counts()));
    }
    Ok(Exit::Ok)
}
