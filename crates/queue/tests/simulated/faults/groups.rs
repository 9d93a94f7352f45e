//! Joining a group by itself never makes a failure worse for a producer.

use std::time::Duration;

use futures::future::join_all;
use s3mq_queue::QueueProducer;
use tokio::time::{Instant, sleep};

use super::Faulty;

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
        let rule = format!("[[rule]]\nmethod = 'LIST'\nafter = 2\n{fault}");
        let faulty = Faulty::new(&rule, Duration::from_secs(20)).await;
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
