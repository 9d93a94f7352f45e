//! `s3mq-layers` measures what the queue costs compared with plain requests, and what the roles
//! cost compared with the queue. BENCHMARKS.md describes the method.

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
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::Parser;
use s3mq::CancellationToken;
use s3mq::cli::given_file::{self, cannot_use};
use s3mq::cli::storage::{self, BackendArg, StorageArgs};
use s3mq::cli::{Failure, VERSION, execute, interrupted, parse, say, signals};
use s3mq::config::MessageArgs;
use s3mq::exit::Exit;
use s3mq::producer::MAX_BATCH_BYTES;
use s3mq::report::{PartialFile, prepare_file};
use s3mq::units::{Rate, Seconds, parse_ms};
use s3mq_queue::Lake;
use s3mq_queue::storage::{Config, Prefix};
use tokio::time::timeout;

use job::Layer;
use report::Report;

/// The timeout for releasing the lock, and for ending the embedded store, after the measurement.
const GRACE: Duration = Duration::from_secs(2);

/// Measure what the queue costs over plain requests, and the roles over the queue
///
/// One process carries the same messages by plain requests of two HTTP clients, by the queue, by
/// the producer and consumer roles, by two types of subscription, and by single calls of the
/// library, in interleaved rounds, and compares them; BENCHMARKS.md describes the method. With
/// --s3-backend embedded the store is a process of its own. The defaults take a few minutes, and on
/// two fast cores about 12 GB go through the store, of which it holds one run at a time; what a
/// flood sends grows with --seconds, the whole with --rounds.
#[derive(Debug, Parser)]
#[command(name = "s3mq-layers", version = VERSION)]
struct Args {
    /// Rate at which latency is measured; messages a second are measured without one
    #[arg(long, value_name = "PER_SECOND", default_value = "10000")]
    rate: Rate,

    /// Commit interval at that rate
    #[arg(long, value_name = "MS", default_value_t = 20, value_parser = parse_ms)]
    autocommit_duration_ms: u64,

    /// Messages of a batch where messages a second are measured
    #[arg(long, value_name = "COUNT", default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..))]
    batch_messages: u64,

    /// The least that each measured run lasts
    #[arg(long, value_name = "SECONDS", default_value = "5")]
    seconds: Seconds,

    /// Rounds; six or more give each ratio a confidence interval
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,

    /// Measure only these layers, separated by commas, and compare the pairs of BENCHMARKS.md among
    /// them. Needs --output, and leaves the page as it is
    #[arg(
        long,
        value_name = "LAYER",
        value_delimiter = ',',
        requires = "output",
        conflicts_with = "stored"
    )]
    only: Vec<Layer>,

    /// Pause of all readers after asking for something that isn't there yet
    #[arg(long, value_name = "MS", default_value_t = 1, value_parser = parse_ms)]
    poll_interval_ms: u64,

    /// Results, as JSON
    #[arg(
        long,
        value_name = "FILE",
        default_value = "benches/results/layers.json"
    )]
    output: PathBuf,

    /// Page whose tables, between two marks, are made anew [default: none]
    #[arg(long, value_name = "FILE")]
    page: Option<PathBuf>,

    /// Measure nothing: make the tables from the results in --output
    #[arg(long)]
    stored: bool,

    /// Where in the bucket to write, at PREFIX/{layer}: nothing but objects of s3mq may be there,
    /// which are deleted before and after
    #[arg(
        long,
        value_name = "PREFIX",
        default_value = "adhoc/s3-messaging/layers"
    )]
    prefix: Prefix,

    /// Print no progress
    #[arg(long)]
    quiet: bool,

    #[command(flatten)]
    message: MessageArgs,

    #[command(flatten)]
    storage: StorageArgs,
}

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
    // Checks the files first, so that a failure doesn't come after minutes of measuring.
    let mut page = None;
    if let Some(path) = args.page.as_ref().filter(|_| args.only.is_empty()) {
        page = Some((
            path,
            given_file::read("--page", path, page::around_the_tables)?,
        ));
        prepare_file(path).map_err(|error| cannot_use("--page", path, &error))?;
    }
    let report = if args.stored {
        given_file::read("--output", &args.output, |text| serde_json::from_str(text))?
    } else {
        measure_and_store(&args).await?
    };
    let tables = page::tables(&report);
    if let Some((path, (head, tail))) = page {
        PartialFile::write_whole(path, format!("{head}{tables}{tail}").as_bytes())
            .map_err(|error| cannot_write("the page", &error))?;
    }
    say(tables.trim_end());
    say(&format!("results: {}", args.output.display()));
    Ok(Exit::Ok)
}

