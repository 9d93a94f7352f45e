//! Several producers, consumers and tables at one rate.

use rustix::process::Signal;
use serde_json::Value;

use crate::support::harness::{EARLY, Finished, s3mq};
use crate::support::processes::{Process, children, wait_at_most};
use crate::support::store::Store;

const BENCH: &str = "bench --rate 600 --seconds-to-stream 2 --autocommit-duration-ms 100 --quiet";

fn counts(accounts: &Value, field: &str) -> Vec<u64> {
    accounts.as_array().unwrap().iter().map(|account| account[field].as_u64().unwrap()).collect()
}

/// When the messages were due that these raw files have, in microseconds after the first.
fn due_us(finished: &Finished, names: &[&str]) -> Vec<i64> {
    let mut due_us = Vec::new();
    for name in names {
        let text = finished.read(&format!("benchmark-results/{name}.raw.csv"));
        due_us
            .extend(text.lines().skip(1).map(|line| line.split_once(',').unwrap().0.parse::<i64>().unwrap()));
    }
    due_us.sort_unstable();
    let first_us = due_us[0];
    due_us.iter().map(|us| us - first_us).collect()
}

#[test]
fn three_producers_share_a_rate_and_two_consumers_each_receive_all_of_it() {
    let finished = s3mq(BENCH).arg("--producers=3").arg("--consumers=2").arg("--raw-output").run();
    finished.exits(0);
    let result = finished.result(600)["result"].take();
    let (producers, consumers) = (&result["producers"], &result["consumers"]);
    finished.check(counts(producers, "committed") == [400, 400, 400], "what each producer committed");
    finished.check(counts(consumers, "received") == [1_200, 1_200], "what each consumer received");
    finished.check(counts(consumers, "number") == [1, 2], "how the consumers are numbered");
    finished.check(result["producer"]["committed"] == 1_200, "what all producers committed");
    finished.check(result["consumer"]["received"] == 2_400, "what all consumers received");
    finished.check(result["unsent"] == 0, "all was sent");
    // Each consumer has its account of each producer.
    let streams = result["consumer"]["integrity"]["streams"].as_array().unwrap();
    let is_whole = |stream: &&Value| stream["received"] == 400 && stream["ended_with"] == 400;
    finished.check(streams.iter().filter(is_whole).count() == 6, format_args!("{streams:?}"));
    let schedule: Vec<_> = (0..1_200).map(|index| index * 1_000_000 / 600).collect();
    for consumer in ["600.consumer-1", "600.consumer-2"] {
        finished.check(due_us(&finished, &[consumer]) == schedule, format_args!("{consumer}: due times"));
    }
    let files = ["600.csv", "600.hlog", "600.intervals.csv", "600.json", "report.html", "summary.csv"]
        .map(str::to_owned);
    let own = ["csv", "hlog", "raw.csv"].into_iter();
    let mut files: Vec<_> =
        own.flat_map(|kind| [1, 2].map(|n| format!("600.consumer-{n}.{kind}"))).chain(files).collect();
    files.sort();
    let files: Vec<_> = files.iter().map(|name| format!("benchmark-results/{name}")).collect();
    finished.check(finished.files() == files, format_args!("expected the files {files:?}"));

    let said = finished.said();
    finished.check(said.contains("3 producers, 2 consumers:\n"), "whose cost it is");
    finished.check(!said.contains("P x C"), "an estimate beside what was counted");
    for name in ["producer 3 of 3", "producers", "consumer 2 of 2", "consumers"] {
        let row = said.lines().find(|line| line.trim_start().starts_with(&format!("{name} ")));
        finished.check(row.is_some(), format_args!("the table of the processes has no {name}"));
    }

    // The combined log and the consumers' own logs have the same messages, so they can't be merged.
    let [whole, first, second] =
        ["600", "600.consumer-1", "600.consumer-2"].map(|name| format!("benchmark-results/{name}.hlog"));
    let merge = |logs: &str| s3mq(&format!("merge {logs}")).in_directory_of(&finished).run();
    merge(&format!("{whole} {first}")).exits(2).complains(&["consumers", &whole, &first]);
    let [sum, parts] = [merge(&whole), merge(&format!("{first} {second}"))];
    sum.exits(0);
    assert_eq!(sum.stdout, parts.stdout);

    // A rerun with fewer consumers leaves no files of the earlier consumers.
    let again = s3mq(BENCH).in_directory_of(&finished).run();
    again.exits(0);
    again.check(!again.files().iter().any(|name| name.contains("consumer-")), "files of the first sweep");
    again.check(!again.said().contains("processes at rate"), "a table of one producer and one consumer");
}

