//! A consumer that pauses in the middle of a stream.

use s3mq_testkit::S3;

use crate::world;

#[s3mq_testkit::test]
async fn a_consumer_by_hand_pauses_and_receives_all() {
    let store = world::start(S3::default()).await;
    let consumer =
        store.spawn("consumer --lake-path queue --pause-seconds 1.5 --pause-after-seconds 0.5");
    store
        .run("producer --lake-path queue --rate 1000 --messages 3000 --autocommit-duration-ms 100")
        .await
        .exits(0);
    let consumer = consumer.finish().await;
    consumer.exits(0);
    let consumed = consumer.event("consumed");
    consumer.check(consumed["received"] == 3_000, &consumed["received"]);
    consumer.check(
        consumed["pause"]["seconds"].as_f64() >= Some(1.5),
        &consumed["pause"],
    );
}
