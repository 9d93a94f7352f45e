//! Histories in which nothing breaks, but ordinary features meet. Each has promises that hold only
//! on a healthy store, such as bounds on time, requests and attempts.

mod other_client;
mod restarts;
mod writers;

use super::handlers::{queue, send};
use super::*;

type SharedBucket = Arc<Mutex<Bucket>>;

/// Runs a history for each seed. A request takes up to `max_latency_ms`: always the same time, or a
/// new one now and then.
fn for_seeds(
    max_latency_ms: u64,
    history: impl AsyncFn(&mut SmallRng, &SharedBucket) -> Result<(), String>,
) {
    let failures = Vec::from_iter(seeds(0..2).filter_map(|seed| {
        println!("seed {seed}");
        let outcome = run_seeded(seed, async {
            let (mut random, bucket) = (SmallRng::seed_from_u64(seed), SharedBucket::default());
            let latency =
                Duration::from_millis(random.random_range(max_latency_ms / 4..=max_latency_ms));
            s3mq_testkit::set_round_trip(latency);
            if random.random() {
                tokio::spawn(async move {
                    loop {
                        s3mq_testkit::set_round_trip(
                            latency.mul_f64(0.5 + random::fraction() / 2.0),
                        );
                        sleep(2 * latency).await;
                    }
                });
            }
            history(&mut random, &bucket).await
        });
        outcome
            .err()
            .map(|problem| format!("seed {seed}: {problem}"))
    }));
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn require(holds: bool, problem: String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(problem) }
}

fn pick<T: Copy>(random: &mut SmallRng, choices: &[T]) -> T {
    *choices.choose(random).unwrap()
}

fn texts(batch: &MessageBatch) -> Vec<String> {
    batch
        .data()
        .map(|data| str::from_utf8(data).unwrap().to_owned())
        .collect()
}

/// What a consumer gets until it has waited in vain.
async fn read_all(consumer: ConsumerBuilder) -> Vec<String> {
    let (mut consumer, mut all) = (consumer.open().await.unwrap(), Vec::new());
    while let Ok(batch) = timeout(5 * SECOND, consumer.receive_batch(100)).await {
        all.extend(texts(&batch.unwrap()));
    }
    all
}
