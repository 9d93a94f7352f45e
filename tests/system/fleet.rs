//! Fleets whose hosts are killed or frozen, and fleets that search or print JSON.

use std::time::Duration;

use rustix::process::Signal;

use crate::support::excerpts::lines_with;
use crate::support::fleet::{LOSS, RUN, fetch_report, leader, worker};
use crate::support::harness::{self, Running};
use crate::support::snapshots::masked;
use crate::support::store::Store;

/// The printed command comes from the command line, which is kept in a static. So the leader can't
/// share a simulated world with workers.
#[test]
fn a_search_keeps_its_workers_for_all_runs() {
    let store = Store::start();
    let _workers = ["a", "b"].map(|name| worker(&store, name).spawn());
    let options = "--max-rate 100 --seconds-to-stream 2 --commit-interval 250ms";

    let search = leader(&store, &format!("capacity {options}")).run();

    let path = search.exits(0).read("capacity-results/search.csv");
    let runs = path.lines().filter(|line| line.starts_with("100,"));
    search.check(runs.count() == 2, &path);
    assert_eq!(
        fetch_report(&store, &search),
        format!("report {RUN} --endpoint {}", store.endpoint())
    );
    let keys = store.keys();
    for name in ["/100.json", "/search.csv"] {
        search.check(keys.iter().any(|key| key.ends_with(name)), name);
    }
}

/// `--json` is kept in a static too.
#[test]
fn a_leader_with_json_prints_only_its_row() {
    let store = Store::start();
    let _workers = ["a", "b"].map(|name| worker(&store, name).spawn());
    let led = leader(&store, "bench --rate 100 --duration 1 --json").run();
    let row: serde_json::Value = serde_json::from_str(&led.exits(0).stdout).unwrap();
    led.check(row["planned"] == 100, &row);
    led.check(row["received"] == 100, &row);
}

/// Starts a leader and two workers, and returns when the second rate is sending.
fn in_second_rate(store: &Store) -> [Running; 3] {
    let sweep = "bench --prefix tables --range-start 100 --range-end 200 --range-step 100 --seconds-to-stream 3";
    let [mut leader, a, b] =
        [leader(store, sweep), worker(store, "a"), worker(store, "b")].map(|host| {
            host.arg("--stall-timeout-seconds=8")
                .leading_a_group()
                .spawn()
        });
    let began = tokio::time::Instant::now();
    while !store
        .keys()
        .iter()
        .any(|key| key.starts_with("tables/200/") && key.ends_with(".parquet"))
    {
        assert!(!leader.has_ended(), "{}", leader.finish());
        assert!(began.elapsed() < harness::DEADLINE, "{}", leader.finish());
        std::thread::sleep(Duration::from_millis(200));
    }
    [leader, a, b]
}

fn clean_leaves_only_the_results(store: &Store) {
    store
        .s3mq("clean --yes --prefix tables --run")
        .arg(RUN)
        .run()
        .exits(0);
    let mut keys = store.keys();
    keys.retain(|key| !key.starts_with("runs/a/_s3mq/results/"));
    assert_eq!(keys, ["runs/a/_s3mq/run.json"]);
    store.s3mq("report").arg(RUN).run().exits(0);
}

#[test]
fn a_killed_or_frozen_worker_is_named() {
    let lose = |signal| {
        let store = Store::start();
        let [leader, a, b] = in_second_rate(&store);

        b.signal(signal);
        let surplus = worker(&store, "b").run();
        let leader = leader.finish_within(LOSS);

        let texts = [
            surplus.failure(1),
            lines_with(&leader.exits(1).stderr, "error: "),
        ];
        assert_eq!(leader.received("100"), 300);
        a.finish_within(LOSS).exits(0);
        drop(b);
        clean_leaves_only_the_results(&store);
        texts
    };

    let texts = std::thread::scope(|scope| {
        [Signal::KILL, Signal::STOP]
            .map(|signal| scope.spawn(move || lose(signal)))
            .map(|case| case.join().unwrap())
    });

    snapshot!(texts.concat().iter().map(|text| masked(
        text,
        "the (consumer|producer) ",
        "the [ROLE] "
    )));
}

#[test]
fn workers_name_a_killed_leader_and_its_finished_rate_stays() {
    let store = Store::start();
    let [leader, a, b] = in_second_rate(&store);
    leader.signal(Signal::KILL);
    // This waits for the lock of the prefix meanwhile.
    let _tables = store.s3mq("clean --yes --prefix tables").spawn();
    let name = format!(r"\S+-{}\b", leader.pid());
    snapshot!([a, b].map(|worker| masked(
        &worker.finish_within(LOSS).exits(1).errors(),
        &name,
        "[LEADER]"
    )));
    clean_leaves_only_the_results(&store);
}
