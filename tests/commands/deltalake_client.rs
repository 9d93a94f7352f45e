//! Benches and roles with `--client deltalake`. The library starts threads of its own, so these
//! tests can't be simulated.

use std::fs;

use object_store::ObjectStoreExt;
use object_store::path::Path;
use rustix::process::Signal;
use serde_json::Value;

use crate::support::benches::toml_file;
use crate::support::common::{TestStore, fresh_path};
use crate::support::fleet::{leader, worker};
use crate::support::harness::{Finished, s3mq};
use crate::support::store::Store;
use crate::support::tables::{objects, put_all, s3mq_on};

on_every_store!(
    a_deleted_or_damaged_data_file_is_a_loss_for_either_consumer,
    a_missing_log_entry_is_a_loss_and_not_an_idle_table,
    a_producer_names_a_gap_in_the_log,
);

const CLIENTS: [&str; 2] = ["s3mq", "deltalake"];
const BENCH: &str = "bench --client deltalake --rate 200 --duration 1s --commit-interval 100ms";

/// Sends 100 messages with `client`, and returns the producer's summary.
#[track_caller]
fn produce(store: &Store, client: &str, arguments: &str) -> Value {
    let schedule = "--rate 200 --messages 100 --commit-interval 50ms";
    let command = format!("producer --client {client} {schedule} {arguments}");
    store.s3mq(&command).run().exits(0).event("produced")
}

fn consume(store: &Store, client: &str, arguments: &str) -> Finished {
    let command =
        format!("consumer --start earliest --client {client} --commit-interval 50ms {arguments}");
    store.s3mq(&command).run()
}

/// A store that applies one fault rule to the PUTs of keys like `key`.
fn store_with_fault(key: &str, rule: &str) -> Store {
    let (_directory, path) = toml_file(&format!("[[rule]]\nmethod = 'PUT'\nkey = '{key}'\n{rule}"));
    Store::with(&format!("--faults {}", path.display()))
}

#[test]
fn either_consumer_measures_either_producer() {
    let store = Store::start();
    for producer in CLIENTS {
        produce(
            &store,
            producer,
            &format!("--lake-path {producer} --keys 5"),
        );

        for consumer in CLIENTS {
            let finished = consume(&store, consumer, &format!("--lake-path {producer}"));

            let consumed = finished.exits(0).event("consumed");
            assert_eq!(consumed["ended"], "end_of_stream", "{consumed}");
            assert_eq!(consumed["received"], 100, "{consumed}");
            assert_eq!(consumed["latency"]["count"], 100, "{consumed}");
            // The last of the stages needs the stamps of both sides.
            assert_eq!(consumed["stages"][9]["count"], 100, "{consumed}");
        }
    }
}

#[test]
fn the_library_writes_the_files_the_commits_and_the_checkpoints() {
    let store = Store::start();

    let produced = produce(&store, "deltalake", "--lake-path t --checkpoint-interval 2");

    let mut files = store.keys();
    files.retain(|key| key.starts_with("t/part-00000-"));
    assert_eq!(produced["files"], files.len());
    assert!(store.read("00001.json").contains("delta-rs"));
    let mut checkpoints = store.keys();
    checkpoints.retain(|key| key.ends_with(".checkpoint.parquet"));
    // The log also has version 0.
    let versions = produced["commits"].as_u64().unwrap() + 1;
    assert_eq!(checkpoints.len() as u64, versions / 2);
    assert_eq!(produced["checkpoints"]["made"], checkpoints.len());
}

