//! How many commits the producers of a bench make, and when they share them.

use std::time::Duration;

use futures::future::join;
use s3mq_testkit::S3;

use crate::bench::{Bench, Measured};
use crate::world;

#[test]
fn producers_share_their_commits_with_group_commit() {
    // Ten intervals, and the end of each stream.
    for (is_on, commits) in [(true, 10.0..=18.0), (false, 40.0..=48.0)] {
        let flags = "--duration 1 --commit-interval 100ms --producers 4";
        let bench = Bench::at(80, &format!("{flags} --group-commit={is_on}"));
        let bench = run_and_plan(&bench, is_on);
        bench.has("/producer/commits", commits);
    }
}

#[test]
fn commits_follow_each_other_as_fast_as_the_store_takes_them() {
    let bench = Bench::at(200, "--duration 1 --commit-interval auto --no-hedging");

    // Each commit takes a PUT of a data file and a PUT of a log entry. With the network's round
    // trip, each PUT takes 20 ms.
    let bench = bench.delaying("PUT", "*", 19).run();

    bench.received(200);
    bench.has("/producer/commits", 22.0..=27.0);
    bench.says("commits as fast as the store takes them");
}

#[test]
fn a_store_that_throttles_is_named_as_one() {
    // A commit every 50 ms takes 40 PUTs a second.
    let bench = Bench::at(40, "--duration 2 --commit-interval 50ms")
        .rule("method = 'PUT'\nkey = '*/40/*'\nabove = 10\naction = 'status'\nstatus = 503")
        .run();

    bench.received(80);
    bench.says("rate 40: the store is throttling: it refused");
}

/// Runs a bench, and checks that both the run and its plan have group commit only if it `joins`.
#[track_caller]
fn run_and_plan(bench: &Bench, joins: bool) -> Measured {
    let ran = bench.run();
    let has_joined = ran.summary["group_commit"] == "true";
    let is_planned = bench.plan()["group_commit"] == true;
    ran.finished.check(has_joined == joins, "the run's choice");
    ran.finished.check(is_planned == joins, "the plan's choice");
    ran.received(ran.number("/producer/planned") as u64);
    ran
}

#[test]
fn few_or_quiet_producers_join_no_group() {
    for (rate, flags) in [
        (6, "--duration 16 --producers 3"),
        (2, "--duration 16 --producers 4"),
        (
            16,
            "--duration 6 --producers 4 --arrival burst --commit-interval 250ms",
        ),
    ] {
        run_and_plan(&Bench::at(rate, flags), false);
    }
}

#[test]
fn busy_producers_with_random_arrivals_join_a_group() {
    let bench = Bench::at(24, "--duration 16 --producers 4 --arrival poisson");
    run_and_plan(&bench, true);
}

#[track_caller]
fn assert_joins_within_the_warm_up(seconds: u32, producers: u32, interval_ms: u32) {
    let flags =
        format!("--duration {seconds} --producers {producers} --commit-interval {interval_ms}ms");
    // Each producer has two messages in an interval.
    let rate = 2_000 * producers / interval_ms;
    // With these delays, the producers race for versions until they have joined.
    let bench = Bench::at(rate, &flags)
        .delaying("PUT", "*", 30)
        .delaying("GET", "*", 15);

    let bench = run_and_plan(&bench, true);

    let file = bench.finished.result(rate);
    let warmup_ms = 1e3 * file["run"]["warmup_seconds"].as_f64().unwrap();
    let files_of_warmup = f64::from(producers) * warmup_ms / f64::from(interval_ms);
    let files_alone = bench.number("/producer/files") - bench.number("/producer/grouped_files");
    assert!(
        (1.0..files_of_warmup).contains(&files_alone),
        "{flags}: {files_alone}"
    );

    // The races before joining aren't taken for an uneven cost.
    let last_third_usd = bench.number("/thirds_usd_per_month/2");
    bench.has("/thirds_usd_per_month/0", 0.0..=1.1 * last_third_usd);
}

#[test]
fn the_warm_up_covers_the_time_that_joining_takes() {
    assert_joins_within_the_warm_up(30, 4, 1_000);
    assert_joins_within_the_warm_up(10, 2, 100);
}

#[test]
#[ignore = "slow"]
fn the_warm_up_covers_the_time_that_a_large_group_takes_to_join() {
    assert_joins_within_the_warm_up(20, 16, 250);
}

#[s3mq_testkit::test]
async fn producers_by_hand_that_start_together_stop_racing() {
    let store = world::start(S3::default()).await;
    s3mq_testkit::set_round_trip(Duration::from_millis(50));
    let producer = "producer --lake-path t --rate 4 --messages 120 --group-commit=false";

    let (first, second) = join(store.run(producer), store.run(producer)).await;

    let mut conflicts = 0;
    for producer in [first, second] {
        let produced = producer.exits(0).event("produced");
        conflicts += produced["conflicts"].as_u64().unwrap();
    }
    assert!(
        (1..15).contains(&conflicts),
        "{conflicts} lost races in 30 intervals"
    );
}
