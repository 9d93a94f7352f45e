//! How well a role knows the store's clock.

use s3mq_testkit::S3;

use crate::world;

#[s3mq_testkit::test]
async fn each_role_tells_how_far_its_clock_is_from_the_stores() {
    let store = world::start(S3::default()).await;

    let producer = store
        .run("producer --lake-path offsets --rate 100 --messages 300 --autocommit-duration-ms 50")
        .await;

    producer.exits(0);
    let clock = producer.event("produced")["store_clock"].clone();
    let offset_us = clock["offset_us"].as_i64().unwrap();
    let uncertainty_us = clock["uncertainty_us"].as_i64().unwrap();
    // The same clock: the true offset is 0, give or take how promptly the server makes its header.
    producer.check(
        offset_us.abs() <= uncertainty_us + 20_000,
        format_args!("{clock}"),
    );
    producer.check(uncertainty_us <= 500_000, format_args!("{clock}"));
}
