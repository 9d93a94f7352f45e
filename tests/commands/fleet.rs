//! A leader and its workers as processes. Deadlines and large fleets are tested in the library, on a paused clock.

use std::fs;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::harness::{self, Finished, Running, S3mq, at_once, s3mq};
use crate::support::store::Store;

const RUN: &str = "s3://s3mq/runs/a";
/// Within this time, the loss of a host ends a run.
const LOSS: Duration = Duration::from_secs(40);

fn worker(store: &Store, name: &str) -> S3mq {
    store.s3mq(&format!("worker --run {RUN} --name {name}")).env_remove("MINIO_S3_BUCKET").env("TMPDIR", ".")
}

fn leader(store: &Store, command: &str) -> S3mq {
    store.s3mq(&format!("{command} --run {RUN} --workers 2")).env_remove("MINIO_S3_BUCKET")
}

#[track_caller]
fn fails(finished: &Finished, words: &str) {
    finished.exits(1).check(finished.stderr.contains(words), format_args!("it does not say `{words}`"));
}

/// Runs the last line of a leader, and returns its arguments.
#[track_caller]
fn fetch_report(store: &Store, leader: &Finished) -> String {
    let last = leader.stdout.lines().last().unwrap_or_default();
    let arguments = last.trim().strip_prefix("s3mq ").expect(last);
    store.s3mq(arguments).run().exits(0).read("report.html");
    arguments.to_owned()
}

#[test]
fn a_fleet_ends_a_rate_once_it_is_decided() {
    let store = Store::start();
    let workers = ["a", "b"].map(|name| worker(&store, name).spawn());
    let bench = "bench --rate 200 --duration auto --commit-interval 1s --producers 2 --assert p50<1ms --json";
    let led = leader(&store, bench).run();
    let row: Value = serde_json::from_str(&led.exits(4).stdout).unwrap();
    assert!(row["planned"].as_u64().unwrap() < 600 * 200 && row["planned"] == row["received"], "{row}");
    for worker in workers.map(Running::finish) {
        worker.exits(0);
    }
}

#[test]
fn a_fleet_gives_the_files_of_a_local_bench_and_stores_them() {
    let store = Store::start();
    let bench = "bench --rate 200 --seconds-to-stream 2 --producers 2 --consumers 2 --raw-output --preload-versions 3 \
                 --payload-file mine.jsonl";
    let with_payload = |command: S3mq| {
        fs::write(command.path("mine.jsonl"), format!("{}\n", json!({ "text": "x".repeat(300) }))).unwrap();
        command.run()
    };
    let workers = ["a --role producer", "b --role consumer"].map(|name| worker(&store, name).spawn());
    let (led, local) = (with_payload(leader(&store, bench)), with_payload(s3mq(bench)));
    assert_eq!(led.exits(0).files(), local.exits(0).files());
    for worker in workers.map(Running::finish) {
        worker.exits(0).check(worker.files().is_empty(), "it left files");
    }
    let [result, expected] = [&led, &local].map(|bench| bench.result(200)["result"].take());
    assert_eq!((led.received("200"), &expected["fleet"]), (json!(800), &Value::Null));
    assert!(result["producer"]["data_bytes"].as_u64() > Some(400 * 300));
    assert_eq!(led.read("benchmark-results/200.consumer-2.raw.csv").lines().count(), 401);
    for (index, kind) in ["producer", "consumer"].into_iter().enumerate() {
        let host = &result["fleet"]["hosts"][index];
        assert_eq!(host["roles"], json!([format!("{kind} 1 of 2"), format!("{kind} 2 of 2")]));
        let bound = |name: &str| host["offset_before"][name].as_i64().unwrap();
        assert!(bound("min_us") <= 0 && 0 <= bound("max_us") && host["machine"]["cpu"].is_string(), "{host}");
    }

    let keys = store.keys();
    let stored: Vec<_> = keys.iter().filter_map(|key| key.strip_prefix("runs/a/_s3mq/results/")).collect();
    assert_eq!(stored, harness::files_below(&led.path("benchmark-results")));
    assert_eq!(keys.len(), stored.len() + 1, "{keys:?}");
    fetch_report(&store, &led);
    store.s3mq("compare --force").arg(RUN).arg(local.path("benchmark-results")).run().exits(0);
    fails(&leader(&store, "bench --rate 1").run(), "is over");
    fails(&worker(&store, "late").run(), "is over");
    store.s3mq("clean --yes --results --run").arg(RUN).run().exits(0);
    assert_eq!(store.keys(), [""; 0]);
}

