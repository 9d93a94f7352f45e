//! The backlog that the report draws depends on the run, and not on the timeline's phase.

use rand::SeedableRng;
use rand::rngs::SmallRng;
use regex::Regex;

use super::scenario::pick;
use super::seeds;
use crate::support::harness::{Finished, s3mq};

const RATE: f64 = 400.0;

/// By Little's law, a steady backlog is the rate times the mean latency.
fn steady_backlog(bench: &Finished) -> f64 {
    let latency = &bench.exits(0).result(RATE)["result"]["consumer"]["latency"];
    RATE * latency["mean_us"].as_f64().unwrap() / 1e6
}

#[test]
fn seeds_the_mean_backlog_is_the_rate_times_the_latency() {
    for seed in seeds(0..3) {
        let random = &mut SmallRng::seed_from_u64(seed);
        let interval = pick(random, &["100ms", "250ms", "1s"]);
        let roles = pick(random, &["", "--producers 2", "--consumers 2"]);
        let bench = s3mq(&format!(
            "bench --rate {RATE} --duration 6s --commit-interval {interval} {roles}"
        ))
        .run();

        let expected = steady_backlog(&bench);
        for row in &bench.rows("400.intervals.csv")[2..5] {
            let backlog: f64 = row["mean_backlog"].parse().unwrap();
            let is_close = (backlog / expected - 1.0).abs() < 0.1;
            bench.check(is_close, format_args!("{backlog} is not {expected}"));
        }
    }
}

#[test]
fn the_report_draws_a_steady_backlog_if_commits_are_rarer_than_rows() {
    let bench = s3mq("bench --rate 400 --duration 12s --commit-interval 2s").run();

    let expected = steady_backlog(&bench);
    let page = bench.read("benchmark-results/report.html");
    let (_, table) = page.split_once("Values: Backlog").unwrap();
    let cell = Regex::new(r"</td><td>([\d.]+)</td>").unwrap();
    // The first two points have the warm-up.
    let backlogs = Vec::from_iter(cell.captures_iter(table).skip(2).take(3));
    assert_eq!(backlogs.len(), 3);
    for backlog in backlogs {
        let backlog: f64 = backlog[1].parse().unwrap();
        assert!((backlog / expected - 1.0).abs() < 0.1, "{backlog}");
    }
}
