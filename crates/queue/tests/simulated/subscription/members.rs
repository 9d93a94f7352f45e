//! Consumers that share the messages of a subscription.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use parking_lot::Mutex;
use s3mq_queue::SubscriptionType::{KeyShared, Shared};
use s3mq_queue::admin::Loss;
use tokio::task::JoinHandle;

use super::*;

on_every_store!(
    simulated:
    handlers_of_keys_acknowledge_one_by_one,
    messages_that_are_taken_back_follow_the_refused_one,
    refused_messages_of_keys_leave_no_gap_behind,
    #[ignore = "slow"]
    members_share_the_messages_while_they_come_and_go,
    every_member_says_what_it_lost,
    a_member_that_takes_over_keeps_the_count_of_ended_streams,
    a_member_in_reserve_ends_with_the_others,
    a_subscription_from_before_its_table_goes_on_when_a_member_joins,
    a_member_that_crashes_leaves_its_messages_to_others,
);

const KEYS: u64 = 40;

/// Sends a data file every 50 ms, with ten messages for each key. A message is `KEY NUMBER`, where
/// the numbers of each key count from 0.
async fn send_keyed(queue: &Queue, files: u64) {
    let producer = producer_builder(queue, 0).keys(true).open().await.unwrap();
    for file in 0..files {
        let mut keyed_texts = Vec::new();
        for number in file * 10..(file + 1) * 10 {
            for key in 0..KEYS {
                keyed_texts.push((key.to_string(), format!("{key} {number}")));
            }
        }
        let messages: Vec<_> = keyed_texts
            .iter()
            .map(|(key, text)| (Some(key.as_str()), text.as_bytes()))
            .collect();
        producer.send_all(messages).await.unwrap();
        sleep(Duration::from_millis(50)).await;
    }
    producer.close().await.unwrap();
}

async fn latest_version(queue: &Queue) -> u64 {
    let consumer = open_consumer_at(queue, StartAt::Latest).await;
    consumer.latest_version().unwrap()
}

/// The numbers of each key's messages, in the order in which they were handled. Clones share them.
#[derive(Clone, Default)]
struct Handled(Arc<Mutex<BTreeMap<String, Vec<u64>>>>);

impl Handled {
    /// Records messages of [`send_keyed`].
    fn record(&self, batch: &MessageBatch) {
        let mut by_key = self.0.lock();
        for text in texts(batch) {
            let (key, number) = text.split_once(' ').unwrap();
            let numbers = by_key.entry(key.to_owned()).or_default();
            numbers.push(number.parse().unwrap());
        }
    }

    fn count(&self) -> usize {
        self.0.lock().values().map(Vec::len).sum()
    }

    fn sort(&self) {
        for numbers in self.0.lock().values_mut() {
            numbers.sort_unstable();
        }
    }

    /// Asserts that every key has the numbers below `count`, each once and in order.
    #[track_caller]
    fn assert_in_order(&self, count: u64) {
        let by_key = self.0.lock();
        assert_eq!(by_key.len() as u64, KEYS);
        let expected: Vec<_> = (0..count).collect();
        for (key, numbers) in by_key.iter() {
            assert_eq!(*numbers, expected, "key {key}");
        }
    }
}

/// A consumer in a task of its own. It runs until it must leave, or until the stream has ended and
/// nothing is left.
struct Member {
    must_leave: Arc<AtomicBool>,
    /// The task returns how many messages it has handled.
    task: JoinHandle<usize>,
}

impl Member {
    fn spawn(builder: SubscriptionBuilder, handled: &Handled) -> Self {
        let must_leave = Arc::new(AtomicBool::new(false));
        let work = Self::run(builder, handled.clone(), must_leave.clone());
        Self {
            must_leave,
            task: tokio::spawn(work),
        }
    }

    async fn run(
        builder: SubscriptionBuilder,
        handled: Handled,
        must_leave: Arc<AtomicBool>,
    ) -> usize {
        let mut subscription = open(&builder).await;
        let mut count = 0;
        while !must_leave.load(SeqCst) {
            let receiving = next(&mut subscription, 50);
            if let Ok(batch) = timeout(Duration::from_millis(100), receiving).await {
                handled.record(&batch);
                count += batch.len();
                batch.ack();
            } else if is_done(&subscription).await {
                break;
            }
        }
        subscription.close().await.unwrap();
        count
    }
}

