//! Tables in which deletion vectors mark rows as deleted.

use std::time::Duration;

use object_store::ObjectStoreExt;
use s3mq_queue::admin::RetentionOptions;

use super::*;
use crate::support::common::deletion_vectors::*;
use crate::support::common::streams::{entry, lake, put, send_each};

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_file_counts_only_the_rows_that_were_left() {
    let store = &TestStore::embedded().await;
    let lake = table(store, true, |_| vector("i", INLINE)).await.lake;
    store
        .store
        .objects()
        .delete(&format!("{}/1.parquet", prefix(&lake)).into())
        .await
        .unwrap();
    snapshot!([s3mq(store, &lake, &["receive"], "").exits(3).errors()]);
}

/// The protocol doesn't declare the feature here, so nothing but the vector itself can stop the
/// round.
#[tokio::test(flavor = "multi_thread")]
async fn retention_brings_back_no_deleted_message_of_a_queue() {
    let store = &TestStore::embedded().await;
    let lake = &lake(store, "vector");
    send_each(lake, 2).await;
    let object = store.store.objects().get(&entry(lake, 1)).await.unwrap();
    let first_entry = object.bytes().await.unwrap();
    let last_action = first_entry.rsplit(|byte| *byte == b'\n').next().unwrap();
    let add = serde_json::from_slice(last_action).unwrap();
    let [remove, add] = deletion(add, vector("i", INLINE));
    put(store, &entry(lake, 4), &format!("{remove}\n{add}")).await;

    let day = Duration::from_secs(86_400);
    let options = RetentionOptions {
        retention: day,
        deleted_file_retention: day,
        compact: true,
        files_a_commit: 2,
        keep_unacknowledged: false,
        clear_append_only: false,
    };
    let error = lake.maintain(&options).await.unwrap_err();
    assert!(error.to_string().contains("deletion vector"), "{error}");

    // The round has written a checkpoint, from which the snapshot is read.
    let left = LEFT.map(|row| format!("0.{row}"));
    let all: Vec<_> = left
        .iter()
        .cloned()
        .chain((0..10).map(|row| format!("1.{row}")))
        .collect();
    assert_eq!(
        receive(store, lake, &["--subscription", "s", "--count", "1"]),
        all[..1]
    );
    let statistics = queue(store, lake).await.statistics("s").await.unwrap();
    assert_eq!(statistics.backlog, 15);
    assert_eq!(receive(store, lake, &["--subscription", "s"]), all[1..]);
    assert_eq!(
        receive(store, lake, &["--start", "4", "--ignore-removes"]),
        left
    );
}
