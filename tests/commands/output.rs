//! Where results go, and what happens if their directory is full, gone, or not empty.

use std::fs;
use std::sync::{Arc, OnceLock};

use rustix::process::{Pid, Resource, Rlimit, prlimit};

use crate::support::gateway::Gateway;
use crate::support::harness::{Finished, Running, s3mq};
use crate::support::processes::{Process, children, wait_for};
use crate::support::snapshots::masked;
use crate::support::store::Store;

const SWEEP: &str = "bench --range-start 200 --range-end 400 --range-step 200 --seconds-to-stream 1 \
                     --autocommit-duration-ms 100 --warmup-seconds 0 --quiet";
const RATE: &str = "bench --range-start 200 --range-end 200 --range-step 1 --seconds-to-stream 1 \
                    --autocommit-duration-ms 100 --quiet";

/// From now on no file of this process may grow, as on a full disk.
fn fill_disk(pid: u32) {
    let nothing = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    prlimit(Pid::from_raw(pid as i32), Resource::Fsize, nothing).unwrap();
}

/// Runs a sweep, and calls `disturb` with the bench and its consumer during the second rate. The
/// rate can't end before that, because a gateway holds its data files back.
fn disturbed_in_the_second_rate(disturb: impl FnOnce(&Running, Process)) -> Finished {
    let is_held = |head: &str| {
        head.starts_with("PUT ") && head.contains("/400/") && head.contains(".parquet")
    };
    let store = Store::start();
    let disturbed = Arc::new(OnceLock::new());
    let gate = disturbed.clone();
    let gateway = Gateway::before(store.endpoint(), move |head| {
        if is_held(head) {
            gate.wait();
        }
        None
    });

    let bench = store
        .s3mq(SWEEP)
        .env("MINIO_S3_ENDPOINT", &gateway.endpoint())
        .spawn();
    wait_for("a data file of the second rate", || {
        gateway.heads().into_iter().find(|head| is_held(head))
    });
    let consumer = wait_for("the second consumer", || {
        children(bench.pid())
            .into_iter()
            .find(|child| child.command.contains(" consumer "))
    });

    disturb(&bench, consumer);
    disturbed.set(()).unwrap();
    bench.finish()
}

/// The error of a disturbed sweep. Any file of the rate may be the first that can't be written.
#[track_caller]
fn write_error(finished: &Finished) -> String {
    masked(&finished.failure(1), r"400\.[a-z.]+", "400.[KIND]")
}

#[track_caller]
fn the_first_rate_is_whole_and_alone(finished: &Finished) {
    for name in ["200.csv", "200.hlog", "200.intervals.csv", "200.json"] {
        finished.read(&format!("benchmark-results/{name}"));
    }
    let summary = finished.read("benchmark-results/summary.csv");
    finished.check(summary.lines().count() == 2, &summary);
    finished.check(summary.contains("\n200,"), &summary);
    finished.check(
        !finished
            .files()
            .iter()
            .any(|name| name.ends_with("/400.json")),
        "the second rate has a result",
    );
}

#[test]
fn a_disk_that_is_full_for_the_consumer_ends_the_bench() {
    let finished = disturbed_in_the_second_rate(|_, consumer| fill_disk(consumer.pid));
    snapshot!([write_error(&finished)]);
    the_first_rate_is_whole_and_alone(&finished);
    finished.check(
        finished
            .files()
            .iter()
            .any(|name| name.ends_with("400.csv.partial")),
        "nothing is partial",
    );
}

#[test]
fn a_disk_that_is_full_for_the_bench_ends_it() {
    let finished = disturbed_in_the_second_rate(|bench, _| fill_disk(bench.pid()));
    snapshot!([write_error(&finished)]);
    the_first_rate_is_whole_and_alone(&finished);
}

#[test]
fn results_that_are_gone_in_the_middle_of_a_run_end_it() {
    let finished = disturbed_in_the_second_rate(|bench, _| {
        fs::remove_dir_all(bench.path("benchmark-results")).unwrap()
    });
    snapshot!([write_error(&finished)]);
}

#[test]
fn unwritable_stdout_is_a_failure() {
    let mut texts = Vec::new();
    let store = Store::start();
    store
        .s3mq("producer --lake-path full --rate max --messages 5 --commit-interval 1h")
        .run()
        .exits(0);
    for command in [
        RATE,
        "check --round-trips 1",
        "consumer --start earliest --lake-path full",
        "producer --lake-path other --rate max --messages 1",
    ] {
        let finished = store.s3mq(command).stdout_to("/dev/full").run();
        texts.push(finished.failure(1));
    }
    // The command's own failure is reported instead, since it says more.
    let finished =
        store.s3mq("consumer --start earliest --lake-path full --expected-messages 9 --drain-timeout-seconds 0.1");
    texts.push(finished.stdout_to("/dev/full").run().failure(1));
    snapshot!(texts);
}

#[test]
fn unwritable_stderr_is_no_failure() {
    let finished = s3mq(RATE)
        .env("RUST_LOG", "trace")
        .stderr_to("/dev/full")
        .run();
    finished.exits(0);
    finished.read("benchmark-results/200.json");
}

#[test]
fn a_sweep_does_not_mix_its_results_with_those_of_an_earlier_one() {
    let first = s3mq(SWEEP).arg("--raw-output").run();
    first.exits(0);
    let old = first.read("benchmark-results/400.json");
    let again = s3mq(RATE).in_directory_of(&first).run();
    again.exits(0);
    // The rate that was run again keeps no old file, not even a file that the new run doesn't
    // write.
    let files = again.files();
    again.check(
        !files.contains(&"benchmark-results/200.raw.csv".to_owned()),
        "an old raw file is left",
    );
    let has_other_rate = files.contains(&"benchmark-results/400.json".to_owned());
    again.check(!has_other_rate, "the other rate is left");
    let moved = files.iter().find(|name| name.ends_with("/400.json"));
    assert_eq!(again.read(moved.unwrap()), old);
    let summary = again.read("benchmark-results/summary.csv");
    again.check(summary.lines().count() == 2, &summary);
    again.check(summary.contains("\n200,"), &summary);
}

#[test]
fn help_that_can_not_be_written_is_a_failure() {
    let mut texts = Vec::new();
    for command in ["--help", "--version", "bench --help", "help bench"] {
        texts.push(s3mq(command).stdout_to("/dev/full").run().failure(1));
        s3mq(command).run().exits(0);
    }
    snapshot!(texts);
}

#[test]
fn an_escape_sequence_in_an_argument_stays_text() {
    for command in ["report", "plan --config", "plan --rate", "plan"] {
        // Unless colours are forced, clap itself removes escape sequences from a pipe.
        let command = s3mq(command).env("CLICOLOR_FORCE", "1");
        let failed = command.arg("a\x1b[2Jb").run();
        failed.check(!failed.stderr.contains("\x1b[2J"), "the screen is cleared");
        failed.check(failed.stderr.contains("[2Jb"), "the argument is not shown");
    }
}
