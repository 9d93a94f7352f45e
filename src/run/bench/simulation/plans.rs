//! What is planned is what a bench then counts.

use super::tables::{Bench, Finished};
use crate::cost::plan::RatePlan;
use crate::fixtures::plan_of;
use crate::spec::workload::Records;

fn check(rate: u32, flags: &str) {
    check_bench(&Bench::at(rate, flags), None, flags);
}

/// Plans and runs a bench, and checks that both agree. `flags` only labels a failure.
pub(super) fn check_bench(
    bench: &Bench,
    records: Option<&Records>,
    flags: &str,
) -> (RatePlan, Finished) {
    let plan = plan_of(&bench.info, records, bench.rate);
    let finished = bench.run();

    let puts = sum_of(&finished, &["data_puts", "commit_puts"]) as f64;
    let bytes = finished.number("/producer/file_bytes");
    for (name, planned, counted) in [("PUTs", plan.puts, puts), ("bytes", plan.file_bytes, bytes)] {
        assert!(
            (planned as f64 / counted - 1.0).abs() <= 0.05,
            "{flags}: {counted} {name}, {plan:?}"
        );
    }

    let consumer_gets = sum_of(
        &finished,
        &["commit_gets_hit", "commit_gets_miss", "data_gets"],
    );
    let gets = consumer_gets + producer_gets(&finished);
    let lists = sum_of(&finished, &["lists"]);
    for (name, [least, most], counted) in [("GETs", plan.gets, gets), ("LISTs", plan.lists, lists)]
    {
        assert!(
            (least..=most).contains(&counted),
            "{flags}: {counted} {name}, {plan:?}"
        );
    }
    (plan, finished)
}

/// The sum of these fields of the summary.
fn sum_of(finished: &Finished, fields: &[&str]) -> u64 {
    fields
        .iter()
        .map(|field| finished.summary[field].as_u64().unwrap())
        .sum()
}

/// The number of the producers' GETs, which the summary leaves out.
fn producer_gets(finished: &Finished) -> u64 {
    let requests = finished.result["producer"]["requests"].as_array().unwrap();
    requests
        .iter()
        .filter(|row| row["purpose"].as_str().unwrap().contains("_get"))
        .map(|row| row["attempts"].as_u64().unwrap())
        .sum()
}

#[test]
fn a_plan_says_what_a_bench_will_send() {
    check(200, "--seconds-to-stream 3 --autocommit-duration-ms 100");
    check(2_000, "--seconds-to-stream 3 --autocommit-duration-ms 100");
    check(3, "--seconds-to-stream 4 --autocommit-duration-ms 50");
    check(
        1_000,
        "--seconds-to-stream 3 --message-size 1KiB --data-compression zstd --payload random",
    );
    check(
        1_000,
        "--seconds-to-stream 3 --message-size 1KiB --data-compression lz4 --compression-ratio 5",
    );
    check(
        500,
        "--seconds-to-stream 4 --arrival burst --autocommit-duration-ms 50",
    );
}

#[test]
fn a_plan_knows_of_group_commits() {
    // The run is long enough for the races at its start and its end to have little weight.
    let roles = "--producers 4 --consumers 2 --group-commit";
    check(
        2_000,
        &format!(
            "{roles} --seconds-to-stream 12 --keys 100 --message-size 50 --autocommit-duration-ms 200"
        ),
    );
}

#[test]
#[ignore = "slow"]
fn a_plan_knows_of_full_files() {
    check(20_000, "--seconds-to-stream 3 --message-size 1KiB");
    check(10, "--seconds-to-stream 6 --message-size 3MB");
}

#[test]
#[ignore = "slow"]
fn a_plan_knows_what_each_type_of_subscription_reads() {
    for kind in ["key_shared", "shared", "failover"] {
        let roles =
            format!("--subscription a,b --subscription-type {kind} --consumers 2 --keys 100");
        let flags = "--seconds-to-stream 9 --autocommit-duration-ms 500 --message-size 8KiB";
        let bench = Bench::at(50, &format!("{roles} {flags}"));

        let plan = plan_of(&bench.info, None, bench.rate);
        let finished = bench.run();

        let [least, most] = plan.usd_per_month;
        let usd = finished.number("/cost/requests_usd_per_month")
            + finished.number("/cost/storage_usd_per_month");
        // Polls may never miss, and the measured rate of files is a little uncertain.
        assert!(0.98 * least <= usd, "{kind}: ${usd}, {plan:?}");
        // A standby has no steady state, so a bench counts its start and end too.
        if kind != "failover" {
            assert!(usd <= most, "{kind}: ${usd}, {plan:?}");
        }

        let consumers = finished.result["consumers"].as_array().unwrap().iter();
        let read: f64 = consumers
            .filter_map(|one| one["steady_load"]["bytes_received"].as_f64())
            .sum();
        // The plan has the data files alone.
        let planned = plan.per_second[0].bytes_received;
        assert!(
            (0.95..1.25).contains(&(read / planned)),
            "{kind}: {read} bytes a second, {plan:?}"
        );
    }
}

#[test]
fn the_end_of_a_stream_is_not_in_the_cost() {
    // The whole run has 17 PUTs in 8 s.
    Bench::at(100, "--seconds-to-stream 8")
        .run()
        .has("/producer/steady_load/puts", 1.99..=2.01);
}
