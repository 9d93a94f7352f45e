//! Results that are outdated, because a later bench in their directory finished no rate.

use std::fs;

use crate::support::harness::{Finished, s3mq};

const BENCH: &str = "bench --duration 2 --commit-interval 100ms --quiet";
const WARNING: &str = "a later bench in new finished no rate";

/// Runs a command in the working directory of an earlier command.
fn run_after(earlier: &Finished, command: &str) -> Finished {
    s3mq(command).in_directory_of(earlier).run()
}

/// Runs a bench that is interrupted in its first rate.
fn interrupt_after(earlier: &Finished, command: &str) {
    let bench = s3mq(command).in_directory_of(earlier);
    bench.env("SIMULATION_SIGTERM_AT", "1").run().exits(130);
}

fn prints(command: &Finished, words: &str) -> bool {
    command.stdout.contains(words) || command.stderr.contains(words)
}

#[test]
fn outdated_results_fail_a_gate_only_as_its_new_side() {
    let bench = format!("{BENCH} --rate 100 --repeat 5 --output-dir");
    let gate = "compare old new --fail-on p50>50%";
    let first = s3mq(&format!("{bench} old")).run();
    run_after(first.exits(0), &format!("{bench} new")).exits(0);
    run_after(&first, gate).exits(0);

    interrupt_after(&first, &format!("{bench} new"));
    let failed = run_after(&first, gate);
    let gives_reason = prints(&failed, "the latest bench of the new runs finished no rate");
    failed.exits(4).check(gives_reason, "it gives no reason");

    let reversed = run_after(&first, "compare new old --fail-on p50>50%");
    reversed
        .exits(0)
        .check(prints(&reversed, WARNING), "it doesn't warn");

    run_after(&first, &format!("{bench} new")).exits(0);
    run_after(&first, gate).exits(0);
}

#[test]
fn a_refused_bench_takes_back_only_its_own_mark() {
    let bench = format!("{BENCH} --output-dir new --rate");
    let first = s3mq(&format!("{bench} 100")).run();
    first.exits(0);
    // A bench finds this file in its way only after it has marked the results.
    fs::write(first.path("new/200.csv"), "a file of the user").unwrap();

    run_after(&first, &format!("{bench} 200")).exits(2);
    let report = run_after(&first, "report new");
    report
        .exits(0)
        .check(!prints(&report, WARNING), "the mark has stayed");

    interrupt_after(&first, &format!("{bench} 100"));
    run_after(&first, &format!("{bench} 200")).exits(2);
    let report = run_after(&first, "report new");
    report.exits(0).check(
        prints(&report, "delete new/bench.partial"),
        "the earlier mark is gone",
    );
}

#[test]
fn a_bench_that_is_refused_while_it_connects_takes_back_its_mark() {
    let bench = format!("{BENCH} --output-dir new --rate 100");
    let first = s3mq(&bench).run();
    first.exits(0);

    // A bench on the embedded store reads this variable only after it has marked the results.
    let refused = s3mq(&bench).in_directory_of(&first);
    refused.env("AWS_CHECKSUM_ALGORITHM", "none").run().exits(2);

    let report = run_after(&first, "report new");
    report
        .exits(0)
        .check(!prints(&report, WARNING), "the mark has stayed");
}
