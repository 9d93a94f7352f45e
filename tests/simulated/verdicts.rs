//! The verdicts that a slow store causes.

use crate::support::benches::{verdict_of, without_figures};
use crate::support::excerpts::lines_with;
use crate::support::harness::{Finished, s3mq};

#[test]
#[ignore = "slow"]
fn a_store_that_takes_less_than_is_sent_makes_a_rate_degrade() {
    // A hundred megabytes a second are due; files of 8 MiB take two seconds each, and so does their
    // commit. Small PUTs are as slow, so the bandwidth is not to blame.
    let bench = s3mq(
        "bench --s3-backend embedded --range-start 100 --range-end 100 --range-step 1 --seconds-to-stream 5 \
         --autocommit-duration-ms 100 --message-size 1000000 --warmup-seconds 0 --quiet",
    )
    .delaying("method = 'PUT'\nkey = '*/100/*'\ndelay_ms = 2_000")
    .run();
    bench.exits(0);
    let verdict = verdict_of(&bench, "100");
    bench.check(verdict["outcome"] == "degrading", format_args!("{verdict}"));
    snapshot!([
        without_figures(verdict["reasons"][0].as_str().unwrap()),
        lines_with(&bench.said(), "is full")
    ]);
}

#[test]
fn a_consumer_that_does_not_catch_up_makes_a_rate_collapse() {
    let bench = s3mq(
        "bench --s3-backend embedded --range-start 100 --range-end 100 --range-step 1 --seconds-to-stream 2 \
         --autocommit-duration-ms 100 --drain-timeout-seconds 0.2 --warmup-seconds 0 --quiet",
    )
    .delaying("method = 'GET'\nkey = '*.parquet'\ndelay_ms = 3_000")
    .run();
    bench.exits(0);
    let verdict = verdict_of(&bench, "100");
    bench.check(verdict["outcome"] == "collapsed", format_args!("{verdict}"));
}

#[test]
#[ignore = "slow"]
fn a_window_that_cannot_widen_further_is_named_instead_of_the_store() {
    // The rate needs 700 MB in flight, and the largest window has 384 MiB.
    let run = |producers: u32| {
        let command =
            "bench --s3-backend embedded --rate 200 --duration 10s --message-size 1000000";
        s3mq(&format!("{command} --producers {producers} --quiet"))
            .delaying("method = 'PUT'\nkey = '*.parquet'\ndelay_ms = 3_500")
            .run()
    };
    let bench = run(1);

    let verdict = verdict_of(bench.exits(0), "200");
    bench.check(verdict["harness_bound"] == true, format_args!("{verdict}"));
    bench.check(
        !bench.stdout.contains("bandwidth"),
        format_args!("{verdict}"),
    );
    snapshot!([verdict["reasons"]
        .as_array()
        .unwrap()
        .last()
        .unwrap()
        .to_string()]);

    let median_us = |bench: &Finished| {
        let result = bench.exits(0).result(200);
        result["result"]["consumer"]["latency"]["p50_us"]
            .as_f64()
            .unwrap()
    };
    let advised = run(2);
    advised.check(
        median_us(&advised) < 0.85 * median_us(&bench),
        "the advice helps",
    );
}
