//! A bad message holds up no other message, and takes none with it to the dead letters.

use std::collections::BTreeMap;

use s3mq_queue::{CloseReason, Message};

use super::*;

/// A queue with the numbers from 0 as its messages and keys, in files of 100.
async fn numbers(store: &TestStore, files: u32) -> Queue {
    let queue = new_queue(store, "refusals");
    let producer = queue
        .producer()
        .commit_interval(DEADLINE)
        .open()
        .await
        .unwrap();
    for number in (0..100 * files).map(|number| number.to_string()) {
        producer.send_keyed(&number, &number).await.unwrap();
        if producer.pending_messages() == 100 {
            producer.flush().await.unwrap();
        }
    }
    producer.close().await.unwrap();
    queue
}

fn number(data: &[u8]) -> u32 {
    str::from_utf8(data).unwrap().parse().unwrap()
}

/// Prepares a consumer of `billing` that gets refused messages again almost at once.
fn retrying(queue: &Queue) -> SubscriptionBuilder {
    queue
        .subscription("billing")
        .lease(DEADLINE)
        .nack_delay(Duration::from_millis(1))
}

#[s3mq_testkit::test]
async fn refused_messages_do_not_hold_their_files() {
    let store = TestStore::embedded().await;
    for subscription_type in [SubscriptionType::Exclusive, SubscriptionType::KeyShared] {
        let queue = numbers(&store, 5).await;
        // Each file takes all of the limit.
        let builder = retrying(&queue)
            .subscription_type(subscription_type)
            .max_inflight_bytes(1);
        let mut subscription = builder
            .nack_delay(Duration::from_millis(50))
            .open()
            .await
            .unwrap();

        let mut good = 0;
        let mut refused = BTreeMap::new();
        let mut copies = 0;
        let handle = async {
            while good < 500 {
                let message = subscription.receive().await.unwrap();
                let number = number(message.data());
                let seen = (message.position(), message.commit_time());
                assert_eq!(message.key(), Some(&*number.to_string()));
                if let Some(earlier) = refused.remove(&number) {
                    assert_eq!(seen, earlier, "a copy is the same message");
                    copies += 1;
                }
                if number % 100 == 7 && good < 495 {
                    refused.insert(number, seen);
                    message.nack();
                } else {
                    good += 1;
                    message.ack();
                }
            }
        };
        timeout(DEADLINE, handle).await.unwrap();
        subscription.close().await.unwrap();

        assert!(copies > 0, "{subscription_type}: no copy was compared");
        assert!(refused.is_empty(), "{subscription_type}: {refused:?}");
        assert_eq!(
            queue.statistics("billing").await.unwrap().backlog,
            0,
            "{subscription_type}"
        );
    }
}

/// Whether everything is acknowledged or a dead letter.
async fn is_done(subscription: &QueueSubscription) -> bool {
    subscription.flush().await.unwrap();
    subscription.statistics().await.unwrap().backlog == 0
}

/// The numbers of all dead letters, in ascending order.
async fn dead_letters(queue: &Queue) -> Vec<u32> {
    let mut letters = retrying(&queue.dead_letters().unwrap())
        .open()
        .await
        .unwrap();
    let mut numbers = Vec::new();
    while !is_done(&letters).await {
        let batch = letters.receive_batch(1_000).await.unwrap();
        numbers.extend(batch.data().map(number));
        batch.ack();
    }
    numbers.sort_unstable();
    numbers
}

/// The bad messages: two in one file, and the first of the next file, which comes right after an
/// innocent message's last attempt.
const BAD: [u32; 3] = [20, 50, 100];
const PAUSE: Duration = Duration::from_millis(20);

#[s3mq_testkit::test]
async fn a_batch_that_fails_buries_only_its_bad_messages() {
    let store = TestStore::embedded().await;
    for (max_redeliveries, is_refused) in [(3, true), (1, false), (0, true)] {
        let queue = numbers(&store, 2).await;
        let mut subscription = retrying(&queue)
            .max_redeliveries(max_redeliveries)
            .open()
            .await
            .unwrap();

        loop {
            let received = timeout(PAUSE, subscription.receive_batch(1_000)).await;
            match received.map(Result::unwrap) {
                Ok(batch) if batch.data().all(|data| !BAD.contains(&number(data))) => batch.ack(),
                Ok(batch) if is_refused => batch.nack(),
                Ok(_dropped) => {}
                Err(_) if is_done(&subscription).await => break,
                Err(_) => {}
            }
        }

        assert_eq!(
            dead_letters(&queue).await,
            BAD,
            "{max_redeliveries} redeliveries"
        );
    }
}

