//! Heavy topics on modelled S3, where one connection carries under 100 MB/s.

use std::time::Duration;

use s3mq_queue::storage::Purpose;
use s3mq_queue::{ConsumerBuilder, DataCompression, Queue, SubscriptionType, WaitReason};
use s3mq_testkit::{S3, elapsed};
use tokio::time::timeout;

use crate::common::TestStore;
use crate::support::{fill, queue_at, unhedged};

const MB: usize = 1_000_000;

fn message(number: usize) -> Vec<u8> {
    number.to_le_bytes().repeat(MB / 8)
}

/// Sends messages of 1 MB, and returns the speed in MB/s.
async fn send(queue: &Queue, megabytes: usize) -> f64 {
    let producer = queue.producer().open().await.unwrap();
    let began = elapsed();
    for number in 0..megabytes {
        producer.send(message(number)).await.unwrap();
    }
    producer.close().await.unwrap();
    megabytes as f64 / (elapsed() - began).as_secs_f64()
}

/// How a consumer has read.
struct Reading {
    /// The speed in MB/s.
    speed: f64,
    /// How many MB were fetched beyond the received messages.
    ahead: usize,
}

fn downloaded_megabytes(store: &TestStore) -> usize {
    let [_uploads, downloads] = store.store.transfers();
    downloads.bytes as usize / MB
}

