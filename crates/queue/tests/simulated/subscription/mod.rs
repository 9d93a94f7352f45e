//! Subscriptions, on the embedded server and on MinIO.

mod backlog;
mod refusals;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use crate::common::TestStore;
use crate::common::streams::*;
use futures::{FutureExt, TryStreamExt};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutPayload};
use s3mq_queue::{
    Batch, CheckpointOptions, Consumer, ConsumerOptions, Delivery, Lake, LeaseError, Messages,
    OptionalColumn, Position, Producer, ProducerOptions, QueueError, Received, Start, Subscription,
    SubscriptionError, SubscriptionOptions, SubscriptionStats, SubscriptionType,
    delete_subscription, list_subscriptions, make_checkpoint, seek_subscription,
    subscription_stats,
};
use tokio::time::timeout;

on_every_store!(
    simulated:
    what_is_acknowledged_does_not_come_again,
    #[ignore = "slow"]
    every_second_message_of_many_comes_again,
    a_quiet_table_leaves_nothing_to_acknowledge,
    versions_that_are_gone_are_said_once,
    an_entry_that_has_lost_its_file_is_reported_once,
    what_is_refused_comes_again_before_new_messages,
    a_second_consumer_is_refused_and_a_restart_is_not,
    what_handlers_keep_does_not_hold_the_lease,
    a_standby_takes_over_and_the_one_before_is_told,
    a_subscription_has_one_type,
    too_many_gaps_stop_new_messages,
    what_is_not_acknowledged_in_time_comes_again,
    what_is_refused_too_often_goes_to_the_dead_letters,
    dead_letters_are_added_before_a_consumer_closes,
    a_crash_counts_for_no_more_than_it_may_have_had,
    a_last_attempt_has_nothing_beside_it,
    refused_messages_of_keys_leave_no_gap_behind,
    a_message_that_crashes_its_handler_is_found,
    receivers_share_the_messages_of_a_process,
    handlers_of_keys_acknowledge_one_by_one,
    a_receiver_that_is_dropped_ends_the_consumer,
    #[ignore = "slow"]
    members_share_the_messages_while_they_come_and_go,
    every_member_says_what_it_lost,
    a_member_that_takes_over_keeps_the_count_of_ended_streams,
    a_member_in_reserve_ends_with_the_others,
    a_subscription_from_before_its_table_goes_on_when_a_member_joins,
    a_member_that_crashes_leaves_its_messages_to_others,
    a_subscription_can_be_moved_and_deleted,
);

/// The durations of a lease that ends within a test, and of a lease that is renewed in time on
/// MinIO too.
const SHORT: Duration = Duration::from_millis(900);
const LONG: Duration = Duration::from_secs(4);

fn quick() -> SubscriptionOptions {
    SubscriptionOptions {
        consumer: options(),
        lease: SHORT,
        ack_interval: Duration::from_millis(20),
        nack_delay: Duration::from_millis(30),
        ..SubscriptionOptions::default()
    }
}

async fn open(
    lake: &Lake,
    options: SubscriptionOptions,
) -> Result<Subscription, SubscriptionError> {
    Subscription::open(lake, "billing".parse().unwrap(), options).await
}

/// The next messages, whatever else comes before them.
async fn next(subscription: &mut Subscription, max: usize) -> Messages {
    loop {
        match timeout(DEADLINE, subscription.receive(max))
            .await
            .unwrap()
            .unwrap()
        {
            Delivery::Messages(messages) => return messages,
            Delivery::End(_) => {}
            lost => panic!("{lost:?}"),
        }
    }
}

async fn stats(lake: &Lake) -> SubscriptionStats {
    subscription_stats(lake, &"billing".parse().unwrap())
        .await
        .unwrap()
}

fn texts(messages: &Messages) -> Vec<String> {
    messages
        .iter()
        .map(|message| String::from_utf8_lossy(message).into_owned())
        .collect()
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
    let messages = next(&mut second, 100).await;
    assert_eq!(
        (
            texts(&messages)[0].as_str(),
            messages.len(),
            messages.redeliveries
        ),
        ("0.4", 6, 1)
    );
    let messages = next(&mut second, 100).await;
    assert_eq!((texts(&messages)[0].as_str(), messages.len()), ("1.0", 10));
    assert_eq!(second.ack_cumulative(&messages).unwrap(), 16);
    second.close().await.unwrap();
    let mut third = open(&lake, quick()).await.unwrap();
    assert_eq!(texts(&next(&mut third, 1).await), ["2.0"]);

    // Another subscription knows nothing of these acknowledgements.
    let other = "audit".parse().unwrap();
    let mut other = Subscription::open(&lake, other, quick()).await.unwrap();
    assert_eq!(texts(&next(&mut other, 1).await), ["0.0"]);
}

