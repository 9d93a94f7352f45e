//! The time, the requests and the memory that the coordination of a fleet takes.

use std::time::Duration;

use tokio::time::Instant;

use super::stub::{RUN_SECONDS, SweepOutcome};
use super::world::World;
use super::{hello, says};
use crate::run::launch::fleet::locked;

/// What the coordination of a bench took.
#[derive(Debug, PartialEq)]
struct Overhead {
    time_to_start: Duration,
    /// This includes each run's share of joining and leaving.
    extra_time_per_run: Duration,
    requests_per_worker: u64,
}

/// Runs a bench with a role on each worker.
async fn bench_of(workers: usize) -> Overhead {
    let world = World::new();
    let began = Instant::now();
    let template = hello("", None);
    for index in 0..workers {
        let mut hello = template.clone();
        hello.id = s3mq_seam::random::id();
        hello.host.name = index.to_string();
        world.worker_with(hello, 0);
    }
    let leader = world.leader(
        workers,
        &format!(
            "--producers {0} --consumers {0} --group-commit=false",
            workers / 2
        ),
    );
    world.started(workers / 2).await;
    let time_to_start = began.elapsed();

    let SweepOutcome { steps, error } = leader.ends_within(120).await;
    assert_eq!(error, "");
    assert_eq!(steps[1].consumers.len(), workers / 2);
    let time_per_run = began.elapsed() / steps.len() as u32;

    let recorded: u64 = steps
        .iter()
        .map(|step| step.fleet.as_ref().unwrap().requests.total())
        .sum();
    let sent = locked(&world.requests).total();
    // The results don't record the requests that came after the last rate.
    assert!(
        (sent * 8 / 10..=sent).contains(&recorded),
        "{recorded} of {sent}"
    );
    Overhead {
        time_to_start,
        extra_time_per_run: time_per_run - Duration::from_secs(RUN_SECONDS),
        requests_per_worker: sent / workers as u64,
    }
}

#[test]
fn a_seed_repeats_a_bench_exactly() {
    let first = s3mq_testkit::run(bench_of(20));
    let second = s3mq_testkit::run(bench_of(20));

    assert_eq!(first, second);
}

#[s3mq_testkit::test]
async fn twenty_workers_need_little_extra_time() {
    let Overhead {
        time_to_start: start,
        extra_time_per_run: extra_time,
        ..
    } = bench_of(20).await;

    assert!(start <= Duration::from_secs(10), "{start:?}");
    assert!(extra_time <= Duration::from_secs(20), "{extra_time:?}");
}

#[s3mq_testkit::test]
#[ignore = "slow: the soak runs it"]
async fn five_hundred_workers_stay_within_their_time_requests_and_memory() {
    // The test runs in a process of its own, so that no other test's memory is counted.
    const ALONE: &str = "S3MQ_TEST_ALONE";
    if std::env::var_os(ALONE).is_none() {
        let mut test = std::process::Command::new(std::env::current_exe().unwrap());
        let output = test
            .args(["five_hundred_workers", "--ignored", "--nocapture"])
            .env(ALONE, "1")
            .output()
            .unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{said}");
        says(&said, "500 workers:");
        return println!("{said}");
    }

    // The leader opens a file of each consumer, so the test raises the limit, as the program does.
    let files = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    let current = files.current.map(|files| files.max(1_024));
    rustix::process::setrlimit(
        rustix::process::Resource::Nofile,
        rustix::process::Rlimit { current, ..files },
    )
    .unwrap();

    let requests_of_50 = bench_of(50).await.requests_per_worker;
    let Overhead {
        time_to_start: start,
        extra_time_per_run: extra_time,
        requests_per_worker: requests,
    } = bench_of(500).await;
    let megabytes = s3mq_system::peak_rss_bytes().unwrap() / 1_000_000;

    eprintln!(
        "500 workers: start after {start:?}, {extra_time:?} extra for each run, {requests} \
         requests each ({requests_of_50} of 50), {megabytes} MB"
    );
    assert!(start <= Duration::from_secs(10), "{start:?}");
    // Each step waits for the slowest worker, so more workers take longer.
    assert!(extra_time <= Duration::from_secs(25), "{extra_time:?}");
    assert!(requests <= requests_of_50, "{requests} > {requests_of_50}");
    assert!(megabytes < 500, "{megabytes} MB");
}
