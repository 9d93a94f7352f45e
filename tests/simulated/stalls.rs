//! A store that stops answering for a while: nothing is lost or doubled, and nothing hangs. If the
//! store or the messages never come, the roles end within their timeouts.

use std::time::Duration;

use s3mq_testkit::{S3, elapsed};
use tokio::time::timeout;

use crate::support::excerpts::lines_with;
use crate::support::snapshots::masked;
use crate::support::stalls::{IMPATIENT, LIMIT, nothing_is_missing};
use crate::world;

/// Masks the request that a text names, since several requests wait at once.
fn without_requests(text: &str) -> String {
    masked(
        text,
        r"(GET|HEAD|PUT|LIST) .*(s3://s3mq/queue)[^;\n]*",
        "[REQUEST] in $2",
    )
}

#[s3mq_testkit::test]
async fn a_store_that_stalls_while_the_table_is_opened_is_waited_for() {
    let store = world::start(S3::default().rule("until = 6.5\naction = 'stall'")).await;
    let both = format!("--lake-path queue --autocommit-duration-ms 100 --no-preflight {IMPATIENT}");

    let [consumer, producer] = ["consumer", "producer --rate 100 --messages 100"]
        .map(|role| store.spawn(&format!("{role} {both}")));
    let consumer = consumer.finish().await;
    let producer = producer.finish().await;

    snapshot!([&consumer, &producer].map(|role| masked(
        &role.exits(0).errors(),
        r"\d\.\d s",
        "[N] s"
    )));
    nothing_is_missing(&consumer, &consumer.event("consumed"), 100);
}

#[s3mq_testkit::test]
async fn a_store_that_never_answers_again_ends_the_roles_when_told() {
    let store = world::start(S3::default().rule("after = 3\naction = 'stall'")).await;
    let both = format!("--lake-path queue --stall-timeout-seconds 3 --quiet {IMPATIENT}");
    let start = |role: &str| store.spawn(&format!("{role} {both}"));
    let mut consumer = start("consumer");
    let producer = start("producer --rate 100 --seconds-to-stream 50");
    consumer.wait_for_progress().await;
    let roles = [producer.finish().await, consumer.finish().await];
    assert!(elapsed() < LIMIT);
    snapshot!(roles.map(|role| {
        role.exits(1).check(
            role.event("failed")["exit_code"] == 1,
            "the event says otherwise",
        );
        // Warnings may come before the error.
        without_requests(role.stderr.lines().last().unwrap())
    }));
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn a_checkpoint_that_meets_a_stall_harms_nobody() {
    // Checkpoints stall first, so that one is running when everything does.
    let store = S3::default()
        .rule("method = 'PUT'\nkey = '*.checkpoint*'\nafter = 1.8\nuntil = 2\naction = 'stall'");
    let store = world::start(store.rule("after = 2\nuntil = 7.5\naction = 'stall'")).await;
    let both = format!("--lake-path queue --autocommit-duration-ms 20 {IMPATIENT}");
    let mut consumer = store.spawn(&format!("consumer {both}"));
    consumer.wait_for_event("ready", |_| true).await;
    let producer =
        format!("producer --rate 500 --seconds-to-stream 50 --checkpoint-interval 2 {both}");
    let mut producer = store.spawn(&producer);

    producer
        .wait_for_event("mark", |mark| mark["outcome"] == "made")
        .await;
    assert!(
        elapsed() < Duration::from_secs(2),
        "no checkpoint was made before the stall"
    );
    // Wait for the messages that became due during the stall.
    producer
        .wait_for_event("progress", |event| event["messages"].as_u64() > Some(3_000))
        .await;
    producer.terminate();
    let producer = producer.finish().await;
    let consumer = consumer.finish().await;

    // In a simulated world, a background task writes to the oldest process's standard error.
    let warnings = lines_with(
        &format!("{}{}", producer.stderr, consumer.stderr),
        "has not answered",
    );
    snapshot!(
        warnings
            .lines()
            .map(|line| masked(line, " s: .*; ", " s: [REQUEST]; "))
    );

    let requests = producer.event("produced")["checkpoint_requests"].take();
    let has_met = requests
        .as_array()
        .unwrap()
        .iter()
        .any(|requests| requests["failed"] != 0);
    producer.check(has_met, "no checkpoint met the stall");

    let committed = producer.exits(130).event("produced")["committed"]
        .as_u64()
        .unwrap();
    nothing_is_missing(consumer.exits(0), &consumer.event("consumed"), committed);
}

#[s3mq_testkit::test]
async fn a_dead_endpoint_is_told_of_and_ends_in_time_without_a_preflight_too() {
    let store = world::start(S3::default().rule("action = 'stall'")).await;
    let mut errors = Vec::new();
    for command in [
        "producer --lake-path queue --rate 1 --messages 1",
        "consumer --lake-path queue",
    ] {
        let command = format!("{command} --no-preflight --quiet --stall-timeout-seconds 7");
        errors.push(
            timeout(LIMIT, store.run(&command))
                .await
                .unwrap()
                .exits(1)
                .errors(),
        );
    }
    snapshot!(errors);
}

/// A preflight has deadlines of its own, and keeps to shorter ones.
#[s3mq_testkit::test]
async fn a_preflight_takes_no_longer_than_a_request_may() {
    let store = world::start(S3::default().rule("action = 'stall'")).await;
    let mut errors = Vec::new();
    for (deadlines, limit) in [
        (IMPATIENT, Duration::from_secs(10)),
        ("--stall-timeout-seconds 600", LIMIT),
    ] {
        errors.push(
            timeout(limit, store.run(&format!("check {deadlines}")))
                .await
                .unwrap()
                .failure(1),
        );
    }
    snapshot!(errors);
}

#[s3mq_testkit::test]
async fn the_first_message_is_waited_for_as_long_as_told() {
    let store = world::start(S3::default()).await;
    let consumer = store
        .run("consumer --lake-path empty --wait-timeout-seconds 1")
        .await;
    snapshot!([consumer.failure(1)]);
    consumer.check(
        consumer.event("consumed")["ended"] == "wait_timeout",
        "it ended for another reason",
    );
}

#[s3mq_testkit::test]
async fn a_version_that_is_not_there_yet_is_said() {
    let store = world::start(S3::default()).await;
    store
        .run("producer --lake-path short --rate max --messages 5")
        .await
        .exits(0);
    let consumer = store
        .run("consumer --lake-path short --start 50 --wait-timeout-seconds 1 --quiet")
        .await;
    snapshot!([consumer.exits(1).errors()]);
}