/// Fifty data files of a thousand messages.
async fn every_second_message_of_many_comes_again(store: &TestStore) {
    let lake = lake(store, "holes");
    let mut producer = producer(&lake, 1).await;
    let numbers: Vec<u32> = (0..50_000).collect();
    for batch in numbers.chunks(1_000) {
        producer
            .append(Batch::from_iter(batch.iter().map(u32::to_string)))
            .await
            .unwrap();
    }
    producer.finish().await.unwrap();
    // An exclusive consumer would be refused if the first one's last renewal were still on its way.
    let options = SubscriptionOptions {
        subscription_type: SubscriptionType::Failover,
        ..quick()
    };
    let mut first = open(&lake, options.clone()).await.unwrap();
    for number in &numbers {
        let message = next(&mut first, 1).await;
        assert_eq!(texts(&message), [number.to_string()]);
        if number % 2 == 1 {
            assert_eq!(first.ack(&message), 1);
        }
    }
    first.flush().await.unwrap();
    let before = stats(&lake).await;
    assert_eq!(
        (before.backlog, before.unacknowledged, before.ack_holes),
        (25_000, 25_000, 25_000),
        "{before:?}"
    );
    let cursor = store.store.objects().head(&cursor(&lake)).await.unwrap();
    assert!(cursor.size < 1_000_000, "{} bytes", cursor.size);
    // Dropping is like a crash. The next consumer allows fewer gaps, and closes them first.
    drop(first);
    let mut second = open(
        &lake,
        SubscriptionOptions {
            max_ack_holes: 10,
            ..options
        },
    )
    .await
    .unwrap();
    let mut again = Vec::new();
    while again.len() < 25_000 {
        let messages = next(&mut second, 100).await;
        assert_eq!(messages.redeliveries, 1);
        again.extend(texts(&messages));
        second.ack(&messages);
    }
    assert!(
        again
            .iter()
            .map(|text| text.parse::<u32>().unwrap())
            .eq((0..50_000).step_by(2))
    );
    second.flush().await.unwrap();
    let stats = stats(&lake).await;
    assert_eq!(
        (stats.backlog, stats.unacknowledged, stats.ack_holes),
        (0, 0, 0),
        "{stats:?}"
    );
}

