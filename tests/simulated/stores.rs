//! Stores whose faults take time: slow downloads, lasting refusals, and conditional PUTs that race.

use std::fs;
use std::time::Duration;

use futures::TryStreamExt;
use s3mq_testkit::{S3, elapsed};

use crate::support::common::TestStore;
use crate::support::contents::keys;
use crate::support::excerpts::lines_with;
use crate::support::harness::s3mq;
use crate::support::snapshots::masked;
use crate::support::store::keys_below;
use crate::world;

const CHECK: &str = "check --round-trips 1";
const RACY: &str = "key = '*/race-*'\naction = 'racy-condition'\ndelay_ms = 1000";

async fn assert_is_empty(store: &TestStore) {
    let left: Vec<_> = store
        .store
        .objects()
        .list(None)
        .try_collect()
        .await
        .unwrap();
    assert_eq!(left, []);
}

/// A download that only trickles reaches the deadline for all attempts.
#[s3mq_testkit::test]
async fn a_download_that_is_too_slow_names_both_deadlines() {
    let slow = "method = 'GET'\nkey = '*.parquet'\naction = 'slow-body'\nbytes_per_second = 1000";
    let store = world::start(S3::default().rule(slow)).await;
    store
        .run("producer --lake-path queue --rate max --messages 2000 --message-size 1000")
        .await
        .exits(0);
    let consumer = "consumer --lake-path queue --start earliest --request-timeout-seconds 1 \
         --retry-timeout-seconds 3";
    let error = lines_with(&store.run(consumer).await.exits(1).stderr, "error: ");
    snapshot!([masked(
        &error,
        r"\d+ attempts in [\d.]+",
        "[N] attempts in [N]"
    )]);
}

/// Whether a store is there at all is known soon.
#[s3mq_testkit::test]
async fn a_preflight_whose_puts_are_refused_for_now_ends_with_its_own_deadline() {
    let full = "method = 'PUT'\naction = 'status'\nstatus = 507\ncode = 'StorageFull'";
    let finished = world::start(S3::default().rule(full))
        .await
        .run("check")
        .await;
    finished
        .exits(1)
        .check(elapsed() < Duration::from_secs(60), "it ended late");
    snapshot!([masked(
        finished.stderr.lines().last().unwrap(),
        r"\d+ attempts in [\d.]+",
        "[N] attempts in [N]"
    )]);
}

#[s3mq_testkit::test]
async fn check_refuses_a_store_that_checks_a_condition_and_writes_later() {
    let store = world::start(S3::default().rule(RACY)).await;
    snapshot!([store.run(CHECK).await.failure(1)]);
    assert_is_empty(&store).await;
}

#[test]
fn a_bench_refuses_a_store_that_checks_a_condition_and_writes_later() {
    let bench = s3mq("bench --rate 100 --duration 1s --quiet --data-dir data --faults faults.toml");
    fs::write(bench.path("faults.toml"), format!("[[rule]]\n{RACY}")).unwrap();
    let finished = bench.run();
    snapshot!([finished.failure(1)]);
    assert_eq!(keys_below(&finished.path("data")), [""; 0]);
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn conflicts_throttling_lost_answers_and_locks_are_no_reason_to_refuse_a_store() {
    for (store, rule) in [
        (S3::default(), "every = 2\naction = 'status'\nstatus = 409"),
        (S3::default(), "every = 2\naction = 'status'\nstatus = 429"),
        (S3::default(), "times = 12\naction = 'apply-then-reset'"),
        (
            S3::default(),
            "every = 2\naction = 'apply-then-status'\nstatus = 500",
        ),
        (
            S3::default().model("minio-lan"),
            "action = 'delay'\ndelay_ms = 1",
        ),
    ] {
        let store =
            world::start(store.rule(&format!("method = 'PUT'\nkey = '*/race-*'\n{rule}"))).await;
        store.run(CHECK).await.exits(0);
        assert_is_empty(&store).await;
    }
}

/// The objects are counted only if their listing is quick.
#[s3mq_testkit::test]
async fn objects_that_a_check_leaves_are_said() {
    let denied = "method = 'POST'\naction = 'status'\nstatus = 403\ncode = 'AccessDenied'";
    let store = world::start(S3::default().rule(denied)).await;
    let finished = store.run(CHECK).await;
    let left = keys(&store).await.len();
    finished.check(left > 0, left);
    finished.check(finished.stderr.contains(&format!("{left} objects")), left);
    snapshot!([finished.failure(1)]);
}

#[s3mq_testkit::test]
async fn objects_that_a_bench_leaves_are_counted() {
    // The first deletion is that of the preflight.
    let denied = "method = 'POST'\nnth = [2, 3, 4]\naction = 'status'\nstatus = 403";
    let store = world::start(S3::default().rule(denied)).await;
    let results = tempfile::tempdir().unwrap();
    let bench = format!(
        "bench --rate 100 --duration 1s --quiet --output-dir {}",
        results.path().display()
    );

    let finished = store.run(&bench).await;

    let left = keys(&store)
        .await
        .iter()
        .filter(|key| key.contains("/100/"))
        .count();
    finished.exits(1);
    finished.check(left > 1, left);
    finished.check(finished.stderr.contains(&format!(" {left} objects")), left);
}

#[test]
#[ignore = "slow"]
fn seeds_check_finds_that_one_condition_in_twenty_is_racy() {
    let seeds = Vec::from_iter(s3mq_testkit::seeds(0..4).take(200));
    let missed = seeds.iter().filter(|seed| {
        s3mq_testkit::run_seeded(**seed, async {
            let racy =
                "method = 'PUT'\naction = 'racy-condition'\ndelay_ms = 50\nprobability = 0.05";
            let store = world::start(S3::default().model("s3-standard").rule(racy)).await;
            let checked = store.run(CHECK).await;
            assert!(s3mq_testkit::elapsed().as_secs() < 30);
            assert_is_empty(&store).await;
            !checked.stderr.contains("is not atomic")
        })
    });
    assert!(missed.count() <= seeds.len() / 100);
}
