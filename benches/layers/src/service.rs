//! The layer that a user runs: the producer and the consumer role, with everything that they do.

use std::io;
use std::time::Duration;

use tokio::sync::oneshot;

use super::job::{Job, Outcome, incomplete, spawn};
use super::raw_loop::IDLE_TIMEOUT;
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

/// Carries the job through the table of `lake`, which doesn't exist yet.
pub(super) async fn run(lake: Lake, job: Job) -> Result<Outcome, Failure> {
    let stop = CancellationToken::new();
    let (ready, is_ready) = oneshot::channel();
    let (table, stop_too, config) = (lake.clone(), stop.clone(), consumer_config(&job));
    let mut watch = Watch {
        ready: Some(ready),
        reading: Reading::new(&job),
    };
    let consumer = spawn(async move {
        let consumed = consumer::run(config, &table, stop_too, &mut watch).await?;
        Ok::<_, Failure>((consumed.summary, watch.reading))
    });
    let config = producer_config(&job);
    let producer = spawn(async move {
        // An error means that the consumer has failed. `try_join!` below returns its failure.
        let _ = is_ready.await;
        let at_once = async { Ok::<_, Failure>(s3mq_clock::monotonic_ns()) };
        producer::run(config, &lake, stop, at_once, |_| {}).await
    });
    let ((received, reading), sent) = tokio::try_join!(consumer, producer)?;
    let counts = (received.received, sent.summary.committed);
    if counts != (job.messages, job.messages) || !received.is_whole() {
        return Err(incomplete(format!(
            "{} messages came, {} were committed, {} lost, {} were to be sent",
            received.received,
            sent.summary.committed,
            received.lost(),
            job.messages
        )));
    }
    reading.window(received.latency.filter(|_| job.is_paced))
}

fn producer_config(job: &Job) -> producer::Config {
    let (args, messages) = (&job.args, job.messages);
    let (schedule, commit_interval, max_batch_bytes) = if job.is_paced {
        let (rate, arrival) = (args.rate, Arrival::Uniform);
        let schedule = Schedule::Paced {
            rate,
            messages,
            arrival,
            seed: 0,
            share: Share::WHOLE,
        };
        (schedule, args.commit_interval(), MAX_BATCH_BYTES)
    } else {
        (Schedule::Flood { messages }, NEVER, job.batch_bytes())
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
        // About one row every half second, as in a bench.
        log_frequency: (job.messages as f64 / job.args.seconds.as_f64() / 2.0).max(1.0) as u64,
        warmup: if job.is_paced {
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
struct Watch {
    ready: Option<oneshot::Sender<()>>,
    reading: Reading,
}

impl Sink for Watch {
    fn report(&mut self, event: Event) {
        if let (Event::Ready, Some(ready)) = (event, self.ready.take()) {
            let _ = ready.send(());
        }
    }

    fn row(&mut self, _: &PercentileRow) -> io::Result<()> {
        Ok(())
    }

    fn message(&mut self, _: i64, _: i64) -> io::Result<()> {
        self.reading.delivered();
        self.reading.count(1);
        Ok(())
    }

    fn interval(&mut self, _: i64, _: i64, _: &Sample) -> io::Result<()> {
        Ok(())
    }
}
