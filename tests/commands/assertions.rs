//! `s3mq bench --assert` and `--slo`.

use crate::support::harness::{EARLY, at_once, s3mq};

const BENCH: &str = "bench --range-start 1000 --range-end 2000 --range-step 1000 --seconds-to-stream 1 \
                     --autocommit-duration-ms 50 --warmup-seconds 0 --quiet";

#[test]
fn a_failed_assertion_fails_the_bench() {
    let asserting = |assertions: &[&str]| {
        assertions
            .iter()
            .fold(s3mq(BENCH).arg(EARLY), |bench, assertion| bench.arg("--assert").arg(assertion))
            .run()
    };
    asserting(&["sustained", "p50<60s", "lost=0", "2000:cost<1000000"]).exits(0);
    let one = asserting(&["p50<60s", "2000:p99<1ms"]);
    // Whether so short a run decides the objective depends on its number of commits.
    let says = |word| one.stderr.contains(&format!("rate 2000: p99 < 1 ms is {word}: it is "));
    one.exits(4).check(says("missed") || says("undecided"), "it is said");
    one.check(one.files().contains(&"benchmark-results/2000.json".to_owned()), "the results are there");
    let both = asserting(&["p50<1ms"]);
    both.exits(4).check(both.stderr.matches(": p50 < 1 ms is ").count() == 2, "each is said");
}

#[test]
fn a_collapsed_rate_is_never_a_pass() {
    let bench = "bench --s3-backend embedded --rate 100 --seconds-to-stream 2 --autocommit-duration-ms 100 \
                 --drain-timeout-seconds 0.2 --warmup-seconds 0 --quiet --assert p50<60s --assert sustained";
    let slow = "method = 'GET'\nkey = '*.parquet'\ndelay_ms = 3_000";
    let bench = s3mq(bench).delaying(slow).run();
    bench.exits(4).check(bench.stderr.contains("the rate collapsed"), "why");
}

#[test]
fn impossible_assertions_are_refused_up_front() {
    for (assertion, words) in [
        ("p99<100", ["100ms or 100s", "--assert"]),
        ("3000:p99<1s", ["3000", "none of the rates"]),
        ("p99.9<1s", ["--percentiles", "99.9"]),
    ] {
        s3mq(BENCH).arg("--assert").arg(assertion).run().refuses(&words);
    }
}

#[test]
fn the_objective_of_a_file_counts_in_every_command() {
    at_once(["slo = 'cost<0.01'", "assert = ['cost<0.01']"], |objective| {
        let run = |command: &str| {
            let command =
                s3mq(command).args(["--config=topic.toml", "--seconds-to-stream=1", "--quiet", EARLY]);
            std::fs::write(command.path("topic.toml"), objective).unwrap();
            command.run()
        };
        for command in ["bench --rate 100", "tune --rate 100 --commit-intervals 500", "capacity --max-rate 1"]
        {
            let missed = run(command);
            missed.exits(4).check(missed.verdict().contains("misses cost < $0.01 a month"), "why");
            missed.check(!missed.stdout.contains("doesn't sustain"), "it contradicts the verdict");
        }
        let plan = run("plan --rate 100");
        plan.exits(0).check(plan.stdout.contains("cost < $0.01 a month is out of reach"), "the finding");
    });
}