/// Receives up to a hundred messages, as long as they come at once.
async fn gather(subscription: &mut QueueSubscription) -> Vec<Message> {
    let mut messages = Vec::new();
    while messages.len() < 100
        && let Some(message) = subscription.receive_timeout(PAUSE / 4).await.unwrap()
    {
        messages.push(message);
    }
    messages
}

#[s3mq_testkit::test]
async fn a_handler_that_gathers_messages_and_fails_buries_only_the_bad_ones() {
    let store = TestStore::embedded().await;
    for (max_redeliveries, ends_the_program) in [(1, true), (0, true), (1, false)] {
        let queue = numbers(&store, 2).await;
        let open = || retrying(&queue).max_redeliveries(max_redeliveries).open();
        let mut subscription = open().await.unwrap();

        loop {
            let messages = gather(&mut subscription).await;
            if messages.is_empty() && is_done(&subscription).await {
                break;
            }
            let are_all_good = messages
                .iter()
                .all(|message| !BAD.contains(&number(message.data())));
            if are_all_good {
                for message in &messages {
                    message.ack();
                }
            } else if ends_the_program {
                subscription.close_with(CloseReason::Failed).await.unwrap();
                subscription = open().await.unwrap();
            }
        }

        assert_eq!(
            dead_letters(&queue).await,
            BAD,
            "{max_redeliveries} redeliveries, ends the program: {ends_the_program}"
        );
    }
}

#[s3mq_testkit::test]
async fn only_a_failure_or_a_refusal_counts_as_an_attempt() {
    use CloseReason::*;
    let store = TestStore::embedded().await;
    // What becomes of the kept, the dropped and the refused message, and of one that wasn't
    // received.
    for (reason, expected) in [
        (Finished, [0, 1, 1, 0]),
        (Interrupted, [0, 0, 1, 0]),
        (Failed, [1, 1, 1, 0]),
    ] {
        let queue = numbers(&store, 1).await;
        let open = || {
            retrying(&queue)
                .max_redeliveries(5)
                .nack_delay(DEADLINE)
                .open()
        };

        let mut first = open().await.unwrap();
        let _kept = first.receive().await.unwrap();
        drop(first.receive().await.unwrap());
        first.receive().await.unwrap().nack();
        first.close_with(reason).await.unwrap();

        let mut second = open().await.unwrap();
        for redeliveries in expected {
            let message = second.receive().await.unwrap();
            assert_eq!(
                message.redeliveries(),
                redeliveries,
                "{reason:?}: {message:?}"
            );
            message.ack();
        }
    }
}

#[s3mq_testkit::test]
async fn single_rows_of_a_batch_are_refused() {
    let store = TestStore::embedded().await;
    for subscription_type in [SubscriptionType::Exclusive, SubscriptionType::KeyShared] {
        let queue = numbers(&store, 1).await;
        let builder = retrying(&queue)
            .subscription_type(subscription_type)
            .max_redeliveries(0);
        let mut subscription = builder.nack_delay(DEADLINE).open().await.unwrap();
        let mut batch = subscription.receive_batch(100).await.unwrap();

        let beyond_the_batch = batch.nack_rows([5, 100]).unwrap_err();
        assert_eq!(beyond_the_batch.kind(), ErrorKind::Invalid);

        batch.nack_rows([61, 0, 7, 8, 7]).unwrap();
        let rest = batch.split_off(60).unwrap();
        rest.nack_rows([39]).unwrap();
        batch.ack();
        for message in rest {
            message.ack();
        }

        // The refused messages are buried although their delay isn't over.
        subscription.close().await.unwrap();
        assert_eq!(queue.statistics("billing").await.unwrap().backlog, 0);
        assert_eq!(
            dead_letters(&queue).await,
            [0, 7, 8, 61, 99],
            "{subscription_type}"
        );
    }
}
