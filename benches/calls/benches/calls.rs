//! Times the calls of the library, in messages a second: `cargo bench`.
//!
//! The store is the embedded server, in this process and without delays. So the figures show what a
//! change to the code costs, and say nothing about a real store.

#![allow(
    missing_docs,
    clippy::unwrap_used,
    reason = "a benchmark has no API, and fails by a panic"
)]

use std::time::Duration;

use criterion::{BatchSize, Criterion, SamplingMode, Throughput, criterion_group, criterion_main};
use s3mq_calls::{BATCH_MESSAGES, Calls};
use s3mq_queue::{Queue, QueueBuilder};
use s3mq_server::{Config, Server};
use tokio::runtime::Runtime;

const BUCKET: &str = "bench";
/// The number of batches in one iteration. An iteration's time includes opening and closing the
/// producer or consumer.
const BATCHES: usize = 100;

/// A queue, and the embedded server that stores only this queue and its replies.
struct Store {
    queue: Queue,
    server: Server,
}

/// Starts a server, and opens an empty queue on it.
async fn start_store() -> Store {
    let server = Server::start(Config::in_memory(BUCKET)).await.unwrap();
    let queue = builder(&server, "queue").open().await.unwrap();
    Store { queue, server }
}

fn builder(server: &Server, name: &str) -> QueueBuilder {
    let keys = server.credentials();
    Queue::builder(&format!("s3://{BUCKET}/{name}"))
        .option("endpoint_url", server.endpoint())
        .option("access_key_id", &keys.access_key)
        .option("secret_access_key", &keys.secret_key)
        .option("region", "us-east-1")
}

fn calls(criterion: &mut Criterion) {
    let runtime = Runtime::new().unwrap();
    let run = |calls: Calls, store: &Store| {
        let replies = builder(&store.server, "replies");
        runtime
            .block_on(calls.run(&store.queue, replies, BATCHES))
            .unwrap();
    };

    let mut group = criterion.benchmark_group("calls");
    group.throughput(Throughput::Elements((BATCHES * BATCH_MESSAGES) as u64));
    group.sampling_mode(SamplingMode::Flat);
    group.sample_size(20);
    group.measurement_time(Duration::from_secs(10));

    group.bench_function("send", |bencher| {
        bencher.iter_batched_ref(
            || runtime.block_on(start_store()),
            |store| run(Calls::Send, store),
            BatchSize::PerIteration,
        );
    });

    let store = runtime.block_on(start_store());
    run(Calls::Send, &store);
    for (name, calls) in [
        ("receive", Calls::Receive),
        ("exclusive", Calls::Exclusive),
        ("key_shared", Calls::KeyShared),
    ] {
        group.bench_function(name, |bencher| bencher.iter(|| run(calls, &store)));
    }
    group.finish();
}

criterion_group!(benches, calls);
criterion_main!(benches);
