//! The same loop as in `raw_loop.rs`, but on the queue: `append` replaces the PUTs, and a consumer
//! or a subscription replaces the GETs.

use futures::future::RemoteHandle;
use tokio::time::timeout;

use super::feed::Feed;
use super::job::{IDLE_TIMEOUT, Job, Layer, Outcome, idle_failure, incomplete, spawn};
use super::reading::Reading;
use s3mq::cli::Failure;
use s3mq::layers::Payload;
use s3mq_queue::measure::{Batch, PacedProducer, Received};
use s3mq_queue::{Queue, QueueConsumer, QueueSubscription, SubscriptionType};

/// The number of different keys, if messages have keys.
const KEYS: usize = 64;

/// Sends and receives the job's messages through a new table at the path of `queue`.
pub(super) async fn run(queue: &Queue, job: Job, layer: Layer) -> Result<Outcome, Failure> {
    let has_keys = layer == Layer::KeyShared;
    let format = job.args.producer.data_format();
    let builder = queue
        .producer()
        .id(0)
        .keys(has_keys)
        .commit_interval(job.args.commit_interval())
        .encoding(format.encoding)
        .compression(format.compression)
        .checkpoint_interval(0)
        .stamps(job.anchor.clone());
    let producer = builder.open_paced().await?;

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
            let consumer = job.consumer(queue).open().await?;
            return Ok(spawn(read(consumer, reading)));
        }
    };

    let builder = queue.subscription("layers").reading(job.consumer(queue));
    let subscription = builder.subscription_type(subscription_type).open().await?;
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
            Some(Received::Batch(batch)) => reading.read(batch.data())?,
            Some(Received::End(_)) | None => return Ok(reading),
            Some(Received::Lost(file)) => return Err(incomplete(file.reason)),
        }
    }
}

/// Reads a subscription to the end of the stream and acknowledges each batch.
async fn read_subscription(
    mut subscription: QueueSubscription,
    mut reading: Reading,
) -> Result<Reading, Failure> {
    loop {
        let Ok(delivery) = timeout(IDLE_TIMEOUT, subscription.receive_stamped(usize::MAX)).await
        else {
            return Err(idle_failure());
        };
        match delivery? {
            Received::Batch(batch) => {
                reading.read(batch.data())?;
                batch.ack();
            }
            Received::End(_) => break,
            Received::Lost(file) => return Err(incomplete(file.reason)),
        }
    }
    subscription.close().await?;
    Ok(reading)
}
