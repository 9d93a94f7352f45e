//! When a leader and its workers end a rate, or give up.

use std::collections::HashMap;
use std::time::Duration;

use futures::future::join_all;
use s3mq_testkit::S3;
use tempfile::{TempDir, tempdir};
use tokio::time::{sleep, timeout};

use crate::support::common::TestStore;
use crate::support::contents::has_data;
use crate::support::fleet::{LOSS, RUN};
use crate::world::{self, Running};

fn worker(store: &TestStore, name: &str) -> Running {
    store.spawn(&format!("worker --run {RUN} --name {name}"))
}

fn leader(store: &TestStore, results: &TempDir, options: &str) -> Running {
    store.spawn(&format!(
        "bench {options} --run {RUN} --workers 2 --output-dir {}",
        results.path().display()
    ))
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn a_fleet_ends_a_rate_once_it_is_decided() {
    let store = world::start(S3::default()).await;
    let results = tempdir().unwrap();
    let workers = ["a", "b"].map(|name| worker(&store, name));
    let options = "--rate 200 --duration auto --commit-interval 1s --producers 2 --assert p50<1ms";

    leader(&store, &results, options).finish().await.exits(4);

    let mut summary = csv::Reader::from_path(results.path().join("summary.csv")).unwrap();
    let row: HashMap<String, String> = summary.deserialize().next().unwrap().unwrap();
    assert!(
        row["planned"].parse::<u64>().unwrap() < 600 * 200,
        "{row:?}"
    );
    assert_eq!(row["planned"], row["received"], "{row:?}");
    for worker in workers {
        worker.finish().await.exits(0);
    }
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn all_hosts_give_up_on_a_store_that_stops_answering() {
    let store = world::start(S3::default().rule("after = 50\naction = 'stall'")).await;
    let results = tempdir().unwrap();
    let impatient = "--stall-timeout-seconds 8";
    let sweep =
        "--prefix tables --range-start 100 --range-end 200 --range-step 100 --seconds-to-stream 25";
    let leader = leader(&store, &results, &format!("{sweep} {impatient}"));
    let [a, b] = ["a", "b"].map(|name| worker(&store, &format!("{name} {impatient}")));

    sleep(Duration::from_millis(49_900)).await;
    assert!(
        has_data(&store, "tables/200/").await,
        "the second rate isn't sending"
    );
    let hosts = timeout(LOSS, join_all([leader, a, b].map(Running::finish)))
        .await
        .unwrap();

    snapshot!(
        hosts
            .iter()
            .map(|host| host.exits(1).stderr.lines().last().unwrap())
    );
}

#[s3mq_testkit::test]
async fn a_fleet_that_fails_in_its_first_rate_offers_no_report() {
    let store = world::start(S3::default()).await;
    let results = tempdir().unwrap();
    let [stopped, _other] = ["a", "b"].map(|name| worker(&store, name));
    let leader = leader(&store, &results, "--rate 10 --duration 60s");
    sleep(Duration::from_secs(15)).await;

    stopped.terminate();
    let leader = leader.finish().await;

    let offers_report = leader.stdout.contains("s3mq report");
    leader.exits(1).check(!offers_report, "it offers a report");
    let error = format!("{RUN}/_s3mq/results has no results");
    for command in [format!("report {RUN}"), format!("compare {RUN} {RUN}")] {
        store.run(&command).await.exits(2).complains(&[&error]);
    }
}

#[s3mq_testkit::test]
async fn nobody_waits_beyond_the_join_timeout() {
    let store = world::start(S3::default()).await;
    let results = tempdir().unwrap();

    let worker = worker(&store, "a --join-timeout-seconds 1").finish().await;
    let leader = leader(&store, &results, "--rate 1 --join-timeout-seconds 1")
        .finish()
        .await;

    snapshot!([worker, leader].map(|host| host.exits(1).errors()));
}
