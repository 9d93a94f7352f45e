//! Which consumer may have a subscription, and how another consumer takes over.

use super::*;
use crate::faults::rule;

on_every_store!(
    simulated:
    a_second_consumer_is_refused_and_a_restart_is_not,
    what_handlers_keep_does_not_hold_the_lease,
    a_standby_takes_over_and_the_one_before_is_told,
    a_subscription_has_one_type,
);

async fn a_second_consumer_is_refused_and_a_restart_is_not(store: &TestStore) {
    let queue = new_queue(store, "exclusive");
    send(&queue, 1, 1).await;
    let builder = billing(&queue).lease(LONG);
    let first = open(&builder).await;
    let refused = builder.clone().open().await.unwrap_err();
    assert_error(&refused, ErrorKind::InUse, "`billing` is consumed by");
    drop(first);
    let mut restarted = open(&builder).await;
    assert_eq!(next(&mut restarted, 1).await.generation(), 2);
}

/// A task that reports metrics, for example, may keep the handle.
async fn what_handlers_keep_does_not_hold_the_lease(store: &TestStore) {
    let queue = new_queue(store, "kept-handle");
    send(&queue, 1, 1).await;
    let subscription = open(&billing(&queue)).await;
    let kept = subscription.control();
    drop(subscription);
    open(&billing(&queue)).await;
    assert!(kept.flush().await.is_err());
}

async fn a_standby_takes_over_and_the_one_before_is_told(store: &TestStore) {
    let queue = new_queue(store, "failover");
    send(&queue, 1, 2).await;
    let builder = billing(&queue)
        .subscription_type(SubscriptionType::Failover)
        .lease(LONG);
    let mut first = open(&builder).await;
    let in_hand = next(&mut first, 5).await;
    let standby = tokio::spawn(builder.open());
    take_lease_away(store, &queue).await;
    let mut second = standby.await.unwrap().unwrap();
    let again = next(&mut second, 5).await;
    let rest = next(&mut second, 100).await;
    assert_eq!(texts(&again), texts(&in_hand));
    assert!(again.generation() > in_hand.generation());

    in_hand.ack();
    let error = first.flush().await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::TakenOver, "{error}");
    again.ack();
    rest.ack();
    second.flush().await.unwrap();
    assert_eq!(backlog(&queue).await, 10);
}

async fn a_subscription_has_one_type(store: &TestStore) {
    let queue = new_queue(store, "type");
    open(&billing(&queue)).await.close().await.unwrap();
    let failover = billing(&queue).subscription_type(SubscriptionType::Failover);
    let refused = failover.open().await.unwrap_err();
    assert_error(&refused, ErrorKind::Invalid, "`billing` is exclusive");
    for name in ["", "a/b", "..", ".hidden", "ü"] {
        let refused = queue.subscription(name).open().await.unwrap_err();
        assert_error(&refused, ErrorKind::Invalid, "the subscription's name");
    }
}

/// On such a store, consumers would overwrite each other's cursors and lose acknowledgements.
#[s3mq_testkit::test]
async fn a_store_that_does_not_keep_to_conditions_is_refused() {
    for fault in [
        "action = 'ignore-condition'",
        "action = 'status'\nstatus = 412\nnth = [2, 3, 4, 5, 6, 7, 9, 10, 11, 12, 13, 14]",
    ] {
        let store = TestStore::injecting(&rule("PUT", "*_s3mq/subscriptions/*", fault)).await;
        for kind in [SubscriptionType::Exclusive, SubscriptionType::Shared] {
            let queue = new_queue(&store, "conditions");
            send(&queue, 1, 1).await;
            let builder = billing(&queue).subscription_type(kind);
            let refusal = builder.open().await.unwrap_err().to_string();
            assert!(refusal.contains("If-Match"), "{fault}: {refusal}");
        }
    }
}
