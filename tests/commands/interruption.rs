//! A bench whose pipes are closed or full, or that is interrupted before it has measured anything.

use rustix::process::Signal;

use crate::support::TRACE_EVERYTHING;
use crate::support::harness::s3mq;
use crate::support::processes::wait_for;

#[test]
fn a_broken_pipe_is_no_failure() {
    for command in [
        "bench --range-start 100 --range-end 200 --range-step 100 --seconds-to-stream 1",
        "bench --help",
    ] {
        let finished = s3mq(command).read_one_line_only().run();
        finished.exits(0);
        finished.check(finished.complaints().is_empty(), "it complains");
    }
}

#[test]
fn trace_logging_does_not_block() {
    // The requests of a preload are as many on every machine.
    let bench =
        "bench --rate 200 --seconds-to-stream 1 --preload-versions 10 --checkpoint-interval 0";
    let finished = s3mq(bench).env("RUST_LOG", TRACE_EVERYTHING).run();
    finished.exits(0);
    for role in ["[consumer]", "[producer]"] {
        let logged = finished.stderr.lines().any(|line| line.starts_with(role));
        finished.check(logged, format_args!("no line of the {role} was passed on"));
    }
    // More than any pipe holds.
    finished.check(
        finished.stderr.len() > 1 << 20,
        format_args!("{} bytes only", finished.stderr.len()),
    );
}

#[test]
fn an_interruption_during_the_warm_up_says_why_there_is_no_report() {
    let running =
        s3mq("bench --rate 100 --duration 600 --warmup-seconds 300 --quiet --output-dir out")
            .spawn();
    wait_for("the rate to begin", || {
        running.path("out/100.csv.partial").exists().then_some(())
    });
    running.signal(Signal::INT);
    snapshot!([running.finish().failure(130)]);
}
