//! `s3mq maintain`.

use std::time::Duration;

use rustix::process::Signal;

use crate::support::harness::s3mq;
use crate::support::store::Store;

#[test]
fn a_table_is_maintained_until_interrupted() {
    let store = Store::start();
    store.s3mq("producer --lake-path kept --rate max --messages 5").run().exits(0);
    std::thread::sleep(Duration::from_millis(10_100));
    let mut maintain = store.s3mq("maintain --lake-path kept --retention 10s --every 100ms").spawn();
    maintain.wait_for_event("maintained", |event| event["expired_files"] == 1);
    maintain.wait_for_event("maintained", |event| event["expired_files"] == 0);
    maintain.signal(Signal::INT);
    maintain.finish().exits(130);
}

#[test]
fn a_producer_removes_its_old_messages() {
    let store = Store::start();
    let mut producer =
        store.s3mq("producer --lake-path kept --rate 1 --seconds-to-stream 55 --retention 10s").spawn();
    let mut expired = || producer.wait_for_event("maintained", |_| true)["expired_files"].as_u64().unwrap();
    assert_eq!(expired(), 0, "the first round is after 5 s");
    while expired() == 0 {}
}

#[test]
fn a_producer_warns_of_a_subscriptions_messages_that_it_expires_or_keeps_them() {
    let store = Store::start();
    let producers = [("expired", ""), ("kept", "--keep-unacknowledged")].map(|(table, flag)| {
        let on_table = |command: &str| store.s3mq(&format!("{command} --lake-path {table}"));
        on_table("producer --rate max --messages 5").run().exits(0);
        on_table("receive --subscription billing --count 1").run().exits(0);
        on_table("receive --subscription done").run().exits(0);
        on_table(&format!("producer --rate 0.01 --seconds-to-stream 600 --retention 10s {flag}")).spawn()
    });
    let [mut expiring, mut keeping] = producers;
    expiring.wait_for_event("maintained", |event| event["deleted_log_files"].as_u64() > Some(0));
    for _ in 0..4 {
        assert_eq!(keeping.wait_for_event("maintained", |_| true)["expired_files"], 0);
    }
    let [expiring, keeping] = [expiring, keeping].map(|producer| {
        producer.signal(Signal::INT);
        producer.finish()
    });
    let warning = "`billing` has not acknowledged, from version 1 on; --keep-unacknowledged";
    expiring.check(expiring.stderr.contains(warning), "the warning");
    expiring
        .check(!expiring.stderr.contains("`done` has not acknowledged, from version 1 "), "no false alarm");
    keeping.check(!keeping.stderr.contains("not acknowledged"), "no warning");
}

/// The run also outlasts the idle threads of the runtime (10 s), whose end sends the children their parent-death
/// signal.
#[test]
fn a_bench_maintains_its_tables_and_counts_what_that_costs() {
    let finished = s3mq("bench --rate 600 --seconds-to-stream 15 --autocommit-duration-ms 500 --quiet")
        .arg("--producers=2")
        .arg("--tables=2")
        .arg("--retention=10s")
        .run();
    finished.exits(0);
    let result = finished.result(600)["result"].take();
    finished.check(result["consumer"]["received"] == 9_000, "all came");
    // Each table has a round after 5 s, and perhaps further rounds.
    finished.check((2..=6).contains(&result["retention"].as_array().unwrap().len()), &result["retention"]);
    finished.check(result["cost"]["retention_usd_per_month"].as_f64() > Some(0.0), &result["cost"]);
    finished.check(finished.said().contains("rate 600: a round of retention took"), "how long it takes");
}

#[test]
fn what_cannot_be_maintained_is_refused() {
    let store = Store::start();
    s3mq("maintain --lake-path x --retention 1d --deleted-file-retention 1m")
        .run()
        .refuses(&["at least 600 s"]);
    s3mq("maintain --lake-path x --retention 1s").run().refuses(&["at least 10 s"]);
    store
        .s3mq("maintain --lake-path nothing --retention 1d")
        .run()
        .exits(1)
        .complains(&["nothing", "it doesn't exist"]);
    assert!(store.keys().is_empty(), "{:?}", store.keys());
}
