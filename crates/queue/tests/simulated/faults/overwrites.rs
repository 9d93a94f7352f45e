//! A store that ignores the condition of a PUT, as MinIO does while it lacks read quorum.

use std::time::Duration;

use s3mq_queue::{ErrorKind, QueueProducer, StartAt, SubscriptionType};
use tokio::time::{Instant, sleep, sleep_until};

use super::discovery::{faulty_minio, like_minio};
use crate::common::TestStore;
use crate::support::*;

async fn commit(producer: &QueueProducer, text: &str) {
    producer.send(text).await.unwrap();
    producer.flush().await.unwrap();
}

#[s3mq_testkit::test]
async fn a_busy_producer_waits_while_minio_cannot_read_the_log() {
    let began = Instant::now();
    let entries = "[[rule]]\nafter = 5\nuntil = 15\nkey = '*/_delta_log/*.json'";
    let store = faulty_minio(&format!(
        "{entries}\nmethod = 'GET'\naction = 'status'\nstatus = 503\n\
         {entries}\nmethod = 'PUT'\naction = 'ignore-condition'\n"
    ))
    .await;
    let queue = new_queue(&store, "quorum");
    let busy = open_producer(&queue, 1).await;
    let other = open_producer(&queue, 2).await;

    sleep_until(began + Duration::from_millis(4_700)).await;
    commit(&busy, "a").await;
    commit(&other, "b").await;
    sleep_until(began + Duration::from_millis(5_050)).await;
    commit(&busy, "c").await;

    let mut consumer = open_consumer(&queue).await;
    assert_eq!(remaining_texts(&mut consumer).await, ["a", "b", "c"]);
}

#[s3mq_testkit::test]
async fn an_overwritten_first_commit_is_reported_to_those_who_would_have_got_it() {
    let rule = "[[rule]]\nmethod = 'PUT'\nkey = '*/*02.json'\naction = 'ignore-condition'";
    let store = TestStore::injecting(rule).await;
    let queue = new_queue(&store, "overwritten");
    let overwriter = open_producer(&queue, 1).await;
    commit(&overwriter, "a").await;
    let victim = open_producer(&queue, 2).await;
    // Meanwhile the producers learn that this store isn't MinIO.
    sleep(Duration::from_millis(100)).await;
    commit(&victim, "lost").await;
    commit(&overwriter, "b").await;
    commit(&victim, "c").await;

    for start in [StartAt::Earliest, StartAt::Version(2)] {
        let mut consumer = open_consumer_at(&queue, start).await;
        while next_texts(&mut consumer).await != ["c"] {}
        let error = next_batch(&mut consumer).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Lost, "{start:?}: {error}");
    }
    let mut late = open_consumer_at(&queue, StartAt::Version(3)).await;
    assert_eq!(remaining_texts(&mut late).await, ["c"]);
}

#[s3mq_testkit::test]
async fn a_subscription_reports_a_commit_that_was_overwritten_before_its_restart() {
    let store = TestStore::of(like_minio()).await;
    for kind in [SubscriptionType::Exclusive, SubscriptionType::Shared] {
        let queue = new_queue(&store, "restart");
        let victim = open_producer(&queue, 1).await;
        commit(&victim, "lost").await;
        commit(&open_producer(&queue, 2).await, "a").await;
        put(&store, &entry(&queue, 1), r#"{"commitInfo":{}}"#).await;
        let builder = |name| queue.subscription(name).subscription_type(kind);
        let mut owed = builder("owed").open().await.unwrap();
        owed.receive().await.unwrap().ack();
        owed.close().await.unwrap();
        let late = builder("late").start(StartAt::Latest).open().await.unwrap();
        late.close().await.unwrap();

        commit(&victim, "b").await;

        for (name, has_lost) in [("owed", true), ("late", false)] {
            let mut resumed = builder(name).open().await.unwrap();
            let mut is_reported = false;
            for _ in 0..2 {
                match resumed.receive_timeout(Duration::from_secs(5)).await {
                    Ok(Some(message)) => message.ack(),
                    Ok(None) => {}
                    Err(error) => is_reported = error.kind() == ErrorKind::Lost,
                }
            }
            assert_eq!(is_reported, has_lost, "{kind} {name}");
        }
    }
}