#[test]
fn tune_keeps_its_workers_for_all_settings() {
    let store = Store::start();
    let _workers = ["a", "b"].map(|name| worker(&store, name).spawn());
    let tuned = leader(&store, "tune --rate 100 --seconds-to-stream 2 --commit-intervals 250ms,500ms").run();
    let command = fetch_report(&store, &tuned);
    assert_eq!(command, format!("report {RUN} --endpoint {}", store.endpoint()));
    let stored = store.keys().iter().filter(|key| key.ends_with("/100.json")).count();
    tuned.exits(0).check(stored == 2, "not both settings are stored");
}

/// Starts a leader and two workers, and returns when the second rate is sending.
fn in_second_rate(store: &Store) -> [Running; 3] {
    let sweep =
        "bench --prefix tables --range-start 100 --range-end 200 --range-step 100 --seconds-to-stream 3";
    let [mut leader, a, b] = [leader(store, sweep), worker(store, "a"), worker(store, "b")]
        .map(|host| host.arg("--stall-timeout-seconds=8").leading_a_group().spawn());
    let began = tokio::time::Instant::now();
    while !store.keys().iter().any(|key| key.starts_with("tables/200/") && key.ends_with(".parquet")) {
        assert!(!leader.has_ended() && began.elapsed() < harness::DEADLINE, "{}", leader.finish());
        std::thread::sleep(Duration::from_millis(200));
    }
    [leader, a, b]
}

fn clean_leaves_only_the_results(store: &Store) {
    store.s3mq("clean --yes --prefix tables --run").arg(RUN).run().exits(0);
    let mut keys = store.keys();
    keys.retain(|key| !key.starts_with("runs/a/_s3mq/results/"));
    assert_eq!(keys, ["runs/a/_s3mq/run.json"]);
    store.s3mq("report").arg(RUN).run().exits(0);
}

#[test]
fn a_killed_or_frozen_worker_is_named() {
    at_once([Signal::KILL, Signal::STOP], |signal| {
        let store = Store::start();
        let [leader, a, b] = in_second_rate(&store);
        b.signal(signal);
        fails(&worker(&store, "b").run(), "already has its 2 workers");
        let leader = leader.finish_within(LOSS);
        fails(&leader, "worker b has been silent");
        assert_eq!(leader.received("100"), 300);
        a.finish_within(LOSS).exits(0);
        drop(b);
        clean_leaves_only_the_results(&store);
    });
}

#[test]
fn workers_name_a_killed_leader_and_its_finished_rate_stays() {
    let store = Store::start();
    let [leader, a, b] = in_second_rate(&store);
    leader.signal(Signal::KILL);
    // This waits for the lock of the prefix meanwhile.
    let _tables = store.s3mq("clean --yes --prefix tables").spawn();
    for worker in [a, b] {
        fails(&worker.finish_within(LOSS), &format!("-{} has been silent", leader.pid()));
    }
    clean_leaves_only_the_results(&store);
}

#[test]
fn all_hosts_give_up_on_a_store_that_stops_answering() {
    let store = Store::start();
    let hosts = in_second_rate(&store);
    store.signal(Signal::STOP);
    at_once(hosts, |host| fails(&host.finish_within(LOSS), "answer"));
}

#[test]
fn nobody_waits_beyond_the_join_timeout() {
    let store = Store::start();
    fails(&worker(&store, "a --join-timeout-seconds 1").run(), "got no leader within 1 s");
    fails(&leader(&store, "bench --rate 1 --join-timeout-seconds 1").run(), "has 0 of its 2 workers");
}

#[test]
fn wrong_options_are_refused() {
    for (command, word) in [
        ("bench --run runs/a", "--workers"),
        ("bench --workers 2", "--run"),
        ("bench --rate 1 --run runs/a --workers 2", "store"),
        ("worker --run runs/a", "store"),
        ("worker --run runs/a --name ../a", "letters"),
    ] {
        s3mq(command).run().refuses(&[word]);
    }
}
