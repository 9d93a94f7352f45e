//! A user's program, which opens the queue with the calls of a report. `scripts/soak/programs` holds
//! its figures against those of the bench, and has the same program in Python.

use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, UNIX_EPOCH};

use clap::{Parser, ValueEnum};
use s3mq_queue::{Error, Message, Queue, SubscriptionType};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

#[derive(Clone, Copy, ValueEnum)]
#[value(rename_all = "snake_case")]
enum Role {
    Producer,
    Plain,
    Shared,
    KeyShared,
}

#[derive(Clone, Copy, Parser)]
struct Args {
    role: Role,
    /// When the first message is due, in Unix time
    #[arg(long)]
    start_us: u64,
    #[arg(long)]
    seconds: u64,
    #[arg(long)]
    warmup_seconds: u64,
    #[arg(long)]
    rate: u64,
    #[arg(long)]
    keys: u64,
    #[arg(long)]
    message_bytes: usize,
    #[arg(long)]
    producers: usize,
    /// Which of the producers this is, counted from 0
    #[arg(long)]
    number: u64,
    #[arg(long)]
    handlers: usize,
    #[arg(long)]
    work_us: u64,
}

impl Args {
    fn messages(self) -> u64 {
        self.rate * self.seconds
    }

    async fn sleep_until(self, offset_us: u64) {
        let left_us = (self.start_us + offset_us).saturating_sub(now_us());
        tokio::time::sleep(Duration::from_micros(left_us)).await;
    }
}

fn now_us() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64
}

/// Counts the requests after the warm-up, and before anything closes.
async fn count_requests(queue: Queue, args: Args) {
    let begin = args.warmup_seconds;
    let end = args.seconds - 1;
    args.sleep_until(begin * 1_000_000).await;
    let before = queue.requests().total();
    args.sleep_until(end * 1_000_000).await;
    let sent = queue.requests().total() - before;
    println!("requests {}", sent as f64 / (end - begin) as f64);
}

async fn produce(queue: &Queue, args: Args) -> Result<(), Error> {
    let producer = queue
        .producer()
        .commit_interval(Duration::from_millis(250))
        .keys(true)
        .open()
        .await?;
    let width = args.message_bytes;
    for number in (args.number..args.messages()).step_by(args.producers) {
        let offset_us = number * 1_000_000 / args.rate;
        args.sleep_until(offset_us).await;
        let due_us = args.start_us + offset_us;
        let key = (number % args.keys).to_string();
        producer
            .send_keyed(&key, format!("{due_us:<width$}"))
            .await?;
    }
    producer.close().await
}

fn note_arrival(message: &Message) {
    let due_us = String::from_utf8_lossy(message.data());
    println!("handled {} {}", due_us.trim_end(), now_us());
}

async fn handle(message: Message, args: Args) {
    note_arrival(&message);
    tokio::time::sleep(Duration::from_micros(args.work_us)).await;
    message.ack();
}

async fn consume(queue: &Queue, args: Args) -> Result<(), Error> {
    let mut consumer = queue
        .consumer()
        .commit_interval(Duration::from_millis(250))
        .open()
        .await?;
    for _ in 0..args.messages() {
        note_arrival(&consumer.receive().await?);
    }
    Ok(())
}

async fn give_to_any_handler(queue: &Queue, args: Args) -> Result<(), Error> {
    let mut consumer = queue
        .subscription("a")
        .subscription_type(SubscriptionType::Shared)
        .commit_interval(Duration::from_millis(250))
        .open()
        .await?;
    let mut handlers = JoinSet::new();
    for _ in 0..args.messages() {
        if handlers.len() == args.handlers {
            handlers.join_next().await;
        }
        handlers.spawn(handle(consumer.receive().await?, args));
    }
    handlers.join_all().await;
    consumer.close().await
}

async fn give_to_handler_of_key(queue: &Queue, args: Args) -> Result<(), Error> {
    let mut consumer = queue
        .subscription("a")
        .subscription_type(SubscriptionType::KeyShared)
        .commit_interval(Duration::from_millis(250))
        .open()
        .await?;
    let mut inboxes = Vec::new();
    let mut handlers = JoinSet::new();
    for _ in 0..args.handlers {
        let (inbox, mut messages) = mpsc::unbounded_channel();
        inboxes.push(inbox);
        handlers.spawn(async move {
            while let Some(message) = messages.recv().await {
                handle(message, args).await;
            }
        });
    }

    let hasher = RandomState::new();
    for _ in 0..args.messages() {
        let message = consumer.receive().await?;
        let index = hasher.hash_one(message.key()) as usize % inboxes.len();
        // Only a handler that has panicked takes no message, and `join_all` passes its panic on.
        let _ = inboxes[index].send(message);
    }
    drop(inboxes);
    handlers.join_all().await;
    consumer.close().await
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args = Args::parse();
    let queue = Queue::builder("orders").open().await?;
    let counting = tokio::spawn(count_requests(queue.clone(), args));
    match args.role {
        Role::Producer => produce(&queue, args).await?,
        Role::Plain => consume(&queue, args).await?,
        Role::Shared => give_to_any_handler(&queue, args).await?,
        Role::KeyShared => give_to_handler_of_key(&queue, args).await?,
    }
    counting.await?;
    Ok(())
}
