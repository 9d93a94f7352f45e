//! Subscriptions, on the embedded server and on MinIO.
//!
//! Dropping a batch refuses its messages. So a test that leaves messages unacknowledged keeps their
//! batch in a variable. Dropping a subscription is like a crash.

mod acknowledgements;
mod backlog;
mod batches;
mod dead_letters;
mod key_order;
mod members;
mod ownership;
mod refusals;

use std::time::Duration;

use object_store::path::Path;
use s3mq_queue::command::{
    Delivery, Dispatch, Inbox, Messages, OpenSubscription, SubscriptionOptions, SubscriptionStats,
};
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

/// The delays of [`billing`] with a long lease, for the calls of the `s3mq` command.
fn settings(subscription_type: SubscriptionType) -> SubscriptionOptions {
    SubscriptionOptions {
        subscription_type,
        consumer: consumer_settings(),
        lease: LONG,
        ack_interval: ACK_INTERVAL,
        nack_delay: NACK_DELAY,
        ..SubscriptionOptions::default()
    }
}

/// Opens `billing` as the `s3mq` command does. It delivers nothing before it dispatches.
async fn open_with(queue: &Queue, settings: &SubscriptionOptions) -> OpenSubscription {
    let name = "billing".parse().unwrap();
    queue
        .subscription_with(name, settings.clone())
        .await
        .unwrap()
}

/// A consumer as the `s3mq` command runs it, with one handler. Unlike a `QueueSubscription`, it
/// sees the ends of streams, and its limit on gaps can be set.
struct Worker {
    dispatch: Dispatch,
    inbox: Inbox,
}

impl Worker {
    async fn open(queue: &Queue, settings: &SubscriptionOptions, inbox_size: usize) -> Self {
        let (dispatch, mut inboxes) = open_with(queue, settings).await.dispatch(1, inbox_size);
        Self {
            dispatch,
            inbox: inboxes.remove(0),
        }
    }

    /// Receives at most `max` messages, and passes over the ends of streams.
    async fn next(&mut self, max: usize) -> Messages {
        loop {
            match in_time(self.inbox.receive(max)).await.unwrap() {
                Delivery::Messages(messages) => return messages,
                Delivery::End(_) => {}
                lost => panic!("{lost:?}"),
            }
        }
    }

    /// Whether a stream has ended, and the members have acknowledged everything.
    async fn is_done(&self) -> bool {
        self.inbox.ended_streams() > 0 && self.dispatch.has_drained().await.unwrap()
    }

    /// Acknowledges whatever comes until [`Self::is_done`]. Returns how many messages came.
    async fn drain(&mut self) -> usize {
        let mut count = 0;
        while !self.is_done().await {
            if let Ok(messages) = timeout(Duration::from_millis(100), self.next(500)).await {
                count += messages.len();
                self.inbox.ack(&messages);
            }
        }
        count
    }

    /// Stops dispatching, so that the subscription can be closed.
    async fn stop(self) -> OpenSubscription {
        self.dispatch.end().await.unwrap()
    }
}
