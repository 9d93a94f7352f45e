//! Counting a long backlog.

use s3mq_queue::Error;
use s3mq_queue::admin::SubscriptionStats;

use super::*;

const VERSIONS: u64 = 2_450;

/// A count of the backlog, and how many requests it took.
struct Count {
    backlog: u64,
    requests: u64,
}

/// Has the monitor count the backlog. `queue` must have the monitor's connection.
async fn count(
    stats: impl Future<Output = Result<SubscriptionStats, Error>>,
    queue: &Queue,
) -> Count {
    let before = queue.requests().total();
    let backlog = stats.await.unwrap().backlog;
    let requests = queue.requests().total() - before;
    Count { backlog, requests }
}

#[s3mq_testkit::test]
async fn the_messages_behind_a_gap_in_the_log_count_as_backlog() {
    let store = TestStore::embedded().await;
    for missing in [3, 4, 5] {
        let queue = new_queue(&store, &format!("gap-{missing}"));
        fill(&queue, 8, 200).await;
        open(&billing(&queue)).await.close().await.unwrap();
        queue.seek("billing", StartAt::Version(3)).await.unwrap();
        let whole = backlog(&queue).await;

        store.delete(&entry(&queue, missing)).await;

        assert_eq!(backlog(&queue).await, whole - 1, "without {missing}");
    }
}

#[s3mq_testkit::test]
async fn a_running_monitor_gets_past_a_new_gap() {
    let store = TestStore::embedded().await;
    let queue = new_queue(&store, "gap");
    fill(&queue, 2, 200).await;
    open(&billing(&queue)).await.close().await.unwrap();
    let mut monitor = queue.monitor("billing").unwrap();
    let before = monitor.backlog().await.unwrap();

    fill(&queue, 4, 200).await;
    store.delete(&entry(&queue, 3)).await;
    // `stats --metrics-listen` counts the backlog 20 times in five minutes.
    for _ in 0..20 {
        monitor.backlog().await.unwrap();
    }

    assert_eq!(monitor.backlog().await.unwrap(), before + 3);
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn a_long_backlog_is_counted_exactly_without_reading_its_entries() {
    let store = TestStore::embedded().await;
    let queue = unhedged(&new_queue(&store, "backlog"));
    fill(&queue, VERSIONS, 200).await;
    open(&billing(&queue)).await.close().await.unwrap();
    let seek = |version| queue.seek("billing", StartAt::Version(version));
    // The monitor has a connection of its own, so that only its requests count.
    let own = unhedged(&reconnected(&queue).await);
    let new_monitor = || own.monitor("billing").unwrap();

    // Count from the log's beginning, from a checkpoint, and from right before and after one.
    for version in [1, 50, 399, 400, 401, 700] {
        seek(version).await.unwrap();
        let Count { backlog, requests } = count(new_monitor().stats(), &own).await;
        assert_eq!(backlog, VERSIONS + 1 - version, "from version {version}");
        assert!(requests < 350, "{requests} requests from version {version}");
    }

    let mut monitor = new_monitor();
    let before = count(monitor.stats(), &own).await.backlog;
    let Count { backlog, requests } = count(monitor.stats(), &own).await;
    assert_eq!(backlog, before, "{backlog} in {requests} requests");
    assert!(requests <= 4, "{backlog} in {requests} requests");

    // Two batches add 20 messages, and the seek from version 700 skips 20.
    send(&queue, 1, 2).await;
    seek(720).await.unwrap();
    let Count { backlog, requests } = count(monitor.stats(), &own).await;
    assert_eq!(
        backlog,
        before + 20 - 20,
        "{backlog} in {requests} requests"
    );
    assert!(requests < 60, "{backlog} in {requests} requests");

    // Another writer's rows are in no producer's count.
    let file = data_files(&store, &queue)
        .await
        .into_iter()
        .find(|key| key.as_ref().contains("/part-"))
        .unwrap();
    let file = store.get(&file).await;
    let footer = parquet::file::metadata::ParquetMetaDataReader::new()
        .parse_and_finish(&file)
        .unwrap();
    let rows = footer.file_metadata().num_rows() as u64;
    put_bytes(&store, &key_in(&queue, "other.parquet"), file).await;
    let version = queue
        .seek("billing", StartAt::Latest)
        .await
        .unwrap()
        .version;
    put(&store, &entry(&queue, version), &add("other.parquet", rows)).await;
    checkpoint(&queue, version).await;
    seek(720).await.unwrap();

    assert_eq!(
        count(new_monitor().stats(), &own).await.backlog,
        before + rows
    );
}