/// Handlers acknowledge one by one, with a refusal now and then: nothing is left in the end.
async fn handlers_of_keys_acknowledge_one_by_one(store: &TestStore) {
    let queue = new_queue(store, "keys-one-by-one");
    send_keyed(&queue, 2).await;
    let mut subscription = open(&billing(&queue).subscription_type(KeyShared).lease(LONG)).await;

    let mut handled = 0;
    let mut refused = 0;
    while handled < 800 {
        let message = in_time(subscription.receive()).await.unwrap();
        if message.redeliveries() == 0 && (handled + refused) % 50 == 7 {
            refused += 1;
            message.nack();
        } else {
            handled += 1;
            message.ack();
        }
    }
    pass_version(&mut subscription, latest_version(&queue).await).await;

    assert_eq!(subscription.metrics().acknowledged, 800);
    assert_eq!(subscription.metrics().redelivered, refused);
    subscription.close().await.unwrap();
    let stats = stats(&queue).await;
    assert_eq!(stats.backlog, 0, "{stats:?}");
    assert_eq!(stats.ack_holes, 0, "{stats:?}");
}

async fn messages_that_are_taken_back_follow_the_refused_one(store: &TestStore) {
    let queue = new_queue(store, "taken-back");
    send_keyed(&queue, 1).await;
    let builder = lasting(&queue, KeyShared).nack_delay(Duration::ZERO);
    let mut subscription = open(&builder).await;
    let handled = Handled::default();
    let mut of_key_0 = Vec::new();
    while of_key_0.len() < 3 {
        let batch = next(&mut subscription, 1).await;
        if texts(&batch)[0].starts_with("0 ") {
            of_key_0.push(batch);
        } else {
            handled.record(&batch);
            batch.ack();
        }
    }

    of_key_0.remove(0).nack();
    for batch in of_key_0 {
        batch.into_receipt().take_back();
    }

    while handled.count() < 400 {
        let batch = next(&mut subscription, 1).await;
        handled.record(&batch);
        batch.ack();
    }
    handled.assert_in_order(10);
    assert_eq!(subscription.metrics().redelivered, 1);
    // Counters never fall, so the two deliveries that were taken back still count.
    assert_eq!(subscription.metrics().delivered, 403);
}

/// What one consumer refused comes to the next, which then has everything.
async fn refused_messages_of_keys_leave_no_gap_behind(store: &TestStore) {
    let queue = new_queue(store, "keys-refused");
    send_keyed(&queue, 2).await;
    let builder = billing(&queue)
        .subscription_type(KeyShared)
        .nack_delay(DEADLINE);

    let mut refuses = open(&builder).await;
    let mut bad = Vec::new();
    for number in 0..800 {
        let message = in_time(refuses.receive()).await.unwrap();
        if number % 7 == 3 {
            bad.push(message);
        } else {
            message.ack();
        }
    }
    // An earlier refusal would have held back the rest of its key.
    let mut left = bad.len();
    for message in bad {
        message.nack();
    }
    refuses.close().await.unwrap();

    let mut subscription = open(&builder).await;
    while left > 0 {
        let batch = next(&mut subscription, 10).await;
        left -= batch.len();
        batch.ack();
    }
    pass_version(&mut subscription, latest_version(&queue).await).await;
    subscription.close().await.unwrap();

    let stats = stats(&queue).await;
    assert_eq!(stats.backlog, 0, "{stats:?}");
    assert_eq!(stats.ack_holes, 0, "{stats:?}");
}

