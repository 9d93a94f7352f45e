//! The layer that a user runs: the producer and the consumer role, with everything that they do.

use std::time::Duration;

use tokio::sync::oneshot;

use super::job::{IDLE_TIMEOUT, Job, Load, Outcome, incomplete, spawn};
use super::reading::Reading;
use s3mq::cli::Failure;
use s3mq::layers::{Arrival, MAX_BATCH_BYTES, Roles, Schedule, Share};
use s3mq_queue::storage::{LakePath, Store};

/// A commit interval longer than any flood, so that batches are cut by their size alone.
const NEVER: Duration = Duration::from_secs(3_600);

/// Sends and receives the job's messages through a new table at `path`.
pub(super) async fn run(store: &Store, path: LakePath, job: Job) -> Result<Outcome, Failure> {
    let roles = roles_for(&job, store, path);
    let (ready, consumer_ready) = oneshot::channel();

    let consumer_roles = roles.clone();
    let mut reading = Reading::new(&job);
    let consumer = spawn(async move {
        let on_message = || {
            reading.note_delivery();
            reading.count(1);
        };
        let received = consumer_roles.consume(ready, on_message).await?;
        Ok::<_, Failure>((received, reading))
    });

    let producer = spawn(async move {
        // An error means that the consumer has failed. `try_join!` below returns its failure.
        let _ = consumer_ready.await;
        roles.produce().await
    });

    let ((received, reading), sent) = tokio::try_join!(consumer, producer)?;
    let is_complete =
        received.received == job.messages && sent.committed == job.messages && received.is_whole();
    if !is_complete {
        return Err(incomplete(format!(
            "{} messages came, {} were committed, {} lost, {} were to be sent",
            received.received,
            sent.committed,
            received.lost(),
            job.messages
        )));
    }

    let latency = match job.load {
        Load::Paced => received.latency,
        Load::Flood => None,
    };
    reading.outcome_with(latency)
}

fn roles_for(job: &Job, store: &Store, path: LakePath) -> Roles {
    let args = &job.args;
    let messages = job.messages;
    let flood = Roles {
        store: store.clone(),
        path,
        anchor: job.anchor.clone(),
        schedule: Schedule::Flood { messages },
        message: args.message.clone(),
        producer: args.producer,
        commit_interval: NEVER,
        max_batch_bytes: job.batch_bytes(),
        poll_interval: args.poll_interval(),
        warmup: Duration::ZERO,
        // The consumer logs about one row every half second, as in a bench.
        log_frequency: (messages as f64 / args.seconds.as_f64() / 2.0).max(1.0) as u64,
        timeout: IDLE_TIMEOUT,
    };
    match job.load {
        Load::Flood => flood,
        Load::Paced => Roles {
            schedule: Schedule::Paced {
                rate: args.rate,
                messages,
                arrival: Arrival::Uniform,
                seed: 0,
                share: Share::WHOLE,
            },
            commit_interval: args.commit_interval(),
            max_batch_bytes: MAX_BATCH_BYTES,
            warmup: args.warmup(),
            ..flood
        },
    }
}
