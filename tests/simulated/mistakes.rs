//! Mistakes that s3mq recognizes by the times that it measures.

use s3mq_testkit::S3;

use crate::support::common::TestStore;
use crate::support::snapshots::masked;
use crate::world;

#[s3mq_testkit::test]
async fn a_consumer_says_that_it_measures_an_earlier_run() {
    let store = world::start(S3::default()).await;
    let mut first = store.spawn("consumer --lake-path used --quiet");
    first.wait_for_event("ready", |_| true).await;
    store
        .run("producer --lake-path used --rate 100 --duration 3s")
        .await
        .exits(0);
    assert_eq!(first.finish().await.exits(0).stderr, "");
    let late = store
        .run("consumer --lake-path used --quiet --start earliest")
        .await;
    snapshot!([masked(
        &late.exits(0).stderr,
        r"up to [\d.]+ s",
        "up to [N] s"
    )]);
}

/// Runs a producer of `messages` on the table `used`, to its end.
async fn trial(store: &TestStore, messages: u64) {
    let producer = format!("producer --lake-path used --rate 100 --messages {messages}");
    store.run(&producer).await.exits(0);
}

#[s3mq_testkit::test]
async fn a_second_trial_measures_only_its_own_messages() {
    // The versions of a preload belong to a stream that never ends.
    for preload in [None, Some("preload --lake-path used --versions 3")] {
        let store = world::start(S3::default()).await;
        let mut preloaded = 0;
        if let Some(preload) = preload {
            store.run(preload).await.exits(0);
            preloaded = 3;
        }
        trial(&store, 200).await;

        let mut consumer = store.spawn("consumer --lake-path used --quiet");
        consumer.wait_for_event("ready", |_| true).await;
        trial(&store, 300).await;

        let finished = consumer.finish().await;
        assert_eq!(
            finished.exits(0).event("consumed")["received"],
            300 + preloaded
        );
        let note = "skipping 200 messages of a producer that had ended";
        finished.check(finished.stderr.contains(note), note);
    }
}

#[s3mq_testkit::test]
async fn some_options_make_a_consumer_measure_earlier_trials() {
    let store = world::start(S3::default()).await;
    trial(&store, 200).await;

    for option in [
        "--start earliest",
        "--subscription s",
        "--expected-messages 200",
    ] {
        let finished = store
            .run(&format!("consumer --lake-path used {option}"))
            .await;

        assert_eq!(finished.exits(0).event("consumed")["received"], 200);
    }
}
