//! What a subscription delivers again, what it reports as lost, and how its cursor moves.

use std::assert_matches;

use s3mq_queue::Position;
use s3mq_queue::admin::Loss;

use super::*;

on_every_store!(
    simulated:
    what_is_acknowledged_does_not_come_again,
    #[ignore = "slow"]
    every_second_message_of_many_comes_again,
    a_quiet_table_leaves_nothing_to_acknowledge,
    versions_that_are_gone_are_said_once,
    an_entry_that_has_lost_its_file_is_reported_once,
    what_is_refused_comes_again_before_new_messages,
    what_is_not_acknowledged_in_time_comes_again,
    a_subscription_can_be_moved_and_deleted,
    too_many_gaps_stop_new_messages,
);

async fn too_many_gaps_stop_new_messages(store: &TestStore) {
    let queue = new_queue(store, "gaps");
    send(&queue, 1, 1).await;
    // With a limit on redeliveries, single messages aren't buffered ahead.
    let builder = billing(&queue).lease(LONG).max_redeliveries(10);
    let mut subscription = open(&builder.max_ack_holes(1)).await;
    let mut gaps = Vec::new();
    for _ in 0..2 {
        gaps.push(next(&mut subscription, 1).await);
        next(&mut subscription, 1).await.ack();
    }
    assert_nothing_comes(&mut subscription, Duration::from_millis(100)).await;
    gaps[0].ack();
    assert_eq!(texts(&next(&mut subscription, 1).await), ["0.4"]);
}

async fn what_is_acknowledged_does_not_come_again(store: &TestStore) {
    let queue = new_queue(store, "subscription");
    send(&queue, 1, 3).await;
    let mut first = open(&billing(&queue)).await;
    let batch = next(&mut first, 4).await;
    assert_eq!(texts(&batch), ["0.0", "0.1", "0.2", "0.3"]);
    // Only the first acknowledgement counts.
    for _ in 0..2 {
        batch.ack();
        assert_eq!(first.metrics().acknowledged, 4);
    }
    let unacknowledged = next(&mut first, 100).await;
    assert_eq!(unacknowledged.len(), 6);
    first.close().await.unwrap();

    let mut second = open(&billing(&queue)).await;
    let again = next(&mut second, 100).await;
    assert_eq!(texts(&again), numbered_batch(0)[4..]);
    assert_eq!(again.redeliveries(), 1);
    let new = next(&mut second, 100).await;
    assert_eq!(texts(&new), numbered_batch(1));
    again.ack();
    new.ack();
    assert_eq!(second.metrics().acknowledged, 16);
    second.close().await.unwrap();

    let mut third = open(&billing(&queue)).await;
    assert_eq!(texts(&next(&mut third, 1).await), ["2.0"]);

    // Another subscription knows nothing of these acknowledgements.
    let mut other = open(&queue.subscription("audit")).await;
    assert_eq!(texts(&next(&mut other, 1).await), ["0.0"]);
}

/// The table has fifty data files of a thousand messages each.
async fn every_second_message_of_many_comes_again(store: &TestStore) {
    let queue = new_queue(store, "holes");
    let producer = open_producer(&queue, 1).await;
    let sent: Vec<_> = (0..50_000).map(|number| number.to_string()).collect();
    for batch in sent.chunks(1_000) {
        send_texts(&producer, batch).await;
    }
    producer.close().await.unwrap();

    // An exclusive consumer would be refused if the first one's last renewal were still on its way.
    let mut first = open(&billing(&queue).subscription_type(SubscriptionType::Failover)).await;
    let mut unacknowledged = Vec::new();
    for (number, text) in sent.iter().enumerate() {
        let message = in_time(first.receive()).await.unwrap();
        assert_eq!(message.data(), text.as_bytes());
        if number % 2 == 1 {
            message.ack();
        } else {
            unacknowledged.push(message);
        }
    }
    assert_eq!(first.metrics().acknowledged, 25_000);

    first.flush().await.unwrap();
    let before = stats(&queue).await;
    assert_eq!(before.backlog, 25_000, "{before:?}");
    assert_eq!(before.unacknowledged, 25_000, "{before:?}");
    assert_eq!(before.ack_holes, 25_000, "{before:?}");
    let cursor_bytes = store.get(&cursor(&queue)).await.len();
    assert!(cursor_bytes < 1_000_000, "{cursor_bytes} bytes");

    // After a crash, the next consumer allows fewer gaps, and closes them first.
    drop(first);
    let mut second = open(&lasting(&queue, SubscriptionType::Failover).max_ack_holes(10)).await;
    let mut again = Vec::new();
    while again.len() < 25_000 {
        let batch = next(&mut second, 100).await;
        assert_eq!(batch.redeliveries(), 1);
        again.extend(texts(&batch));
        batch.ack();
    }
    assert!(again.iter().eq(sent.iter().step_by(2)));

    second.close().await.unwrap();
    let after = stats(&queue).await;
    assert_eq!(after.backlog, 0, "{after:?}");
    assert_eq!(after.unacknowledged, 0, "{after:?}");
    assert_eq!(after.ack_holes, 0, "{after:?}");
}

