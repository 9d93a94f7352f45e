//! The longest chain of requests in a job that sends or receives one message
//! (`docs/decisions/0019`).

use std::ops::RangeInclusive;
use std::time::Duration;

use futures::TryStreamExt;
use s3mq_queue::SubscriptionType::{Exclusive, Shared};
use s3mq_queue::storage::Purpose;
use s3mq_queue::{ErrorKind, Queue, SubscriptionType};
use s3mq_server::Server;
use s3mq_testkit::{S3, elapsed, set_round_trip};

use crate::front_door::queue;
use crate::support::{assert_error, fill, queue_at};

const ROUND_TRIP: Duration = Duration::from_millis(30);

/// How many requests of `job` follow each other.
async fn round_trips(job: impl Future<Output = ()>) -> u32 {
    set_round_trip(ROUND_TRIP);
    let began = elapsed();
    job.await;
    (elapsed() - began).div_duration_f64(ROUND_TRIP).round() as u32
}

async fn send(server: &Server) {
    let producer = queue(server).await.producer().open().await.unwrap();
    producer.send("hello").await.unwrap();
    producer.close().await.unwrap();
}

async fn receive(server: &Server) {
    let mut consumer = queue(server).await.consumer().open().await.unwrap();
    consumer.receive().await.unwrap();
}

async fn acknowledge(server: &Server, kind: SubscriptionType) {
    let builder = queue(server).await.subscription(&kind.to_string());
    let mut subscription = builder.subscription_type(kind).open().await.unwrap();
    subscription.receive().await.unwrap().ack();
    subscription.close().await.unwrap();
}

#[s3mq_testkit::test]
async fn a_short_job_waits_only_for_requests_that_depend_on_each_other() {
    let server = S3::default().start().await;
    send(&server).await;
    acknowledge(&server, Exclusive).await;
    acknowledge(&server, Shared).await;

    let chains = [
        ("send", round_trips(send(&server)).await),
        ("receive", round_trips(receive(&server)).await),
        (
            "exclusive",
            round_trips(acknowledge(&server, Exclusive)).await,
        ),
        ("shared", round_trips(acknowledge(&server, Shared)).await),
    ];
    assert_eq!(
        chains,
        [
            ("send", 8),
            ("receive", 6),
            ("exclusive", 12),
            ("shared", 22)
        ]
    );
}

#[s3mq_testkit::test]
async fn a_small_checkpoint_takes_a_producer_one_round_trip() {
    let server = S3::default().start().await;
    fill(&queue(&server).await, 100, 100).await;
    send(&server).await;
    assert_eq!(round_trips(send(&server)).await, 8);
}

#[s3mq_testkit::test]
async fn a_job_skips_the_entries_of_earlier_jobs() {
    let server = S3::default().start().await;
    for _ in 0..20 {
        send(&server).await;
    }
    let queue = queue(&server).await;
    let _producer = queue.producer().open().await.unwrap();
    // The first entry is read twice, and the last once.
    assert_eq!(queue.requests().attempts(Purpose::CommitGetHit), 3);
}

async fn keys(queue: &Queue) -> Vec<String> {
    let objects = queue.store().objects().list(None);
    let keys = objects.map_ok(|object| object.location.to_string());
    keys.try_collect().await.unwrap()
}

#[s3mq_testkit::test]
async fn a_preflight_that_fails_after_the_table_was_read_leaves_nothing_behind() {
    let slow = "method = 'PUT'\nkey = '*preflight*'\naction = 'delay'\ndelay_ms = 500";
    let denied = "method = 'GET'\nkey = '*/object-0'\naction = 'status'\nstatus = 403";
    for has_table in [false, true] {
        let server = S3::default().rule(slow).rule(denied).start().await;
        let queue = queue(&server).await;
        if has_table {
            fill(&queue_at(queue.store(), "orders"), 3, 0).await;
        }
        let before = keys(&queue).await;

        let of_producer = queue.producer().open().await.unwrap_err();
        let of_subscription = queue.subscription("s").open().await.unwrap_err();
        for error in [of_producer, of_subscription] {
            assert_error(&error, ErrorKind::Other, "403");
        }
        assert_eq!(keys(&queue).await, before);
    }
}

/// A rule that answers 409 to these PUTs of the keys that match.
fn conflicts(key: &str, puts: RangeInclusive<u32>) -> String {
    let nth: Vec<_> = puts.collect();
    format!("method = 'PUT'\nkey = '{key}'\nnth = {nth:?}\naction = 'status'\nstatus = 409")
}

#[s3mq_testkit::test]
async fn the_losers_of_a_race_are_not_sent_again() {
    // Three PUTs race to create the object, and the fourth wins the race to replace it.
    let losers = conflicts("*/race-first-0", 5..=6);
    let contended = S3::default().rule(&losers).start().await;
    let usual = S3::default().start().await;

    let with_conflicts = round_trips(send(&contended)).await;
    let without = round_trips(send(&usual)).await;

    assert_eq!(contended.fault_counts()[0].fired, 2);
    assert_eq!(with_conflicts, without);
}

#[s3mq_testkit::test]
async fn a_subscription_does_not_take_a_conflict_for_the_refusal_of_a_stale_etag() {
    // The first two PUTs take and renew the lease.
    let stale = conflicts("*/members/*", 3..=500);
    let server = S3::default().rule(&stale).start().await;
    send(&server).await;

    let queue = queue(&server).await;
    let builder = queue.subscription("s").subscription_type(Shared);
    let opened = builder.open().await;

    assert!(opened.unwrap_err().to_string().contains("409"));
    let keys = keys(&queue).await;
    assert!(!keys.concat().contains("cursor.json"), "{keys:?}");
}
