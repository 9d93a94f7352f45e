//! `s3mq maintain`.

use clap::{ArgAction, Args as ClapArgs};
use s3mq_queue::Maintained;

use crate::base::exit::{Exit, Failure};
use crate::base::units::{Seconds, grouped};
use crate::cli::interrupt::unless_interrupted;
use crate::cli::storage::StorageArgs;
use crate::console::process::signals;
use crate::console::terminal::{
    eprint_warning, eprint_wrapped, is_terminal, print_json, print_wrapped,
};
use crate::report::queue_text::{held_back_warning, preview_lines};
use crate::results::events::{Event, MaintenanceRound};
use crate::run::roles::process::report_failure;
use crate::spec::options::{DELETED_FILE_RETENTION, parse_deleted_file_retention, parse_retention};
use crate::transport::delta::connect_store;
use s3mq_clock::{monotonic_ns, wall_us};
use s3mq_queue::admin::RetentionOptions;
use s3mq_queue::storage::LakePath;
use s3mq_queue::{ErrorKind, Queue};

/// Delete messages that are older than the retention from a queue, its log and the store
///
/// Runs one round, or with --every keeps running until it is interrupted. Producers and consumers
/// can stay running. Messages stay until every subscription has acknowledged them. A consumer
/// without a subscription stops if it is further behind than the retention. Only one process
/// maintains a queue at a time.
///
/// Writes the JSON event `maintained` to standard output after each round, or `failed` if the first
/// round fails.
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// The queue: s3://BUCKET/PATH, or a PATH within the configured bucket
    #[arg(long, value_name = "PATH")]
    lake_path: LakePath,

    /// How long to keep messages, at least 10s. Below an hour, it needs a unit
    #[arg(long, value_name = "SECONDS", value_parser = parse_retention)]
    retention: Seconds,

    /// How long to keep a data file in the store after it has left the table, so that readers of an
    /// earlier version can finish. At least 10m. If the table's delta.deletedFileRetentionDuration
    /// is shorter, files may be deleted sooner
    #[arg(
        long,
        value_name = "SECONDS",
        default_value_t = DELETED_FILE_RETENTION,
        value_parser = parse_deleted_file_retention
    )]
    deleted_file_retention: Seconds,

    /// Merge small data files, a thousand at a time. This speeds up queries of the table, and
    /// changes nothing for consumers
    #[arg(long)]
    compact: bool,

    /// Keep messages that a subscription hasn't acknowledged, however old they are
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_value_t = true,
        default_missing_value = "true",
        action = ArgAction::Set
    )]
    keep_unacknowledged: bool,

    /// Only say what one round would expire, and which subscriptions haven't acknowledged it.
    /// Writes nothing to the store, and prints text instead of JSON
    #[arg(long)]
    dry_run: bool,

    /// Keep running until interrupted, with this pause between rounds. A signal gives exit code
    /// 130, so tell your service manager that this code is a normal stop
    #[arg(long, value_name = "SECONDS")]
    every: Option<Seconds>,

    /// Turn off the table's append-only property, so that messages can be removed. Older builds of
    /// s3mq set that property
    #[arg(long)]
    clear_append_only: bool,

    /// Stop when standard input is closed, which means that the producer that started this command
    /// is gone
    #[arg(long, hide = true)]
    exit_on_stdin_eof: bool,

    #[command(flatten)]
    storage: StorageArgs,
}

impl Args {
    fn options(&self) -> RetentionOptions {
        RetentionOptions {
            retention: self.retention.as_duration(),
            deleted_file_retention: self.deleted_file_retention.as_duration(),
            compact: self.compact,
            files_a_commit: RetentionOptions::FILES_A_COMMIT,
            keep_unacknowledged: self.keep_unacknowledged,
            clear_append_only: self.clear_append_only,
        }
    }
}

pub(super) async fn run(args: Args) -> Result<Exit, Failure> {
    let store = args.storage.resolve_lake(&args.lake_path)?;
    let stop = signals::watch(args.exit_on_stdin_eof)?;
    let work = async {
        let queue = Queue::at(&connect_store(store).await?, args.lake_path.prefix.clone())?;
        if args.dry_run {
            return print_preview(&queue, &args.options()).await;
        }
        run_rounds(&queue, &args).await
    };
    unless_interrupted(&stop, work)
        .await
        .map_err(report_failure)
}

async fn print_preview(queue: &Queue, options: &RetentionOptions) -> Result<Exit, Failure> {
    let preview = match queue.round_effects(options).await {
        Ok(preview) => preview,
        Err(error) => return Err(explain_failure(queue, error).await),
    };
    for line in preview_lines(&preview, options) {
        print_wrapped(&line);
    }
    Ok(Exit::Ok)
}

/// Summarizes a round of maintenance in human-readable lines.
fn summary(round: &Maintained, seconds: f64) -> Vec<String> {
    let expired = grouped(round.expired_files);
    let compacted = grouped(round.compacted_files);
    let data = grouped(round.deleted_data_files);
    let log = grouped(round.deleted_log_files);

    let mut lines = vec![
        format!("The round took {seconds:.1} s."),
        format!(
            "Data files: {expired} expired, {compacted} compacted, {data} deleted. Log files: \
             {log} deleted."
        ),
    ];
    if round.expired_files + round.compacted_files > 0 {
        lines.push(
            "A later round deletes those data files, after --deleted-file-retention.".to_owned(),
        );
    }
    lines
}

/// Runs one round of maintenance or, with `--every`, repeats it indefinitely.
async fn run_rounds(queue: &Queue, args: &Args) -> Result<Exit, Failure> {
    let options = args.options();
    let mut has_succeeded = false;
    loop {
        let started_us = wall_us();
        let started_ns = monotonic_ns();
        match queue.maintain(&options).await {
            Ok(maintained) => {
                has_succeeded = true;
                let seconds = (monotonic_ns() - started_ns) as f64 / 1e9;
                let summary = summary(&maintained, seconds);
                for behind in &maintained.held_back {
                    eprint_warning(&held_back_warning(&queue.url(), behind));
                }
                print_json(&Event::Maintained(MaintenanceRound {
                    maintained,
                    started_us,
                    seconds,
                }));
                if is_terminal(&std::io::stderr()) {
                    for line in &summary {
                        eprint_wrapped(line);
                    }
                }
            }
            // Once a round has succeeded, a failure may be temporary, so the next round is tried.
            Err(error) if has_succeeded => eprint_warning(&Failure::from(error).message),
            Err(error) => return Err(explain_failure(queue, error).await),
        }

        let Some(every) = args.every else {
            return Ok(Exit::Ok);
        };
        tokio::time::sleep(every.as_duration()).await;
    }
}

/// Converts an error of the first maintenance round into a failure. The Delta kernel's error for a
/// missing table is obscure, so it is replaced with the clearer error from listing the
/// subscriptions.
async fn explain_failure(queue: &Queue, error: s3mq_queue::Error) -> Failure {
    if error.kind() == ErrorKind::Other
        && let Err(listing_error) = queue.subscriptions().await
        && listing_error.kind() == ErrorKind::NotFound
    {
        return listing_error.into();
    }
    error.into()
}
