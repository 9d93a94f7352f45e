//! The layer that resembles a user's code: it opens a [`Queue`], and calls `send`, `receive` and
//! `ack` once for each message.

use std::iter::once;
use std::time::Duration;

use super::feed::Feed;
use super::job::{IDLE_TIMEOUT, Job, Load, Outcome, idle_failure, spawn};
use super::reading::Reading;
use s3mq::cli::Failure;
use s3mq_queue::{Queue, QueueProducer, QueueSubscription, SubscriptionType};

/// The interval at which due messages are sent, the same as in the bench's pacer. It doesn't decide
/// the size of batches, since the producer does the batching.
const TICK: Duration = Duration::from_millis(1);

/// Sends and receives the job's messages through a new table at the path of `queue`.
pub(super) async fn run(queue: &Queue, job: Job) -> Result<Outcome, Failure> {
    let producer = open_producer(queue, &job).await?;
    let subscription = queue
        .subscription("layers")
        .subscription_type(SubscriptionType::Exclusive)
        .poll_interval(job.args.poll_interval())
        .open()
        .await?;

    let reader = spawn(read(subscription, Reading::new(&job)));
    let writer = spawn(write(producer, job));
    let (reading, ()) = tokio::try_join!(reader, writer)?;
    reading.outcome()
}

/// Opens a producer that closes batches by time for a paced job, and by size for a flood.
async fn open_producer(queue: &Queue, job: &Job) -> Result<QueueProducer, Failure> {
    let builder = queue
        .producer()
        .keys(false)
        .checkpoint_interval(0)
        .encoding(job.args.producer.data_encoding);
    let builder = match job.load {
        Load::Paced => builder.commit_interval(job.args.commit_interval()),
        Load::Flood => builder
            .commit_interval(IDLE_TIMEOUT)
            .max_batch_bytes(job.batch_bytes()),
    };
    Ok(builder.open().await?)
}

async fn write(producer: QueueProducer, job: Job) -> Result<(), Failure> {
    let mut feed = Feed::start(&job, TICK);
    let mut due_messages = Vec::new();
    while feed
        .next(|payload, due_us| payload.write(due_us, &mut due_messages))
        .await
    {
        for message in due_messages.chunks(job.message_bytes()) {
            producer.send(message).await?;
        }
        due_messages.clear();
    }
    Ok(producer.close().await?)
}

async fn read(
    mut subscription: QueueSubscription,
    mut reading: Reading,
) -> Result<Reading, Failure> {
    while !reading.is_complete() {
        let message = subscription.receive_timeout(IDLE_TIMEOUT).await?;
        let message = message.ok_or_else(idle_failure)?;
        reading.read(once(message.data()))?;
        message.ack();
    }
    subscription.close().await?;
    Ok(reading)
}
