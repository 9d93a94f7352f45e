//! A caller whose timeout is shorter than any request to the store.

use std::time::Duration;

use futures::FutureExt;
use tokio::time::sleep;

use crate::common::TestStore;
use crate::support::*;

#[s3mq_testkit::test]
async fn redeliveries_and_dead_letters_go_on_although_every_wait_is_cancelled() {
    let store = &TestStore::embedded().await;
    let queue = new_queue(store, "impatient");
    send(&queue, 1, 1).await;
    let builder = queue
        .subscription("billing")
        .commit_interval(EXPECTED_INTERVAL)
        .max_redeliveries(1)
        .nack_delay(Duration::ZERO)
        .lease(Duration::from_secs(4));

    // After a crash, each delivery is saved before it is made.
    let mut crashes = builder.clone().open().await.unwrap();
    let _unacknowledged = crashes.receive_batch(10).await.unwrap();
    crashes.flush().await.unwrap();
    drop(crashes);

    let mut subscription = builder.open().await.unwrap();
    let mut refused = 0;
    let refusing = async {
        while subscription.metrics().buried < 10 {
            if let Some(received) = subscription.receive_batch(10).now_or_never() {
                let batch = received.unwrap();
                refused += batch.len();
                batch.nack();
            }
            sleep(Duration::from_millis(1)).await;
        }
    };
    in_time(refusing).await;

    assert_eq!(refused, 10);
    assert_eq!(subscription.metrics().buried, 10);
}