#[test]
fn a_batch_is_committed_at_8_mib_and_grows_while_it_waits() {
    // The delay lets the second batch grow to several files.
    let store = store_with_fault("*/part-*", "nth = [1]\naction = 'delay'\ndelay_ms = 1000");
    let burst = "--rate 300 --messages 300 --arrival burst --message-size 100KB";
    let command = format!("producer --client deltalake --lake-path t {burst} --commit-interval 1h");

    let produced = store.s3mq(&command).run().exits(0).event("produced");

    // The first batch has 83 messages, of which 50 fill a file.
    let first_commit = store.read("00001.json");
    for rows in [50, 33] {
        let count = format!(r#"\"numRecords\":{rows}"#);
        assert!(first_commit.contains(&count), "{first_commit}");
    }
    assert!(produced["files"].as_u64() >= Some(7), "{produced}");
    for consumer in CLIENTS {
        let finished = consume(&store, consumer, "--lake-path t");
        assert_eq!(finished.exits(0).event("consumed")["received"], 300);
    }
}

#[test]
fn a_commit_that_is_sent_again_is_made_once() {
    let faults = [
        "action = 'reset'",
        "action = 'apply-then-reset'",
        "action = 'apply-then-status'\nstatus = 500",
        "action = 'status'\nstatus = 409\ncode = 'ConditionalRequestConflict'",
    ];
    for fault in faults {
        // The first PUT creates the table.
        let store = store_with_fault("*/_delta_log/*.json", &format!("nth = [2]\n{fault}"));

        produce(&store, "deltalake", "--lake-path t");

        let finished = consume(&store, "deltalake", "--lake-path t");
        let consumed = finished.exits(0).event("consumed");
        assert_eq!(consumed["received"], 100, "{fault}");
    }
}

#[test]
fn a_refused_upload_ends_the_producer_with_its_error() {
    // The library writes the larger file in parts.
    for size in ["100B", "6MB"] {
        let store = store_with_fault("*/part-*", "action = 'status'\nstatus = 403");
        let producer = "producer --client deltalake --lake-path t --rate 100 --messages 1";

        let finished = store.s3mq(producer).args(["--message-size", size]).run();

        finished.exits(1).complains(&["403"]);
        finished.check(!finished.stderr.contains("panic"), "it has panicked");
        assert_eq!(store.keys(), [format!("t/_delta_log/{:020}.json", 0)]);
    }
}

#[test]
fn lost_answers_among_rival_producers_cause_no_duplicates() {
    let lost_answers = "[[rule]]\nmethod = 'PUT'\nkey = '*/_delta_log/*.json'\n\
                        nth = [2, 3, 5, 8, 9]\naction = 'apply-then-status'\nstatus = 500";
    let (_directory, path) = toml_file(lost_answers);
    let bench = s3mq(&format!("{BENCH} --producers 3"));

    let finished = bench.arg("--faults").arg(&path).run();

    assert_eq!(finished.exits(0).received("200"), 200);
}

#[test]
fn a_commit_that_the_library_gives_up_is_tried_again_and_counted() {
    // The library tries 16 times. The first PUT creates the table.
    let attempts: Vec<_> = (2..2 + 16 + 3).collect();
    let rule = format!("nth = {attempts:?}\naction = 'status'\nstatus = 412");
    let store = store_with_fault("*/_delta_log/*.json", &rule);

    let produced = produce(&store, "deltalake", "--lake-path t");

    assert_eq!(produced["commit_retries"], 1, "{produced}");
    assert_eq!(produced["conflicts"], 16 + 3, "{produced}");
    let finished = consume(&store, "deltalake", "--lake-path t");
    assert_eq!(finished.exits(0).event("consumed")["received"], 100);
}

#[test]
fn a_failed_checkpoint_does_not_repeat_its_commit() {
    let store = store_with_fault("*.checkpoint.parquet", "action = 'status'\nstatus = 403");

    let produced = produce(&store, "deltalake", "--lake-path t --checkpoint-interval 2");

    assert_eq!(produced["checkpoints"]["made"], 0, "{produced}");
    let finished = consume(&store, "deltalake", "--lake-path t");
    assert_eq!(finished.exits(0).event("consumed")["received"], 100);
}

#[test]
fn the_client_writes_only_to_tables_that_were_created_for_it() {
    let store = Store::start();
    produce(&store, "s3mq", "--lake-path ours");
    let before = store.keys();
    let producer = "producer --client deltalake --rate 100 --messages 1 --lake-path";

    let on_ours = store.s3mq(producer).arg("ours").run();

    on_ours.exits(1).complains(&["created for it"]);
    assert_eq!(store.keys(), before);
}

#[test]
fn a_file_whose_footer_is_refused_is_kept_and_stops_no_deletion() {
    let mut rules = String::new();
    for (method, key) in [("PUT", "*01.json"), ("GET", "*/part-*")] {
        rules += &format!("[[rule]]\nmethod = '{method}'\nkey = '{key}'\n");
        rules += "action = 'status'\nstatus = 403\n";
    }
    let (_directory, path) = toml_file(&rules);
    let store = Store::with(&format!("--faults {}", path.display()));
    // The commit fails, so the log doesn't show whose the data file is.
    let producer = "producer --client deltalake --lake-path t --rate 100 --messages 1";
    store.s3mq(producer).run().exits(1);

    store.s3mq("clean --yes --lake-path t").run().exits(0);

    let keys = store.keys();
    assert_eq!(keys.len(), 1, "{keys:?}");
    assert!(keys[0].starts_with("t/part-00000-"), "{keys:?}");
}

#[test]
fn a_bench_combines_with_other_settings_and_leaves_nothing() {
    let store = Store::start();
    let many = "--producers 4 --consumers 2 --preload-versions 3 --keys 5";
    let bench = store.s3mq(&format!(
        "{BENCH} {many} --payload-file mine --data-compression zstd"
    ));
    fs::write(bench.path("mine"), "first\nsecond\n").unwrap();

    let finished = bench.run();

    assert_eq!(finished.exits(0).received("200"), 2 * 200);
    assert_eq!(store.keys(), Vec::<String>::new());
    let run = finished.result(200)["run"].take();
    assert_eq!(run["client"], "deltalake");
    assert_eq!(run["poll"], "adaptive");
    for feature in ["notifications", "hedging", "group_commit"] {
        assert_eq!(run[feature], false, "{feature}");
    }
}

#[test]
fn a_paused_consumer_goes_on_where_it_stopped() {
    let store = Store::start();
    // The pause begins with the second batch, so there have to be two.
    for _ in 0..2 {
        produce(&store, "deltalake", "--lake-path t");
    }
    let pause = "--producers 2 --pause-after-seconds 0.000001 --pause-seconds 0.01";

    let finished = consume(&store, "deltalake", &format!("--lake-path t {pause}"));

    let consumed = finished.exits(0).event("consumed");
    assert_eq!(consumed["received"], 200, "{consumed}");
    assert!(consumed["pause"].is_object(), "{consumed}");
}

/// Commits 100 messages in one data file, and returns the path of their new table.
fn table_with_one_file(store: &TestStore) -> String {
    let path = fresh_path("deltalake");
    let burst = "--rate 100 --messages 100 --arrival burst --commit-interval 1h";
    let producer = format!("producer --client deltalake --checkpoint-interval 1 {burst}");
    let producer = s3mq_on(store, &producer).args(["--lake-path", &path]);
    producer.run().exits(0);
    path
}

async fn delete(store: &TestStore, key: &str) {
    let objects = store.store.objects();
    objects.delete(&Path::from(key)).await.unwrap();
}

async fn a_deleted_or_damaged_data_file_is_a_loss_for_either_consumer(store: &TestStore) {
    for is_deleted in [true, false] {
        let path = table_with_one_file(store);
        let mut keys = objects(store, &path).await.into_keys();
        let file = keys.find(|key| key.contains("/part-")).unwrap();
        if is_deleted {
            delete(store, &file).await;
        } else {
            put_all(store, [file]).await;
        }

        for client in CLIENTS {
            let consumer =
                format!("consumer --start earliest --client {client} --lake-path {path}");
            let finished = s3mq_on(store, &consumer).run();

            let consumed = finished.exits(3).event("consumed");
            let stream = &consumed["integrity"]["streams"][0];
            assert_eq!(stream["lost"], 100, "{consumed}");
            assert_eq!(consumed["received"], 0, "{consumed}");
        }
    }
}

async fn a_missing_log_entry_is_a_loss_and_not_an_idle_table(store: &TestStore) {
    let path = table_with_one_file(store);
    delete(store, &format!("{path}/_delta_log/{:020}.json", 1)).await;

    // The first consumer checks the log because it is idle, and the second before it gives up.
    for timing in [
        "--commit-interval 50ms",
        "--commit-interval 1h --wait-timeout-seconds 1",
    ] {
        let consumer =
            format!("consumer --start earliest --client deltalake {timing} --lake-path {path}");
        let finished = s3mq_on(store, &consumer).run();

        finished.exits(3).complains(&["gap", "version 1 "]);
    }
}

async fn a_producer_names_a_gap_in_the_log(store: &TestStore) {
    let path = fresh_path("deltalake");
    let producer = "producer --client deltalake --rate 100 --duration 1h --commit-interval 1h";
    let mut producer = s3mq_on(store, producer)
        .args(["--lake-path", &path])
        .spawn();
    producer.wait_for_event("ready", |_| true);
    let key = Path::from(format!("{path}/_delta_log/{:020}.json", 3));
    let objects = store.store.objects();
    let entry = r#"{"commitInfo":{}}"#;
    objects.put(&key, entry.into()).await.unwrap();

    // An interrupted producer commits what it has.
    producer.signal(Signal::INT);

    producer.finish().complains(&["gap", "versions 1-2"]);
}

/// Deletes the table at `path`, and makes a longer one of our own client there.
fn replace_table(store: &Store, path: &str) {
    let clean = store.s3mq("clean --yes --lake-path").arg(path).run();
    clean.exits(0);
    for _ in 0..3 {
        let producer = store.s3mq("producer --rate max --messages 1 --lake-path");
        producer.arg(path).run().exits(0);
    }
}

#[test]
fn neither_role_goes_on_with_a_table_that_has_replaced_its_own() {
    let store = Store::start();
    let roles = [
        "producer --rate 100 --duration 1h --commit-interval 1h",
        "consumer --commit-interval 50ms",
    ];
    let [producer, consumer] = roles.map(|role| {
        let command = format!("{role} --client deltalake --lake-path t");
        let mut running = store.s3mq(&command).spawn();
        running.wait_for_event("ready", |_| true);
        running
    });
    replace_table(&store, "t");
    let before = store.keys();

    // An interrupted producer commits what it has.
    producer.signal(Signal::INT);

    producer.finish();
    consumer.finish().complains(&["made anew"]);
    assert_eq!(store.keys(), before);
}

#[test]
#[ignore = "slow"]
fn the_workers_of_a_fleet_run_the_client() {
    let store = Store::start();
    let workers = ["a", "b"].map(|name| worker(&store, name).spawn());

    let finished = leader(&store, &format!("{BENCH} --keep-data")).run();

    assert_eq!(finished.exits(0).received("200"), 200);
    assert!(store.keys().iter().any(|key| key.contains("/part-00000-")));
    for worker in workers {
        worker.finish().exits(0);
    }
}
