//! Two time zones, one stream: events with the local times of New York and Paris become one Delta
//! table in UTC. Each event gets there exactly once, even if processes are killed. See
//! `examples/timezones/README.md`.

mod check;
mod columns;
mod event;
mod merge;
mod pipeline;
mod producer;
mod reader;
mod stages;
mod supervisor;
mod tables;

// Linked only for the features that it asks of other crates.
use s3mq_features as _;

use std::io::IsTerminal;
use std::path::PathBuf;

use clap::{Parser, ValueEnum};
use tokio_util::sync::CancellationToken;

use event::Source;

/// The error type of the whole program.
type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// Bring events with the local times of New York and Paris together in one Delta table, in UTC, and
/// write them to a file.
///
/// The tables are on a server of its own, in memory, or on the store that MINIO_S3_ENDPOINT,
/// MINIO_S3_BUCKET, MINIO_S3_ACCESS_KEY and MINIO_S3_SECRET_ACCESS_KEY name, or AWS_S3_BUCKET. If
/// the tables exist, it continues them.
#[derive(Clone, Debug, Parser)]
struct Args {
    /// How long to send events; 0 is until Ctrl-C
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    seconds: u64,

    /// The file to write the events to, as timestamp,message,time,diff
    #[arg(long, value_name = "FILE", default_value = "results.csv")]
    output: PathBuf,

    /// Events a second, of each time zone
    #[arg(long, value_name = "COUNT", default_value_t = 5_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    rate: u32,

    /// Where the tables are in the bucket
    #[arg(long, value_name = "PATH", default_value = "timezones")]
    lake_path: String,

    /// Use a server of its own, and keep its data in this directory
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<PathBuf>,

    /// Time between two commits of a table, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=60_000))]
    commit_interval_ms: u64,

    /// How far out of order events may arrive and still be sorted, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 50)]
    allowed_lateness: u32,

    /// How long a time zone may have no events before the other one continues alone, in
    /// milliseconds; at least three commit intervals
    #[arg(long, value_name = "MS", default_value_t = 2_000)]
    idle_timeout_ms: u64,

    /// Seed of the random events
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    seed: u64,

    /// Pipeline processes. One works, the others wait to take over
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=10))]
    pipelines: u8,

    /// Run only this part. It finishes its work and ends when it reads a line, and stops at once
    /// when its standard input is closed
    #[arg(long, value_enum)]
    part: Option<Part>,

    /// When the run began, in Unix milliseconds; for parts
    #[arg(long, hide = true, default_value_t = stages::now_us() / 1_000)]
    started_ms: i64,
}

/// A process of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// The S3 server
    Store,
    /// Sends the events of New York
    NewYork,
    /// Sends the events of Paris
    Paris,
    /// Converts the events and puts them in order
    Pipeline,
    /// Writes the file
    Reader,
}

#[tokio::main]
async fn main() {
    tracing_subscriber::fmt()
        .with_env_filter(
            tracing_subscriber::EnvFilter::try_from_default_env().unwrap_or_else(|_| "warn".into()),
        )
        .with_ansi(std::io::stderr().is_terminal())
        .with_writer(std::io::stderr)
        .init();
    let code = run(Args::parse()).await.unwrap_or_else(|error| {
        eprintln!("error: {error}");
        1
    });
    // Exit without waiting for tasks. Exiting closes the standard input of any child process that
    // is left, which makes that child exit too.
    std::process::exit(code);
}

/// Returns the exit code.
async fn run(args: Args) -> Result<i32, AnyError> {
    let Some(part) = args.part else {
        return supervisor::run(&args).await;
    };
    let stop = when_told_to_end();
    match part {
        Part::Store => supervisor::serve(&args, stop).await?,
        Part::NewYork => producer::run(&args, Source::NewYork, stop).await?,
        Part::Paris => producer::run(&args, Source::Paris, stop).await?,
        Part::Pipeline => pipeline::run(&args, stop).await?,
        Part::Reader => reader::run(&args, stop).await?,
    }
    Ok(0)
}

/// Returns a token that is cancelled when the supervisor asks for a graceful shutdown, by writing a
/// line to standard input. If standard input closes, the supervisor has died, and this process
/// exits at once.
fn when_told_to_end() -> CancellationToken {
    let stop = CancellationToken::new();
    let told = stop.clone();
    // Use a plain thread, because the process must be able to exit while the read blocks.
    std::thread::spawn(move || {
        for _line in std::io::stdin().lines() {
            told.cancel();
        }
        std::process::exit(1);
    });
    stop
}
