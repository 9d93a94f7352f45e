//! Mistakes that s3mq recognizes by the times that it measures.

use s3mq_testkit::S3;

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
    let late = store.run("consumer --lake-path used --quiet").await;
    snapshot!([masked(
        &late.exits(0).stderr,
        r"up to [\d.]+ s",
        "up to [N] s"
    )]);
}
