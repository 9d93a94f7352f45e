//! Transfers that take longer than the timeouts, which have their defaults here, and hedges on a
//! network with little room.

use std::time::Duration;

use futures::future::try_join_all;
use object_store::ObjectStoreExt;
use rand::prelude::*;
use s3mq_queue::StartAt;
use s3mq_testkit::{S3, elapsed};

use crate::common::TestStore;
use crate::support::{queue_at, unhedged};

const FILE_BYTES: usize = 2_000_000;

async fn connect(store: S3) -> TestStore {
    TestStore::of_server(store.start().await).await
}

async fn put(store: &TestStore, key: &str) -> object_store::Result<()> {
    let body = vec![0; FILE_BYTES];
    store.store.objects().put(&key.into(), body.into()).await?;
    Ok(())
}

/// Downloads an object, and returns its size.
async fn get(store: &TestStore, key: &str) -> object_store::Result<usize> {
    let object = store.store.objects().get(&key.into()).await?;
    Ok(object.bytes().await?.len())
}

#[s3mq_testkit::test]
async fn transfers_that_share_a_thin_line_are_sent_once_and_are_no_outage() {
    let store = connect(S3::default().line(50_000)).await;
    let keys = ["a", "b", "c", "d"];
    try_join_all(keys.map(|key| put(&store, key)))
        .await
        .unwrap();
    assert_eq!(
        try_join_all(keys.map(|key| get(&store, key)))
            .await
            .unwrap(),
        [FILE_BYTES; 4]
    );
    assert_eq!(elapsed().as_secs(), 2 * 160);
    assert_eq!(store.store.availability().unanswered(), Duration::ZERO);
}

#[s3mq_testkit::test]
async fn a_long_transfer_that_breaks_off_is_retried() {
    let store = connect(
        S3::default()
            .line(20_000)
            .rule("method = 'PUT'\nnth = [1]\naction = 'apply-then-reset'"),
    )
    .await;
    put(&store, "a").await.unwrap();
    assert!(elapsed().as_secs() >= 200);
}

#[s3mq_testkit::test]
async fn a_dead_upload_is_given_up_sooner_once_the_line_is_known_to_be_fast() {
    let store = connect(S3::default().rule("method = 'PUT'\nnth = [1, 3]\naction = 'stall'")).await;
    for seconds in [90, 90 + 30] {
        put(&store, "a").await.unwrap();
        assert_eq!(elapsed().as_secs(), seconds);
    }
    assert_eq!(
        store
            .store
            .availability()
            .stalls(Duration::from_secs(29))
            .count,
        2
    );
}

#[s3mq_testkit::test]
async fn a_trickling_download_is_given_up() {
    let store = connect(
        S3::default()
            .rule("method = 'GET'\nnth = [1]\naction = 'slow-body'\nbytes_per_second = 500"),
    )
    .await;
    put(&store, "a").await.unwrap();

    let downloaded_bytes = get(&store, "a").await.unwrap();

    assert_eq!(downloaded_bytes, FILE_BYTES);
    assert_eq!(elapsed().as_secs(), 34);
}

#[s3mq_testkit::test]
async fn uploads_to_a_frozen_store_end() {
    let store = connect(S3::default().rule("action = 'stall'")).await;
    try_join_all(["a", "b", "c", "d"].map(|key| put(&store, key)))
        .await
        .unwrap_err();
    assert_eq!(elapsed().as_secs(), 120 + 60);
}

#[s3mq_testkit::test]
async fn an_upload_has_time_to_leave_the_buffers() {
    put(&connect(S3::default().line(5_000)).await, "a")
        .await
        .unwrap();
    assert_eq!(elapsed().as_secs(), 400);
}

/// Sends a file each second over a drawn line, while the consumer pauses once. Returns the sum of
/// the seconds from sending to receiving.
async fn summed_latency(seed: u64, has_hedges: bool) -> f64 {
    const FILES: usize = 60;
    let mut random = SmallRng::seed_from_u64(seed);
    let file_bytes = *[30_000, 100_000, 500_000].choose(&mut random).unwrap();
    let line = file_bytes as f64 * random.random_range(1.3..3.0);
    let pause = Duration::from_secs(random.random_range(3..12));

    let store = connect(S3::default().line(line as u64)).await;
    let mut queue = queue_at(&store.store, "thin");
    if !has_hedges {
        queue = unhedged(&queue);
    }
    let builder = queue.producer().commit_interval(Duration::from_millis(100));
    let producer = builder.open().await.unwrap();
    let mut consumer = queue.consumer().open().await.unwrap();
    let began = elapsed();

    let sending = async {
        for _ in 0..FILES {
            producer.send(vec![0; file_bytes]).await.unwrap();
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    let receiving = async {
        let mut seconds = 0.0;
        for number in 0..FILES {
            let version = consumer.receive().await.unwrap().position().version;
            seconds += (elapsed() - began).as_secs_f64() - number as f64;
            if number == FILES / 3 {
                drop(consumer);
                tokio::time::sleep(pause).await;
                let builder = queue.consumer().start(StartAt::Version(version + 1));
                consumer = builder.open().await.unwrap();
            }
        }
        seconds
    };
    let ((), seconds) = tokio::join!(sending, receiving);
    seconds
}

#[test]
fn hedges_make_no_drawn_line_slower() {
    for seed in 0..8 {
        let hedged = s3mq_testkit::run_seeded(seed, summed_latency(seed, true));
        let plain = s3mq_testkit::run_seeded(seed, summed_latency(seed, false));
        // Hedges of log entries shift the polls a little, either way.
        assert!(
            hedged <= 1.05 * plain,
            "seed {seed}: {hedged} s and {plain} s"
        );
    }
}
