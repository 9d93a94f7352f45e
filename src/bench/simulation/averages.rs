//! With `--average-rate`, a run at the peak rate has the same bill as a run at the average rate.

use super::tables::{Bench, Finished};

fn run(rate: u32, average: u32, flags: &str) -> Finished {
    let mut bench = Bench::at(rate, flags);
    bench.info.average_rate = average.to_string().parse().ok();
    bench.run()
}

/// Returns the run of the peak, whose requests may be off by a share of `tolerance`.
#[track_caller]
fn check(peak: u32, average: u32, flags: &str, tolerance: f64) -> Finished {
    let [peak, average] = [peak, average].map(|rate| run(rate, average, flags));
    for (field, tolerance) in [
        ("/cost/requests_usd_per_month", tolerance),
        ("/cost/storage_usd_per_month", 0.05),
    ] {
        let usd = average.number(field);
        peak.has(field, (1.0 - tolerance) * usd..=(1.0 + tolerance) * usd);
    }
    peak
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
