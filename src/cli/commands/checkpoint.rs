//! `s3mq checkpoint`.

use std::collections::BTreeMap;

use bytes::Bytes;
use clap::Args as ClapArgs;
use tokio::sync::mpsc;

use crate::base::exit::{Exit, Failure};
use crate::base::units::count;
use crate::cli::interrupt::unless_interrupted;
use crate::cli::storage::StorageArgs;
use crate::console::process::signals;
use crate::console::terminal::print_json;
use crate::results::events::Event;
use crate::run::roles::process::report_failure;
use crate::spec::options::WriteArgs;
use crate::transport::delta::connect_store;
use s3mq_queue::Queue;
use s3mq_queue::admin::CheckpointOptions;
use s3mq_queue::storage::LakePath;

/// Make the checkpoint of one version of a queue
///
/// A producer starts this command for each checkpoint, so that checkpoints don't add to the
/// producer's own memory. Writes one JSON event to standard output (checkpointed or failed).
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// The queue: s3://BUCKET/PATH, or a PATH within the configured bucket
    #[arg(long, value_name = "PATH")]
    lake_path: LakePath,

    /// The version, which must exist
    #[arg(long, value_name = "VERSION", value_parser = count::<u64>(0..))]
    at_version: u64,

    /// The maximum number of concurrent requests
    #[arg(long, value_name = "COUNT",
          default_value_t = CheckpointOptions::default().requests_at_once as u16,
          value_parser = count::<u16>(1..))]
    requests_at_once: u16,

    /// Stop when standard input is closed, which means that the producer is gone. The first line of
    /// the input is a JSON object with log entries by version, which then need not be fetched
    #[arg(long, hide = true)]
    exit_on_stdin_eof: bool,

    #[command(flatten)]
    write: WriteArgs,

    #[command(flatten)]
    storage: StorageArgs,
}

pub(super) async fn run(args: Args) -> Result<Exit, Failure> {
    let store = args.storage.resolve_lake(&args.lake_path)?;
    let (line_sender, mut lines) = mpsc::unbounded_channel();
    let line_sender = args.exit_on_stdin_eof.then_some(line_sender);
    let stop = signals::watch_and_read(args.exit_on_stdin_eof, line_sender)?;
    // The task drops the receiver after one line, so that no further input piles up.
    let first_line = s3mq_seam::spawn(async move { lines.recv().await.unwrap_or_default() });

    let version = args.at_version;
    let work = async {
        let queue = Queue::at(&connect_store(store).await?, args.lake_path.prefix.clone())?;
        let entries = if args.exit_on_stdin_eof {
            parse_entries(&first_line.await.unwrap_or_default())
        } else {
            BTreeMap::new()
        };
        let options = CheckpointOptions {
            requests_at_once: usize::from(args.requests_at_once),
            append_to_existing: args.write.append_to_existing,
            entries,
        };
        let (requests, outcome) = queue.make_checkpoint(version, options).await;
        Ok::<_, Failure>((queue.url(), requests, outcome))
    };
    let (place, requests, outcome) = unless_interrupted(&stop, work)
        .await
        .map_err(report_failure)?;

    match outcome {
        Ok(()) => {
            print_json(&Event::Checkpointed { version, requests });
            Ok(Exit::Ok)
        }
        Err(problem) => {
            let Failure {
                exit,
                message: error,
            } = problem.into();
            let message = format!("version {version} of {place} has no checkpoint: {error}");
            // The event leaves out the version and the table, because the producer that reads the
            // event already knows both.
            print_json(&Event::Failed {
                error,
                exit_code: exit.code(),
                requests: Some(requests),
            });
            Err(Failure { exit, message })
        }
    }
}

/// Parses the log entries that the producer passed on. Invalid input gives an empty map, so that
/// all entries are fetched from the store instead.
fn parse_entries(line: &str) -> BTreeMap<u64, Bytes> {
    let entries: BTreeMap<u64, String> = serde_json::from_str(line).unwrap_or_default();
    entries
        .into_iter()
        .map(|(version, entry)| (version, Bytes::from(entry)))
        .collect()
}