#[test]
fn four_producers_write_to_two_tables_that_are_emptied() {
    let store = Store::start();
    let finished = store
        .s3mq(BENCH)
        .arg("--producers=4")
        .arg("--tables=2")
        .arg("--raw-output")
        .arg("--preload-versions=5")
        .arg("--keep-data")
        .arg("--prefix=many")
        .run();
    finished.exits(0);
    let result = finished.result(600)["result"].take();
    finished.check(counts(&result["producers"], "table") == [1, 2, 1, 2], "who writes to which table");
    finished.check(counts(&result["consumers"], "table") == [1, 2], "who reads which table");
    finished.check(counts(&result["consumers"], "received") == [600, 600], "each its table");
    finished.check(counts(&result["consumers"], "first_version") == [6, 6], "after the preload of each");
    let schedule: Vec<_> = (0..1_200).map(|index| index * 1_000_000 / 600).collect();
    finished.check(due_us(&finished, &["600.consumer-1", "600.consumer-2"]) == schedule, "due times");
    let is_below = |table: &str| store.keys().iter().any(|key| key.starts_with(table));
    assert!(is_below("many/600/1/_delta_log/") && is_below("many/600/2/_delta_log/"), "{:?}", store.keys());

    let again = store.s3mq(BENCH).arg("--producers=4").arg("--tables=2").arg("--prefix=many").run();
    again.exits(0);
    assert!(!is_below("many/600/"), "{:?}", store.keys());
}

