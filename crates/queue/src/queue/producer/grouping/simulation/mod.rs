//! Runs several producers and a consumer on a simulated store, and notes each message's latency and
//! each producer's choice. Every run checks that each message arrives once, and in order.

mod choices;
mod latencies;

use std::time::Duration;

use futures::future::join_all;
use s3mq_clock::{monotonic_ns, wall_us};
use s3mq_server::Server;
use s3mq_testkit::{S3, elapsed, run_seeded};
use tokio::time::sleep;

use crate::queue::{Queue, QueueProducer};
use crate::storage::Requests;

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// A producer sends this many messages in each interval in which it sends.
const MESSAGES_PER_INTERVAL: u32 = 5;

#[derive(Clone, Debug)]
struct Workload {
    /// The store's model; `None` for a store that answers in a millisecond.
    model: Option<&'static str>,
    /// A fault rule of the store.
    rule: Option<&'static str>,
    workers: Vec<Worker>,
}

/// What one producer does.
#[derive(Clone, Copy, Debug)]
struct Worker {
    group_commit: Option<bool>,
    interval: Duration,
    starts_at: Duration,
    runs_for: Duration,
    /// The worker sends for this time, then is silent for `pause`, and so on.
    burst: Duration,
    pause: Duration,
    /// Whether it flushes at the end of each burst.
    flushes: bool,
    clock_ahead_ms: i64,
}

impl Worker {
    /// A worker with the default options that sends all the time.
    fn steady(interval: Duration, intervals: u32) -> Self {
        Self {
            group_commit: None,
            interval,
            starts_at: Duration::ZERO,
            runs_for: interval * intervals,
            burst: Duration::MAX,
            pause: Duration::ZERO,
            flushes: false,
            clock_ahead_ms: 0,
        }
    }
}

struct Outcome {
    deliveries: Vec<Delivery>,
    workers: Vec<WorkerOutcome>,
}

struct Delivery {
    /// The time from the start of the workload to the message's `send`.
    sent_at: Duration,
    latency: Duration,
}

#[derive(Debug, Default)]
struct WorkerOutcome {
    /// When the metrics showed another choice than before. The first is the producer's joining.
    switches: Vec<Duration>,
    /// How long each `flush` took, and finally `close`.
    waits: Vec<Duration>,
    requests: Requests,
}

impl Workload {
    fn on_s3(workers: Vec<Worker>) -> Self {
        Self {
            model: Some("s3-standard"),
            rule: None,
            workers,
        }
    }

    fn on_quick_store(workers: Vec<Worker>) -> Self {
        Self {
            model: None,
            ..Self::on_s3(workers)
        }
    }

    /// The same workload, with this option for each producer.
    fn with_group_commit(&self, group_commit: bool) -> Self {
        let mut workload = self.clone();
        for worker in &mut workload.workers {
            worker.group_commit = Some(group_commit);
        }
        workload
    }

    /// The p99 of the messages that are sent from `start` on. The workload is repeated until there
    /// are `min_messages` of them, since a few slow requests decide the p99 of a small sample.
    fn p99_from(&self, start: Duration, min_messages: usize) -> Duration {
        let mut latencies = Vec::new();
        let mut seed = 0;
        while latencies.len() < min_messages {
            for delivery in self.run(seed).deliveries {
                if delivery.sent_at >= start {
                    latencies.push(delivery.latency);
                }
            }
            assert!(!latencies.is_empty(), "no message is sent after the start");
            seed += 1;
        }
        latencies.sort_unstable();
        latencies[latencies.len() * 99 / 100]
    }

    fn run(&self, seed: u64) -> Outcome {
        run_seeded(seed, async {
            let mut store = S3::default();
            if let Some(model) = self.model {
                store = store.model(model);
            }
            if let Some(rule) = self.rule {
                store = store.rule(rule);
            }
            let server = store.start().await;
            let creator = open_queue(&server).await.producer().open().await.unwrap();
            creator.close().await.unwrap();

            let start = elapsed();
            let workers = self.workers.iter().enumerate();
            let sending = workers.map(|(index, worker)| work(&server, index, *worker));
            let receiving = receive(&server, self.workers.len(), start);
            let (workers, deliveries) = tokio::join!(biased; join_all(sending), receiving);
            Outcome {
                deliveries,
                workers,
            }
        })
    }
}

async fn open_queue(server: &Server) -> Queue {
    let keys = server.credentials();
    let builder = Queue::builder("s3://s3mq/orders").options([
        ("endpoint_url", server.endpoint()),
        ("AWS_ACCESS_KEY_ID", keys.access_key.clone()),
        ("AWS_SECRET_ACCESS_KEY", keys.secret_key.clone()),
    ]);
    builder.open().await.unwrap()
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Message {
    worker: usize,
    number: u64,
    sent: Duration,
    is_last: bool,
}

async fn open_producer(queue: &Queue, worker: Worker) -> QueueProducer {
    let mut builder = queue.producer().commit_interval(worker.interval);
    if let Some(group_commit) = worker.group_commit {
        builder = builder.group_commit(group_commit);
    }
    let skewed_us = wall_us() + 1_000 * worker.clock_ahead_ms;
    let anchor = format!("{skewed_us}:{}:skewed", monotonic_ns());
    builder.options.anchor = anchor.parse().unwrap();
    builder.open().await.unwrap()
}

async fn work(server: &Server, index: usize, worker: Worker) -> WorkerOutcome {
    let start = elapsed();
    sleep(worker.starts_at).await;
    let queue = open_queue(server).await;
    let producer = open_producer(&queue, worker).await;

    let mut outcome = WorkerOutcome::default();
    let mut is_member = false;
    let opened = elapsed();
    let mut burst_began = opened;
    for number in 0.. {
        let message = Message {
            worker: index,
            number,
            sent: elapsed(),
            is_last: elapsed() - opened >= worker.runs_for,
        };
        let data = serde_json::to_vec(&message).unwrap();
        producer.send(data).await.unwrap();
        if message.is_last {
            break;
        }

        if elapsed() - burst_began >= worker.burst {
            if worker.flushes {
                let began = elapsed();
                producer.flush().await.unwrap();
                outcome.waits.push(elapsed() - began);
            }
            sleep(worker.pause).await;
            burst_began = elapsed();
        }
        sleep(MILLISECOND.max(worker.interval / MESSAGES_PER_INTERVAL)).await;
        if producer.metrics().group_commit != is_member {
            is_member = !is_member;
            outcome.switches.push(elapsed() - start);
        }
    }

    let began = elapsed();
    producer.close().await.unwrap();
    outcome.waits.push(elapsed() - began);
    outcome.requests = queue.requests();
    outcome
}

async fn receive(server: &Server, workers: usize, start: Duration) -> Vec<Delivery> {
    let mut consumer = open_queue(server).await.consumer().open().await.unwrap();
    let mut next_numbers = vec![0; workers];
    let mut running = workers;
    let mut deliveries = Vec::new();
    while running > 0 {
        let received = consumer.receive().await.unwrap();
        let message: Message = serde_json::from_slice(received.data()).unwrap();
        assert_eq!(message.number, next_numbers[message.worker]);
        next_numbers[message.worker] += 1;
        deliveries.push(Delivery {
            sent_at: message.sent - start,
            latency: elapsed() - message.sent,
        });
        if message.is_last {
            running -= 1;
        }
    }
    deliveries
}
