//! Benchmark workloads that call the library as users do, one message at a time.
//!
//! The work must not depend on the machine's speed, so that its instruction count is repeatable. So
//! `flush` closes each batch, readers start after all messages are written, and no timer fires
//! during a run. `just bench-code` also stops the clocks, since some checks depend on elapsed time.

// Linked only for the features that it asks of other crates.
use s3mq_features as _;

use std::hint::black_box;
use std::time::Duration;

use s3mq_queue::{
    Error, Queue, QueueBuilder, QueueProducer, QueueSubscription, StartAt, SubscriptionType,
};
use uuid::Uuid;

/// The number of messages in each batch.
pub const BATCH_MESSAGES: usize = 1_000;
const MESSAGE: [u8; 100] = [b'x'; 100];
/// The number of different message keys.
const KEYS: usize = 64;
/// An interval longer than any run, so that its timer never fires.
const NEVER: Duration = Duration::from_secs(3_600);

/// What a program does with each message.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Calls {
    /// Send it with a key
    Send,
    /// Receive it without a subscription
    Receive,
    /// Receive and acknowledge it with an exclusive subscription
    Exclusive,
    /// Receive and acknowledge it with a key-shared subscription
    KeyShared,
    /// Receive it with an exclusive subscription, send a reply, and acknowledge it
    Reply,
}

impl Calls {
    /// Sends or receives `batches` batches. To receive them, the queue must already hold them.
    /// Only [`Self::Reply`] opens `replies`.
    pub async fn run(
        self,
        queue: &Queue,
        replies: QueueBuilder,
        batches: usize,
    ) -> Result<(), Error> {
        let messages = batches * BATCH_MESSAGES;
        match self {
            Self::Send => send(queue, batches).await,
            Self::Receive => receive(queue, messages).await,
            Self::Exclusive => acknowledge(queue, SubscriptionType::Exclusive, messages).await,
            Self::KeyShared => acknowledge(queue, SubscriptionType::KeyShared, messages).await,
            Self::Reply => reply(queue, replies, batches).await,
        }
    }
}

async fn send(queue: &Queue, batches: usize) -> Result<(), Error> {
    let producer = open_producer(queue).await?;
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
    let mut consumer = queue
        .consumer()
        .start(StartAt::Earliest)
        .poll_interval(NEVER)
        .open()
        .await?;
    for _ in 0..messages {
        black_box(consumer.receive().await?.data());
    }
    Ok(())
}

async fn acknowledge(queue: &Queue, kind: SubscriptionType, messages: usize) -> Result<(), Error> {
    let mut subscription = subscribe(queue, kind).await?;
    for _ in 0..messages {
        let message = subscription.receive().await?;
        black_box(message.data());
        message.ack();
    }
    subscription.close().await
}

async fn reply(queue: &Queue, replies: QueueBuilder, batches: usize) -> Result<(), Error> {
    let mut subscription = subscribe(queue, SubscriptionType::Exclusive).await?;
    let replies = replies.open().await?;
    let producer = open_producer(&replies).await?;
    let mut answered = Vec::with_capacity(BATCH_MESSAGES);
    for _ in 0..batches {
        for _ in 0..BATCH_MESSAGES {
            let message = subscription.receive().await?;
            producer.send(message.data()).await?;
            answered.push(message);
        }

        // A crash would lose the reply to a message that is acknowledged before this commit.
        producer.flush().await?;
        for message in answered.drain(..) {
            message.ack();
        }
    }
    producer.close().await?;
    subscription.close().await
}

async fn open_producer(queue: &Queue) -> Result<QueueProducer, Error> {
    queue
        .producer()
        .commit_interval(NEVER)
        .checkpoint_interval(0)
        .open()
        .await
}

async fn subscribe(queue: &Queue, kind: SubscriptionType) -> Result<QueueSubscription, Error> {
    // Each call takes a new name, since an existing subscription has acknowledged all messages.
    let name = format!("reader-{}", Uuid::new_v4().simple());
    queue
        .subscription(&name)
        .subscription_type(kind)
        .start(StartAt::Earliest)
        .poll_interval(NEVER)
        .lease(NEVER)
        .ack_interval(NEVER)
        .open()
        .await
}
