//! Rows that another client deletes from a queue.

use std::assert_matches;
use std::time::Duration;

use s3mq_queue::StartAt;
use s3mq_queue::admin::RetentionOptions;

use super::*;
use crate::support::{data_files, entry, put};

#[s3mq_testkit::test]
async fn a_skipped_version_is_no_backlog_even_if_an_earlier_consumer_began_it() {
    let store = &TestStore::embedded().await;
    let queue = rewritten(store).await.queue().await;
    for kind in TYPES {
        let name = &kind.to_string();
        let builder = queue
            .subscription(name)
            .subscription_type(kind)
            .start(StartAt::Version(0))
            .key("customer");
        let backlog = async || queue.statistics(name).await.unwrap().backlog;

        let mut skipping = builder
            .clone()
            .skip_change_commits(true)
            .open()
            .await
            .unwrap();
        assert_eq!(take(&mut skipping, 1).await, [order(0)]);
        skipping.close().await.unwrap();
        assert_eq!(backlog().await, 3, "{kind}");

        let mut repeating = builder.clone().ignore_removes(true).open().await.unwrap();
        assert_eq!(take(&mut repeating, 2).await, [1, 2].map(order));
        assert_eq!(next(&mut repeating).await.position().version, 2);
        repeating.close().await.unwrap();
        assert_eq!(backlog().await, 3, "{kind}");

        let mut skipping = builder.skip_change_commits(true).open().await.unwrap();
        assert_eq!(take(&mut skipping, 1).await, [order(3)]);
        skipping.close().await.unwrap();
        let statistics = queue.statistics(name).await.unwrap();
        assert_eq!(statistics.backlog, 0, "{statistics:?}");
        assert!(statistics.acknowledged_until.version >= 3, "{statistics:?}");

        queue.seek(name, StartAt::Version(0)).await.unwrap();
        assert_eq!(backlog().await, 4, "{kind}");
        queue.seek(name, StartAt::Snapshot).await.unwrap();
        assert_eq!(backlog().await, 3, "{kind}");
    }
}

#[s3mq_testkit::test]
async fn a_consumer_has_no_lag_after_it_skipped_the_last_version() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    table.add(&orders(), [order(0)]).await;
    table
        .commit(&[json!({ "remove": { "path": "1.parquet", "dataChange": true } })])
        .await;
    let queue = table.queue().await;

    let mut consumer = queue
        .consumer()
        .start(StartAt::Version(0))
        .skip_change_commits(true)
        .open()
        .await
        .unwrap();
    assert_eq!(next_batch(&mut consumer).await.len(), 1);

    let control = consumer.control();
    let caught_up = async {
        while control.metrics().waiting_for.is_none() || !control.metrics().lag.is_zero() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        biased;
        received = consumer.receive() => panic!("{received:?}"),
        waited = tokio::time::timeout(DEADLINE, caught_up) => waited.expect("the lag ends"),
    }
}

#[s3mq_testkit::test]
async fn acknowledged_rows_of_a_vacuumed_file_are_not_lost() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    let mut add = table.store_rows(&orders(), (0..3).map(order)).await;
    add["add"]["stats"] = json!(r#"{"numRecords":3}"#);
    table.commit(&[add]).await;
    let queue = table.queue().await;
    let mut billing = queue.subscription("billing").open().await.unwrap();
    take(&mut billing, 2).await;
    billing.close().await.unwrap();
    store.delete(&key_in(&queue, "1.parquet")).await;
    let mut billing = queue.subscription("billing").open().await.unwrap();
    let error = tokio::time::timeout(DEADLINE, billing.receive())
        .await
        .unwrap()
        .unwrap_err();
    assert_matches!(
        error.loss(),
        Some(s3mq_queue::admin::Loss::File { messages: Some(1) })
    );
}

#[s3mq_testkit::test]
async fn a_new_consumer_does_not_get_deleted_rows() {
    let store = &TestStore::embedded().await;
    let mut whole_file = Foreign::new(store, plain(&orders())).await;
    whole_file.add(&orders(), [order(1)]).await;
    whole_file.add(&orders(), [0, 2, 3].map(order)).await;
    let removal = json!({ "remove": { "path": "1.parquet", "dataChange": true } });
    whole_file.commit(&[removal]).await;

    for table in [rewritten(store).await, whole_file] {
        let queue = table.queue().await;
        let mut subscription = queue.subscription("new").open().await.unwrap();
        let mut rows = take(&mut subscription, 3).await;
        rows.sort();
        let mut expected = [0, 2, 3].map(order);
        expected.sort();
        assert_eq!(rows, expected);

        for replaying in [
            queue.consumer().ignore_removes(true),
            queue.consumer().start(StartAt::Version(0)),
        ] {
            let first_file = next_batch(&mut replaying.open().await.unwrap()).await;
            assert!(lines(&first_file).contains(&order(1).as_str()));
        }
    }
}

#[s3mq_testkit::test]
async fn a_deleted_file_stays_hidden_after_checkpoints_have_forgotten_it() {
    const DAY: Duration = Duration::from_secs(86_400);
    let store = &TestStore::embedded().await;
    let queue = new_queue(store, "erased");
    let send = async |text: &str| {
        let producer = queue.producer().open().await.unwrap();
        producer.send(text).await.unwrap();
        producer.close().await.unwrap();
    };
    send("erased").await;
    let erased = data_files(store, &queue).await.remove(0);
    let remove = json!({ "path": erased.filename(), "dataChange": true, "deletionTimestamp": 0 });
    let deletion = format!(
        "{}\n{}",
        json!({ "commitInfo": {} }),
        json!({ "remove": remove })
    );
    put(store, &entry(&queue, 3), &deletion).await;
    send("a").await;
    send("b").await;

    let mut options = RetentionOptions::new(30 * DAY);
    options.compact = true;
    options.files_a_commit = 2;
    assert_eq!(queue.maintain(&options).await.unwrap().compacted_files, 2);

    let mut consumer = queue.consumer().open().await.unwrap();
    assert_eq!(lines(&next_batch(&mut consumer).await), ["a", "b"]);
}