fn cannot_write(what: &str, error: &dyn Display) -> Failure {
    Failure::runtime(format!("cannot write {what}: {error}"))
}

async fn measure_and_store(args: &Arc<Args>) -> Result<Report, Failure> {
    let remote = (!args.is_embedded())
        .then(|| args.storage.resolve(None))
        .transpose()?;
    prepare_file(&args.output).map_err(|error| cannot_use("--output", &args.output, &error))?;

    let stop = signals::watch(false)?;
    let (own, config) = match remote {
        Some(config) => (None, config),
        None => own_store::start(&args.storage.deadlines)
            .await
            .map(|(own, config)| (Some(own), config))?,
    };
    let measured = measure(args, config, stop).await;
    if let Some(mut own) = own {
        // Closes the store's standard input, which ends it. After the timeout, dropping the handle
        // kills it.
        let _ = timeout(GRACE, own.wait()).await;
    }
    let report = measured?;

    let json =
        serde_json::to_string_pretty(&report).map_err(|error| cannot_write("results", &error))?;
    PartialFile::write_whole(&args.output, format!("{json}\n").as_bytes())
        .map_err(|error| cannot_write("results", &error))?;
    Ok(report)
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
    // Check the prefix before taking the lock, because the lock's object stays in the prefix.
    let directories = Layer::ALL.map(|layer| layer.name().to_owned());
    let place = Lake::new(&store, args.prefix.clone())?;
    s3mq_queue::refuse_foreign(&place, &directories).await?;
    let holder = format!("layer benchmark, process {}", std::process::id());
    let lock = s3mq_queue::lock_prefix(&place, &holder).await?;
    let measured = tokio::select! {
        measured = rounds::measure(args, &store) => measured,
        () = stop.cancelled() => Err(interrupted()),
    };
    // A store that no longer answers must not delay the end.
    let _ = timeout(GRACE, lock.release()).await;
    measured
}

impl Args {
    fn is_embedded(&self) -> bool {
        self.storage.backend() == BackendArg::Embedded
    }

    /// The layers to measure, from the lowest up.
    fn layers(&self) -> Vec<Layer> {
        Layer::ALL
            .into_iter()
            .filter(|layer| self.only.is_empty() || self.only.contains(layer))
            .collect()
    }

    fn commit_interval(&self) -> Duration {
        Duration::from_millis(self.autocommit_duration_ms)
    }

    fn poll_interval(&self) -> Duration {
        Duration::from_millis(self.poll_interval_ms)
    }

    /// The warm-up. Messages that are due less than this after the first one aren't part of the
    /// latency.
    fn warmup(&self) -> Duration {
        self.seconds.as_duration() / 10
    }

    /// Refuses a layer without figures, messages of an invalid size, batches that the roles would
    /// split and the plain loops wouldn't, and options of another store together with the embedded
    /// one.
    fn check(&self) -> Result<(), Failure> {
        if !self.only.iter().all(|layer| layer.has_figures()) {
            return Err(Failure::usage(
                "--only raw_sdk needs an optimized AWS SDK; run it with `just layers`",
            ));
        }
        self.message.size().map_err(Failure::usage)?;
        let in_an_interval = self.rate.per_second() * self.commit_interval().as_secs_f64();
        for (flags, messages) in [
            ("--batch-messages", self.batch_messages as f64),
            ("--rate and --autocommit-duration-ms", in_an_interval),
        ] {
            let bytes = messages * self.message.bytes() as f64;
            if bytes > MAX_BATCH_BYTES as f64 {
                return Err(Failure::usage(format!(
                    "{flags} make batches of {bytes:.0} bytes, more than {MAX_BATCH_BYTES}, where the roles cut them"
                )));
            }
        }
        if self.is_embedded() {
            self.storage.refuse_other_store()
        } else {
            Ok(())
        }
    }
}
