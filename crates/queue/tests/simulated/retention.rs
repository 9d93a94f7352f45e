//! What expires and what stays, on every store.

use s3mq_queue::admin::RetentionOptions;
use s3mq_queue::measure::Received;
use s3mq_queue::{ErrorKind, Queue, Remedy};
use serde_json::Value;

use crate::common::TestStore;
use crate::common::retention::*;
use crate::support::*;

on_every_store!(
    simulated:
    what_a_subscription_has_not_acknowledged_stays,
    a_damaged_file_is_lost_to_consumers_and_left_out_of_a_compaction,
    an_append_only_table_is_changed_only_where_that_is_asked_for,
);

async fn a_damaged_file_is_lost_to_consumers_and_left_out_of_a_compaction(store: &TestStore) {
    let queue = unhedged(&new_queue(store, "damaged"));
    send_each(&queue, 3).await;

    let damaged = data_files(store, &queue).await.remove(0);
    let mut file = store.get(&damaged).await.to_vec();
    // In the file, a message is its length in four bytes and then its text, such as `0.1`.
    let message = file
        .windows(6)
        .position(|bytes| bytes.starts_with(&[3, 0, 0, 0]) && bytes[5] == b'.')
        .unwrap();
    file[message + 4] = b'9';
    put_bytes(store, &damaged, file).await;

    let compacting = RetentionOptions {
        retention: 3_600 * SECOND,
        compact: true,
        ..a_second()
    };
    let round = queue.maintain(&compacting).await.unwrap();
    assert_eq!(round.compacted_files, 2);

    let mut consumer = open_consumer(&queue).await;
    let lost = loop {
        match next_stamped(&mut consumer).await.unwrap() {
            Received::Batch(_) => {}
            Received::Lost(file) => break file,
            Received::End(_) => panic!("no file was lost"),
        }
    };
    assert!(damaged.as_ref().ends_with(&lost.path), "{lost}");
    assert!(lost.reason.contains("checksum"), "{lost}");
}

async fn what_a_subscription_has_not_acknowledged_stays(store: &TestStore) {
    let queue = new_queue(store, "unacknowledged");
    send_each(&queue, 4).await;
    let mut subscription = queue.subscription("slow").open().await.unwrap();
    let first = subscription.receive_batch(10).await.unwrap();
    tokio::time::sleep(2 * SECOND).await;
    let keeps = RetentionOptions {
        keep_unacknowledged: true,
        ..a_second()
    };

    let expired_files = queue.maintain(&keeps).await.unwrap().expired_files;
    assert_eq!(expired_files, 0, "{first:?}");

    first.ack();
    for _ in 1..4 {
        subscription.receive_batch(10).await.unwrap().ack();
    }
    // The cursor passes the end of the stream only while the consumer receives.
    while !subscription.is_acknowledged_through(5).await.unwrap() {
        let more = subscription.receive_timeout(SECOND / 20).await.unwrap();
        assert!(more.is_none(), "{more:?}");
    }
    subscription.flush().await.unwrap();

    assert_eq!(queue.maintain(&keeps).await.unwrap().expired_files, 4);
}

async fn an_append_only_table_is_changed_only_where_that_is_asked_for(store: &TestStore) {
    let queue = new_queue(store, "append-only");
    let fields = [("data", "binary"), ("producer", "integer"), ("seq", "long")];
    let properties = r#"{"delta.appendOnly":"true","delta.enableExpiredLogCleanup":"false"}"#;
    put(
        store,
        &entry(&queue, 0),
        &table(PLAIN_PROTOCOL, &fields, "[]", properties),
    )
    .await;
    send_each(&queue, 2).await;
    tokio::time::sleep(2 * SECOND).await;
    let refused = queue.maintain(&a_second()).await.unwrap_err();
    assert_error(&refused, ErrorKind::Unsupported, "it is append-only");
    assert_eq!(refused.remedy(), Some(Remedy::ClearAppendOnly));

    let mut expected = last_action(store, &queue, 0).await;
    let clearing = RetentionOptions {
        clear_append_only: true,
        ..a_second()
    };
    assert_eq!(queue.maintain(&clearing).await.unwrap().expired_files, 2);
    let metadata = last_action(store, &queue, 4).await;
    expected["metaData"]["configuration"]["delta.appendOnly"] = "false".into();
    expected["metaData"]["configuration"]["s3mq.createdBy"] =
        concat!("s3mq/", env!("CARGO_PKG_VERSION")).into();
    assert_eq!(metadata, expected);
    // The table is still recognised as created by s3mq.
    tokio::time::sleep(2 * SECOND).await;
    queue.maintain(&a_second()).await.unwrap();
    send(&queue, 1, 1).await;
}

/// The last line of a version's log entry.
async fn last_action(store: &TestStore, queue: &Queue, version: u64) -> Value {
    let text = utf8(&store.get(&entry(queue, version)).await);
    serde_json::from_str(text.lines().last().unwrap()).unwrap()
}
