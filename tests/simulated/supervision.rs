//! How a bench treats roles that freeze or crash, and what it keeps when it is interrupted.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use s3mq::cli::simulated_main;
use s3mq_seam::BoxFuture;
use s3mq_testkit::process::{Program, set_program};
use s3mq_testkit::{S3, elapsed};
use tokio::time::{sleep, timeout};

use crate::support::common::TestStore;
use crate::support::harness::{Finished, s3mq};
use crate::support::tables::objects;
use crate::world;

/// A role has 35 s to get ready, and may then be silent for 37 s.
const DEADLINES: &str =
    "--request-timeout-seconds 1 --retry-timeout-seconds 2 --stall-timeout-seconds 5";

/// Runs a command. If it is this `role` at the rate 2, it freezes after `seconds`.
fn freezing(role: &str, seconds: u64, arguments: Vec<String>) -> BoxFuture<'static, u8> {
    if arguments[0] != role || !arguments[2].ends_with("/2") {
        return simulated_main(arguments);
    }
    Box::pin(async move {
        let mut main = simulated_main(arguments);
        if seconds > 0 {
            let ended = timeout(Duration::from_secs(seconds), &mut main).await;
            assert!(ended.is_err(), "the role has ended before it could freeze");
        }
        pending().await
    })
}

/// Runs a bench whose roles run `program`, and checks that it leaves no table behind.
async fn bench_with(
    store: &TestStore,
    flags: &str,
    program: Program,
    interrupt_after: Duration,
) -> Finished {
    let directory = tempfile::tempdir().unwrap();
    let results = directory.path().join("benchmark-results");
    let mut bench = store.spawn(&format!(
        "bench --quiet --prefix p --output-dir {} {flags}",
        results.display()
    ));
    set_program(program);

    bench.terminate_after(interrupt_after).await;
    let finished = bench.finish().await;

    assert_eq!(objects(store, "p").await, [].into());
    Finished {
        directory: Arc::new(directory),
        ..finished
    }
}

const NEVER: Duration = Duration::from_hours(1);

#[s3mq_testkit::test]
async fn a_silent_role_is_named_and_finished_rates_stay() {
    let cases: [(Program, &str); 3] = [
        (
            |arguments| freezing("producer", 2, arguments),
            "rate 2: the producer has said nothing for 37 s; is it stopped (SIGSTOP) or frozen?",
        ),
        (
            |arguments| freezing("consumer", 2, arguments),
            "rate 2: the consumer has said nothing for 37 s; is it stopped (SIGSTOP) or frozen?",
        ),
        (
            |arguments| freezing("consumer", 0, arguments),
            "rate 2: the consumer was not ready within 35 s",
        ),
    ];
    // The first rate outlasts the limit on silence, which roles that report may do.
    let flags = format!("--rates 0.1,2 --duration 45 --commit-interval 5s {DEADLINES}");

    for (program, error) in cases {
        let store = world::start(S3::default()).await;

        let bench = bench_with(&store, &flags, program, NEVER).await;

        bench.exits(1).check(bench.stderr.contains(error), error);
        assert_eq!(bench.rows("summary.csv").len(), 1);
    }
}

#[s3mq_testkit::test]
async fn a_role_without_a_final_report_does_not_delay_an_interruption() {
    let store = world::start(S3::default()).await;
    let flags = "--rate 2 --duration 60 --warmup-seconds 0";
    let program: Program = |arguments| freezing("consumer", 3, arguments);

    let bench = bench_with(&store, flags, program, Duration::from_secs(4)).await;

    assert!(elapsed() < Duration::from_secs(4 + 9), "{:?}", elapsed());
    bench.exits(130).then("report").exits(2);
}

#[s3mq_testkit::test]
async fn a_loss_outlives_the_consumer_that_has_reported_it() {
    let vanished = "method = 'GET'\nkey = '*.parquet'\naction = 'status'\nstatus = 404";
    let store = world::start(S3::default().rule(vanished)).await;
    let crashing: Program = |arguments| {
        if arguments[0] != "consumer" {
            return simulated_main(arguments);
        }
        Box::pin(async {
            tokio::select! {
                biased;
                () = sleep(Duration::from_secs(25)) => 101,
                code = simulated_main(arguments) => code,
            }
        })
    };

    let bench = bench_with(&store, "--rate 2 --duration 60", crashing, NEVER).await;

    for words in ["the consumer ended early", "had found that at least "] {
        bench.exits(1).check(bench.stderr.contains(words), words);
    }
}

#[test]
fn the_figures_so_far_are_those_of_a_shorter_rate_and_stay_partial() {
    for (roles, copies) in [("", 1), ("--producers 3 --consumers 2", 2)] {
        let command = format!(
            "bench --rate 30 --duration 60 --commit-interval 1s --warmup-seconds 2 {roles}"
        );

        let bench = s3mq(&command).env("SIMULATION_SIGTERM_AT", "7.7").run();

        assert!(bench.exits(130).verdict().starts_with("partial"), "{bench}");
        assert!(!bench.path("benchmark-results/30.json").exists());
        bench.then("compare . .").exits(2);

        // The schedule ends with the commit interval in which the signal came.
        let result = &bench.json("benchmark-results/30.json.partial")["result"];
        assert_eq!(result["verdict"]["outcome"], "sustained");
        assert_eq!(result["producer"]["committed"], 8 * 30);
        assert_eq!(result["consumer"]["received"], copies * 8 * 30);
        // Jitter may move one message across the end of the warm-up.
        let measured = result["consumer"]["latency"]["count"].as_u64().unwrap();
        assert!(measured.abs_diff(copies * 6 * 30) <= copies, "{measured}");
    }
}
