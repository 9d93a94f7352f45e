//! The schedules, verdicts, costs and shared commits of several producers and consumers.

use std::time::Duration;

use s3mq_testkit::S3;
use serde_json::Value;
use tokio::time::sleep;

use crate::support::benches::{counts, due_us};
use crate::support::excerpts::lines_with;
use crate::support::harness::{files_below, s3mq};
use crate::world;

const BENCH: &str = "bench --rate 600 --seconds-to-stream 2 --autocommit-duration-ms 100 --quiet";

#[test]
fn three_producers_share_a_rate_and_two_consumers_each_receive_all_of_it() {
    let mut texts = Vec::new();
    // Without random delays, both consumers would write the same log, which `merge` takes for a
    // copy.
    let bench = s3mq(BENCH).delaying("method = 'GET'\nprobability = 0.5\ndelay_ms = 1");
    let finished = bench
        .args(["--producers=3", "--consumers=2", "--raw-output"])
        .run();

    finished.exits(0);
    let result = finished.result(600)["result"].take();
    let producers = &result["producers"];
    let consumers = &result["consumers"];
    finished.check(
        counts(producers, "committed") == [400, 400, 400],
        "what each producer committed",
    );
    finished.check(
        counts(consumers, "received") == [1_200, 1_200],
        "what each consumer received",
    );
    finished.check(
        counts(consumers, "number") == [1, 2],
        "how the consumers are numbered",
    );
    finished.check(
        result["producer"]["committed"] == 1_200,
        "what all producers committed",
    );
    finished.check(
        result["consumer"]["received"] == 2_400,
        "what all consumers received",
    );
    finished.check(result["unsent"] == 0, "all was sent");

    // Each consumer has its account of each producer.
    let streams = result["consumer"]["integrity"]["streams"]
        .as_array()
        .unwrap();
    let is_whole = |stream: &&Value| stream["received"] == 400 && stream["ended_with"] == 400;
    finished.check(
        streams.iter().filter(is_whole).count() == 6,
        format_args!("{streams:?}"),
    );

    let schedule: Vec<_> = (0..1_200).map(|index| index * 1_000_000 / 600).collect();
    for consumer in ["600.consumer-1", "600.consumer-2"] {
        finished.check(
            due_us(&finished, &[consumer]) == schedule,
            format_args!("{consumer}: due times"),
        );
    }

    let mut files = [
        "600.csv",
        "600.hlog",
        "600.intervals.csv",
        "600.json",
        "bench.record",
        "latency.svg",
        "report.html",
        "summary.csv",
    ]
    .map(str::to_owned)
    .to_vec();
    for kind in ["csv", "hlog", "raw.csv"] {
        files.push(format!("600.consumer-1.{kind}"));
        files.push(format!("600.consumer-2.{kind}"));
    }
    files.sort();
    finished.check(
        files_below(&finished.path("benchmark-results")) == files,
        format_args!("expected the files {files:?}"),
    );

    let said = finished.said();
    texts.push(lines_with(&said, "2 consumers:"));

    // The combined log and the consumers' own logs have the same messages, so they can't be merged.
    let [whole, first, second] = ["600", "600.consumer-1", "600.consumer-2"]
        .map(|name| format!("benchmark-results/{name}.hlog"));
    let merge = |logs: &str| finished.then(&format!("merge {logs}"));
    texts.push(merge(&format!("{whole} {first}")).failure(2));
    let sum = merge(&whole);
    let parts = merge(&format!("{first} {second}"));
    sum.exits(0);
    assert_eq!(sum.stdout, parts.stdout);

    // A rerun with fewer consumers leaves no files of the earlier consumers.
    let again = finished.then(BENCH);
    again.exits(0);
    let is_left = |name: &String| name.contains("consumer-") && !name.contains("/earlier/");
    again.check(
        !again.files().iter().any(is_left),
        "files of the first sweep",
    );

    snapshot!(texts);
}

#[test]
fn poisson_arrivals_of_several_producers_are_those_of_one() {
    let bench = |producers: &str| {
        let bench = s3mq(BENCH)
            .arg("--arrival=poisson")
            .arg("--seed=7")
            .arg("--raw-output");
        let finished = bench.arg(producers).run();
        finished.exits(0);
        due_us(&finished, &["600"])
    };
    assert_eq!(bench("--producers=3"), bench("--producers=1"));
}

