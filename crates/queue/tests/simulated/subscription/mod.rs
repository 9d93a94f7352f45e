//! Subscriptions, on the embedded server and on MinIO.
//!
//! Dropping a batch refuses its messages. So a test that leaves messages unacknowledged keeps their
//! batch in a variable. Dropping a subscription is like a crash.

mod acknowledgements;
mod backlog;
mod dead_letters;
mod key_order;
mod members;
mod ownership;
mod refusals;

use std::time::Duration;

use object_store::path::Path;
use s3mq_queue::admin::SubscriptionStats;
use s3mq_queue::{
    ErrorKind, MessageBatch, Queue, QueueSubscription, StartAt, SubscriptionBuilder,
    SubscriptionType,
};
use tokio::time::{sleep, timeout};

use crate::common::TestStore;
use crate::support::*;

/// The duration of a lease that ends within a test.
const SHORT: Duration = Duration::from_millis(900);
/// The duration of a lease that is renewed in time on MinIO too.
const LONG: Duration = Duration::from_secs(4);

const ACK_INTERVAL: Duration = Duration::from_millis(20);
const NACK_DELAY: Duration = Duration::from_millis(30);

/// Prepares a consumer of the subscription `billing`, with a short lease and short delays.
fn billing(queue: &Queue) -> SubscriptionBuilder {
    queue
        .subscription("billing")
        .commit_interval(EXPECTED_INTERVAL)
        .lease(SHORT)
        .ack_interval(ACK_INTERVAL)
        .nack_delay(NACK_DELAY)
}

async fn open(builder: &SubscriptionBuilder) -> QueueSubscription {
    builder.clone().open().await.unwrap()
}

/// Receives at most `max` messages.
async fn next(subscription: &mut QueueSubscription, max: usize) -> MessageBatch {
    in_time(subscription.receive_batch(max)).await.unwrap()
}

/// Asserts that neither a message nor an error comes for this long.
async fn assert_nothing_comes(subscription: &mut QueueSubscription, time: Duration) {
    let message = subscription.receive_timeout(time).await.unwrap();
    assert!(message.is_none(), "{message:?}");
}

/// Keeps receiving until the cursor has passed `version`, since the cursor passes versions without
/// messages only during that call. No message may come.
async fn pass_version(subscription: &mut QueueSubscription, version: u64) {
    in_time(async {
        while !subscription.is_acknowledged_through(version).await.unwrap() {
            assert_nothing_comes(subscription, Duration::from_millis(50)).await;
        }
    })
    .await;
}

async fn backlog(queue: &Queue) -> u64 {
    queue.statistics("billing").await.unwrap().backlog
}

/// The saved state of `billing`. Unlike `Queue::statistics`, it counts the gaps between
/// acknowledged messages.
async fn stats(queue: &Queue) -> SubscriptionStats {
    queue.monitor("billing").unwrap().stats().await.unwrap()
}

/// The key of the object with the lease and the cursor of `billing`.
fn cursor(queue: &Queue) -> Path {
    key_in(queue, "_s3mq/subscriptions/billing/cursor.json")
}

/// Takes the lease away, as if its consumer had been frozen for longer than the lease lasts.
pub(crate) async fn take_lease_away(store: &TestStore, queue: &Queue) {
    let key = cursor(queue);
    let mut lease = store.get_json(&key).await;
    lease["generation"] = (lease["generation"].as_u64().unwrap() + 1).into();
    lease["id"] = uuid::Uuid::new_v4().to_string().into();
    lease["holder"] = serde_json::Value::Null;
    put(store, &key, &lease.to_string()).await;
}

/// Like [`billing`], with a long lease.
fn lasting(queue: &Queue, subscription_type: SubscriptionType) -> SubscriptionBuilder {
    billing(queue)
        .subscription_type(subscription_type)
        .lease(LONG)
}

/// Whether a stream has ended, and the members have acknowledged everything.
async fn is_done(subscription: &QueueSubscription) -> bool {
    let control = subscription.control();
    control.ended_streams() > 0 && control.has_drained().await.unwrap()
}

/// Acknowledges whatever comes until [`is_done`]. Returns how many messages came.
async fn drain(subscription: &mut QueueSubscription) -> usize {
    let mut count = 0;
    while !is_done(subscription).await {
        if let Ok(batch) = timeout(Duration::from_millis(100), next(subscription, 500)).await {
            count += batch.len();
            batch.ack();
        }
    }
    count
}
