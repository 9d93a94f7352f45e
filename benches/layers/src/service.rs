//! The layer that a user runs: the producer and the consumer role, with everything that they do.

use std::io;
use std::time::Duration;

use tokio::sync::oneshot;

use super::job::{IDLE_TIMEOUT, Job, Load, Outcome, incomplete, spawn};
use super::reading::Reading;
use s3mq::CancellationToken;
use s3mq::cli::Failure;
use s3mq::consumer::{self, Sink};
use s3mq::events::Event;
use s3mq::measure::{PercentileRow, Percentiles, Sample};
use s3mq::producer::{self, Arrival, MAX_BATCH_BYTES, Schedule, Share};
use s3mq_queue::{Lake, ProducerOptions};

/// A commit interval longer than any flood, so that batches are cut by their size alone.
const NEVER: Duration = Duration::from_secs(3_600);

/// Sends and receives the job's messages through a new table at `lake`.
pub(super) async fn run(lake: Lake, job: Job) -> Result<Outcome, Failure> {
    let stop = CancellationToken::new();
    let (ready_sender, consumer_ready) = oneshot::channel();

    let config = consumer_config(&job);
    let consumer_lake = lake.clone();
    let consumer_stop = stop.clone();
    let mut sink = WindowSink {
        ready_sender: Some(ready_sender),
        reading: Reading::new(&job),
    };
    let consumer = spawn(async move {
        let consumed = consumer::run(config, &consumer_lake, consumer_stop, &mut sink).await?;
        Ok::<_, Failure>((consumed.summary, sink.reading))
    });

    let config = producer_config(&job);
    let producer = spawn(async move {
        // An error means that the consumer has failed. `try_join!` below returns its failure.
        let _ = consumer_ready.await;
        let start_at_once = async { Ok::<_, Failure>(s3mq_clock::monotonic_ns()) };
        producer::run(config, &lake, stop, start_at_once, |_event| {}).await
    });

    let ((received, reading), sent) = tokio::try_join!(consumer, producer)?;
    let is_complete = received.received == job.messages
        && sent.summary.committed == job.messages
        && received.is_whole();
    if !is_complete {
        return Err(incomplete(format!(
            "{} messages came, {} were committed, {} lost, {} were to be sent",
            received.received,
            sent.summary.committed,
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

fn producer_config(job: &Job) -> producer::Config {
    let args = &job.args;
    let messages = job.messages;
    let schedule = match job.load {
        Load::Paced => Schedule::Paced {
            rate: args.rate,
            messages,
            arrival: Arrival::Uniform,
            seed: 0,
            share: Share::WHOLE,
        },
        Load::Flood => Schedule::Flood { messages },
    };
    let commit_interval = match job.load {
        Load::Paced => args.commit_interval(),
        Load::Flood => NEVER,
    };
    let max_batch_bytes = match job.load {
        Load::Paced => MAX_BATCH_BYTES,
        Load::Flood => job.batch_bytes(),
    };

    producer::Config {
        queue: ProducerOptions {
            data_format: args.message.data_format(),
            checkpoint_interval: 0,
            anchor: job.anchor.clone(),
            ..ProducerOptions::default()
        },
        schedule,
        grace: IDLE_TIMEOUT,
        commit_interval,
        max_batch_bytes,
        message_size: args.message.message_size,
        padding: args.message.payload,
        records: None,
        keys: None,
        interval: Duration::from_secs(1),
    }
}

fn consumer_config(job: &Job) -> consumer::Config {
    consumer::Config {
        queue: job.consumer_options(),
        expected_messages: None,
        producers: 1,
        // The consumer logs about one row every half second, as in a bench.
        log_frequency: (job.messages as f64 / job.args.seconds.as_f64() / 2.0).max(1.0) as u64,
        warmup: if job.is_paced() {
            job.args.warmup()
        } else {
            Duration::ZERO
        },
        measured: None,
        wait_timeout: IDLE_TIMEOUT,
        drain_timeout: IDLE_TIMEOUT,
        commit_interval: job.args.poll_interval(),
        pause: None,
        interval: Duration::from_secs(1),
        percentiles: Percentiles::default(),
        subscription: None,
    }
}

/// Notes when the consumer is ready, and when the first and the last message arrive.
struct WindowSink {
    ready_sender: Option<oneshot::Sender<()>>,
    reading: Reading,
}

impl Sink for WindowSink {
    fn report(&mut self, event: Event) {
        if matches!(event, Event::Ready)
            && let Some(ready_sender) = self.ready_sender.take()
        {
            let _ = ready_sender.send(());
        }
    }

    fn row(&mut self, _: &PercentileRow) -> io::Result<()> {
        Ok(())
    }

    fn message(&mut self, _: i64, _: i64) -> io::Result<()> {
        self.reading.note_delivery();
        self.reading.count(1);
        Ok(())
    }

    fn interval(&mut self, _: i64, _: i64, _: &Sample) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::tests::job;

    #[test]
    fn only_the_ready_event_lets_the_producer_start() {
        let (ready_sender, mut ready) = oneshot::channel();
        let mut sink = WindowSink {
            ready_sender: Some(ready_sender),
            reading: Reading::new(&job(Load::Paced, 1, "--rate 1")),
        };

        sink.report(Event::Progress {
            messages: 0,
            unanswered_seconds: 0.0,
        });
        assert_eq!(ready.try_recv(), Err(oneshot::error::TryRecvError::Empty));
        sink.report(Event::Ready);
        assert_eq!(ready.try_recv(), Ok(()));
    }
}
