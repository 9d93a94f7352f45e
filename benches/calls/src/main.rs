//! Runs one workload as a separate process, so that `just bench-code` can count its instructions.

use clap::Parser;
use s3mq_calls::Calls;
use s3mq_queue::{Error, Queue};

/// Send or receive batches of 1,000 messages, on the store that the environment names
#[derive(Parser)]
struct Args {
    calls: Calls,
    lake_path: String,
    batches: usize,
}

// With more threads, the instruction count would depend on their timing.
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let args = Args::parse();
    let builder = |path: &str| Queue::builder(path).hedging(false).notifications(false);
    let queue = builder(&args.lake_path).open().await?;
    let replies = builder(&format!("{}-replies", args.lake_path));
    args.calls.run(&queue, replies, args.batches).await
}
