//! Heavy topics on modelled S3, where one connection carries under 100 MB/s.

use std::time::Duration;

use s3mq_queue::{ConsumerBuilder, Queue};
use s3mq_testkit::{S3, elapsed};

use crate::common::TestStore;

const MB: usize = 1_000_000;

async fn queue_on(store: S3) -> (TestStore, Queue) {
    let store = TestStore::of_server(store.start().await).await;
    let queue = Queue::at(&store.store, "heavy".parse().unwrap()).unwrap();
    (store, queue)
}

fn message(number: usize) -> Vec<u8> {
    number.to_le_bytes().repeat(MB / 8)
}

/// Returns the MB/s.
async fn send(queue: &Queue, megabytes: usize) -> f64 {
    let (producer, began) = (queue.producer().open().await.unwrap(), elapsed());
    for number in 0..megabytes {
        producer.send(message(number)).await.unwrap();
    }
    producer.close().await.unwrap();
    megabytes as f64 / (elapsed() - began).as_secs_f64()
}

/// Returns the MB/s, and how many MB were fetched beyond those that were received.
async fn receive(
    store: &TestStore,
    builder: ConsumerBuilder,
    megabytes: usize,
    pause: Duration,
) -> (f64, usize) {
    let fetched = || store.store.transfers()[1].bytes as usize / MB;
    let (before, mut consumer, began) = (fetched(), builder.open().await.unwrap(), elapsed());
    for number in 0..megabytes {
        assert!(
            consumer.receive().await.unwrap().data() == message(number),
            "message {number}"
        );
        tokio::time::sleep(pause).await;
    }
    let speed = megabytes as f64 / (elapsed() - began).as_secs_f64();
    tokio::time::sleep(Duration::from_secs(1)).await;
    (speed, fetched() - before - megabytes)
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn windows_widen_unless_the_handler_is_slow_or_a_limit_is_given() {
    let (store, queue) = queue_on(S3::default().model("s3-standard")).await;
    let speed = send(&queue, 800).await;
    assert!(speed > 350.0, "sent {speed} MB/s");
    let (speed, ahead) = receive(&store, queue.consumer(), 500, Duration::ZERO).await;
    assert!(
        speed > 400.0 && (100..235).contains(&ahead),
        "received {speed} MB/s, {ahead} MB ahead"
    );
    for (builder, pause_ms) in [
        (queue.consumer(), 20),
        (queue.consumer().max_inflight_bytes(64 << 20), 0),
    ] {
        let (_, ahead) = receive(&store, builder, 200, Duration::from_millis(pause_ms)).await;
        assert!((50..68).contains(&ahead), "{ahead} MB ahead");
    }
}
