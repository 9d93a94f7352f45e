//! Consumers of a bench that share a subscription.

use std::fs::read_to_string;
use std::time::Duration;

use s3mq_testkit::{S3, set_round_trip};
use serde_json::Value;

use crate::support::harness::s3mq;
use crate::support::snapshots::masked;
use crate::world;

#[test]
#[ignore = "slow"]
fn consumers_of_a_bench_share_a_subscription() {
    let cases = [
        ("shared", "--receivers 2"),
        ("key_shared", "--keys 64"),
        ("failover", ""),
    ];
    let reasons = cases.map(|(subscription_type, more)| {
        let bench =
            s3mq("bench --rate 2000 --seconds-to-stream 4 --autocommit-duration-ms 50 --quiet --consumers 2")
                .arg("--subscription=billing")
                .arg(format!("--subscription-type={subscription_type}"));
        let bench = more.split_whitespace().fold(bench, |bench, argument| bench.arg(argument)).run();
        bench.exits(0);
        let result = bench.result(2000);
        let consumer = &result["result"]["consumer"];
        bench.check(consumer["received"] == 8_000, "they received all together");
        bench.check(consumer["subscription"]["acknowledged"] == 8_000, "and acknowledged it");
        let streams = consumer["integrity"]["streams"].as_array().unwrap();
        bench.check(streams.len() == 1 && streams[0]["lost"] == 0 && streams[0]["duplicated"] == 0, consumer);
        let said = bench.said();
        let reason = said.lines().find(|line| line.contains("of the waiting")).expect(&said);
        masked(reason, r"\d[\d.,]*", "[N]")
    });
    snapshot!(reasons);
}

/// On a distant store, opening a subscription takes seconds. No message may wait for that.
#[s3mq_testkit::test]
async fn a_bench_begins_once_a_failover_subscription_is_open() {
    let store = world::start(S3::default()).await;
    set_round_trip(Duration::from_millis(400));
    let max_latency_us = async |consumers: &str| {
        let directory = tempfile::tempdir().unwrap();
        let bench = format!(
            "bench --rate 20 --duration 8s --commit-interval 1s --warmup-seconds 0 \
             --subscription a {consumers} --output-dir {}",
            directory.path().display()
        );
        store.run(&bench).await.exits(0);
        let file = read_to_string(directory.path().join("20.json")).unwrap();
        let file: Value = serde_json::from_str(&file).unwrap();
        file["result"]["consumer"]["latency"]["max_us"]
            .as_f64()
            .unwrap()
    };

    let exclusive = max_latency_us("").await;
    for count in [1, 3] {
        let failover =
            max_latency_us(&format!("--subscription-type failover --consumers {count}")).await;
        assert!(
            failover < 1.3 * exclusive,
            "{count} consumers: {failover} µs against {exclusive}"
        );
    }
}
