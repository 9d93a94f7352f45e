//! A caller whose timeout is shorter than any request to the store.

use std::time::Duration;

use futures::FutureExt;
use s3mq_queue::{Delivery, Subscription, SubscriptionOptions};
use tokio::time::{sleep, timeout};

use crate::common::TestStore;
use crate::common::streams::*;

#[s3mq_testkit::test]
async fn redeliveries_and_dead_letters_go_on_although_every_wait_is_cancelled() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "impatient");
    send(&lake, 1, 1).await;
    let options = SubscriptionOptions {
        consumer: options(),
        max_redeliveries: Some(1),
        nack_delay: Duration::ZERO,
        lease: Duration::from_secs(4),
        ..Default::default()
    };
    let open = || Subscription::open(&lake, "billing".parse().unwrap(), options.clone());
    // After a crash, each delivery is saved before it is made.
    let mut crashes = open().await.unwrap();
    crashes.receive(10).await.unwrap();
    crashes.flush().await.unwrap();
    drop(crashes);

    let (mut subscription, mut refused) = (open().await.unwrap(), 0);
    let refusing = async {
        while subscription.activity().dead_lettered < 10 {
            if let Some(Delivery::Messages(messages)) =
                subscription.receive(10).now_or_never().map(Result::unwrap)
            {
                refused += messages.len();
                subscription.nack(messages);
            }
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(DEADLINE, refusing).await.unwrap();
    assert_eq!((refused, subscription.activity().dead_lettered), (10, 10));
}
