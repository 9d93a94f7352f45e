//! With `--average-rate`, a run at the peak rate has the same bill as a run at the average rate.

use super::tables::{Bench, Finished};

fn run(rate: u32, average: u32, flags: &str) -> Finished {
    let mut bench = Bench::at(rate, flags);
    bench.info.spec.topic.average_rate = average.to_string().parse().ok();
    bench.run()
}

/// Checks that a run at the peak rate has the bill of a run at the average rate. The cost of the
/// requests may be off by the share `tolerance`. Returns the run at the peak rate.
#[track_caller]
fn check(peak: u32, average: u32, flags: &str, tolerance: f64) -> Finished {
    const REQUESTS: &str = "/cost/requests_usd_per_month";
    const STORAGE: &str = "/cost/storage_usd_per_month";

    let at_peak = run(peak, average, flags);
    let at_average = run(average, average, flags);
    at_peak.has_about(REQUESTS, at_average.number(REQUESTS), tolerance);
    at_peak.has_about(STORAGE, at_average.number(STORAGE), 0.05);
    at_peak
}

#[test]
fn a_lower_average_saves_bytes_and_no_commit() {
    let peak = check(
        400,
        100,
        "--seconds-to-stream 2 --autocommit-duration-ms 100 --message-size 400",
        0.05,
    );
    peak.says("--retention, at 100/s on average");
    peak.says("us-east-1, at 100/s on average");
}

#[test]
fn intervals_without_a_message_cost_no_commit() {
    let peak = check(
        40,
        3,
        "--seconds-to-stream 4 --autocommit-duration-ms 100",
        1.0 / 3.0,
    );
    peak.says("a bench at 3 messages/s measures them");
}

#[test]
fn a_rate_below_the_average_is_billed_as_it_ran() {
    let [below, plain] = [500, 100].map(|average| {
        run(
            100,
            average,
            "--seconds-to-stream 1 --autocommit-duration-ms 250",
        )
    });
    let usd = plain.number("/cost/storage_usd_per_month");
    below.has("/cost/storage_usd_per_month", 0.99 * usd..=1.01 * usd);
    below.says("rate is below --average-rate 500");
    assert_eq!(below.summary["billed_rate"], 100.0);
}
