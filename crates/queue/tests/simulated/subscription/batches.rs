//! Whole deliveries, as the consumer role of a bench receives them.

use std::assert_matches;
use std::time::Duration;

use s3mq_queue::command::{Delivery, Messages, OpenSubscription, Start, SubscriptionOptions};
use s3mq_queue::{Error, ErrorKind, Queue};
use tokio::time::timeout;

use crate::common::TestStore;
use crate::common::streams::{clean, lake, options, send, send_each};
use crate::support::{checkpoint, in_time, utf8};

on_every_store!(
    simulated:
    what_is_acknowledged_does_not_come_again,
    too_many_gaps_stop_new_messages,
);

/// Options with a short lease and short delays.
fn quick() -> SubscriptionOptions {
    SubscriptionOptions {
        consumer: options(),
        lease: Duration::from_millis(900),
        ack_interval: Duration::from_millis(20),
        nack_delay: Duration::from_millis(30),
        ..SubscriptionOptions::default()
    }
}

async fn open(lake: &Queue, options: SubscriptionOptions) -> Result<OpenSubscription, Error> {
    lake.subscription_with("billing".parse().unwrap(), options)
        .await
}

/// Receives at most `max` messages, and passes over the ends of streams.
async fn next(subscription: &mut OpenSubscription, max: usize) -> Messages {
    loop {
        match in_time(subscription.receive(max)).await.unwrap() {
            Delivery::Messages(messages) => return messages,
            Delivery::End(_) => {}
            lost => panic!("{lost:?}"),
        }
    }
}

fn texts(messages: &Messages) -> Vec<String> {
    messages.iter().map(utf8).collect()
}

async fn what_is_acknowledged_does_not_come_again(store: &TestStore) {
    let lake = lake(store, "subscription");
    send(&lake, 1, 3).await;

    let mut first = open(&lake, quick()).await.unwrap();
    let messages = next(&mut first, 4).await;
    assert_eq!(texts(&messages), ["0.0", "0.1", "0.2", "0.3"]);
    assert_eq!(first.ack(&messages), 4);
    assert_eq!(first.ack(&messages), 0);
    // These messages are delivered, and never acknowledged.
    assert_eq!(next(&mut first, 100).await.len(), 6);
    first.close().await.unwrap();

    let mut second = open(&lake, quick()).await.unwrap();
    let left_over = next(&mut second, 100).await;
    assert_eq!(texts(&left_over)[0].as_str(), "0.4");
    assert_eq!(left_over.len(), 6);
    assert_eq!(left_over.redeliveries, 1);

    let messages = next(&mut second, 100).await;
    assert_eq!(texts(&messages)[0].as_str(), "1.0");
    assert_eq!(messages.len(), 10);
    assert_eq!(second.ack(&left_over) + second.ack(&messages), 16);
    second.close().await.unwrap();

    let mut third = open(&lake, quick()).await.unwrap();
    assert_eq!(texts(&next(&mut third, 1).await), ["2.0"]);

    // Another subscription knows nothing of these acknowledgements.
    let other = "audit".parse().unwrap();
    let mut other = lake.subscription_with(other, quick()).await.unwrap();
    assert_eq!(texts(&next(&mut other, 1).await), ["0.0"]);
}

async fn too_many_gaps_stop_new_messages(store: &TestStore) {
    let lake = lake(store, "gaps");
    send(&lake, 1, 1).await;
    let mut subscription = open(
        &lake,
        SubscriptionOptions {
            max_ack_holes: 1,
            ..quick()
        },
    )
    .await
    .unwrap();
    let mut left = Vec::new();
    for _ in 0..2 {
        left.push(next(&mut subscription, 1).await);
        let message = next(&mut subscription, 1).await;
        subscription.ack(&message);
    }
    let more = timeout(Duration::from_millis(100), subscription.receive(1)).await;
    assert!(more.is_err(), "{more:?}");
    subscription.ack(&left[0]);
    assert_eq!(texts(&next(&mut subscription, 1).await), ["0.4"]);
}

#[s3mq_testkit::test]
async fn versions_that_are_gone_are_a_delivery_and_are_counted() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "gone");
    send_each(&lake, 6).await;
    let mut from_version_2 = quick();
    from_version_2.consumer.start = Start::Version(2);
    let subscription = open(&lake, from_version_2.clone()).await.unwrap();
    subscription.close().await.unwrap();
    checkpoint(&lake, 4).await;
    clean(store, &lake, 0..4).await;

    let mut subscription = open(&lake, quick()).await.unwrap();
    let gone = in_time(subscription.receive(10)).await.unwrap();
    assert_matches!(&gone, Delivery::Removed(versions) if *versions == (2..=3));
    assert_eq!(texts(&next(&mut subscription, 1).await), ["3.0"]);
    assert_eq!(subscription.activity().removed_versions, 2);

    let refused = lake
        .subscription_with("late".parse().unwrap(), from_version_2)
        .await;
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::Broken);
}

/// No end of a stream comes during the wait either.
#[s3mq_testkit::test]
async fn what_is_not_acknowledged_in_time_comes_again() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "in-time");
    send(&lake, 1, 1).await;
    let options = SubscriptionOptions {
        ack_timeout: Some(Duration::from_millis(700)),
        ..quick()
    };
    let mut subscription = open(&lake, options).await.unwrap();

    let slow = next(&mut subscription, 2).await;
    let quick = next(&mut subscription, 8).await;
    subscription.ack(&quick);

    let again = next(&mut subscription, 100).await;
    assert_eq!(texts(&again), texts(&slow));
    assert_eq!(again.redeliveries, 1);

    subscription.ack(&slow);
    let more = timeout(Duration::from_millis(900), subscription.receive(1)).await;
    assert!(more.is_err(), "{more:?}");
}

/// No end of a stream comes during the wait either.
#[s3mq_testkit::test]
async fn a_last_attempt_has_nothing_beside_it() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "last-attempt");
    send(&lake, 1, 1).await;
    let options = || SubscriptionOptions {
        max_redeliveries: Some(2),
        ..quick()
    };

    let mut crashes = open(&lake, options()).await.unwrap();
    next(&mut crashes, 9).await;
    let last = next(&mut crashes, 1).await;
    crashes.nack(last);
    assert_eq!(next(&mut crashes, 1).await.redeliveries, 1);
    // The consumer saves its state in this time.
    tokio::time::sleep(quick().lease / 3).await;
    drop(crashes);

    let with_lease = SubscriptionOptions {
        lease: Duration::from_secs(4),
        ..options()
    };
    let mut subscription = open(&lake, with_lease).await.unwrap();
    let others = next(&mut subscription, 9).await;
    assert_eq!(others.len(), 9);
    let more = timeout(Duration::from_millis(300), subscription.receive(1)).await;
    assert!(more.is_err(), "{more:?}");

    subscription.ack(&others);
    assert_eq!(texts(&next(&mut subscription, 1).await), ["0.9"]);
}
