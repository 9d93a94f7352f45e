//! Benches that follow each other in one output directory: what each leaves alone, and which runs
//! count afterwards.

use std::fs;
use std::os::unix::fs::symlink;

use crate::record::moved_to;
use crate::support::harness::{Finished, files_below, s3mq};
use crate::support::releases::copy_results;

const BENCH: &str = "bench --duration 1 --quiet --output-dir";

/// Checks that the report of a directory is about this rate and this many repetitions.
#[track_caller]
fn assert_reports(earlier: &Finished, directory: &str, rate: u32, repetitions: u32) {
    let report = earlier.then(&format!("report --markdown {directory}"));
    let text = &report.exits(0).stdout;
    let has_rate = text.contains(&format!(" {rate} messages/s"));
    report.check(has_rate, format_args!("the rate isn't {rate}"));
    let has_runs = if repetitions > 1 {
        text.contains(&format!(" {repetitions} runs"))
    } else {
        !text.contains(" runs")
    };
    report.check(has_runs, format_args!("not {repetitions} runs"));
}

#[test]
fn saved_results_stay_and_are_not_counted() {
    let first = s3mq(&format!("{BENCH} out --rate 7 --repeat 3")).run();
    fs::create_dir(first.exits(0).path("out/copy")).unwrap();
    for name in files_below(&first.path("out/1")) {
        let copy = first.path("out/copy").join(&name);
        fs::copy(first.path("out/1").join(&name), copy).unwrap();
    }
    fs::rename(first.path("out/3"), first.path("elsewhere")).unwrap();
    symlink(first.path("elsewhere"), first.path("out/3")).unwrap();
    for name in ["last-release", "2024"] {
        first.then(&format!("{BENCH} out/{name} --rate 7")).exits(0);
    }
    copy_results("4b0107a", "results", &first.path("out/9"));
    let saved = || {
        ["copy", "3", "last-release", "2024", "9"]
            .map(|name| files_below(&first.path("out").join(name)))
    };
    let before = saved();

    first
        .then(&format!("{BENCH} out --rate 10 --repeat 2"))
        .exits(0);

    assert_eq!(saved(), before);
    assert_reports(&first, "out", 10, 2);
    let refused = first.then(&format!("{BENCH} out --rate 7 --repeat 3"));
    refused.exits(2).complains(&["3 is a link"]);
}

#[test]
fn files_of_the_user_are_neither_deleted_nor_read_nor_replaced() {
    let names = [
        "2024.json",
        "2024.csv",
        "summary.csv",
        "search.csv",
        "invoices/2024.json",
        "invoices/report.html",
        "1/2024.json",
        "1/report.html",
        "1/10.consumer-notes.csv",
        "2/20.hlog",
        "7/10.json",
    ];
    let bench = s3mq(&format!("{BENCH} out --rate 10 --repeat 2"));
    let files = names.map(|name| bench.path("out").join(name));
    for file in &files {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "{}").unwrap();
    }

    let bench = bench.run();

    assert_reports(bench.exits(0), "out", 10, 2);
    for (flags, in_the_way) in [
        ("--rate 10", "summary.csv"),
        ("--rate 10 --repeat 7", "7/10.json"),
        ("--rate 20 --repeat 2", "2/20.hlog"),
    ] {
        let refused = bench.then(&format!("{BENCH} out {flags}"));
        refused.exits(2).complains(&[in_the_way]);
    }
    for file in files {
        assert_eq!(fs::read_to_string(file).unwrap(), "{}");
    }
}

#[test]
fn runs_of_another_bench_are_not_mixed_with_repetitions() {
    let first = s3mq(&format!("{BENCH} out --rate 10 --repeat 2")).run();
    let add_run = |number: u32| {
        let bench = first.then(&format!("{BENCH} out/{number} --rate 10"));
        bench.exits(0).then("report out")
    };

    add_run(3).exits(2).complains(&["3 is of another bench"]);
    fs::remove_dir_all(first.path("out/3")).unwrap();
    add_run(1).exits(2).complains(&["1 is of another bench"]);

    // The directory is now a group of two benches.
    assert_reports(&add_run(2), "out", 10, 2);
}

#[test]
fn the_latest_bench_counts_whatever_the_clock_did() {
    // Every simulated command begins in the same second.
    let first = s3mq(&format!("{BENCH} out --rate 10")).run();
    let second = first.then(&format!("{BENCH} out --rate 20"));
    assert_eq!(moved_to(&second), "out/earlier/2100-01-01T000000Z");

    // The second bench had a clock that was a century ahead.
    for name in ["out/20.json", "out/bench.record"] {
        let text = first.read(name).replace("21000101", "22000101");
        fs::write(first.path(name), text).unwrap();
    }
    let third = first.then(&format!("{BENCH} out --rate 30"));

    assert_eq!(moved_to(&third), "out/earlier/2200-01-01T000001Z");
    let invocation = &third.json("out/bench.record")["invocation"];
    assert_eq!(invocation["order"].to_string(), "22000101000002");
    assert_reports(&third, "out", 30, 1);
}

#[test]
fn a_variant_that_had_finished_no_rate_joins_the_resumed_bench() {
    let command = format!("{BENCH} out --rate 10 --vary producers=1,2");
    let first = s3mq(&command).run();
    fs::remove_dir_all(first.exits(0).path("out/producers-2")).unwrap();

    let resumed = first.then(&format!("{command} --resume"));

    resumed.check(resumed.stdout.contains("finished: 1, left: 1"), "the runs");
    let report = resumed.exits(0).then("report out");
    assert_eq!(report.marked_headline(), first.marked_headline());
}
