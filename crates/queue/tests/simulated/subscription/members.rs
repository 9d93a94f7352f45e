//! Handlers and consumers that share the messages of a subscription.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use futures::future::join_all;
use parking_lot::Mutex;
use s3mq_queue::Loss;
use s3mq_queue::SubscriptionType::{KeyShared, Shared};
use tokio::task::JoinHandle;

use super::*;

on_every_store!(
    simulated:
    receivers_share_the_messages_of_a_process,
    handlers_of_keys_acknowledge_one_by_one,
    refused_messages_of_keys_leave_no_gap_behind,
    a_receiver_that_is_dropped_ends_the_consumer,
    #[ignore = "slow"]
    members_share_the_messages_while_they_come_and_go,
    every_member_says_what_it_lost,
    a_member_that_takes_over_keeps_the_count_of_ended_streams,
    a_member_in_reserve_ends_with_the_others,
    a_subscription_from_before_its_table_goes_on_when_a_member_joins,
    a_member_that_crashes_leaves_its_messages_to_others,
    a_new_coordinator_fails_at_a_damaged_registration,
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
    fn record(&self, messages: &Messages) {
        let mut by_key = self.0.lock();
        for text in messages.iter().map(utf8) {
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

/// Handles messages until all handlers together have had `total`. Returns this handler's count.
async fn handle_until(inbox: &mut Inbox, handled: &Handled, total: usize) -> usize {
    let mut count = 0;
    while handled.count() < total {
        let Ok(received) = timeout(Duration::from_millis(200), inbox.receive(10)).await else {
            continue;
        };
        if let Delivery::Messages(messages) = received.unwrap() {
            handled.record(&messages);
            count += messages.len();
            inbox.ack(&messages);
            tokio::task::yield_now().await;
        }
    }
    count
}

/// A consumer in a task of its own. It runs until it must leave, or until the stream has ended and
/// nothing is left.
struct Member {
    must_leave: Arc<AtomicBool>,
    /// The task returns how many messages it has handled.
    task: JoinHandle<usize>,
}

impl Member {
    fn spawn(queue: &Queue, settings: SubscriptionOptions, handled: &Handled) -> Self {
        let must_leave = Arc::new(AtomicBool::new(false));
        let work = Self::run(queue.clone(), settings, handled.clone(), must_leave.clone());
        Self {
            must_leave,
            task: tokio::spawn(work),
        }
    }

    async fn run(
        queue: Queue,
        settings: SubscriptionOptions,
        handled: Handled,
        must_leave: Arc<AtomicBool>,
    ) -> usize {
        let mut worker = Worker::open(&queue, &settings, 50).await;
        let mut count = 0;
        while !must_leave.load(SeqCst) {
            if let Ok(messages) = timeout(Duration::from_millis(100), worker.next(50)).await {
                handled.record(&messages);
                count += messages.len();
                worker.inbox.ack(&messages);
            } else if worker.is_done().await {
                break;
            }
        }
        worker.stop().await.close().await.unwrap();
        count
    }
}

async fn receivers_share_the_messages_of_a_process(store: &TestStore) {
    for kind in [Shared, KeyShared] {
        let queue = new_queue(store, "receivers");
        send_keyed(&queue, 10).await;
        let (dispatch, mut inboxes) = open_with(&queue, &settings(kind)).await.dispatch(4, 100);
        // The handlers take turns in one task: a handler whose thread lost its processor would
        // rightly get less.
        let handled = Handled::default();
        let handlers = inboxes
            .iter_mut()
            .map(|inbox| handle_until(inbox, &handled, 4000));
        let counts = in_time(join_all(handlers)).await;
        assert!(
            counts.iter().all(|count| *count > 400),
            "{kind}: {counts:?}"
        );
        if kind == KeyShared {
            handled.assert_in_order(100);
        }
        dispatch.end().await.unwrap().close().await.unwrap();
        drop(inboxes);
        assert_eq!(backlog(&queue).await, 0, "{kind}");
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

async fn a_receiver_that_is_dropped_ends_the_consumer(store: &TestStore) {
    let queue = new_queue(store, "dropped-receiver");
    send_keyed(&queue, 1).await;
    let subscription = open_with(&queue, &settings(KeyShared)).await;
    let (dispatch, mut inboxes) = subscription.dispatch(2, 10);
    drop(inboxes.pop());
    let error = loop {
        match in_time(inboxes[0].receive(10)).await {
            Ok(Delivery::Messages(messages)) => {
                inboxes[0].ack(&messages);
            }
            Ok(other) => panic!("{other:?}"),
            Err(error) => break error,
        }
    };
    let why = dispatch.end().await.unwrap_err().to_string();
    assert!(why.contains("a receiver was dropped"), "{error}; {why}");
}

async fn members_share_the_messages_while_they_come_and_go(store: &TestStore) {
    for kind in [Shared, KeyShared] {
        let queue = new_queue(store, "members");
        let handled = Handled::default();
        let leaving = Member::spawn(&queue, settings(kind), &handled);
        let staying = Member::spawn(&queue, settings(kind), &handled);
        let sending = tokio::spawn({
            let queue = queue.clone();
            async move { send_keyed(&queue, 160).await }
        });
        sleep(Duration::from_secs(3)).await;
        let late = Member::spawn(&queue, settings(kind), &handled);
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
    let second = open_with(&queue, &settings(KeyShared)).await;
    until(|| !second.handle().is_standby()).await;

    // Neither member can know how many of the lost messages were its own.
    let error = in_time(first.receive()).await.unwrap_err();
    assert_matches!(error.loss(), Some(Loss::File { messages: None }));
    let (_dispatch, mut inboxes) = second.dispatch(1, 1);
    match in_time(inboxes[0].receive(1)).await.unwrap() {
        Delivery::Lost(file) => assert_eq!(file.rows, None),
        other => panic!("{other:?}"),
    }
}

async fn a_member_that_takes_over_keeps_the_count_of_ended_streams(store: &TestStore) {
    let queue = new_queue(store, "ended-streams");
    send_keyed(&queue, 1).await;
    let mut first = Worker::open(&queue, &settings(KeyShared), 1_000).await;
    while first.inbox.ended_streams() == 0 {
        in_time(first.inbox.receive(1_000)).await.unwrap();
    }
    first.stop().await.close().await.unwrap();
    // The new member may crash before it writes the object again.
    let _second = open_with(&queue, &settings(KeyShared)).await;
    let cursor = store.get_json(&cursor(&queue)).await;
    let ended = &cursor["state"]["ended"];
    assert_eq!(ended["streams"], 1, "{ended}");
}

/// The member in reserve has nothing to do, and is told that the end has come.
async fn a_member_in_reserve_ends_with_the_others(store: &TestStore) {
    let queue = new_queue(store, "reserve");
    let settings = settings(KeyShared);
    let mut first = Worker::open(&queue, &settings, 500).await;
    send_keyed(&queue, 1).await;
    first.drain().await;
    let mut reserve = Worker::open(&queue, &settings, 1).await;
    first.stop().await.finish().await.unwrap();
    assert_eq!(in_time(reserve.drain()).await, 0);
    reserve.stop().await.finish().await.unwrap();

    // A member that comes later waits for the next streams.
    let late = open_with(&queue, &settings).await;
    assert_eq!(late.handle().ended_streams(), 0);
}

/// Until the coordinator renews its lease, only the member's object names the table.
async fn a_subscription_from_before_its_table_goes_on_when_a_member_joins(store: &TestStore) {
    let queue = new_queue(store, "older-than-its-table");
    let mut settings = settings(KeyShared);
    settings.lease = Duration::from_secs(3_600);
    let mut first = Worker::open(&queue, &settings, 500).await;
    // The table must look younger than the subscription, and the store's times are whole seconds.
    sleep(Duration::from_secs(2)).await;
    send_keyed(&queue, 1).await;
    first.drain().await;
    let _second = open_with(&queue, &settings).await;
    assert!(first.is_done().await, "the acknowledgements are gone");
}

async fn a_new_coordinator_fails_at_a_damaged_registration(store: &TestStore) {
    let queue = new_queue(store, "damaged-registration");
    send_each(&queue, 0).await;
    let builder = billing(&queue).subscription_type(Shared);
    let builder = builder.lease(Duration::from_secs(2));
    let coordinator = open(&builder).await;
    let mut successor = open(&builder).await;
    let name = "00000000-0000-0000-0000-000000000000.json";
    let key = key_in(
        &queue,
        &format!("_s3mq/subscriptions/billing/members/{name}"),
    );
    put(store, &key, r#"{"generation":0,"hol"#).await;

    drop(coordinator);

    let error = in_time(successor.receive()).await.unwrap_err();
    let advice = format!("{name}: this object is damaged; delete this object");
    assert!(error.to_string().contains(&advice), "{error}");
}

async fn a_member_that_crashes_leaves_its_messages_to_others(store: &TestStore) {
    let queue = new_queue(store, "crashed-member");
    let mut settings = settings(KeyShared);
    settings.lease = Duration::from_secs(2);
    send_keyed(&queue, 5).await;
    let builder = billing(&queue).subscription_type(KeyShared);
    let mut crashes = open(&builder.lease(settings.lease)).await;
    let in_hand = next(&mut crashes, 50).await;
    let handled = Handled::default();
    let other = Member::spawn(&queue, settings, &handled);
    drop(crashes);
    assert_eq!(in_time(other.task).await.unwrap(), 2000, "{in_hand:?}");
    handled.assert_in_order(50);
}
