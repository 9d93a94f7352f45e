//! Consumers of a bench that share a subscription.

use std::fs::read_to_string;
use std::time::Duration;

use futures::future::join;
use s3mq_testkit::process::cut_off;
use s3mq_testkit::{S3, elapsed, set_round_trip};
use serde_json::Value;
use tokio::time::sleep;

use crate::support::common::TestStore;
use crate::support::harness::{Finished, s3mq};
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
        let common = "bench --rate 2000 --seconds-to-stream 4 --autocommit-duration-ms 50 --quiet";
        let bench = s3mq(&format!(
            "{common} --consumers 2 --subscription=billing \
             --subscription-type={subscription_type} {more}"
        ))
        .run();

        bench.exits(0);
        let result = bench.result(2000);
        let consumer = &result["result"]["consumer"];
        bench.check(consumer["received"] == 8_000, "they received all together");
        bench.check(
            consumer["subscription"]["acknowledged"] == 8_000,
            "and acknowledged it",
        );
        let streams = consumer["integrity"]["streams"].as_array().unwrap();
        bench.check(streams.len() == 1, consumer);
        bench.check(streams[0]["lost"] == 0, consumer);
        bench.check(streams[0]["duplicated"] == 0, consumer);

        let said = bench.said();
        let reason = said
            .lines()
            .find(|line| line.contains("of the waiting"))
            .expect(&said);
        masked(reason, r"\d[\d.,]*", "[N]")
    });

    snapshot!(reasons);
}

const FAILOVER: &str = "--subscription a --subscription-type failover";

/// A bench of 20 messages a second that has ended.
struct Bench {
    finished: Finished,
    /// The field `result` of its result file.
    result: Value,
    /// The rows of its timeline.
    timeline: String,
}

async fn bench(store: &TestStore, options: &str) -> Bench {
    let directory = tempfile::tempdir().unwrap();
    let command = format!(
        "bench --rate 20 {options} --output-dir {}",
        directory.path().display()
    );
    let finished = store.run(&command).await;
    let read = |name| read_to_string(directory.path().join(name)).expect(&finished.stderr);
    let mut file: Value = serde_json::from_str(&read("20.json")).unwrap();
    Bench {
        result: file["result"].take(),
        timeline: read("20.intervals.csv"),
        finished,
    }
}

/// On a distant store, opening a subscription takes seconds. No message may wait for that.
#[s3mq_testkit::test]
async fn a_bench_begins_once_a_failover_subscription_is_open() {
    let store = world::start(S3::default()).await;
    set_round_trip(Duration::from_millis(400));
    let max_latency_us = async |consumers: &str| {
        let options = format!("--duration 8s --commit-interval 1s --warmup-seconds 0 {consumers}");
        let Bench {
            finished, result, ..
        } = bench(&store, &options).await;
        finished.exits(0);
        result["consumer"]["latency"]["max_us"].as_f64().unwrap()
    };

    let exclusive = max_latency_us("--subscription a").await;
    for count in [1, 3] {
        let failover = max_latency_us(&format!("{FAILOVER} --consumers {count}")).await;
        assert!(
            failover < 1.3 * exclusive,
            "{count} consumers: {failover} µs against {exclusive}"
        );
    }
}

#[s3mq_testkit::test]
async fn the_loser_of_the_race_for_a_lease_is_ready_before_the_first_renewal() {
    let slow_put =
        "method = 'PUT'\nkey = '*/cursor.json'\nnth = 1\naction = 'delay'\ndelay_ms = 500";
    let store = world::start(S3::default().rule(slow_put)).await;
    let consumer = format!("consumer --lake-path t {FAILOVER} --lease-seconds 45");
    let mut consumers = [store.spawn(&consumer), store.spawn(&consumer)];
    for consumer in &mut consumers {
        consumer.wait_for_event("ready", |_| true).await;
    }
    assert!(elapsed() < Duration::from_secs(2), "{:?}", elapsed());
}