#[test]
fn poisson_arrivals_of_several_producers_are_those_of_one() {
    let bench = |producers: &str| {
        let bench = s3mq(BENCH).arg("--arrival=poisson").arg("--seed=7").arg("--raw-output");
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
        .arg("--tables=3")
        .arg("--keys=40")
        .arg("--key-distribution=zipf")
        .arg("--partition-by=key")
        .arg("--preload-versions=5")
        .arg("--raw-output")
        .run();
    finished.exits(0);
    let result = finished.result(600)["result"].take();
    let committed = counts(&result["producers"], "committed");
    finished.check(committed.iter().sum::<u64>() == 1_200 && result["unsent"] == 0, "all was sent");
    finished.check(
        committed.iter().max() > committed.iter().min().map(|fewest| fewest * 5 / 4).as_ref(),
        "loads",
    );
    finished.check(counts(&result["producers"], "planned") == committed, "what was planned");
    finished.check(counts(&result["consumers"], "received") == committed, "each its table");
    let schedule: Vec<_> = (0..1_200).map(|index| index * 1_000_000 / 600).collect();
    let consumers = ["600.consumer-1", "600.consumer-2", "600.consumer-3"];
    finished.check(due_us(&finished, &consumers) == schedule, "due times");
    for (number, messages) in (1..).zip(&committed) {
        let name = format!("producer {number} of 3 ");
        let row =
            finished.said().lines().find(|line| line.trim_start().starts_with(&name)).map(str::to_owned);
        let has_its_load = |row: &str| row.split_whitespace().any(|field| field == messages.to_string());
        finished
            .check(row.as_deref().is_some_and(has_its_load), format_args!("{messages} messages of {name}"));
    }
}

#[test]
fn a_producer_that_has_no_key_of_its_own_sends_nothing() {
    let bench = s3mq(BENCH).arg("--producers=2").arg("--tables=2").arg("--keys=1").arg("--partition-by=key");
    let finished = bench.arg(EARLY).run();
    finished.exits(0);
    let result = finished.result(600)["result"].take();
    let mut committed = counts(&result["producers"], "committed");
    committed.sort_unstable();
    finished.check(committed == [0, 1_200], format_args!("{committed:?}"));
    finished.check(result["verdict"]["outcome"] == "sustained", &result["verdict"]);
}

#[test]
fn a_process_that_is_killed_is_named_and_none_is_left() {
    for (flag, name) in [(" producer 2 ", "producer 2 of 3"), (" consumer 2 ", "consumer 2 of 2")] {
        let bench =
            s3mq("bench --rate 600 --seconds-to-stream 30 --autocommit-duration-ms 100 --warmup-seconds 0")
                .arg("--producers=3")
                .arg("--consumers=2")
                .arg("--quiet")
                .spawn();
        bench.wait_for_rows("benchmark-results/600.consumer-2.csv");
        let processes = children(bench.pid());
        assert_eq!(processes.len(), 5, "{processes:?}");
        processes.iter().find(|process| process.command.contains(flag)).unwrap().signal(Signal::KILL);
        let finished = bench.finish();
        finished.exits(1).complains(&["rate 600", name, "SIGKILL"]);
        let all_gone = || processes.iter().all(Process::is_gone).then_some(());
        wait_at_most(std::time::Duration::from_secs(10), "the end of the processes", all_gone);
        let whole = finished.files().into_iter().find(|file| !file.ends_with(".partial"));
        finished.check(whole.is_none(), format_args!("{whole:?} looks whole"));
    }
}

#[test]
fn few_producers_commit_together_only_if_their_commits_would_be_close() {
    for (interval_ms, is_together) in [(100, true), (700, false)] {
        let flags =
            format!("--rate 9 --producers 3 --seconds-to-stream 1 --autocommit-duration-ms {interval_ms}");
        let bench = s3mq(&format!("bench {flags}")).run();
        bench
            .exits(0)
            .check(bench.said().contains("of all producers together") == is_together, "the default");
    }
}

#[test]
fn producers_that_start_a_quarter_of_an_interval_apart_share_their_commits() {
    let (store, start_us) = (Store::start(), s3mq_clock::wall_us() + 1_000_000);
    let line = "producer --lake-path t --group-commit --start-on-stdin --rate 100 --seconds-to-stream 6 \
                --autocommit-duration-ms 400";
    let producers =
        [0, 1, 2, 3].map(|i| store.s3mq(line).stdin_of(format!("{}\n", start_us + i * 100_000)).spawn());
    let commits =
        producers.map(|producer| producer.finish().exits(0).event("produced")["commits"].as_u64().unwrap());
    // Without group commit, the producers would make 64 commits.
    assert!(commits.iter().sum::<u64>() <= 40, "{commits:?}");
}

#[test]
fn processes_that_do_not_go_together_are_refused() {
    s3mq(BENCH).arg("--producers=3").arg("--tables=2").run().refuses(&["--producers 3", "--tables 2"]);
    s3mq(BENCH)
        .arg("--producers=32")
        .arg("--consumers=9")
        .arg("--tables=4")
        .run()
        .refuses(&["68 processes", "64 at most"]);
    s3mq(BENCH).arg("--consumers=0").run().refuses(&["--consumers"]);
    s3mq(BENCH).arg("--partition-by=key").run().refuses(&["--keys"]);
    s3mq("bench --rate 9 --producers 2 --autocommit-duration-ms auto")
        .run()
        .refuses(&["auto", "one producer on a table"]);
    s3mq("producer --lake-path x --rate 9 --messages 9 --group-commit --autocommit-duration-ms auto")
        .run()
        .refuses(&["--group-commit", "auto"]);
    s3mq("bench --rate 1 --seconds-to-stream 3 --producers 4").run().refuses(&["of each producer"]);
}
