//! `s3mq-calls` makes the calls that users write, one message at a time, for `just bench-code` to count their instructions.
//!
//! The count must not depend on the machine's speed. So there is one thread, `flush` closes each batch, readers find their
//! table complete, and no timer runs out before the end.

use std::hint::black_box;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use s3mq_queue::{Error, Queue, StartAt, SubscriptionType};

const BATCH_MESSAGES: usize = 1_000;
const MESSAGE: [u8; 100] = [b'x'; 100];
const KEYS: usize = 64;
const NEVER: Duration = Duration::from_secs(3_600);

/// Send or receive batches of 1,000 messages, on the store that the environment names
#[derive(Parser)]
struct Args {
    calls: Calls,
    lake_path: String,
    batches: usize,
}

#[derive(Clone, Copy, ValueEnum)]
enum Calls {
    Send,
    Receive,
    Exclusive,
    KeyShared,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let Args { calls, lake_path, batches } = Args::parse();
    let queue = Queue::builder(&lake_path).hedging(false).notifications(false).open().await?;
    let messages = batches * BATCH_MESSAGES;
    match calls {
        Calls::Send => send(&queue, batches).await,
        Calls::Receive => receive(&queue, messages).await,
        Calls::Exclusive => acknowledge(&queue, SubscriptionType::Exclusive, messages).await,
        Calls::KeyShared => acknowledge(&queue, SubscriptionType::KeyShared, messages).await,
    }
}

async fn send(queue: &Queue, batches: usize) -> Result<(), Error> {
    let producer = queue.producer().commit_interval(NEVER).checkpoint_interval(0).open().await?;
    let keys: Vec<_> = (0..KEYS).map(|key| format!("key-{key}")).collect();
    for _ in 0..batches {
        for key in keys.iter().cycle().take(BATCH_MESSAGES) {
            producer.send_keyed(key, MESSAGE).await?;
        }
        producer.flush().await?;
    }
    producer.close().await
}

async fn receive(queue: &Queue, messages: usize) -> Result<(), Error> {
    let mut consumer = queue.consumer().start(StartAt::Earliest).poll_interval(NEVER).open().await?;
    for _ in 0..messages {
        black_box(consumer.receive().await?.data());
    }
    Ok(())
}

async fn acknowledge(queue: &Queue, kind: SubscriptionType, messages: usize) -> Result<(), Error> {
    let name = format!("process-{}", std::process::id());
    let builder = queue.subscription(&name).subscription_type(kind).start(StartAt::Earliest);
    let mut subscription = builder.poll_interval(NEVER).lease(NEVER).ack_interval(NEVER).open().await?;
    for _ in 0..messages {
        let message = subscription.receive().await?;
        black_box(message.data());
        message.ack();
    }
    subscription.close().await
}
