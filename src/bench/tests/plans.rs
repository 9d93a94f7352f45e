//! What is planned is what a bench then counts.

use super::tables::Bench;
use crate::analysis::plan::Plan;
use crate::model::config::defaults;

fn check(rate: u32, flags: &str) {
    let bench = Bench::at(rate, flags);
    let plan = Plan::of(&bench.info, None, &[bench.rate], 1, &defaults(), true).unwrap().rates.remove(0);
    let finished = bench.run();
    let sum = |names: &[&str]| names.iter().map(|name| finished.summary[name].as_u64().unwrap()).sum::<u64>();
    for (name, planned, counted) in [
        ("PUTs", plan.puts, sum(&["data_puts", "commit_puts"]) as f64),
        ("bytes", plan.file_bytes, finished.number("/producer/file_bytes")),
    ] {
        assert!((planned as f64 / counted - 1.0).abs() <= 0.05, "{flags}: {counted} {name}, {plan:?}");
    }
    for (name, [least, most], counted) in [
        ("GETs", plan.gets, sum(&["commit_gets_hit", "commit_gets_miss", "data_gets"])),
        ("LISTs", plan.lists, sum(&["lists"])),
    ] {
        assert!((least..=most).contains(&counted), "{flags}: {counted} {name}, {plan:?}");
    }
}

#[test]
fn a_plan_says_what_a_bench_will_send() {
    check(200, "--seconds-to-stream 3 --autocommit-duration-ms 100");
    check(2_000, "--seconds-to-stream 3 --autocommit-duration-ms 100");
    check(3, "--seconds-to-stream 4 --autocommit-duration-ms 50");
    check(1_000, "--seconds-to-stream 3 --message-size 1KiB --data-compression zstd --payload random");
    check(500, "--seconds-to-stream 4 --arrival burst --autocommit-duration-ms 50");
}

#[test]
fn a_plan_knows_of_group_commits() {
    let roles = "--producers 4 --consumers 2 --tables 2 --group-commit";
    check(
        2_000,
        &format!("{roles} --seconds-to-stream 4 --keys 100 --message-size 50 --autocommit-duration-ms 200"),
    );
}

#[test]
fn a_plan_knows_of_full_files() {
    check(20_000, "--seconds-to-stream 3 --message-size 1KiB");
    check(10, "--seconds-to-stream 6 --message-size 3MB");
}

#[test]
fn the_end_of_a_stream_is_not_in_the_cost() {
    // The whole run has 17 PUTs in 8 s.
    Bench::at(100, "--seconds-to-stream 8").run().has("/producer/steady_load/puts", 1.99..=2.01);
}
