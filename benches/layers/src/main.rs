//! `s3mq-layers` measures what the queue costs compared with plain requests, and what the roles
//! cost compared with the queue. BENCHMARKS.md describes the method.

mod args;
mod clients;
mod feed;
mod figures;
mod job;
mod own_store;
mod page;
mod queue_loop;
mod raw_loop;
mod reading;
mod report;
mod rounds;
mod service;
mod single_calls;

use std::fmt::Display;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use s3mq::cli::given_file::{self, cannot_use};
use s3mq::cli::{Failure, execute, parse, say, signals, storage};
use s3mq::layers::{Exit, PartialFile, interrupted, prepare_file};
use s3mq_queue::Queue;
use s3mq_queue::storage::Config;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use args::Args;
use job::Layer;
use page::Page;
use report::Report;

/// The timeout for releasing the lock, and for ending the embedded store, after the measurement.
const GRACE: Duration = Duration::from_secs(2);

fn main() -> ExitCode {
    // The embedded store is a child process of the same binary.
    match std::env::args().nth(1) {
        Some(first) if first == own_store::SERVE => s3mq::cli::main(),
        _ => execute(run(parse())),
    }
}

async fn run(args: Args) -> Result<Exit, Failure> {
    let args = Arc::new(args);
    args.check()?;

    // The page is checked first, so that a failure doesn't come after minutes of measuring.
    let page_file = match &args.page {
        Some(path) if args.only.is_empty() => Some(PageFile::open(path)?),
        _ => None,
    };
    let report = if args.stored {
        given_file::read("--output", &args.output, |text| serde_json::from_str(text))?
    } else {
        measure_and_store(&args).await?
    };

    let tables = page::tables(&report);
    if let Some(page_file) = page_file {
        page_file.replace_tables(&tables)?;
    }
    say(tables.trim_end());
    say(&format!("results: {}", args.output.display()));
    Ok(Exit::Ok)
}

/// The file that `--page` names.
struct PageFile<'a> {
    path: &'a Path,
    page: Page,
}

impl<'a> PageFile<'a> {
    /// Reads the page, and checks that it can be written.
    fn open(path: &'a Path) -> Result<Self, Failure> {
        let page = given_file::read("--page", path, Page::parse)?;
        prepare_file(path).map_err(|error| cannot_use("--page", path, &error))?;
        Ok(Self { path, page })
    }

    fn replace_tables(&self, tables: &str) -> Result<(), Failure> {
        let text = self.page.with_tables(tables);
        PartialFile::write_whole(self.path, text.as_bytes())
            .map_err(|error| cannot_write("the page", &error))
    }
}

fn cannot_write(what: &str, error: &dyn Display) -> Failure {
    Failure::runtime(format!("cannot write {what}: {error}"))
}

/// Measures the layers on the store that the options name, and writes the results file.
async fn measure_and_store(args: &Arc<Args>) -> Result<Report, Failure> {
    let remote_config = if args.is_embedded() {
        None
    } else {
        Some(args.storage.resolve(None)?)
    };
    prepare_file(&args.output).map_err(|error| cannot_use("--output", &args.output, &error))?;

    let exit_on_stdin_eof = false;
    let stop = signals::watch(exit_on_stdin_eof)?;
    let report = match remote_config {
        Some(config) => measure(args, config, stop).await?,
        None => measure_on_own_store(args, stop).await?,
    };

    let json =
        serde_json::to_string_pretty(&report).map_err(|error| cannot_write("results", &error))?;
    PartialFile::write_whole(&args.output, format!("{json}\n").as_bytes())
        .map_err(|error| cannot_write("results", &error))?;
    Ok(report)
}

/// Starts the embedded store, measures the layers on it, and ends it.
async fn measure_on_own_store(
    args: &Arc<Args>,
    stop: CancellationToken,
) -> Result<Report, Failure> {
    let (mut process, config) = own_store::start(&args.storage.deadlines).await?;
    let measured = measure(args, config, stop).await;
    // `wait` closes the store's standard input, which ends the store. After the timeout, dropping
    // the handle kills it.
    let _ = timeout(GRACE, process.wait()).await;
    measured
}

/// Measures the layers while it holds the lock of the prefix. The objects are deleted afterwards,
/// unless a layer fails or the run is interrupted.
async fn measure(
    args: &Arc<Args>,
    config: Config,
    stop: CancellationToken,
) -> Result<Report, Failure> {
    let connecting = storage::connect(
        config.clone(),
        &args.prefix,
        args.storage.create_bucket,
        |_| {},
    );
    let store = tokio::select! {
        store = connecting => store?,
        () = stop.cancelled() => return Err(interrupted()),
    };

    // Check for foreign objects first, because taking the lock would leave an object in a prefix
    // that may not be ours.
    let directories = Layer::ALL.map(|layer| layer.name().to_owned());
    let place = Queue::at(&store, args.prefix.clone())?;
    place.refuse_foreign(&directories).await?;
    let holder = format!("layer benchmark, process {}", std::process::id());
    let lock = place.lock_prefix(&holder).await?;

    let measured = tokio::select! {
        measured = rounds::measure(args, &store) => measured,
        () = stop.cancelled() => Err(interrupted()),
    };
    // The timeout keeps an unresponsive store from delaying the exit.
    let _ = timeout(GRACE, lock.release()).await;
    measured
}
