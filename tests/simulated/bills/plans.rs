//! A bench sends the requests and the bytes that its plan names.

use serde_json::Value;

use super::{REQUESTS, STORAGE};
use crate::bench::{Bench, Measured, number};

/// Checks the requests and bytes of a bench against its plan.
#[track_caller]
pub(super) fn assert_as_planned(bench: &Measured, plan: &Value) {
    let sum_of = |columns: &[&str]| -> f64 {
        let cells = columns.iter().map(|&column| &bench.summary[column]);
        cells.map(|cell| cell.parse::<f64>().unwrap()).sum()
    };
    let puts = sum_of(&["data_puts", "commit_puts"]);
    let bytes = bench.number("/producer/file_bytes");
    for (name, counted) in [("puts", puts), ("file_bytes", bytes)] {
        let planned = number(plan, &format!("/{name}"));
        bench.finished.check(
            (planned / counted - 1.0).abs() <= 0.05,
            format_args!("{counted} {name}, but {planned} are planned"),
        );
    }

    // The summary leaves out the GETs of producers.
    let mut gets = sum_of(&["commit_gets_hit", "commit_gets_miss", "data_gets"]);
    for row in bench.result["producer"]["requests"].as_array().unwrap() {
        if row["purpose"].as_str().unwrap().contains("_get") {
            gets += number(row, "/attempts");
        }
    }
    for (name, counted) in [("gets", gets), ("lists", sum_of(&["lists"]))] {
        let planned = number(&plan[name], "/0")..=number(&plan[name], "/1");
        bench.finished.check(
            planned.contains(&counted),
            format_args!("{counted} {name}, but {planned:?} are planned"),
        );
    }
}

#[track_caller]
fn check(rate: u32, flags: &str) {
    let bench = Bench::at(rate, flags);
    assert_as_planned(&bench.run(), &bench.plan());
}

#[test]
fn a_plan_says_what_a_bench_will_send() {
    let kibibytes = "--duration 3 --message-size 1KiB --data-compression";
    check(200, "--duration 3 --commit-interval 100ms");
    check(3, "--duration 4 --commit-interval 50ms");
    check(100, "--duration 4 --commit-interval 50ms --arrival burst");
    check(200, &format!("{kibibytes} zstd --payload random"));
    check(200, &format!("{kibibytes} lz4 --compression-ratio 5"));
}

#[test]
fn a_plan_knows_of_group_commits() {
    // The run is long enough for the races at its start and its end to have little weight.
    let roles = "--producers 4 --consumers 2 --group-commit";
    let topic = "--duration 12 --commit-interval 200ms --keys 100 --message-size 50";
    check(100, &format!("{roles} {topic}"));
}

#[test]
#[ignore = "slow"]
fn a_plan_knows_of_full_files() {
    check(20_000, "--duration 3 --message-size 1KiB");
    check(10, "--duration 6 --message-size 3MB");
}

#[test]
#[ignore = "slow"]
fn a_plan_knows_what_each_type_of_subscription_reads() {
    for kind in ["key_shared", "shared", "failover"] {
        let bench = Bench::at(
            50,
            "--duration 9 --commit-interval 500ms --message-size 8KiB",
        )
        .with("--subscription a,b --consumers 2 --keys 100")
        .with(&format!("--subscription-type {kind}"));

        let plan = bench.plan();
        let bench = bench.run();

        let usd = bench.number(REQUESTS) + bench.number(STORAGE);
        // Polls may never miss, and the measured rate of files is a little uncertain.
        assert!(
            0.98 * number(&plan, "/usd_per_month/0") <= usd,
            "{kind}: ${usd}"
        );
        // A standby has no steady state, so a bench counts its start and end too.
        if kind != "failover" {
            assert!(usd <= number(&plan, "/usd_per_month/1"), "{kind}: ${usd}");
        }

        let consumers = bench.result["consumers"].as_array().unwrap().iter();
        let read: f64 = consumers
            .filter_map(|one| one["steady_load"]["bytes_received"].as_f64())
            .sum();
        // The plan has the data files alone.
        let planned = number(&plan, "/per_second/0/bytes_received");
        assert!(
            (0.95..1.25).contains(&(read / planned)),
            "{kind}: {read} bytes a second, but {planned} are planned"
        );
    }
}
