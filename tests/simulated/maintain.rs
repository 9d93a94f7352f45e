//! Retention by `s3mq maintain`, by a producer and by a bench.

use std::time::Duration;

use object_store::ObjectStoreExt;
use s3mq_testkit::S3;

use crate::support::contents::queue;
use crate::support::harness::s3mq;
use crate::support::snapshots::masked;
use crate::support::tables::objects;
use crate::world;

#[s3mq_testkit::test]
async fn a_table_is_maintained_until_interrupted() {
    let store = world::start(S3::default()).await;
    store
        .run("producer --lake-path kept --rate max --messages 5")
        .await
        .exits(0);
    tokio::time::sleep(Duration::from_millis(10_100)).await;
    let mut maintain = store.spawn("maintain --lake-path kept --retention 10s --every 100ms");
    maintain
        .wait_for_event("maintained", |event| event["expired_files"] == 1)
        .await;
    maintain
        .wait_for_event("maintained", |event| event["expired_files"] == 0)
        .await;
    maintain.terminate();
    maintain.finish().await.exits(130);
}

#[s3mq_testkit::test]
async fn a_producer_removes_its_old_messages() {
    let store = world::start(S3::default()).await;
    let mut producer =
        store.spawn("producer --lake-path kept --rate 1 --seconds-to-stream 55 --retention 10s");
    let mut expired = async || {
        producer.wait_for_event("maintained", |_| true).await["expired_files"]
            .as_u64()
            .unwrap()
    };
    assert_eq!(expired().await, 0, "the first round is after 5 s");
    while expired().await == 0 {}
}

#[s3mq_testkit::test]
async fn a_producer_warns_of_a_subscriptions_messages_that_it_expires_or_keeps_them() {
    let store = world::start(S3::default()).await;
    let start = async |table: &str, flag: &str| {
        store
            .run(&format!(
                "producer --lake-path {table} --rate max --messages 5"
            ))
            .await
            .exits(0);
        for (name, messages) in [("billing", 1), ("done", 5)] {
            let mut subscription = queue(&store, table)
                .subscription(name)
                .open()
                .await
                .unwrap();
            for _ in 0..messages {
                subscription.receive().await.unwrap().ack();
            }
            subscription.close().await.unwrap();
        }
        store.spawn(&format!(
            "producer --lake-path {table} --rate 0.01 --seconds-to-stream 600 --retention 10s {flag}"
        ))
    };

    let mut expiring = start("expired", "--keep-unacknowledged=false").await;
    expiring
        .wait_for_event("maintained", |event| {
            event["deleted_log_files"].as_u64() > Some(0)
        })
        .await;
    expiring.terminate();
    let expiring = expiring.finish().await;
    expiring.check(
        !expiring
            .stderr
            .contains("`done` has not acknowledged, from version 1 "),
        "no false alarm",
    );

    let mut keeping = start("kept", "").await;
    for _ in 0..4 {
        let round = keeping.wait_for_event("maintained", |_| true).await;
        assert_eq!(round["expired_files"], 0);
    }
    keeping.terminate();
    let keeping = keeping.finish().await;
    keeping.check(!keeping.stderr.contains("not acknowledged"), "no warning");

    snapshot!([expiring.errors(), keeping.errors()]);
}

#[test]
fn a_bench_maintains_its_table_and_counts_what_that_costs() {
    let finished =
        s3mq("bench --rate 600 --seconds-to-stream 15 --autocommit-duration-ms 500 --quiet")
            .arg("--producers=2")
            .arg("--retention=10s")
            .run();
    finished.exits(0);
    let result = finished.result(600)["result"].take();
    finished.check(result["consumer"]["received"] == 9_000, "all came");
    // There is a round after 5 s, and perhaps further rounds.
    finished.check(
        (1..=3).contains(&result["retention"].as_array().unwrap().len()),
        &result["retention"],
    );
    finished.check(
        result["cost"]["retention_usd_per_month"].as_f64() > Some(0.0),
        &result["cost"],
    );
    let said = finished.said();
    let lines = said
        .lines()
        .filter(|line| line.contains("retention") && line.contains("rate 600: "));
    snapshot!(lines.map(|line| masked(line, r"([ $])[\d.,]*\d([^:\d]|$)", "$1[N]$2")));
}

#[s3mq_testkit::test]
async fn an_operator_sees_what_a_round_will_expire() {
    let store = world::start(S3::default()).await;
    let produce = "producer --lake-path kept --rate max --messages";
    store.run(&format!("{produce} 5")).await.exits(0);
    let subscription = queue(&store, "kept").subscription("billing").open().await;
    subscription.unwrap().close().await.unwrap();
    tokio::time::sleep(Duration::from_secs(60)).await;
    store.run(&format!("{produce} 1")).await.exits(0);

    let mut texts = Vec::new();
    let before = objects(&store, "kept").await;
    for command in [
        "stats",
        "maintain --retention 14s --dry-run --keep-unacknowledged=false",
        "maintain --retention 14s --dry-run",
    ] {
        let finished = store.run(&format!("{command} --lake-path kept")).await;
        texts.push(finished.exits(0).transcript());
    }
    assert_eq!(objects(&store, "kept").await, before);

    let round = store.run("maintain --lake-path kept --retention 14s").await;
    texts.push(round.exits(0).errors());
    texts.push(store.run("stats --lake-path kept").await.transcript());
    let json = store.run("stats --lake-path kept --json").await;
    assert_eq!(json.stdout.lines().count(), 1);
    snapshot!([masked(&texts.join("\n"), r"[\d.]+ (Ki)?B in", "[SIZE] in")]);
}

#[s3mq_testkit::test]
async fn a_round_that_cannot_read_a_subscription_deletes_nothing() {
    let store = world::start(S3::default()).await;
    let produce = "producer --lake-path t --rate max --messages 5";
    store.run(produce).await.exits(0);
    let queue = queue(&store, "t");
    let subscription = queue.subscription("billing").open().await.unwrap();
    subscription.close().await.unwrap();
    let cursor = "t/_s3mq/subscriptions/billing/cursor.json".into();
    let objects = queue.store().objects();
    objects.put(&cursor, "notes".into()).await.unwrap();
    tokio::time::sleep(Duration::from_secs(60)).await;

    let refused = store.run("maintain --lake-path t --retention 14s").await;
    let forced = store
        .run("maintain --lake-path t --retention 14s --keep-unacknowledged=false")
        .await;

    snapshot!([refused.exits(1).errors()]);
    let round: serde_json::Value = serde_json::from_str(&forced.exits(0).stdout).unwrap();
    assert_eq!(round["expired_files"], 1);
}