#[test]
fn producers_that_share_a_rate_by_keys_have_unequal_loads_and_one_schedule() {
    let finished = s3mq(BENCH)
        .arg("--producers=3")
        .arg("--keys=40")
        .arg("--key-distribution=zipf")
        .arg("--partition-by=key")
        .arg("--preload-versions=5")
        .arg("--raw-output")
        .run();

    finished.exits(0);
    let result = finished.result(600)["result"].take();
    let committed = counts(&result["producers"], "committed");
    finished.check(committed.iter().sum::<u64>() == 1_200, "all was sent");
    finished.check(result["unsent"] == 0, "all was sent");
    let most = *committed.iter().max().unwrap();
    let fewest = *committed.iter().min().unwrap();
    finished.check(most > fewest * 5 / 4, "the loads are about equal");
    finished.check(
        counts(&result["producers"], "planned") == committed,
        "what was planned",
    );
    finished.check(
        counts(&result["consumers"], "received") == [1_200],
        "all came",
    );

    let schedule: Vec<_> = (0..1_200).map(|index| index * 1_000_000 / 600).collect();
    finished.check(due_us(&finished, &["600"]) == schedule, "due times");
}

#[test]
fn a_hot_key_of_the_payload_file_loads_one_producer_and_one_consumer() {
    let mut orders = String::new();
    for id in 0..100 {
        let customer = if id < 90 { 0 } else { id };
        orders += &format!("{{\"id\":{id},\"customer\":\"c{customer}\"}}\n");
    }
    let schema = r#"{"type":"struct","fields":[
        {"name":"id","type":"long"},{"name":"customer","type":"string"}]}"#;

    for rows in ["", "--schema=schema.json"] {
        let bench = s3mq(&format!("{BENCH} {rows}"))
            .args(["--payload-file=orders.jsonl", "--key=customer"])
            .args(["--producers=2", "--partition-by=key"])
            .args(["--subscription=s", "--subscription-type=key_shared"])
            .arg("--consumers=2");
        std::fs::write(bench.path("orders.jsonl"), &orders).unwrap();
        std::fs::write(bench.path("schema.json"), schema).unwrap();

        let finished = bench.run();

        let file = finished.exits(0).result(600);
        assert_eq!(file["run"]["key_stats"]["count"], 11);
        let committed = counts(&file["result"]["producers"], "committed");
        let received = counts(&file["result"]["consumers"], "received");
        for loads in [committed, received] {
            assert_eq!(loads.iter().sum::<u64>(), 1_200);
            assert!(loads.iter().any(|&load| load >= 1_080), "{loads:?}");
        }
    }
}

#[test]
fn a_producer_that_has_no_key_of_its_own_sends_nothing() {
    let bench = s3mq(BENCH)
        .arg("--producers=2")
        .arg("--keys=1")
        .arg("--partition-by=key");
    let finished = bench.run();
    finished.exits(0);
    let result = finished.result(600)["result"].take();
    let mut committed = counts(&result["producers"], "committed");
    committed.sort_unstable();
    finished.check(committed == [0, 1_200], format_args!("{committed:?}"));
    finished.check(
        result["verdict"]["outcome"] == "sustained",
        &result["verdict"],
    );
}

#[test]
fn a_run_that_is_too_short_for_joining_a_group_says_so() {
    for (flags, is_too_short) in [
        ("--rate 100 --duration 4s", true),
        ("--rate 100 --duration 20s", false),
        ("--rate 100 --duration 4s --group-commit", false),
        ("--rate 1 --duration 4s", false),
    ] {
        let bench = s3mq(&format!(
            "bench --producers 4 --commit-interval 500ms {flags}"
        ))
        .run();
        let says_so = bench.exits(0).said().contains("warm-up was too short");
        bench.check(says_so == is_too_short, flags);
    }
}

#[s3mq_testkit::test]
async fn producers_that_start_a_quarter_of_an_interval_apart_share_their_commits() {
    let store = &world::start(S3::default()).await;
    let line =
        "producer --lake-path t --group-commit --rate 100 --duration 6 --commit-interval 400ms";
    let producers = (0..4).map(|index| async move {
        sleep(Duration::from_millis(100) * index).await;
        store.run(line).await.exits(0).event("produced")["commits"]
            .as_u64()
            .unwrap()
    });
    let commits = futures::future::join_all(producers).await;
    // Without group commit, the producers would make 64 commits.
    assert!(commits.iter().sum::<u64>() <= 40, "{commits:?}");
}
