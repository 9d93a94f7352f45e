//! What expires and what stays, on every store.

use crate::common::TestStore;
use crate::common::retention::*;
use crate::common::streams::*;
use object_store::ObjectStoreExt;
use s3mq_queue::{
    Consumer, Delivery, Received, RetentionOptions, Subscription, SubscriptionOptions, maintain,
};

on_every_store!(
    simulated:
    what_a_subscription_has_not_acknowledged_stays,
    a_damaged_file_is_lost_to_consumers_and_left_out_of_a_compaction,
    an_append_only_table_is_changed_only_where_that_is_asked_for,
);

async fn a_damaged_file_is_lost_to_consumers_and_left_out_of_a_compaction(store: &TestStore) {
    let lake = unhedged(&lake(store, "damaged"));
    send_each(&lake, 3).await;
    let damaged = data_files(store, &lake).await.remove(0);
    let mut file = store
        .store
        .objects()
        .get(&damaged)
        .await
        .unwrap()
        .bytes()
        .await
        .unwrap()
        .to_vec();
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
    assert_eq!(
        maintain(&lake, &compacting).await.unwrap().compacted_files,
        2
    );
    let (_, others) = receive(&mut Consumer::open(&lake, options()).await.unwrap(), 1).await;
    let [Received::Lost(lost)] = &others[..] else {
        panic!("{others:?}")
    };
    assert!(
        damaged.as_ref().ends_with(&lost.path) && lost.reason.contains("checksum"),
        "{lost}"
    );
}

async fn what_a_subscription_has_not_acknowledged_stays(store: &TestStore) {
    let lake = lake(store, "unacknowledged");
    send_each(&lake, 4).await;
    let mut subscription = Subscription::open(
        &lake,
        "slow".parse().unwrap(),
        SubscriptionOptions::default(),
    )
    .await
    .unwrap();
    let first = subscription.receive(10).await.unwrap();
    tokio::time::sleep(2 * SECOND).await;
    let keeps = RetentionOptions {
        keep_unacknowledged: true,
        ..a_second()
    };
    assert_eq!(
        maintain(&lake, &keeps).await.unwrap().expired_files,
        0,
        "{first:?}"
    );
    for _ in 1..3 {
        subscription.receive(10).await.unwrap();
    }
    let Delivery::Messages(last) = subscription.receive(10).await.unwrap() else {
        panic!("no messages")
    };
    subscription.ack_cumulative(&last).unwrap();
    while subscription.mark_delete_position().version < 6 {
        let _ = tokio::time::timeout(SECOND / 20, subscription.receive(1)).await;
    }
    subscription.flush().await.unwrap();
    assert_eq!(maintain(&lake, &keeps).await.unwrap().expired_files, 4);
}

async fn an_append_only_table_is_changed_only_where_that_is_asked_for(store: &TestStore) {
    let lake = lake(store, "append-only");
    let fields = [("data", "binary"), ("producer", "integer"), ("seq", "long")];
    let properties = r#"{"delta.appendOnly":"true","delta.enableExpiredLogCleanup":"false"}"#;
    put(
        store,
        &entry(&lake, 0),
        &table(PLAIN_PROTOCOL, &fields, "[]", properties),
    )
    .await;
    send_each(&lake, 2).await;
    tokio::time::sleep(2 * SECOND).await;
    let refused = maintain(&lake, &a_second()).await.unwrap_err();
    assert_eq!(
        refused.obstacle(),
        Some(s3mq_queue::Obstacle::AppendOnly),
        "{refused}"
    );
    let first = store
        .store
        .objects()
        .get(&entry(&lake, 0))
        .await
        .unwrap()
        .bytes()
        .await
        .unwrap();
    let clearing = RetentionOptions {
        clear_append_only: true,
        ..a_second()
    };
    assert_eq!(maintain(&lake, &clearing).await.unwrap().expired_files, 2);
    let changed = store
        .store
        .objects()
        .get(&entry(&lake, 4))
        .await
        .unwrap()
        .bytes()
        .await
        .unwrap();
    let changed = String::from_utf8(changed.to_vec()).unwrap();
    let metadata: serde_json::Value =
        serde_json::from_str(changed.lines().last().unwrap()).unwrap();
    let mut expected: serde_json::Value =
        serde_json::from_str(std::str::from_utf8(&first).unwrap().lines().last().unwrap()).unwrap();
    expected["metaData"]["configuration"]["delta.appendOnly"] = "false".into();
    expected["metaData"]["configuration"]["s3mq.createdBy"] =
        concat!("s3mq/", env!("CARGO_PKG_VERSION")).into();
    assert_eq!(metadata, expected);
    // The table is still recognised as created by s3mq.
    tokio::time::sleep(2 * SECOND).await;
    maintain(&lake, &a_second()).await.unwrap();
    send(&lake, 1, 1).await;
}
