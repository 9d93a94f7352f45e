//! What a package manager, a supervisor or a terminal does to a process: its binary is replaced
//! while it runs, its terminal has no colours, it is pinned to a processor.

use std::fs;
use std::process::{Child, Command};

use crate::support::harness::{s3mq, s3mq_via};
use crate::support::processes::{children, wait_for};
use crate::support::store::Store;

const S3MQ: &str = env!("CARGO_BIN_EXE_s3mq");
const TWO_RATES: &str = "bench --range-start 200 --range-end 400 --range-step 200 --seconds-to-stream 2 \
                         --autocommit-duration-ms 500 --checkpoint-interval 1 --warmup-seconds 0 --quiet";

#[test]
fn a_child_has_the_name_of_the_program() {
    let bench = s3mq("bench --rate 1 --duration 1h --quiet").spawn();
    let child = wait_for("a child", || children(bench.pid()).into_iter().next());
    wait_for("its name", || {
        (fs::read_to_string(format!("/proc/{}/comm", child.pid)).ok()? == "s3mq\n").then_some(())
    });
}

/// An upgrade after a sweep has started.
#[test]
fn a_sweep_never_runs_a_binary_that_has_replaced_its_own() {
    let directory = tempfile::tempdir().unwrap();
    let copy = directory.path().join("s3mq");
    // Copy in another process: a child of another test could inherit the open file, which then
    // can't be run (ETXTBSY).
    s3mq_via(&["cp", S3MQ], "").arg(&copy).run().exits(0);
    let bench = s3mq_via(&[copy.to_str().unwrap()], TWO_RATES).spawn();

    // As package managers do it: another file gets the name.
    let other = directory.path().join("other");
    fs::write(&other, "#!/bin/sh\nexit 77\n").unwrap();
    fs::rename(&other, &copy).unwrap();
    let finished = bench.finish();

    if s3mq_system::IS_PORTABLE {
        finished.exits(1).check(
            finished.stderr.contains("binary was replaced"),
            "the cause isn't named",
        );
        return;
    }

    finished.exits(0);
    for rate in [200, 400] {
        let result = finished.result(rate);
        let checkpoints = &result["result"]["producer"]["checkpoints"];
        // A checkpoint that isn't finished at the end of the rate was started all the same.
        let were_started = checkpoints["made"] != 0 || checkpoints["abandoned"] != 0;
        finished.check(were_started, checkpoints);
        finished.check(checkpoints["failed"] == 0, checkpoints);
    }
}

#[test]
#[ignore = "needs script (util-linux)"]
fn colours_are_left_out_where_they_are_not_wanted() {
    let store = Store::start();
    let said = |name: &str, value: &str| {
        // `script` gives the producer a terminal.
        let producer = format!("{S3MQ} producer --lake-path queue --rate max --messages 1");
        let run = s3mq_via(&["script", "-qec", &producer, "/dev/null"], "")
            .env("RUST_LOG", "s3mq_queue=debug")
            .env("TERM", "xterm")
            .env(name, value);
        let finished = store
            .variables()
            .fold(run, |run, (name, value)| run.env(name, value))
            .run();
        finished
            .exits(0)
            .check(finished.stdout.contains("committed"), "nothing was logged");
        finished.stdout
    };

    assert!(
        said("COLUMNS", "200").contains("\x1b["),
        "a terminal has colours"
    );

    for (name, value) in [("NO_COLOR", "1"), ("TERM", "dumb")] {
        let said = said(name, value);
        // A progress bar may still move the cursor.
        let mut sequences = said.split("\x1b[").skip(1);
        let is_colour = |sequence: &str| {
            sequence
                .trim_start_matches(|c: char| c.is_ascii_digit() || c == ';')
                .starts_with('m')
        };
        assert!(!sequences.any(is_colour), "{name}: {said}");
    }
}

/// What a minimal container or a scheduler leaves out.
#[test]
fn runs_in_a_minimal_environment() {
    const RATE: &str = "bench --rate 200 --seconds-to-stream 1 --autocommit-duration-ms 50 --quiet";
    // No HOME, no PATH, no TMPDIR, a time zone with an odd offset.
    let bare = s3mq(RATE)
        .env_remove("HOME")
        .env("TZ", "Asia/Kathmandu")
        .run();
    bare.exits(0);
    let result = bare.result(200);
    let begun = result["run"]["begun"].as_str().unwrap();
    bare.check(begun.ends_with('Z'), begun);
    // Standard input is closed, or standard output is a pipe whose reader has gone.
    for shell in ["exec \"$0\" \"$@\" <&-", "\"$0\" \"$@\" | true"] {
        let finished = s3mq_via(&["sh", "-c", shell, S3MQ], RATE)
            .env("PATH", "/usr/bin:/bin")
            .run();
        finished.exits(0);
        finished.read("benchmark-results/200.json");
    }
}

/// A program that keeps one processor busy until it is dropped, or its test program has ended.
struct Spinner(Child);

impl Spinner {
    fn on(processor: &str) -> Self {
        let spin = "while kill -0 $PPID; do :; done";
        let arguments = ["-c", processor, "sh", "-c", spin];
        Self(Command::new("taskset").args(arguments).spawn().unwrap())
    }
}

impl Drop for Spinner {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The number of the first processor that this test may run on.
fn first_processor() -> String {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let (_, list) = status.split_once("Cpus_allowed_list:").unwrap();
    let digits = list.trim_start().chars().take_while(char::is_ascii_digit);
    digits.collect()
}

/// The store is too slow for the limit on any machine, so the headline must not blame the load.
#[test]
fn a_miss_of_a_bench_that_is_pinned_to_a_full_processor_is_undecided() {
    let processor = first_processor();
    let _spinner = Spinner::on(&processor);
    let command = "bench --rate 100 --duration 2s --commit-interval 100ms --assert max<200ms";

    let bench = s3mq_via(&["taskset", "-c", &processor, S3MQ], command)
        .env("PATH", "/usr/bin:/bin")
        .delaying("method = 'PUT'\nkey = '*.parquet'\ndelay_ms = 300")
        .run();

    let result = bench.exits(4).result(100);
    let load = &result["result"]["machine_load"];
    bench.check(load["busy_share"].as_f64() > Some(0.9), load);
    bench.check(bench.verdict().contains("slow machine"), "the headline");
}
