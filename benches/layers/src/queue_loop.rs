//! The loop of `raw_loop.rs` over the queue: append replaces the PUTs, the tail or a subscription
//! replaces the GETs.

use super::feed::Feed;
use super::job::{Job, Layer, Outcome, incomplete, spawn};
use super::raw_loop::IDLE_TIMEOUT;
use super::reading::Reading;
use s3mq::cli::Failure;
use s3mq::producer::Payload;
use s3mq_queue::{
    Batch, Consumer, Delivery, Lake, OptionalColumn, Producer, ProducerOptions, Received,
    Subscription, SubscriptionOptions, SubscriptionType,
};

/// The number of different keys, if messages have keys.
const KEYS: usize = 64;

/// Carries the job through the table of `lake`, which doesn't exist yet.
pub(super) async fn run(lake: Lake, job: Job, layer: Layer) -> Result<Outcome, Failure> {
    let has_keys = layer == Layer::KeyShared;
    let options = ProducerOptions {
        data_format: job.args.message.data_format(),
        columns: has_keys
            .then_some(OptionalColumn::Key)
            .into_iter()
            .collect(),
        anchor: job.anchor.clone(),
        checkpoint_interval: 0,
        ..ProducerOptions::default()
    };
    let producer = Producer::open(&lake, options).await?;
    let reading = Reading::new(&job);
    let subscription_type = match layer {
        Layer::Exclusive => Some(SubscriptionType::Exclusive),
        Layer::KeyShared => Some(SubscriptionType::KeyShared),
        _ => None,
    };
    let reader = match subscription_type {
        None => {
            let consumer = Consumer::open(&lake, job.consumer_options()).await?;
            spawn(async move { read(consumer, reading).await })
        }
        Some(subscription_type) => {
            let consumer = job.consumer_options();
            let options = SubscriptionOptions {
                subscription_type,
                consumer,
                ..SubscriptionOptions::default()
            };
            let name = "layers"
                .parse()
                .map_err(|error: String| Failure::runtime(error))?;
            let subscription = Subscription::open(&lake, name, options).await?;
            spawn(async move { read_subscription(subscription, reading).await })
        }
    };
    let writer = spawn(write(producer, job, has_keys));
    let (reading, ()) = tokio::try_join!(reader, writer)?;
    reading.outcome()
}

async fn write(mut producer: Producer, job: Job, has_keys: bool) -> Result<(), Failure> {
    let mut feed = Feed::start(&job, job.args.commit_interval());
    let empty = || Batch::with_capacity(job.batch_messages() as usize, job.batch_bytes());
    let mut batch = empty();
    while feed
        .next(|payload, due_us| push(&mut batch, payload, due_us, has_keys))
        .await
    {
        producer
            .append(std::mem::replace(&mut batch, empty()))
            .await?;
    }
    producer.finish().await?;
    Ok(())
}

fn push(batch: &mut Batch, payload: &mut Payload, due_us: i64, has_keys: bool) {
    batch.push_with(|values| payload.write(due_us, values));
    if has_keys {
        batch.push_key(batch.len() % KEYS);
    }
}

/// Reads to the end of the stream, which comes after the window has closed.
async fn read(mut consumer: Consumer, mut reading: Reading) -> Result<Reading, Failure> {
    loop {
        let Ok(received) = tokio::time::timeout(IDLE_TIMEOUT, consumer.next()).await else {
            return Err(incomplete("nothing came any more"));
        };
        match received? {
            Received::Batch(batch) => reading.read(batch.messages())?,
            Received::End(_) => return Ok(reading),
            Received::Lost(file) => return Err(incomplete(file.reason)),
        }
    }
}

/// Reads a subscription to the end of the stream and acknowledges each batch.
async fn read_subscription(
    mut subscription: Subscription,
    mut reading: Reading,
) -> Result<Reading, Failure> {
    loop {
        let Ok(delivery) =
            tokio::time::timeout(IDLE_TIMEOUT, subscription.receive(usize::MAX)).await
        else {
            return Err(incomplete("nothing came any more"));
        };
        match delivery? {
            Delivery::Messages(messages) => {
                reading.read(messages.iter())?;
                subscription.ack(&messages);
            }
            Delivery::End(_) => break,
            lost => return Err(incomplete(format!("{lost:?}"))),
        }
    }
    subscription.close().await?;
    Ok(reading)
}
