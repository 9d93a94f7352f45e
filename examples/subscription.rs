//! Prints and acknowledges the backlog of a subscription, so that each run prints only the messages
//! that are new since the previous run:
//! `cargo run --release --example subscription -- queues/greetings`.
//!
//! Reads MINIO_S3_ENDPOINT, MINIO_S3_BUCKET, MINIO_S3_ACCESS_KEY and MINIO_S3_SECRET_ACCESS_KEY,
//! which `s3mq serve` prints.

use std::process::ExitCode;
use std::time::Duration;

use s3mq_queue::{ErrorKind, Queue};

#[tokio::main]
async fn main() -> ExitCode {
    match run().await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn run() -> Result<(), Box<dyn std::error::Error>> {
    let path = std::env::args().nth(1).ok_or("usage: subscription PATH")?;
    let queue = Queue::open(&path).await?;
    let mut printer = queue.subscription("printer").open().await?;

    loop {
        match printer.receive_timeout(Duration::from_millis(200)).await {
            Ok(Some(message)) => {
                println!("{}", String::from_utf8_lossy(message.data()));
                message.ack();
            }
            Ok(None) => {
                // The statistics count only saved acknowledgements, so save them first.
                printer.flush().await?;
                if queue.statistics("printer").await?.backlog == 0 {
                    return Ok(printer.close().await?);
                }
            }
            // Some messages are gone for good, but the subscription can go on after them.
            Err(error) if error.kind() == ErrorKind::Lost => eprintln!("{error}"),
            Err(error) => return Err(error.into()),
        }
    }
}
