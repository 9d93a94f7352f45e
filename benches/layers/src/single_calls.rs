//! What users write: a [`Queue`], one `send` for each message, and one `receive` and `ack`.

use std::iter::once;
use std::time::Duration;

use super::feed::Feed;
use super::job::{Job, Outcome, incomplete, spawn};
use super::raw_loop::IDLE_TIMEOUT;
use super::reading::Reading;
use s3mq::cli::Failure;
use s3mq_queue::{Lake, Queue, QueueProducer, QueueSubscription, SubscriptionType};

/// How often the messages that have become due are sent, as by the bench's pacer. The producer cuts
/// its own batches.
const TICK: Duration = Duration::from_millis(1);

/// Carries the job through the table of `lake`, which doesn't exist yet.
pub(super) async fn run(lake: Lake, job: Job) -> Result<Outcome, Failure> {
    let queue = Queue::of_checked(lake);
    let producer = queue
        .producer()
        .keys(false)
        .checkpoint_interval(0)
        .encoding(job.args.message.data_encoding);
    let producer = match job.is_paced {
        true => producer.commit_interval(job.args.commit_interval()),
        // Only its size closes a batch.
        false => producer
            .commit_interval(IDLE_TIMEOUT)
            .max_batch_bytes(job.batch_bytes()),
    };
    let producer = producer.open().await?;
    let subscription = queue
        .subscription("layers")
        .subscription_type(SubscriptionType::Exclusive);
    let subscription = subscription
        .poll_interval(job.args.poll_interval())
        .open()
        .await?;
    let reader = spawn(read(subscription, Reading::new(&job)));
    let (reading, ()) = tokio::try_join!(reader, spawn(write(producer, job)))?;
    reading.outcome()
}

async fn write(producer: QueueProducer, job: Job) -> Result<(), Failure> {
    let (mut feed, mut due) = (Feed::start(&job, TICK), Vec::new());
    while feed
        .next(|payload, due_us| payload.write(due_us, &mut due))
        .await
    {
        for message in due.chunks(job.message_bytes()) {
            producer.send(message).await?;
        }
        due.clear();
    }
    Ok(producer.close().await?)
}

async fn read(
    mut subscription: QueueSubscription,
    mut reading: Reading,
) -> Result<Reading, Failure> {
    while !reading.is_complete() {
        let message = subscription.receive_timeout(IDLE_TIMEOUT).await?;
        let message = message.ok_or_else(|| incomplete("nothing came any more"))?;
        reading.read(once(message.data()))?;
        message.ack();
    }
    subscription.close().await?;
    Ok(reading)
}