#[s3mq_testkit::test]
async fn a_standby_does_not_keep_a_run_from_being_decided() {
    let store = world::start(S3::default()).await;
    let options = format!("--duration auto --slo p50<5s {FAILOVER} --consumers 2");
    let Bench {
        finished, result, ..
    } = bench(&store, &options).await;
    finished.exits(0);
    let seconds = result["producer"]["sending_seconds"].as_f64().unwrap();
    assert!(seconds < 120.0, "{seconds}");
}

#[s3mq_testkit::test]
async fn a_standby_that_got_no_message_gives_no_advice() {
    let store = world::start(S3::default()).await;
    let consumer = format!("consumer --lake-path t {FAILOVER}");
    let mut active = store.spawn(&consumer);
    active.wait_for_event("ready", |_| true).await;
    let standby = store.spawn(&consumer);
    store
        .run("producer --lake-path t --rate 20 --duration 3s")
        .await
        .exits(0);

    for (consumer, has_advice) in [(active, true), (standby, false)] {
        let finished = consumer.finish().await;
        let is_advised = finished.exits(0).stderr.contains("of the waiting");
        finished.check(is_advised == has_advice, "the advice");
    }
}

#[s3mq_testkit::test]
async fn a_lost_lease_is_reported_with_its_duplicates() {
    let store = world::start(S3::default()).await;
    let options = "--duration 20s --commit-interval 100ms --slo p50<5s --consumers 2 \
                   --subscription a --subscription-type shared";
    let partition = async {
        sleep(Duration::from_millis(4_900)).await;
        cut_off("consumer", Duration::from_secs(8)).await;
    };

    let (bench, ()) = join(bench(&store, options), partition).await;

    // In the 19th second, the consumer that has left doesn't count as lagging.
    let mut rows = bench.timeline.lines();
    let header = rows.next().unwrap();
    let column = header.split(',').position(|name| name == "lag").unwrap();
    let row = rows.nth(18).unwrap();
    let lag = row.split(',').nth(column).unwrap();
    assert!(lag.parse::<f64>().unwrap() < 1.0, "{}", bench.timeline);

    let answer = &bench.finished.exits(3).stdout;
    assert!(answer.contains("messages were duplicated."), "{answer}");
    assert!(answer.contains("lost its lease"), "{answer}");
    let errors = &bench.finished.stderr;
    assert!(
        errors.contains("the figure includes duplicates"),
        "{errors}"
    );
    assert!(errors.contains("came more than once to"), "{errors}");
}

#[test]
fn a_slow_handler_is_not_blamed_on_the_store() {
    let bench = "bench --duration 10 --commit-interval 100ms --subscription s";
    let options = [
        "--rate 200 --work-time-us 10000",
        "--rates 20,200 --work-time-us 10000",
        "--rate 200 --vary work-time-us=100,10000",
    ];
    for options in options {
        let verdict = s3mq(&format!("{bench} {options}")).run().exits(0).verdict();

        assert!(
            verdict.contains("handlers are too slow for 200"),
            "{verdict}"
        );
    }
}

#[s3mq_testkit::test]
async fn stats_tells_dead_consumers_from_running_ones() {
    let store = world::start(S3::default()).await;
    store
        .run("producer --lake-path t --rate max --messages 5")
        .await
        .exits(0);
    let stats = async || {
        let finished = store.run("stats --lake-path t --subscription a").await;
        // The width of the last column depends on the host's name and the process's id.
        let text = masked(&finished.exits(0).stdout, " +held by", "  held by");
        masked(
            &text,
            r"consumer \S+, process.*?(  | was|$|\n)",
            "[CONSUMER]$1",
        )
    };
    let consumer =
        "consumer --lake-path t --subscription a --subscription-type shared --producers 2";
    let mut consumers = [store.spawn(consumer), store.spawn(consumer)];
    for consumer in &mut consumers {
        consumer.wait_for_event("ready", |_| true).await;
    }
    sleep(Duration::from_secs(5)).await;
    let running = stats().await;

    drop(consumers);
    sleep(Duration::from_secs(15)).await;

    let dead = stats().await;
    assert_eq!(running.matches("its lease has run out").count(), 0);
    assert_eq!(dead.matches("its lease has run out").count(), 2);
    snapshot!([running, dead]);
}