#[s3mq_testkit::test]
async fn the_backlog_is_as_old_as_its_oldest_unacknowledged_message() {
    const MINUTE: Duration = Duration::from_secs(60);
    let store = &TestStore::embedded().await;
    for kind in [
        SubscriptionType::Exclusive,
        SubscriptionType::Shared,
        SubscriptionType::KeyShared,
    ] {
        let queue = new_queue(store, "late");
        let builder = billing(&queue).subscription_type(kind).lease(LONG);
        let mut monitor = queue.monitor("billing").unwrap();
        let mut oldest_minutes = async || {
            let stats = monitor.stats().await.unwrap();
            let seconds = stats.oldest_unacknowledged_seconds?;
            Some((seconds + 30) / 60)
        };
        send(&queue, 1, 1).await;
        let mut subscription = open(&builder).await;
        next(&mut subscription, 4).await.ack();
        subscription.close().await.unwrap();
        tokio::time::sleep(10 * MINUTE).await;
        assert_eq!(oldest_minutes().await, Some(10), "a part of a file");

        let mut subscription = open(&builder).await;
        next(&mut subscription, 6).await.ack();
        subscription.close().await.unwrap();
        assert_eq!(oldest_minutes().await, None);

        for version in 3..6 {
            put(store, &entry(&queue, version), r#"{"commitInfo":{}}"#).await;
        }
        tokio::time::sleep(20 * MINUTE).await;
        send(&queue, 1, 1).await;
        tokio::time::sleep(5 * MINUTE).await;
        send(&queue, 1, 1).await;
        assert_eq!(oldest_minutes().await, Some(5), "after empty versions");

        let mut subscription = open(&builder).await;
        next(&mut subscription, 10).await.ack();
        subscription.close().await.unwrap();
        assert_eq!(oldest_minutes().await, Some(0), "after the position moved");
    }
}

/// The table gets versions without messages, as when retention runs and nobody sends.
async fn a_quiet_table_leaves_nothing_to_acknowledge(store: &TestStore) {
    for kind in [SubscriptionType::Exclusive, SubscriptionType::Shared] {
        let queue = new_queue(store, "quiet");
        send(&queue, 1, 1).await;
        let mut subscription = open(&billing(&queue).subscription_type(kind).lease(LONG)).await;
        next(&mut subscription, 10).await.ack();
        assert_eq!(subscription.metrics().acknowledged, 10);

        for version in 3..6 {
            put(store, &entry(&queue, version), r#"{"commitInfo":{}}"#).await;
        }
        pass_version(&mut subscription, 5).await;
        subscription.close().await.unwrap();

        let stats = queue.statistics("billing").await.unwrap();
        assert_eq!(stats.backlog, 0, "{stats:?}");
        assert_eq!(stats.versions_behind, 0, "{stats:?}");
    }
}

async fn versions_that_are_gone_are_said_once(store: &TestStore) {
    let queue = new_queue(store, "gone");
    send_each(&queue, 6).await;
    let mut subscription = open(&billing(&queue)).await;
    next(&mut subscription, 10).await.ack();
    // The cursor leaves version 1 once the consumer has seen that it has no further file.
    let _of_version_2 = next(&mut subscription, 1).await;
    assert!(subscription.is_acknowledged_through(1).await.unwrap());
    subscription.close().await.unwrap();
    checkpoint(&queue, 4).await;
    clean(store, &queue, 0..4).await;

    let mut subscription = open(&billing(&queue)).await;
    let gone = in_time(subscription.receive_batch(10)).await.unwrap_err();
    assert_error(&gone, ErrorKind::Lost, "versions 2 to 3 expired");
    assert_matches!(gone.loss(), Some(Loss::Versions(2)));
    for number in 3..6 {
        let batch = next(&mut subscription, 10).await;
        assert_eq!(texts(&batch), numbered_batch(number));
        batch.ack();
    }
    subscription.close().await.unwrap();
    let mut subscription = open(&billing(&queue)).await;
    assert_nothing_comes(&mut subscription, Duration::from_millis(300)).await;

    // A new subscription can't begin at a version that is gone.
    let late = queue.subscription("late").start(StartAt::Version(1));
    let refused = late.open().await.unwrap_err();
    assert_error(&refused, ErrorKind::Broken, "the oldest that is left is 4;");
}

async fn an_entry_that_has_lost_its_file_is_reported_once(store: &TestStore) {
    use SubscriptionType::*;
    for kind in [Exclusive, Shared, KeyShared] {
        let queue = new_queue(store, "cut-entry");
        send_each(&queue, 3).await;
        let whole = utf8(&store.get(&entry(&queue, 2)).await);
        let (without_add, _add) = whole.rsplit_once('\n').unwrap();
        put(store, &entry(&queue, 2), without_add).await;

        // Nothing is acknowledged, so the second consumer reads the entry again.
        for expected in [1, 0] {
            let mut subscription = open(&billing(&queue).subscription_type(kind).lease(LONG)).await;
            let mut unacknowledged = Vec::new();
            let mut losses = 0;
            while unacknowledged.len() < 20 {
                match in_time(subscription.receive_batch(10)).await {
                    Ok(batch) => unacknowledged.extend(batch),
                    Err(error) => {
                        assert_error(&error, ErrorKind::Lost, "from number 10 on");
                        losses += 1;
                    }
                }
            }
            assert_eq!(losses, expected, "{kind}");
            subscription.close().await.unwrap();
        }
    }
}

async fn what_is_refused_comes_again_before_new_messages(store: &TestStore) {
    let queue = new_queue(store, "refused");
    send(&queue, 1, 2).await;
    let mut subscription = open(&billing(&queue)).await;
    next(&mut subscription, 1).await.nack();
    sleep(Duration::from_millis(40)).await;
    let again = next(&mut subscription, 1).await;
    assert_eq!(texts(&again), ["0.0"]);
    assert_eq!(again.redeliveries(), 1);
    again.ack();
    assert_eq!(texts(&next(&mut subscription, 1).await), ["0.1"]);
}

async fn what_is_not_acknowledged_in_time_comes_again(store: &TestStore) {
    let queue = new_queue(store, "in-time");
    send(&queue, 1, 1).await;
    let mut subscription = open(&billing(&queue).ack_timeout(Duration::from_millis(700))).await;

    let slow = next(&mut subscription, 2).await;
    next(&mut subscription, 8).await.ack();

    let again = next(&mut subscription, 100).await;
    assert_eq!(texts(&again), texts(&slow));
    assert_eq!(again.redeliveries(), 1);

    slow.ack();
    assert_nothing_comes(&mut subscription, Duration::from_millis(900)).await;
}

async fn a_subscription_can_be_moved_and_deleted(store: &TestStore) {
    let queue = new_queue(store, "moved");
    let error = queue.statistics("billing").await.unwrap_err();
    assert_error(&error, ErrorKind::NotFound, "no subscription `billing`");
    send(&queue, 1, 2).await;
    let mut subscription = open(&billing(&queue)).await;
    for _ in 0..2 {
        next(&mut subscription, 100).await.ack();
    }
    subscription.close().await.unwrap();
    assert_eq!(backlog(&queue).await, 0);

    let start = queue.seek("billing", StartAt::Earliest).await.unwrap();
    assert_eq!(start, Position::default());
    assert_eq!(backlog(&queue).await, 20);
    let mut subscription = open(&billing(&queue)).await;
    assert_eq!(texts(&next(&mut subscription, 1).await), ["0.0"]);
    subscription.close().await.unwrap();

    assert_eq!(queue.subscriptions().await.unwrap(), ["billing"]);
    queue.delete_subscription("billing").await.unwrap();
    assert!(queue.subscriptions().await.unwrap().is_empty());
}
