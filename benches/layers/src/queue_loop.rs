//! The same loop as in `raw_loop.rs`, but on the queue: `append` replaces the PUTs, and a consumer
//! or a subscription replaces the GETs.

use futures::future::RemoteHandle;
use tokio::time::timeout;

use super::feed::Feed;
use super::job::{IDLE_TIMEOUT, Job, Layer, Outcome, idle_failure, incomplete, spawn};
use super::reading::Reading;
use s3mq::cli::Failure;
use s3mq::layers::Payload;
use s3mq_queue::command::{
    Batch, Delivery, OpenSubscription, OptionalColumn, PacedProducer, ProducerOptions, Received,
    SubscriptionOptions,
};
use s3mq_queue::{Queue, QueueConsumer, SubscriptionType};

/// The number of different keys, if messages have keys.
const KEYS: usize = 64;

/// Sends and receives the job's messages through a new table at the path of `queue`.
pub(super) async fn run(queue: &Queue, job: Job, layer: Layer) -> Result<Outcome, Failure> {
    let has_keys = layer == Layer::KeyShared;
    let mut options = ProducerOptions::default();
    options.data_format = job.args.producer.data_format();
    options.anchor = job.anchor.clone();
    options.checkpoint_interval = 0;
    if has_keys {
        options.columns.push(OptionalColumn::Key);
    }
    let producer = PacedProducer::open(queue, options, job.args.commit_interval()).await?;

    let reader = spawn_reader(queue, &job, layer).await?;
    let writer = spawn(write(producer, job, has_keys));
    let (reading, ()) = tokio::try_join!(reader, writer)?;
    reading.outcome()
}

/// Opens the layer's subscription or consumer, and starts a task that reads it to the end.
async fn spawn_reader(
    queue: &Queue,
    job: &Job,
    layer: Layer,
) -> Result<RemoteHandle<Result<Reading, Failure>>, Failure> {
    let reading = Reading::new(job);
    let subscription_type = match layer {
        Layer::Exclusive => SubscriptionType::Exclusive,
        Layer::KeyShared => SubscriptionType::KeyShared,
        _ => {
            let consumer = queue.consumer_with(job.consumer_options()).await?;
            return Ok(spawn(read(consumer, reading)));
        }
    };

    let options = SubscriptionOptions {
        subscription_type,
        consumer: job.consumer_options(),
        ..SubscriptionOptions::default()
    };
    let name = "layers"
        .parse()
        .map_err(|error: String| Failure::runtime(error))?;
    let subscription = queue.subscription_with(name, options).await?;
    Ok(spawn(read_subscription(subscription, reading)))
}

/// Appends all batches of the job, and then ends the stream.
async fn write(mut producer: PacedProducer, job: Job, has_keys: bool) -> Result<(), Failure> {
    let mut feed = Feed::start(&job, job.args.commit_interval());
    let empty_batch = || Batch::with_capacity(job.batch_messages() as usize, job.batch_bytes());
    let mut batch = empty_batch();
    while feed
        .next(|payload, due_us| push(&mut batch, payload, due_us, has_keys))
        .await
    {
        let full_batch = std::mem::replace(&mut batch, empty_batch());
        producer.append(full_batch).await?;
    }
    producer.close().await?;
    Ok(())
}

fn push(batch: &mut Batch, payload: &mut Payload, due_us: i64, has_keys: bool) {
    batch.push_with(|values| payload.write(due_us, values));
    if has_keys {
        batch.push_key(batch.len() % KEYS);
    }
}

/// Reads to the end of the stream. The measurement stops earlier, at the last message.
async fn read(mut consumer: QueueConsumer, mut reading: Reading) -> Result<Reading, Failure> {
    loop {
        let Ok(received) = timeout(IDLE_TIMEOUT, consumer.receive_stamped()).await else {
            return Err(idle_failure());
        };
        match received? {
            Some(Received::Batch(batch)) => reading.read(batch.messages())?,
            Some(Received::End(_)) | None => return Ok(reading),
            Some(Received::Lost(file)) => return Err(incomplete(file.reason)),
        }
    }
}

/// Reads a subscription to the end of the stream and acknowledges each batch.
async fn read_subscription(
    mut subscription: OpenSubscription,
    mut reading: Reading,
) -> Result<Reading, Failure> {
    loop {
        let Ok(delivery) = timeout(IDLE_TIMEOUT, subscription.receive(usize::MAX)).await else {
            return Err(idle_failure());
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
