//! `s3mq checkpoint` on a store that is slow, or doesn't answer.

use std::time::Duration;

use s3mq_testkit::{S3, elapsed};
use tokio::time::sleep;

use crate::world;

/// Short timeouts for each attempt, and for all retries of a request.
const IMPATIENT: &str = "--request-timeout-seconds 1 --retry-timeout-seconds 2";

/// The command must end in time, however long a single request may take.
#[s3mq_testkit::test]
async fn a_checkpoint_on_a_dead_endpoint_ends_when_told() {
    let store = world::start(S3::default().rule("action = 'stall'")).await;
    let mut texts = Vec::new();
    for deadlines in ["", IMPATIENT] {
        let command = format!(
            "checkpoint --lake-path queue --at-version 3 --stall-timeout-seconds 6 {deadlines}"
        );
        let start = elapsed();
        let finished = store.run(&command).await;
        let took = elapsed() - start;
        finished
            .exits(1)
            .check(took.as_secs() == 6, format_args!("it took {took:?}"));
        finished.check(
            finished.stderr.lines().count() == 2,
            "expected a warning and an error",
        );
        texts.extend([
            finished.errors(),
            finished.event("failed")["error"].to_string(),
        ]);
    }
    snapshot!(texts);
}

#[s3mq_testkit::test]
async fn a_checkpoint_survives_a_stall_that_is_longer_than_a_request_is_retried() {
    let store = world::start(S3::default().rule("action = 'stall'\nafter = 10\nuntil = 17")).await;
    store
        .run("producer --lake-path short --rate max --messages 5")
        .await
        .exits(0);
    sleep(Duration::from_secs(10) - elapsed()).await;
    let checkpoint = store
        .run(&format!(
            "checkpoint --lake-path short --at-version 1 {IMPATIENT}"
        ))
        .await;
    snapshot!([checkpoint.exits(0).errors()]);
}

#[s3mq_testkit::test]
async fn an_interrupted_checkpoint_does_not_wait_for_the_store() {
    let store = world::start(S3::default().rule("action = 'stall'")).await;
    let checkpoint = store.spawn("checkpoint --lake-path queue --at-version 3");
    sleep(Duration::from_secs(1)).await;
    checkpoint.terminate();
    snapshot!([checkpoint.finish().await.failure(130)]);
    assert_eq!(elapsed().as_secs(), 1);
}

#[s3mq_testkit::test]
async fn a_new_producers_checkpoint_fetches_the_earlier_entries_in_parallel() {
    let store = world::start(S3::default().model("s3-standard")).await;
    store
        .run("preload --lake-path jobs --versions 260 --checkpoint-interval 0 --quiet")
        .await
        .exits(0);

    let mut producer =
        store.spawn("producer --lake-path jobs --rate 1 --duration 30s --checkpoint-interval 200");
    let mark = producer.wait_for_event("mark", |_| true).await;

    assert_eq!(mark["outcome"], "made", "{mark}");
    // One after the other, the GETs take 8 s.
    assert!(mark["seconds"].as_f64().unwrap() < 4.0, "{mark}");
}
