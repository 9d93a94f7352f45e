//! How refusals and crashes use up the attempts of a message.

use std::collections::{BTreeMap, BTreeSet};

use futures::FutureExt;

use super::*;

on_every_store!(
    simulated:
    what_is_refused_too_often_goes_to_the_dead_letters,
    a_message_that_crashes_its_handler_is_found,
    a_last_attempt_has_nothing_beside_it,
    dead_letters_are_added_before_a_consumer_closes,
    a_crash_counts_for_no_more_than_it_may_have_had,
);

/// The texts of all dead letters of the queue.
async fn dead_letters(queue: &Queue) -> Vec<String> {
    let mut consumer = open_consumer(&queue.dead_letters().unwrap()).await;
    remaining_texts(&mut consumer).await
}

async fn what_is_refused_too_often_goes_to_the_dead_letters(store: &TestStore) {
    let queue = new_queue(store, "refused-often");
    send(&queue, 1, 1).await;
    let mut subscription = open(&billing(&queue).max_redeliveries(2)).await;

    let mut delivered: BTreeMap<String, u32> = BTreeMap::new();
    // Dead letters are added within `receive`, which doesn't return for them.
    let control = subscription.control();
    loop {
        let message = tokio::select! {
            biased;
            message = in_time(subscription.receive()) => message.unwrap(),
            () = until(|| control.metrics().buried >= 2), if delivered.len() == 10 => break,
        };
        let text = utf8(message.data());
        if text == "0.3" || text == "0.4" {
            message.nack();
        } else {
            message.ack();
        }
        *delivered.entry(text).or_default() += 1;
    }

    assert_eq!(delivered["0.3"], 3);
    assert_eq!(delivered["0.4"], 3);
    assert_eq!(delivered["0.5"], 1);
    assert_eq!(dead_letters(&queue).await, ["0.3", "0.4"]);
    subscription.close().await.unwrap();
    assert_eq!(backlog(&queue).await, 0);
}

async fn a_message_that_crashes_its_handler_is_found(store: &TestStore) {
    let queue = new_queue(store, "poison");
    send(&queue, 1, 3).await;
    let builder = billing(&queue).max_redeliveries(3);
    let mut subscription = open(&builder).await;

    let mut crashes = 0;
    let mut handled = BTreeSet::new();
    loop {
        let control = subscription.control();
        let batch = tokio::select! {
            biased;
            batch = next(&mut subscription, 7) => batch,
            () = until(|| control.metrics().buried > 0), if handled.len() == 29 => break,
        };
        let texts = texts(&batch);
        let is_poisoned = texts.iter().any(|text| text == "1.5");
        handled.extend(texts.into_iter().take_while(|text| text != "1.5"));

        if is_poisoned {
            crashes += 1;
            assert!(crashes <= 4, "delivered for the fifth time");
            drop(subscription);
            subscription = open(&builder).await;
        } else {
            batch.ack();
        }
    }

    assert_eq!(dead_letters(&queue).await, ["1.5"]);
}

/// A message that may have crashed its handler twice waits for its last attempt until no handler
/// has anything else.
async fn a_last_attempt_has_nothing_beside_it(store: &TestStore) {
    let queue = new_queue(store, "last-attempt");
    send(&queue, 1, 1).await;
    let builder = billing(&queue).max_redeliveries(2);
    let mut crashes = open(&builder).await;
    let _unacknowledged = next(&mut crashes, 9).await;
    next(&mut crashes, 1).await.nack();
    let second_attempt = next(&mut crashes, 1).await;
    assert_eq!(second_attempt.redeliveries(), 1);
    crashes.flush().await.unwrap();
    drop(crashes);

    let mut subscription = open(&builder.lease(LONG)).await;
    let others = next(&mut subscription, 9).await;
    assert_eq!(others.len(), 9);
    assert_nothing_comes(&mut subscription, Duration::from_millis(300)).await;
    others.ack();
    assert_eq!(texts(&next(&mut subscription, 1).await), ["0.9"]);
}

/// Otherwise the next consumer could not tell whether the dead letters were added.
async fn dead_letters_are_added_before_a_consumer_closes(store: &TestStore) {
    let queue = new_queue(store, "closing");
    send(&queue, 1, 1).await;
    let builder = billing(&queue)
        .max_redeliveries(1)
        .nack_delay(Duration::ZERO)
        .lease(LONG);
    let mut subscription = open(&builder).await;
    let together = next(&mut subscription, 10).await;
    assert_eq!(together.len(), 10);
    together.nack_rows([0]).unwrap();
    together.ack();
    let last_attempt = next(&mut subscription, 10).await;
    last_attempt.nack();
    // The call is cancelled while the dead letter is being added.
    assert!(subscription.receive_batch(10).now_or_never().is_none());
    subscription.close().await.unwrap();
    assert_eq!(backlog(&queue).await, 0);
}

/// One refusal is one delivery, also after a crash of a consumer that had other messages.
async fn a_crash_counts_for_no_more_than_it_may_have_had(store: &TestStore) {
    let queue = new_queue(store, "crash-and-refusal");
    send(&queue, 1, 1).await;
    let builder = billing(&queue).max_redeliveries(1);
    let mut crashes = open(&builder).await;
    let _unacknowledged = next(&mut crashes, 2).await;
    crashes.flush().await.unwrap();
    drop(crashes);

    let mut subscription = open(&builder).await;
    let mut handled = 0;
    let mut has_refused = false;
    while handled < 10 {
        let message = in_time(subscription.receive()).await.unwrap();
        if message.data() == b"0.7" && !has_refused {
            has_refused = true;
            message.nack();
        } else {
            handled += 1;
            message.ack();
        }
    }
    assert!(has_refused);
    assert_eq!(subscription.metrics().buried, 0);
}