/// Versions without messages come and are cleaned away, as where a table is maintained that nobody
/// writes to.
async fn a_quiet_table_leaves_nothing_to_acknowledge(store: &TestStore) {
    for subscription_type in [SubscriptionType::Exclusive, SubscriptionType::Shared] {
        let lake = lake(store, "quiet");
        send(&lake, 1, 1).await;
        let options = || SubscriptionOptions {
            subscription_type,
            lease: LONG,
            ..quick()
        };
        let mut subscription = open(&lake, options()).await.unwrap();
        let messages = next(&mut subscription, 10).await;
        assert_eq!(subscription.ack(&messages), 10);
        for version in 3..6 {
            put(store, &entry(&lake, version), r#"{"commitInfo":{}}"#).await;
        }
        let until = tokio::time::Instant::now() + DEADLINE;
        while subscription.mark_delete_position().version < 6 {
            assert!(
                tokio::time::Instant::now() < until,
                "{:?}",
                subscription.mark_delete_position()
            );
            let _ = timeout(Duration::from_millis(50), subscription.receive(1)).await;
        }
        subscription.close().await.unwrap();
        let stats = stats(&lake).await;
        assert_eq!((stats.backlog, stats.versions_behind), (0, 0), "{stats:?}");
    }
}

async fn versions_that_are_gone_are_said_once(store: &TestStore) {
    let lake = lake(store, "gone");
    send_each(&lake, 6).await;
    let mut subscription = open(&lake, quick()).await.unwrap();
    let messages = next(&mut subscription, 10).await;
    subscription.ack(&messages);
    while subscription.mark_delete_position().version < 2 {
        let _ = timeout(Duration::from_millis(50), subscription.receive(1)).await;
    }
    subscription.close().await.unwrap();
    make_checkpoint(&lake, 4, CheckpointOptions::default())
        .await
        .1
        .unwrap();
    clean(store, &lake, 0..4).await;
    let mut subscription = open(&lake, quick()).await.unwrap();
    let gone = timeout(DEADLINE, subscription.receive(10))
        .await
        .unwrap()
        .unwrap();
    assert!(
        matches!(&gone, Delivery::Removed(versions) if *versions == (2..=3)),
        "{gone:?}"
    );
    let mut rest = Vec::new();
    for _ in 4..=6 {
        let messages = next(&mut subscription, 10).await;
        rest.extend(texts(&messages));
        subscription.ack(&messages);
    }
    assert_eq!(
        (
            rest[0].as_str(),
            rest.len(),
            subscription.activity().removed_versions
        ),
        ("3.0", 30, 2)
    );
    subscription.close().await.unwrap();
    let mut subscription = open(&lake, quick()).await.unwrap();
    let more = timeout(Duration::from_millis(300), next(&mut subscription, 1)).await;
    assert!(more.is_err(), "{more:?}");
    // A new subscription can't begin at a version that is gone.
    let consumer = ConsumerOptions {
        start: Start::Version(1),
        ..options()
    };
    let options = SubscriptionOptions {
        consumer,
        ..quick()
    };
    let refused = Subscription::open(&lake, "late".parse().unwrap(), options)
        .await
        .unwrap_err();
    assert!(
        matches!(
            refused,
            SubscriptionError::Queue(QueueError::CleanedAway { .. })
        ),
        "{refused}"
    );
}

async fn an_entry_that_has_lost_its_file_is_reported_once(store: &TestStore) {
    use SubscriptionType::*;
    for subscription_type in [Exclusive, Shared, KeyShared] {
        let lake = lake(store, "cut-entry");
        send_each(&lake, 3).await;
        let whole = store
            .store
            .objects()
            .get(&entry(&lake, 2))
            .await
            .unwrap()
            .bytes()
            .await
            .unwrap();
        put(
            store,
            &entry(&lake, 2),
            str::from_utf8(&whole).unwrap().rsplit_once('\n').unwrap().0,
        )
        .await;
        // Nothing is acknowledged, so the second consumer reads the entry again.
        for expected in [1, 0] {
            let options = SubscriptionOptions {
                subscription_type,
                lease: LONG,
                ..quick()
            };
            let (mut subscription, mut messages, mut lost) =
                (open(&lake, options).await.unwrap(), 0, Vec::new());
            while messages < 20 {
                match timeout(DEADLINE, subscription.receive(10))
                    .await
                    .unwrap()
                    .unwrap()
                {
                    Delivery::Messages(some) => messages += some.len(),
                    Delivery::Lost(file) => lost.push(file.to_string()),
                    other => panic!("{other:?}"),
                }
            }
            assert_eq!(lost.len(), expected, "{subscription_type}: {lost:?}");
            assert!(
                lost.iter().all(|lost| lost.contains("from number 10 on")),
                "{lost:?}"
            );
            subscription.close().await.unwrap();
        }
    }
}

async fn what_is_refused_comes_again_before_new_messages(store: &TestStore) {
    let lake = lake(store, "refused");
    send(&lake, 1, 2).await;
    let mut subscription = open(&lake, quick()).await.unwrap();
    let message = next(&mut subscription, 1).await;
    subscription.nack(message);
    tokio::time::sleep(Duration::from_millis(40)).await;
    let again = next(&mut subscription, 1).await;
    assert_eq!(
        (texts(&again), again.redeliveries),
        (vec!["0.0".to_owned()], 1)
    );
    subscription.ack(&again);
    assert_eq!(texts(&next(&mut subscription, 1).await), ["0.1"]);
}

async fn a_second_consumer_is_refused_and_a_restart_is_not(store: &TestStore) {
    let lake = lake(store, "exclusive");
    send(&lake, 1, 1).await;
    let long = || SubscriptionOptions {
        lease: LONG,
        ..quick()
    };
    let first = open(&lake, long()).await.unwrap();
    let refused = open(&lake, long()).await.unwrap_err();
    let is_held = matches!(&refused, SubscriptionError::Held { .. });
    assert!(
        is_held && refused.to_string().contains("billing"),
        "{refused}"
    );
    drop(first);
    let mut restarted = open(&lake, long()).await.unwrap();
    assert_eq!(next(&mut restarted, 1).await.generation, 2);
}

fn cursor(lake: &Lake) -> Path {
    Path::from(format!(
        "{}/_s3mq/subscriptions/billing/cursor.json",
        prefix(lake)
    ))
}

/// Takes the lease away, as if its consumer had been frozen for longer than the lease lasts.
async fn take_lease_away(lake: &Lake) {
    let key = cursor(lake);
    let objects = lake.store().objects();
    let lease = objects.get(&key).await.unwrap().bytes().await.unwrap();
    let mut lease: serde_json::Value = serde_json::from_slice(&lease).unwrap();
    lease["generation"] = (lease["generation"].as_u64().unwrap() + 1).into();
    lease["id"] = uuid::Uuid::new_v4().to_string().into();
    lease["holder"] = serde_json::Value::Null;
    objects
        .put(&key, PutPayload::from(lease.to_string()))
        .await
        .unwrap();
}

/// A task that reports metrics, for example, may keep the handle.
async fn what_handlers_keep_does_not_hold_the_lease(store: &TestStore) {
    let lake = lake(store, "kept-handle");
    send(&lake, 1, 1).await;
    let subscription = open(&lake, quick()).await.unwrap();
    let kept = subscription.handle();
    drop(subscription);
    open(&lake, quick()).await.unwrap();
    assert!(kept.flush().await.is_err());
}

async fn a_standby_takes_over_and_the_one_before_is_told(store: &TestStore) {
    let lake = lake(store, "failover");
    send(&lake, 1, 2).await;
    let failover = || SubscriptionOptions {
        subscription_type: SubscriptionType::Failover,
        lease: LONG,
        ..quick()
    };
    let mut first = open(&lake, failover()).await.unwrap();
    let in_hand = next(&mut first, 5).await;
    let standby = tokio::spawn({
        let lake = lake.clone();
        async move { open(&lake, failover()).await.unwrap() }
    });
    take_lease_away(&lake).await;
    let mut second = standby.await.unwrap();
    let (again, rest) = (next(&mut second, 5).await, next(&mut second, 100).await);
    assert!(
        texts(&again) == texts(&in_hand) && again.generation > in_hand.generation,
        "{again:?}"
    );

    first.ack(&in_hand);
    let error = first.flush().await.unwrap_err();
    let is_told = matches!(
        &error,
        SubscriptionError::Lease(LeaseError::Superseded { .. })
    );
    assert!(is_told, "{error}");
    second.ack_cumulative(&rest).unwrap();
    second.flush().await.unwrap();
    assert_eq!(stats(&lake).await.backlog, 10);
}

async fn a_subscription_has_one_type(store: &TestStore) {
    let lake = lake(store, "type");
    open(&lake, quick()).await.unwrap().close().await.unwrap();
    let failover = SubscriptionOptions {
        subscription_type: SubscriptionType::Failover,
        ..quick()
    };
    let refused = open(&lake, failover).await.unwrap_err();
    assert!(
        matches!(refused, SubscriptionError::OtherType { .. }),
        "{refused}"
    );
    for name in ["", "a/b", "..", ".hidden", "ü"] {
        assert!(
            name.parse::<s3mq_queue::SubscriptionName>().is_err(),
            "{name}"
        );
    }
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

async fn what_is_not_acknowledged_in_time_comes_again(store: &TestStore) {
    let lake = lake(store, "in-time");
    send(&lake, 1, 1).await;
    let options = SubscriptionOptions {
        ack_timeout: Some(Duration::from_millis(700)),
        ..quick()
    };
    let mut subscription = open(&lake, options).await.unwrap();
    let (slow, quick) = (
        next(&mut subscription, 2).await,
        next(&mut subscription, 8).await,
    );
    subscription.ack(&quick);
    let again = next(&mut subscription, 100).await;
    assert_eq!((texts(&again), again.redeliveries), (texts(&slow), 1));
    subscription.ack(&slow);
    let more = timeout(Duration::from_millis(900), subscription.receive(1)).await;
    assert!(more.is_err(), "{more:?}");
}

/// The messages of a table's dead letters.
async fn dead_letters(store: &TestStore, lake: &Lake) -> Vec<String> {
    let place = format!("{}-dead-letter", prefix(lake));
    let lake = Lake::new(&store.store, place.parse().unwrap()).unwrap();
    let mut consumer = Consumer::open(&lake, options()).await.unwrap();
    let mut found = Vec::new();
    loop {
        consumer.ask();
        match timeout(DEADLINE, consumer.next_or_nothing())
            .await
            .unwrap()
            .unwrap()
        {
            Some(Received::Batch(batch)) => {
                found.extend(
                    batch
                        .messages()
                        .map(|message| String::from_utf8_lossy(message).into_owned()),
                );
            }
            Some(other) => panic!("{other:?}"),
            None => return found,
        }
    }
}

async fn what_is_refused_too_often_goes_to_the_dead_letters(store: &TestStore) {
    let lake = lake(store, "refused-often");
    send(&lake, 1, 1).await;
    let options = SubscriptionOptions {
        max_redeliveries: Some(2),
        ..quick()
    };
    let mut subscription = open(&lake, options).await.unwrap();
    let mut delivered: BTreeMap<String, u32> = BTreeMap::new();
    // Dead letters are added within `receive`, which doesn't return for them.
    let handle = subscription.handle();
    let both_are_dead = async || {
        while handle.activity().dead_lettered < 2 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    loop {
        let delivery = tokio::select! {
            delivery = timeout(DEADLINE, subscription.receive(1)) => delivery.unwrap().unwrap(),
            () = both_are_dead(), if delivered.len() == 10 => break,
        };
        if let Delivery::Messages(message) = delivery {
            let text = texts(&message).remove(0);
            *delivered.entry(text.clone()).or_default() += 1;
            match text.as_str() {
                "0.3" | "0.4" => subscription.nack(message),
                _ => drop(subscription.ack(&message)),
            }
        }
    }
    assert_eq!(
        (delivered["0.3"], delivered["0.4"], delivered["0.5"]),
        (3, 3, 1)
    );
    assert_eq!(dead_letters(store, &lake).await, ["0.3", "0.4"]);
    subscription.close().await.unwrap();
    assert_eq!(stats(&lake).await.backlog, 0);
}

async fn a_message_that_crashes_its_handler_is_found(store: &TestStore) {
    let lake = lake(store, "poison");
    send(&lake, 1, 3).await;
    let (mut crashes, mut handled) = (0, BTreeSet::new());
    'started: loop {
        let options = SubscriptionOptions {
            max_redeliveries: Some(3),
            lease: SHORT,
            ..quick()
        };
        let mut subscription = open(&lake, options).await.unwrap();
        while handled.len() < 29 || subscription.activity().dead_lettered == 0 {
            let messages = match timeout(DEADLINE, subscription.receive(7))
                .await
                .unwrap()
                .unwrap()
            {
                Delivery::Messages(messages) => messages,
                _ => continue,
            };
            for text in texts(&messages) {
                if text == "1.5" {
                    crashes += 1;
                    assert!(crashes <= 4, "delivered for the fifth time");
                    continue 'started;
                }
                handled.insert(text);
            }
            subscription.ack(&messages);
        }
        break;
    }
    assert_eq!(dead_letters(store, &lake).await, ["1.5"]);
}

/// A message that may have crashed its handler twice waits for its last attempt until no handler
/// has anything else.
async fn a_last_attempt_has_nothing_beside_it(store: &TestStore) {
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
    crashes.flush().await.unwrap();
    drop(crashes);
    let mut subscription = open(
        &lake,
        SubscriptionOptions {
            lease: LONG,
            ..options()
        },
    )
    .await
    .unwrap();
    let others = next(&mut subscription, 9).await;
    assert_eq!(others.len(), 9);
    assert!(
        timeout(Duration::from_millis(300), subscription.receive(1))
            .await
            .is_err()
    );
    subscription.ack(&others);
    assert_eq!(texts(&next(&mut subscription, 1).await), ["0.9"]);
}

/// The next consumer could not tell whether the dead letters were added.
async fn dead_letters_are_added_before_a_consumer_closes(store: &TestStore) {
    let lake = lake(store, "closing");
    send(&lake, 1, 1).await;
    let options = SubscriptionOptions {
        max_redeliveries: Some(1),
        nack_delay: Duration::ZERO,
        lease: LONG,
        ..quick()
    };
    let mut subscription = open(&lake, options).await.unwrap();
    let together = next(&mut subscription, 10).await;
    assert_eq!(together.len(), 10);
    let (refused, others) = together.split_at(1);
    subscription.nack(refused);
    subscription.ack(&others);
    let last_attempt = next(&mut subscription, 10).await;
    subscription.nack(last_attempt);
    // The call is cancelled while the dead letter is being added.
    assert!(subscription.receive(10).now_or_never().is_none());
    subscription.close().await.unwrap();
    assert_eq!(stats(&lake).await.backlog, 0);
}

/// One refusal is one delivery, also after a crash of a consumer that had other messages.
async fn a_crash_counts_for_no_more_than_it_may_have_had(store: &TestStore) {
    let lake = lake(store, "crash-and-refusal");
    send(&lake, 1, 1).await;
    let options = || SubscriptionOptions {
        max_redeliveries: Some(1),
        ..quick()
    };
    let mut crashes = open(&lake, options()).await.unwrap();
    next(&mut crashes, 2).await;
    crashes.flush().await.unwrap();
    drop(crashes);
    let mut subscription = open(&lake, options()).await.unwrap();
    let (mut handled, mut refused) = (Vec::new(), false);
    while handled.len() < 10 {
        let messages = next(&mut subscription, 1).await;
        let text = texts(&messages).remove(0);
        if text == "0.7" && !std::mem::replace(&mut refused, true) {
            subscription.nack(messages);
            continue;
        }
        subscription.ack(&messages);
        handled.push(text);
    }
    assert_eq!((refused, subscription.activity().dead_lettered), (true, 0));
}

/// Every message of a keyed stream, by its key in the order in which it was handled.
#[derive(Clone, Default)]
struct Handled(Arc<parking_lot::Mutex<BTreeMap<String, Vec<u64>>>>);

impl Handled {
    /// Notes messages like `KEY NUMBER`.
    fn note(&self, messages: &Messages) {
        let mut handled = self.0.lock();
        for text in texts(messages) {
            let (key, number) = text.split_once(' ').unwrap();
            handled
                .entry(key.to_owned())
                .or_default()
                .push(number.parse().unwrap());
        }
    }

    fn count(&self) -> usize {
        self.0.lock().values().map(Vec::len).sum()
    }
}

const KEYS: u64 = 40;

/// Commits `rounds` of messages, ten for each key in a round.
async fn send_keyed(lake: &Lake, rounds: u64) {
    let options = ProducerOptions {
        columns: vec![OptionalColumn::Key],
        ..ProducerOptions::default()
    };
    let mut producer = Producer::open(lake, options).await.unwrap();
    for round in 0..rounds {
        let mut batch = Batch::default();
        for number in 0..10 * KEYS {
            batch.push(format!("{} {}", number % KEYS, round * 10 + number / KEYS).as_bytes());
            batch.push_key(number % KEYS);
        }
        producer.append(batch).await.unwrap();
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    producer.finish().await.unwrap();
}

async fn receivers_share_the_messages_of_a_process(store: &TestStore) {
    for subscription_type in [SubscriptionType::Shared, SubscriptionType::KeyShared] {
        let lake = lake(store, "receivers");
        send_keyed(&lake, 10).await;
        let options = SubscriptionOptions {
            subscription_type,
            lease: LONG,
            ..quick()
        };
        let (dispatcher, receivers) = open(&lake, options).await.unwrap().dispatch(4, 100);
        // The handlers take turns in one task: a handler whose thread lost its processor would
        // rightly get less.
        let (handled, mut handlers) = (Handled::default(), Vec::new());
        for mut receiver in receivers {
            let handled = handled.clone();
            handlers.push(async move {
                let mut count = 0;
                while handled.count() < 4000 {
                    let received = timeout(Duration::from_millis(200), receiver.receive(10)).await;
                    if let Ok(Ok(Delivery::Messages(messages))) = received {
                        handled.note(&messages);
                        count += messages.len();
                        receiver.ack(&messages);
                        tokio::task::yield_now().await;
                    }
                }
                (count, receiver)
            });
        }
        let (counts, receivers): (Vec<_>, Vec<_>) =
            timeout(DEADLINE, futures::future::join_all(handlers))
                .await
                .unwrap()
                .into_iter()
                .unzip();
        assert!(
            counts.iter().all(|count| *count > 400),
            "{subscription_type}: {counts:?}"
        );
        if subscription_type == SubscriptionType::KeyShared {
            assert!(
                handled
                    .0
                    .lock()
                    .values()
                    .all(|numbers| numbers.iter().copied().eq(0..100))
            );
        }
        dispatcher.end().await.unwrap().close().await.unwrap();
        drop(receivers);
        assert_eq!(stats(&lake).await.backlog, 0, "{subscription_type}");
    }
}

/// Handlers acknowledge one by one, with a refusal now and then: nothing is left in the end.
async fn handlers_of_keys_acknowledge_one_by_one(store: &TestStore) {
    let lake = lake(store, "keys-one-by-one");
    send_keyed(&lake, 2).await;
    let subscription_type = SubscriptionType::KeyShared;
    let options = SubscriptionOptions {
        subscription_type,
        lease: LONG,
        ..quick()
    };
    let mut subscription = open(&lake, options).await.unwrap();
    let (mut handled, mut refused) = (0, 0);
    while handled < 800 {
        let messages = next(&mut subscription, 1).await;
        if messages.redeliveries == 0 && (handled + refused) % 50 == 7 {
            refused += 1;
            subscription.nack(messages);
        } else {
            handled += subscription.ack(&messages);
        }
    }
    while !subscription.is_drained().await.unwrap() {
        let _ = timeout(Duration::from_millis(50), subscription.receive(1)).await;
    }
    let refused_once = (refused, subscription.activity().redelivered);
    subscription.close().await.unwrap();
    let stats = stats(&lake).await;
    assert_eq!(
        (stats.backlog, stats.ack_holes, refused_once.0),
        (0, 0, refused_once.1),
        "{stats:?}"
    );
}

/// What one consumer refused comes to the next, which then has everything.
async fn refused_messages_of_keys_leave_no_gap_behind(store: &TestStore) {
    let lake = lake(store, "keys-refused");
    send_keyed(&lake, 2).await;
    let options = || SubscriptionOptions {
        subscription_type: SubscriptionType::KeyShared,
        nack_delay: DEADLINE,
        ..quick()
    };
    let mut refuses = open(&lake, options()).await.unwrap();
    for number in 0..800 {
        let messages = next(&mut refuses, 1).await;
        match number % 7 {
            3 => refuses.nack(messages),
            _ => drop(refuses.ack(&messages)),
        }
    }
    refuses.close().await.unwrap();
    let mut subscription = open(&lake, options()).await.unwrap();
    let mut left = (0..800).filter(|number| number % 7 == 3).count();
    while left > 0 {
        let messages = next(&mut subscription, 10).await;
        left -= messages.len();
        subscription.ack(&messages);
    }
    let begun = tokio::time::Instant::now();
    while !subscription.is_drained().await.unwrap() {
        assert!(begun.elapsed() < DEADLINE, "something is left");
        let _ = timeout(Duration::from_millis(50), subscription.receive(1)).await;
    }
    subscription.close().await.unwrap();
    assert_eq!(
        (stats(&lake).await.backlog, stats(&lake).await.ack_holes),
        (0, 0)
    );
}

async fn a_receiver_that_is_dropped_ends_the_consumer(store: &TestStore) {
    let lake = lake(store, "dropped-receiver");
    send_keyed(&lake, 1).await;
    let subscription_type = SubscriptionType::KeyShared;
    let options = SubscriptionOptions {
        subscription_type,
        lease: LONG,
        ..quick()
    };
    let (dispatcher, mut receivers) = open(&lake, options).await.unwrap().dispatch(2, 10);
    drop(receivers.pop());
    let error = loop {
        match timeout(DEADLINE, receivers[0].receive(10)).await.unwrap() {
            Ok(Delivery::Messages(messages)) => drop(receivers[0].ack(&messages)),
            Ok(other) => panic!("{other:?}"),
            Err(error) => break error,
        }
    };
    let why = dispatcher.end().await.unwrap_err();
    assert!(
        why.to_string().contains("a receiver was dropped"),
        "{error}; {why}"
    );
}

/// Consumes until it is to stop, or all streams have ended and nothing is left.
async fn member(
    lake: Lake,
    options: SubscriptionOptions,
    handled: Handled,
    stop: Arc<AtomicBool>,
) -> usize {
    let mut subscription = open(&lake, options).await.unwrap();
    let mut count = 0;
    while !stop.load(SeqCst) {
        match timeout(Duration::from_millis(100), subscription.receive(50)).await {
            Ok(Ok(Delivery::Messages(messages))) => {
                handled.note(&messages);
                count += messages.len();
                subscription.ack(&messages);
            }
            Ok(other) => drop(other.unwrap()),
            Err(_) if subscription.ended_streams() == 0 => {}
            Err(_) if subscription.is_drained().await.unwrap() => break,
            Err(_) => {}
        }
    }
    subscription.close().await.unwrap();
    count
}

async fn members_share_the_messages_while_they_come_and_go(store: &TestStore) {
    for subscription_type in [SubscriptionType::Shared, SubscriptionType::KeyShared] {
        let lake = lake(store, "members");
        let options = SubscriptionOptions {
            subscription_type,
            lease: LONG,
            ..quick()
        };
        let (handled, stop) = (Handled::default(), Arc::new(AtomicBool::new(false)));
        let member = |stop: &Arc<AtomicBool>| {
            tokio::spawn(member(
                lake.clone(),
                options.clone(),
                handled.clone(),
                stop.clone(),
            ))
        };
        let (goes, stays) = (Arc::new(AtomicBool::new(false)), &stop);
        let members = [member(&goes), member(stays)];
        let sending = tokio::spawn({
            let lake = lake.clone();
            async move { send_keyed(&lake, 160).await }
        });
        tokio::time::sleep(Duration::from_secs(3)).await;
        let late = member(stays);
        tokio::time::sleep(Duration::from_secs(2)).await;
        goes.store(true, SeqCst);
        let mut counts = Vec::new();
        for member in members.into_iter().chain([late]) {
            counts.push(timeout(DEADLINE, member).await.unwrap().unwrap());
        }
        sending.await.unwrap();
        assert!(
            counts.iter().all(|count| *count > 1000),
            "{subscription_type}: {counts:?}"
        );
        assert_eq!(stats(&lake).await.backlog, 0, "{subscription_type}");
        let handled = handled.0.lock();
        assert_eq!(handled.len() as u64, KEYS);
        for (key, numbers) in handled.iter() {
            let mut sorted = numbers.clone();
            sorted.sort_unstable();
            assert!(
                sorted.iter().copied().eq(0..1600),
                "{subscription_type}, key {key}: not each once"
            );
            if subscription_type == SubscriptionType::KeyShared {
                assert_eq!(*numbers, sorted, "key {key}: out of order");
            }
        }
    }
}

/// Each member has some of the keys of a data file that is gone.
async fn every_member_says_what_it_lost(store: &TestStore) {
    let lake = lake(store, "lost-keys");
    let options = SubscriptionOptions {
        subscription_type: SubscriptionType::KeyShared,
        lease: LONG,
        ..quick()
    };
    send_keyed(&lake, 1).await;
    let table = Path::from(prefix(&lake));
    let objects = lake
        .store()
        .objects()
        .list(Some(&table))
        .try_collect::<Vec<_>>()
        .await
        .unwrap();
    for file in objects
        .iter()
        .filter(|object| object.location.extension() == Some("parquet"))
    {
        lake.store().objects().delete(&file.location).await.unwrap();
    }
    let mut first = open(&lake, options.clone()).await.unwrap();
    let mut second = open(&lake, options).await.unwrap();
    while second.is_standby() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    for member in [&mut first, &mut second] {
        match timeout(DEADLINE, member.receive(1)).await.unwrap().unwrap() {
            Delivery::Lost(lost) => {
                assert_eq!(lost.rows, None, "it isn't known how many were this one's")
            }
            other => panic!("{other:?}"),
        }
    }
}

async fn a_member_that_takes_over_keeps_the_count_of_ended_streams(store: &TestStore) {
    let lake = lake(store, "ended-streams");
    let options = SubscriptionOptions {
        subscription_type: SubscriptionType::KeyShared,
        lease: LONG,
        ..quick()
    };
    send_keyed(&lake, 1).await;
    let mut first = open(&lake, options.clone()).await.unwrap();
    while first.ended_streams() == 0 {
        timeout(DEADLINE, first.receive(1_000))
            .await
            .unwrap()
            .unwrap();
    }
    first.close().await.unwrap();
    // The new member may crash before it writes the object again.
    let _second = open(&lake, options).await.unwrap();
    let cursor = lake
        .store()
        .objects()
        .get(&cursor(&lake))
        .await
        .unwrap()
        .bytes()
        .await
        .unwrap();
    let cursor: serde_json::Value = serde_json::from_slice(&cursor).unwrap();
    assert_eq!(
        cursor["state"]["ended"]["streams"], 1,
        "{}",
        cursor["state"]["ended"]
    );
}

/// The member in reserve has nothing to do, and is told that the end has come.
async fn a_member_in_reserve_ends_with_the_others(store: &TestStore) {
    let lake = lake(store, "reserve");
    let options = SubscriptionOptions {
        subscription_type: SubscriptionType::KeyShared,
        lease: LONG,
        ..quick()
    };
    let mut first = open(&lake, options.clone()).await.unwrap();
    send_keyed(&lake, 1).await;
    while first.ended_streams() == 0 || !first.is_drained().await.unwrap() {
        if let Ok(Ok(Delivery::Messages(messages))) = timeout(SHORT, first.receive(500)).await {
            first.ack(&messages);
        }
    }
    let mut reserve = open(&lake, options.clone()).await.unwrap();
    first.finish().await.unwrap();
    let until = tokio::time::Instant::now() + DEADLINE;
    while reserve.ended_streams() == 0 || !reserve.is_drained().await.unwrap() {
        assert!(tokio::time::Instant::now() < until, "it waits for ever");
        let more = timeout(SHORT / 9, reserve.receive(1)).await;
        assert!(!matches!(more, Ok(Ok(Delivery::Messages(_)))), "{more:?}");
    }
    reserve.finish().await.unwrap();
    // A member that comes later waits for the next streams.
    assert_eq!(open(&lake, options).await.unwrap().ended_streams(), 0);
}

/// Until the coordinator renews its lease, only the member's object names the table.
async fn a_subscription_from_before_its_table_goes_on_when_a_member_joins(store: &TestStore) {
    let lake = lake(store, "older-than-its-table");
    let lease = Duration::from_secs(3_600);
    let options = SubscriptionOptions {
        subscription_type: SubscriptionType::KeyShared,
        lease,
        ..quick()
    };
    let mut first = open(&lake, options.clone()).await.unwrap();
    // The store's times are whole seconds.
    tokio::time::sleep(Duration::from_secs(2)).await;
    send_keyed(&lake, 1).await;
    while first.ended_streams() == 0 || !first.is_drained().await.unwrap() {
        if let Ok(Delivery::Messages(messages)) =
            timeout(SHORT, first.receive(500)).await.map(Result::unwrap)
        {
            first.ack(&messages);
        }
    }
    let _second = open(&lake, options).await.unwrap();
    assert!(
        first.is_drained().await.unwrap(),
        "the acknowledgements are gone"
    );
}

async fn a_member_that_crashes_leaves_its_messages_to_others(store: &TestStore) {
    let lake = lake(store, "crashed-member");
    let options = SubscriptionOptions {
        subscription_type: SubscriptionType::KeyShared,
        lease: Duration::from_secs(2),
        ..quick()
    };
    send_keyed(&lake, 5).await;
    let mut crashes = open(&lake, options.clone()).await.unwrap();
    let in_hand = next(&mut crashes, 50).await;
    let handled = Handled::default();
    let stop = Arc::new(AtomicBool::new(false));
    let other = tokio::spawn(member(lake.clone(), options, handled.clone(), stop));
    drop(crashes);
    assert_eq!(
        timeout(DEADLINE, other).await.unwrap().unwrap(),
        2000,
        "{in_hand:?}"
    );
    assert!(
        handled
            .0
            .lock()
            .values()
            .all(|numbers| numbers.iter().copied().eq(0..50))
    );
}

/// Whoever overwrites another's cursor would lose acknowledgements.
#[s3mq_testkit::test]
async fn a_store_that_does_not_keep_to_conditions_is_refused() {
    for action in ["ignore-condition", "status"] {
        let status = if action == "status" {
            "status = 412\nnth = [2, 3, 4, 5, 6, 7, 9, 10, 11, 12, 13, 14]"
        } else {
            ""
        };
        let rules = format!(
            "[[rule]]\nmethod = 'PUT'\nkey = '*_s3mq/subscriptions/*'\naction = '{action}'\n{status}"
        );
        let faults = Some(s3mq_server::Faults::parse(&rules).unwrap());
        let store = TestStore::of(s3mq_server::Config {
            faults,
            ..s3mq_server::Config::in_memory("s3mq")
        })
        .await;
        for subscription_type in [SubscriptionType::Exclusive, SubscriptionType::Shared] {
            let lake = lake(&store, "conditions");
            send(&lake, 1, 1).await;
            let refused = open(
                &lake,
                SubscriptionOptions {
                    subscription_type,
                    ..quick()
                },
            )
            .await;
            let refused = refused.expect_err("it doesn't keep to conditions");
            assert!(
                refused.to_string().contains("If-Match"),
                "{action}: {refused}"
            );
        }
    }
}

async fn a_subscription_can_be_moved_and_deleted(store: &TestStore) {
    let lake = lake(store, "moved");
    let name = "billing".parse().unwrap();
    assert!(matches!(
        subscription_stats(&lake, &name).await,
        Err(SubscriptionError::Missing { .. })
    ));
    send(&lake, 1, 2).await;
    let mut subscription = open(&lake, quick()).await.unwrap();
    for _ in 0..2 {
        let messages = next(&mut subscription, 100).await;
        subscription.ack(&messages);
    }
    subscription.close().await.unwrap();
    assert_eq!(stats(&lake).await.backlog, 0);
    let start = seek_subscription(&lake, &name, Start::Earliest)
        .await
        .unwrap();
    assert_eq!(
        (start, stats(&lake).await.backlog),
        (Position::default(), 20)
    );
    let mut subscription = open(&lake, quick()).await.unwrap();
    assert_eq!(texts(&next(&mut subscription, 1).await), ["0.0"]);
    subscription.close().await.unwrap();
    assert_eq!(
        list_subscriptions(&lake).await.unwrap(),
        std::slice::from_ref(&name)
    );
    delete_subscription(&lake, &name).await.unwrap();
    assert_eq!(list_subscriptions(&lake).await.unwrap(), []);
}
