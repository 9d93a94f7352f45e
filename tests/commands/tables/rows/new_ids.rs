//! Subscriptions of a table to which another client gives a new id.

use s3mq_queue::admin::CheckpointOptions;

use super::*;
use crate::support::common::streams::clean;

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_continues_or_stops_but_skips_nothing() {
    let store = &TestStore::embedded().await;
    let arguments = ["--subscription", "s", "--start", "latest"];
    let mut said = Vec::new();

    // The log is cleaned up to a version: not at all, before the subscription's id came, before it
    // went, and after it went.
    for (cleaned, properties, continues) in [
        (0, json!({}), true),
        (1, json!({}), true),
        (2, json!({}), true),
        (3, json!({ "s3mq.firstId": "saved" }), true),
        (3, json!({}), false),
    ] {
        let with_id = |id: &str| {
            let mut action = metadata(&orders(), &[], properties.clone());
            action["metaData"]["id"] = id.into();
            action
        };
        let mut table = Foreign::new(store, with_id("first")).await;
        table.add(&orders(), [order(0)]).await;
        table.commit(&[with_id("saved")]).await;
        assert!(receive(store, &table.lake, &arguments).is_empty());

        table.commit(&[with_id("last")]).await;
        table.add(&orders(), [order(1)]).await;
        let options = CheckpointOptions {
            append_to_existing: true,
            ..Default::default()
        };
        let (_, made) = table.lake.make_checkpoint(cleaned, options).await;
        made.unwrap();
        clean(store, &table.lake, 0..cleaned).await;

        if !continues {
            let command = [&["receive"], &arguments[..]].concat();
            said.push(s3mq(store, &table.lake, &command, "").exits(1).errors());
            queue(store, &table.lake)
                .await
                .seek("s", s3mq_queue::StartAt::Version(3))
                .await
                .unwrap();
        }
        assert_eq!(
            receive(store, &table.lake, &arguments),
            [order(1)],
            "cleaned up to {cleaned}, with {properties}"
        );
    }

    snapshot!(said);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_time_of_creation_is_no_proof_of_a_new_table() {
    let store = &TestStore::embedded().await;
    let with_id = |id: &str| {
        let mut action = metadata(&orders(), &[], json!({}));
        action["metaData"]["id"] = id.into();
        action["metaData"]["createdTime"] = (s3mq_clock::wall_us() / 1_000 + 60_000).into();
        action
    };
    let mut table = Foreign::new(store, with_id("saved")).await;
    let queue = queue(store, &table.lake).await;

    // A running consumer passes the second id, and keeps saving the first.
    let mut running = queue
        .subscription("s")
        .lease(DEADLINE)
        .open()
        .await
        .unwrap();
    table.commit(&[with_id("second")]).await;
    table.add(&orders(), [order(0)]).await;
    next(&mut running).await.ack();
    running.close().await.unwrap();

    let options = CheckpointOptions {
        append_to_existing: true,
        ..Default::default()
    };
    let (_, made) = table.lake.make_checkpoint(1, options).await;
    made.unwrap();
    clean(store, &table.lake, 0..1).await;
    table.commit(&[with_id("third")]).await;

    let stopped = s3mq(store, &table.lake, &["receive", "--subscription", "s"], "");
    snapshot!([stopped.exits(1).errors()]);

    // Follow the error's advice for a table that was created again. The acknowledged row returns.
    let seek = [
        "subscription",
        "seek",
        "--subscription",
        "s",
        "--to",
        "earliest",
    ];
    s3mq(store, &table.lake, &seek, "").exits(0);
    let received = receive(store, &table.lake, &["--subscription", "s"]);
    assert_eq!(received, [order(0)]);
}