async fn members_share_the_messages_while_they_come_and_go(store: &TestStore) {
    for kind in [Shared, KeyShared] {
        let queue = new_queue(store, "members");
        let handled = Handled::default();
        let leaving = Member::spawn(lasting(&queue, kind), &handled);
        let staying = Member::spawn(lasting(&queue, kind), &handled);
        let sending = tokio::spawn({
            let queue = queue.clone();
            async move { send_keyed(&queue, 160).await }
        });
        sleep(Duration::from_secs(3)).await;
        let late = Member::spawn(lasting(&queue, kind), &handled);
        sleep(Duration::from_secs(2)).await;
        leaving.must_leave.store(true, SeqCst);

        for member in [leaving, staying, late] {
            let count = in_time(member.task).await.unwrap();
            assert!(count > 1000, "{kind}: a member got {count} messages");
        }
        sending.await.unwrap();
        assert_eq!(backlog(&queue).await, 0, "{kind}");
        // A shared subscription delivers each message once too, but in any order.
        if kind == Shared {
            handled.sort();
        }
        handled.assert_in_order(1600);
    }
}

/// Each member has some of the keys of a data file that is gone.
async fn every_member_says_what_it_lost(store: &TestStore) {
    let queue = new_queue(store, "lost-keys");
    send_keyed(&queue, 1).await;
    for file in data_files(store, &queue).await {
        store.delete(&file).await;
    }
    let mut first = open(&billing(&queue).subscription_type(KeyShared).lease(LONG)).await;
    let mut second = open(&lasting(&queue, KeyShared)).await;
    until(|| !second.control().is_standby()).await;

    // Neither member can know how many of the lost messages were its own.
    for member in [&mut first, &mut second] {
        let error = in_time(member.receive()).await.unwrap_err();
        assert_matches!(error.loss(), Some(Loss::File { messages: None }));
    }
}

async fn a_member_that_takes_over_keeps_the_count_of_ended_streams(store: &TestStore) {
    let queue = new_queue(store, "ended-streams");
    send_keyed(&queue, 1).await;
    let mut first = open(&lasting(&queue, KeyShared)).await;
    let mut unanswered = Vec::new();
    while first.control().ended_streams() == 0 {
        unanswered.push(in_time(first.receive_stamped(1_000)).await.unwrap());
    }
    first.close().await.unwrap();
    // The new member may crash before it writes the object again.
    let _second = open(&lasting(&queue, KeyShared)).await;
    let cursor = store.get_json(&cursor(&queue)).await;
    let ended = &cursor["state"]["ended"];
    assert_eq!(ended["streams"], 1, "{ended}");
}

/// The member in reserve has nothing to do, and is told that the end has come.
async fn a_member_in_reserve_ends_with_the_others(store: &TestStore) {
    let queue = new_queue(store, "reserve");
    let builder = lasting(&queue, KeyShared);
    let mut first = open(&builder).await;
    send_keyed(&queue, 1).await;
    drain(&mut first).await;
    let mut reserve = open(&builder).await;
    first.finish().await.unwrap();
    assert_eq!(in_time(drain(&mut reserve)).await, 0);
    reserve.finish().await.unwrap();

    // A member that comes later waits for the next streams.
    let late = open(&builder).await;
    assert_eq!(late.control().ended_streams(), 0);
}

/// Until the coordinator renews its lease, only the member's object names the table.
async fn a_subscription_from_before_its_table_goes_on_when_a_member_joins(store: &TestStore) {
    let queue = new_queue(store, "older-than-its-table");
    let builder = lasting(&queue, KeyShared).lease(Duration::from_secs(3_600));
    let mut first = open(&builder).await;
    // The table must look younger than the subscription, and the store's times are whole seconds.
    sleep(Duration::from_secs(2)).await;
    send_keyed(&queue, 1).await;
    drain(&mut first).await;
    let _second = open(&builder).await;
    assert!(is_done(&first).await, "the acknowledgements are gone");
}

async fn a_member_that_crashes_leaves_its_messages_to_others(store: &TestStore) {
    let queue = new_queue(store, "crashed-member");
    send_keyed(&queue, 5).await;
    let builder = lasting(&queue, KeyShared).lease(Duration::from_secs(2));
    let mut crashes = open(&builder).await;
    let in_hand = next(&mut crashes, 50).await;
    let handled = Handled::default();
    let other = Member::spawn(builder, &handled);
    drop(crashes);
    assert_eq!(in_time(other.task).await.unwrap(), 2000, "{in_hand:?}");
    handled.assert_in_order(50);
}
