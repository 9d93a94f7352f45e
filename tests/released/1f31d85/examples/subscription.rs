//! Prints a queue's messages until its producer ends, and those alone that it hasn't printed before:
//! `cargo run --release --example subscription -- queues/greetings`.
//!
//! Reads MINIO_S3_ENDPOINT, MINIO_S3_BUCKET, MINIO_S3_ACCESS_KEY and MINIO_S3_SECRET_ACCESS_KEY, which
//! `s3mq serve` prints.

use std::process::ExitCode;
use std::time::Duration;

use s3mq_queue::storage::{Backend, Config, Overrides, Store};
use s3mq_queue::{Delivery, Lake, Subscription, SubscriptionOptions};
use tokio::time::timeout;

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
    let config = Config::resolve(Backend::Minio, &Overrides::default(), |name| std::env::var(name).ok())?;
    let lake = Lake::new(&Store::connect(config).await?, path.parse()?)?;

    let options = SubscriptionOptions::default();
    let mut subscription = Subscription::open(&lake, "printer".parse()?, options).await?;
    // As long as its producer hasn't ended, or something is left.
    while subscription.ended_streams() == 0 || !subscription.is_drained().await? {
        // A commit without messages may come after the last one.
        let Ok(delivery) = timeout(Duration::from_secs(1), subscription.receive(100)).await else { continue };
        match delivery? {
            Delivery::Messages(messages) => {
                messages.iter().for_each(|message| println!("{}", String::from_utf8_lossy(message)));
                subscription.ack(&messages);
            }
            Delivery::Lost(file) => eprintln!("{file}"),
            Delivery::Removed(versions) => {
                eprintln!("versions {versions:?} were removed before they were printed")
            }
            Delivery::End(_) => {}
        }
    }
    subscription.close().await?;
    Ok(())
}
