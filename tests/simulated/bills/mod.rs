//! The parts of a bill match the requests that were sent, and the rate for which it is.

mod idle;
mod plans;
mod rows;
mod savings;

use crate::bench::{Bench, Measured, number};

/// The monthly price of one PUT or LIST a second, and of one GET a second.
const PUT: f64 = 13.14;
const GET: f64 = 1.0512;

const REQUESTS: &str = "/cost/requests_usd_per_month";
const STORAGE: &str = "/cost/storage_usd_per_month";

#[test]
fn leases_are_billed_apart_from_data() {
    let bench = Bench::at(20, "--duration 15 --commit-interval 500ms --keys 100")
        .with("--subscription a --subscription-type key_shared --consumers 2");
    let planned_usd = number(&bench.plan(), "/bill/1/parts/subscriptions");

    let bench = bench.run();

    bench.has_about("/bill/parts/data", 2.0 * PUT + 4.0 * GET, 0.1);
    bench.has_about("/bill/parts/commits", 2.0 * PUT, 0.02);
    bench.has("/bill/parts/finding_commits", 3.8 * GET..=30.0 * GET);
    bench.has_about("/bill/parts/subscriptions", planned_usd, 0.15);
    let parts = ["data", "commits", "finding_commits", "subscriptions"];
    let parts_usd = parts.map(|part| bench.number(&format!("/bill/parts/{part}")));
    bench.has_about(REQUESTS, parts_usd.iter().sum(), 1e-6);
    bench.says("finding commits");
}

#[test]
fn a_gate_on_the_cost_includes_retention_although_no_round_ran() {
    let bench = Bench::at(
        10,
        "--duration 4 --commit-interval 500ms --checkpoint-interval 0",
    );
    let limit_usd = bench.run().number("/bill/usd_per_month") + 2.0;

    let kept = bench.with(&format!("--retention 7d --slo cost<{limit_usd}"));
    let kept = kept.run_to_exit(4);

    assert!(kept.result["cost"]["retention_usd_per_month"].is_null());
    // Without checkpoints, each round reads the entries of its hour.
    kept.has("/bill/parts/retention", 2.0..=3.0);
    kept.says("may miss cost < ");
}

#[test]
fn the_end_of_a_stream_is_not_in_the_cost() {
    // The whole run has 17 PUTs in 8 s.
    let bench = Bench::at(10, "--duration 8").run();
    bench.has("/producer/steady_load/puts", 1.99..=2.01);
}

/// Checks that a run at the peak rate has the bill of a run at the average rate. The cost of the
/// requests may be off by the share `tolerance`. Returns the run at the peak rate.
#[track_caller]
fn check_average(peak: u32, average: u32, flags: &str, tolerance: f64) -> Measured {
    let flags = format!("{flags} --average-rate {average}");
    let at_peak = Bench::at(peak, &flags).run();
    let at_average = Bench::at(average, &flags).run();
    at_peak.has_about(REQUESTS, at_average.number(REQUESTS), tolerance);
    at_peak.has_about(STORAGE, at_average.number(STORAGE), 0.05);
    at_peak
}

#[test]
fn a_lower_average_saves_bytes_and_no_commit() {
    let flags = "--duration 2 --commit-interval 100ms --message-size 400";
    let peak = check_average(400, 100, flags, 0.05);
    peak.says("--retention, at 100/s on average");
    peak.says("us-east-1, at 100/s on average");
}

#[test]
fn intervals_without_a_message_cost_no_commit() {
    let peak = check_average(40, 3, "--duration 4 --commit-interval 100ms", 1.0 / 3.0);
    peak.says("a bench at 3 messages/s measures them");
}

#[test]
fn a_rate_below_the_average_is_billed_as_it_ran() {
    let bench = Bench::at(100, "--duration 1 --commit-interval 250ms");

    let below = bench.with("--average-rate 500").run();

    below.has_about(STORAGE, bench.run().number(STORAGE), 0.01);
    below.says("rate is below --average-rate 500");
    assert_eq!(below.summary["billed_rate"].parse(), Ok(100.0));
}
