//! Results that are outdated, because a later bench in their directory finished no rate. Only
//! releases before 0.2.0 left their results there.

use std::fs;

use crate::support::harness::{Finished, s3mq};

const BENCH: &str = "bench --duration 2 --commit-interval 100ms --quiet";
const WARNING: &str = "a later bench in new finished no rate";

/// Runs a command in the working directory of an earlier command.
fn run_after(earlier: &Finished, command: &str) -> Finished {
    s3mq(command).in_directory_of(earlier).run()
}

/// Runs a bench in `new` that is interrupted in its first rate, and leaves the earlier results in
/// place, as an older release does.
fn interrupt_after(earlier: &Finished, command: &str) {
    let bench = s3mq(command).in_directory_of(earlier);
    bench.env("SIMULATION_SIGTERM_AT", "1").run().exits(130);

    let mut moved = fs::read_dir(earlier.path("new/earlier")).unwrap();
    let moved = moved.next().unwrap().unwrap().path();
    fs::rename(
        earlier.path("new/bench.partial"),
        moved.join("bench.partial"),
    )
    .unwrap();
    fs::rename(moved, earlier.path("moved")).unwrap();
    fs::remove_dir_all(earlier.path("new")).unwrap();
    fs::rename(earlier.path("moved"), earlier.path("new")).unwrap();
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
fn a_gate_fails_if_the_new_bench_has_finished_no_rate() {
    let bench = format!("{BENCH} --rate 100 --repeat 5 --output-dir");
    let first = s3mq(&format!("{bench} old")).run();
    run_after(first.exits(0), &format!("{bench} new")).exits(0);

    let interrupted = s3mq(&format!("{bench} new")).in_directory_of(&first);
    interrupted
        .env("SIMULATION_SIGTERM_AT", "1")
        .run()
        .exits(130);

    run_after(&first, "compare old new --fail-on p50>50%").exits(2);
}

#[test]
fn a_bench_that_finds_a_file_in_its_way_moves_nothing() {
    let bench = format!("{BENCH} --output-dir new --rate");
    let first = s3mq(&format!("{bench} 100")).run();
    fs::write(first.exits(0).path("new/200.csv"), "a file of the user").unwrap();
    let files = first.files();

    let refused = run_after(&first, &format!("{bench} 200"));

    assert_eq!(refused.exits(2).files(), files);
}

#[test]
fn a_bench_that_is_refused_while_it_connects_puts_the_results_back() {
    let bench = format!("{BENCH} --output-dir new --rate 100");
    let first = s3mq(&bench).run();
    let files = first.exits(0).files();

    // A bench on the embedded store reads this variable only after it has moved the results.
    let refused = s3mq(&bench).in_directory_of(&first);
    let refused = refused.env("AWS_CHECKSUM_ALGORITHM", "none").run();

    assert_eq!(refused.exits(2).files(), files);
    assert!(!refused.path("new/earlier").exists());
}
