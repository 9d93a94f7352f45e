//! Transfers that take longer than the timeouts, which have their defaults here.

use std::time::Duration;

use futures::future::try_join_all;
use object_store::ObjectStoreExt;
use s3mq_testkit::{S3, elapsed};

use crate::common::TestStore;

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
    assert_eq!(
        (get(&store, "a").await.unwrap(), elapsed().as_secs()),
        (FILE_BYTES, 34)
    );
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
