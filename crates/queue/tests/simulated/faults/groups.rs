//! Joining a group by itself never makes a failure worse for a producer.

use std::time::Duration;

use futures::future::join_all;
use s3mq_queue::QueueProducer;
use tokio::time::{Instant, sleep};

use super::{Faulty, rule};

const INTERVAL: Duration = Duration::from_millis(500);

/// What happened to a producer that sent in every interval.
#[derive(Debug, Default)]
struct Steady {
    was_member: bool,
    longest_wait: Duration,
}

async fn send_steadily(producer: QueueProducer) -> Steady {
    let mut waits = Vec::new();
    let mut steady = Steady::default();
    for _ in 0..300 {
        let sent = Instant::now();
        let confirmation = producer.send("paid").await.unwrap();
        waits.push(tokio::spawn(async move {
            confirmation.await.unwrap();
            sent.elapsed()
        }));
        steady.was_member |= producer.metrics().group_commit;
        sleep(INTERVAL / 5).await;
    }
    producer.flush().await.unwrap();
    for wait in waits {
        steady.longest_wait = steady.longest_wait.max(wait.await.unwrap());
    }
    steady
}

#[s3mq_testkit::test]
async fn members_commit_alone_while_listings_fail_or_are_slow() {
    for fault in [
        "action = 'status'\nstatus = 503",
        "action = 'status'\nstatus = 403",
        "action = 'delay'\ndelay_ms = 14000",
    ] {
        let listings = format!("[[rule]]\nmethod = 'LIST'\nafter = 2\n{fault}");
        let faulty = Faulty::new(&listings, Duration::from_secs(20)).await;
        let mut producers = Vec::new();
        for _ in 0..4 {
            let builder = faulty.queue.producer().commit_interval(INTERVAL);
            producers.push(builder.checkpoint_interval(0).open().await.unwrap());
        }

        let sent = join_all(producers.into_iter().map(send_steadily)).await;

        faulty.assert_all_fired();
        assert!(sent.iter().any(|one| one.was_member), "{fault}");
        for one in sent {
            assert!(one.longest_wait < 4 * INTERVAL, "{fault}: {one:?}");
        }
    }
}

#[s3mq_testkit::test]
async fn an_error_is_in_doubt_only_if_its_message_was_offered_for_a_commit() {
    for (refused_key, is_in_group, is_in_doubt) in [
        ("*.parquet", false, false),
        ("*.parquet", true, true),
        ("*01.json", false, true),
    ] {
        let refusal = rule(
            "PUT",
            refused_key,
            "action = 'apply-then-status'\nstatus = 403",
        );
        let blindness = rule("GET", "*01.json", "action = 'status'\nstatus = 403");
        let faulty = Faulty::new(&(refusal + &blindness), Duration::from_secs(5)).await;
        let builder = faulty.queue.producer().group_commit(is_in_group);
        let producer = builder.open().await.unwrap();

        let error = producer.send("paid").await.unwrap().await.unwrap_err();

        assert_eq!(error.is_in_doubt(), is_in_doubt, "{error}");
        let closed = producer.close().await.unwrap_err();
        assert_eq!(closed.is_in_doubt(), is_in_doubt, "{error}");
        let refused = producer.send("shipped").await.unwrap_err();
        assert!(!refused.is_in_doubt(), "{error}");
    }
}
