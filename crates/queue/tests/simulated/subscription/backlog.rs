//! Counting a long backlog.

use s3mq_queue::{PreloadOptions, SubscriptionMonitor, preload};

use super::*;

const VERSIONS: u64 = 2_450;

/// The backlog, and the requests that it took.
async fn count(monitor: &mut SubscriptionMonitor, lake: &Lake) -> (u64, u64) {
    let before = lake.store().requests().total();
    let backlog = monitor.stats().await.unwrap().backlog;
    (backlog, lake.store().requests().total() - before)
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn a_long_backlog_is_counted_exactly_without_reading_its_entries() {
    let store = TestStore::embedded().await;
    let lake = unhedged(&lake(&store, "backlog"));
    let (columns, anchor) = (Vec::new(), s3mq_clock::Anchor::now());
    let options = PreloadOptions {
        versions: VERSIONS,
        checkpoint_interval: 200,
        columns,
        append_to_existing: false,
        anchor,
    };
    preload(&lake, options, || Some(b"x".to_vec()), drop)
        .await
        .unwrap();
    open(&lake, quick()).await.unwrap().close().await.unwrap();
    let name = || "billing".parse().unwrap();
    let seek = async |version| {
        seek_subscription(&lake, &name(), Start::Version(version))
            .await
            .unwrap()
    };
    // The monitor has a connection of its own, so that only its requests count.
    let own = s3mq_queue::storage::Store::connect(lake.store().config().clone())
        .await
        .unwrap();
    let own = Lake::new(&own.with_hedging(false), prefix(&lake).parse().unwrap()).unwrap();
    let new_monitor = || SubscriptionMonitor::new(&own, name());

    // Count from the log's beginning, from a checkpoint, and from right before and after one.
    for version in [1, 50, 399, 400, 401, 700] {
        seek(version).await;
        let (backlog, requests) = count(&mut new_monitor(), &own).await;
        assert_eq!(backlog, VERSIONS + 1 - version, "from version {version}");
        assert!(requests < 350, "{requests} requests from version {version}");
    }

    let mut monitor = new_monitor();
    let (before, _) = count(&mut monitor, &own).await;
    let (backlog, requests) = count(&mut monitor, &own).await;
    assert!(
        backlog == before && requests <= 4,
        "{backlog} in {requests} requests"
    );
    send(&lake, 1, 2).await;
    seek(720).await;
    let (backlog, requests) = count(&mut monitor, &own).await;
    assert!(
        backlog == before + 20 - 20 && requests < 60,
        "{backlog} in {requests} requests"
    );

    // Another writer's rows are in no producer's count.
    let file = data_files(&store, &lake)
        .await
        .into_iter()
        .find(|key| key.as_ref().contains("/part-"))
        .unwrap();
    let file = store
        .store
        .objects()
        .get(&file)
        .await
        .unwrap()
        .bytes()
        .await
        .unwrap();
    let rows = parquet::file::metadata::ParquetMetaDataReader::new()
        .parse_and_finish(&file)
        .unwrap();
    let rows = rows.file_metadata().num_rows() as u64;
    put_bytes(
        &store,
        &Path::from(format!("{}/other.parquet", prefix(&lake))),
        file,
    )
    .await;
    let version = seek_subscription(&lake, &name(), Start::Latest)
        .await
        .unwrap()
        .version;
    put(&store, &entry(&lake, version), &add("other.parquet", rows)).await;
    make_checkpoint(&lake, version, CheckpointOptions::default())
        .await
        .1
        .unwrap();
    seek(720).await;
    assert_eq!(count(&mut new_monitor(), &own).await.0, before + rows);
}