/// Receives messages of 1 MB, with a pause after each.
async fn receive(
    store: &TestStore,
    builder: ConsumerBuilder,
    megabytes: usize,
    pause: Duration,
) -> Reading {
    let before = downloaded_megabytes(store);
    let mut consumer = builder.open().await.unwrap();
    let began = elapsed();
    for number in 0..megabytes {
        assert!(
            consumer.receive().await.unwrap().data() == message(number),
            "message {number}"
        );
        tokio::time::sleep(pause).await;
    }
    let speed = megabytes as f64 / (elapsed() - began).as_secs_f64();
    tokio::time::sleep(Duration::from_secs(1)).await;
    let ahead = downloaded_megabytes(store) - before - megabytes;
    Reading { speed, ahead }
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn windows_widen_unless_the_handler_is_slow_or_a_limit_is_given() {
    let server = S3::default().model("s3-standard").start().await;
    let store = TestStore::of_server(server).await;
    let queue = queue_at(&store.store, "heavy");

    let speed = send(&queue, 800).await;
    assert!(speed > 500.0, "sent {speed} MB/s");

    let Reading { speed, ahead } = receive(&store, queue.consumer(), 400, Duration::ZERO).await;
    let reading = format!("received {speed} MB/s, {ahead} MB ahead");
    assert!(speed > 500.0, "{reading}");
    assert!((250..340).contains(&ahead), "{reading}");

    let limited = queue.consumer().max_inflight_bytes(64 << 20);
    for (case, builder, pause) in [
        ("slow handler", queue.consumer(), Duration::from_millis(20)),
        ("given limit", limited, Duration::ZERO),
    ] {
        let Reading { ahead, .. } = receive(&store, builder, 200, pause).await;
        assert!((50..68).contains(&ahead), "{case}: {ahead} MB ahead");
    }
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn a_handler_can_hold_a_widened_window_of_unacknowledged_messages() {
    let server = S3::default().model("s3-standard").start().await;
    let store = TestStore::of_server(server).await;
    let queue = queue_at(&store.store, "heavy");
    send(&queue, 500).await;
    let mut subscription = queue.subscription("billing").open().await.unwrap();
    for _ in 0..96 {
        subscription.receive().await.unwrap().ack();
    }

    let mut held = Vec::new();
    while let Ok(message) = timeout(Duration::from_secs(5), subscription.receive()).await {
        held.push(message.unwrap());
    }
    assert!((250..340).contains(&held.len()), "{} MB", held.len());
    let waited = subscription.metrics().waited;
    assert!(waited[&WaitReason::Acknowledgements] > Duration::from_secs(4));
}

#[s3mq_testkit::test]
async fn a_subscription_that_starts_reads_each_log_entry_once_however_long_that_takes() {
    let slow = "method = 'GET'\nkey = '*0020.json'\naction = 'delay'\ndelay_ms = 3000";
    let store = TestStore::of_server(S3::default().rule(slow).start().await).await;
    let queue = unhedged(&queue_at(&store.store, "heavy"));
    fill(&queue, 50, 0).await;
    for subscription_is in ["new", "resumed"] {
        let before = queue.requests();
        let mut subscription = queue.subscription("billing").open().await.unwrap();
        subscription.receive().await.unwrap().ack();
        subscription.close().await.unwrap();
        let entries = queue
            .requests()
            .since(&before)
            .attempts(Purpose::CommitGetHit);
        assert!(
            (50..60).contains(&entries),
            "{subscription_is}: {entries} GETs"
        );
    }
}

#[s3mq_testkit::test]
async fn only_unanswered_messages_hold_a_window() {
    const FILES: usize = 12;
    let store = TestStore::of_server(S3::default().start().await).await;
    let queue = queue_at(&store.store, "heavy");
    let producer = queue.producer().open().await.unwrap();
    for number in 0..FILES {
        producer.send("hangs").await.unwrap();
        producer.send(message(number)).await.unwrap();
        producer.flush().await.unwrap();
    }

    let hour = Duration::from_secs(3_600);
    // In the other types, a refused message would hold back all later ones without a key.
    for kind in [SubscriptionType::Shared, SubscriptionType::KeyShared] {
        for (name, ack_timeout, expected) in [
            ("timed", Duration::from_secs(1), FILES),
            ("patient", hour, 3),
        ] {
            let builder = queue
                .subscription(&format!("{name}-{kind}"))
                .subscription_type(kind)
                .max_inflight_bytes(3 * MB + MB / 2)
                .ack_timeout(ack_timeout);
            let mut subscription = builder.open().await.unwrap();

            let mut hung = Vec::new();
            while let Ok(message) = timeout(Duration::from_secs(20), subscription.receive()).await {
                let message = message.unwrap();
                if message.data() != b"hangs" {
                    message.ack();
                } else if message.redeliveries() == 0 {
                    hung.push(message);
                } else if hung.len() < FILES / 2 {
                    message.ack();
                } else {
                    message.nack_after(hour);
                }
            }

            assert_eq!(hung.len(), expected, "{name}, {kind}");
        }
    }
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn slow_connections_get_more_uploads() {
    for seconds in [4, 8] {
        let slow =
            format!("method = 'PUT'\nkey = '*.parquet'\naction = 'delay'\ndelay_ms = {seconds}000");
        let store = TestStore::of_server(S3::default().rule(&slow).start().await).await;
        let speed = send(&queue_at(&store.store, "heavy"), 400).await;
        // Four uploads carry 32 MB in that time.
        assert!(speed > 1.5 * 32.0 / f64::from(seconds), "{speed} MB/s");
    }
}

#[s3mq_testkit::test]
async fn the_files_behind_a_slow_upload_share_its_commit() {
    let slow = "method = 'PUT'\nkey = '*.parquet'\nnth = [1]\naction = 'delay'\ndelay_ms = 900";
    let store = TestStore::of_server(S3::default().rule(slow).start().await).await;
    let queue = unhedged(&queue_at(&store.store, "heavy"));
    let producer = queue.producer().max_batch_bytes(1).open().await.unwrap();

    for text in ["a", "b", "c"] {
        producer.send(text).await.unwrap();
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    producer.close().await.unwrap();

    let mut consumer = queue.consumer().open().await.unwrap();
    for _ in 0..3 {
        let message = consumer.receive().await.unwrap();
        assert_eq!(message.position().version, 1);
    }
}

#[s3mq_testkit::test]
async fn a_message_that_needs_all_encoders_is_committed_while_its_producer_stays_open() {
    let store = TestStore::of_server(S3::default().start().await).await;
    let queue = queue_at(&store.store, "large");
    let builder = queue.producer().compression(DataCompression::Zstd);
    let producer = builder.open().await.unwrap();

    producer.send(vec![7; 32 * MB]).await.unwrap();
    let flushed = timeout(Duration::from_secs(60), producer.flush()).await;

    flushed.expect("the batch waits for an encoder").unwrap();
}
