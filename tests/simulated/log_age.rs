//! Benches and producers on aged tables, and a preload that is interrupted.

use std::time::Duration;

use s3mq_testkit::{S3, set_round_trip};
use serde_json::Value;

use crate::support::excerpts::lines_with;
use crate::support::harness::s3mq;
use crate::support::snapshots::masked;
use crate::world;

const BENCH: &str = "bench --range-start 500 --range-end 1000 --range-step 500 \
                     --seconds-to-stream 2 --autocommit-duration-ms 100 --interval-seconds 0.1 \
                     --warmup-seconds 0";

/// The lines about preloads, without how long they took.
fn preloads(text: &str) -> String {
    masked(&lines_with(text, "preloaded"), r"in [\d.]+ s", "in [TIME]")
}

#[test]
fn a_bench_on_preloaded_tables_measures_nothing_of_the_preload() {
    let finished = s3mq(BENCH)
        .arg("--preload-versions=25")
        .arg("--checkpoint-interval=10")
        .run();

    finished.exits(0);
    snapshot!([preloads(&finished.said())]);

    for rate in [500, 1000] {
        let document = finished.result(rate);
        let run = &document["run"];
        let result = &document["result"];
        let producer = &result["producer"];
        let consumer = &result["consumer"];
        let count = |value: &Value| value.as_u64().unwrap();
        finished.check(count(&run["preload_versions"]) == 25, "preload_versions");
        finished.check(
            count(&run["checkpoint_interval"]) == 10,
            "checkpoint_interval",
        );
        finished.check(
            count(&consumer["first_version"]) == 26,
            "it begins after the preload",
        );
        finished.check(
            count(&consumer["received"]) == rate * 2,
            "messages of the preload were received",
        );
        let streams = consumer["integrity"]["streams"].as_array().unwrap().len();
        finished.check(streams == 1, "there is one stream");

        finished.check(
            count(&producer["commit_time"]["count"]) == count(&producer["commits"]),
            "every commit has its time",
        );
        for opened in [
            &producer["cold_open_seconds"],
            &consumer["cold_open_seconds"],
        ] {
            finished.check(
                opened.as_f64() > Some(0.0),
                format_args!("opened in {opened}"),
            );
        }

        let marks = result["marks"].as_array().unwrap();
        let first = marks.iter().map(|mark| count(&mark["version"])).min();
        finished.check(first == Some(30), format_args!("{marks:?}"));
        let made = marks
            .iter()
            .filter(|mark| mark["outcome"] == "made")
            .count();
        let counts = &producer["checkpoints"];
        finished.check(counts["made"] == made, format_args!("{marks:?}, {counts}"));
        finished.check(counts["failed"] == 0, format_args!("{marks:?}, {counts}"));

        let timeline = finished.rows(&format!("{rate}.intervals.csv"));
        let begun: u64 = timeline
            .iter()
            .map(|row| row["checkpoints"].parse::<u64>().unwrap())
            .sum();
        let marked = marks
            .iter()
            .filter(|mark| mark["outcome"] != "skipped")
            .count();
        finished.check(
            begun == marked as u64,
            format_args!("{begun} on the timeline, {marked} marks"),
        );

        for role in ["producer_rss_bytes", "consumer_rss_bytes"] {
            // A role reports nothing of intervals in which it didn't run.
            let held = timeline
                .iter()
                .filter_map(|row| row[role].parse::<u64>().ok())
                .min();
            finished.check(
                held.is_some_and(|bytes| bytes > 1 << 20),
                format_args!("{role}"),
            );
        }
    }

    for row in finished.rows("summary.csv") {
        for column in [
            "commit_p50",
            "commit_p99",
            "discovered_p50",
            "producer_cold_open",
            "consumer_cold_open",
        ] {
            finished.check(
                row[column]
                    .parse::<f64>()
                    .is_ok_and(|seconds| seconds > 0.0),
                column,
            );
        }
    }
}

#[test]
fn a_checkpoint_interval_of_zero_makes_none() {
    let finished = s3mq(BENCH)
        .arg("--checkpoint-interval=0")
        .arg("--preload-versions=20")
        .run();
    finished.exits(0);
    snapshot!([preloads(&finished.stdout)]);
    for rate in [500, 1000] {
        let result = &finished.result(rate)["result"];
        finished.check(
            result["marks"] == serde_json::json!([]),
            "there are no marks",
        );
        finished.check(
            result["producer"]["checkpoint_requests"] == serde_json::json!([]),
            "no requests",
        );
    }
}

#[s3mq_testkit::test]
async fn a_producer_makes_the_next_checkpoint_of_a_preloaded_table() {
    let store = world::start(S3::default()).await;
    let table = "--lake-path aged --checkpoint-interval 50";
    store
        .run(&format!("preload {table} --versions 130 --quiet"))
        .await
        .exits(0);

    let producer =
        format!("producer {table} --rate 20 --seconds-to-stream 50 --autocommit-duration-ms 50");
    let mark = store
        .spawn(&producer)
        .wait_for_event("mark", |mark| mark["outcome"] != "skipped")
        .await;

    assert_eq!(mark["outcome"], "made", "{mark}");
    assert_eq!(mark["version"], 150, "{mark}");
    assert!(mark["bytes"].as_u64() > Some(0), "{mark}");
}

#[s3mq_testkit::test]
async fn an_interrupted_preload_says_so() {
    // On a slow network, the preload writes few versions before it reports progress.
    set_round_trip(Duration::from_millis(50));
    let store = world::start(S3::default()).await;
    let mut running = store.spawn("preload --lake-path endless --versions 9000000 --quiet");
    running.wait_for_progress().await;
    running.terminate();
    snapshot!([running.finish().await.failure(130)]);
    // The preload has finished the versions that it had begun, so a producer can continue the
    // table.
    store
        .run("producer --lake-path endless --rate 1000 --messages 10 --quiet")
        .await
        .exits(0);
}
