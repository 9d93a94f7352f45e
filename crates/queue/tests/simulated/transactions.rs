//! Commits that carry the progress of a program, tested on every store.

use std::time::Duration;

use futures::FutureExt;
use s3mq_queue::{Error, ErrorKind, Queue, TransactionalProducer};
use tokio::time::{Instant, sleep, timeout};

use crate::common::TestStore;
use crate::common::objects::{checkpoint_key, clean, prefix};
use crate::common::rows::{order, orders, schema};
use crate::faults::Faulty;
use crate::support::{assert_error, in_time, new_queue, open_consumer};

on_every_store!(
    simulated:
    numbers_are_found_by_whoever_comes_after,
    of_two_with_one_application_the_second_is_refused,
    applications_dont_get_in_each_others_way,
    numbers_outlive_the_log_that_set_them,
);

const LEASE: Duration = Duration::from_secs(3);

async fn open(queue: &Queue, identifiers: &[&str]) -> TransactionalProducer {
    let builder = queue.transactional_producer(identifiers.iter().copied());
    builder.open().await.unwrap()
}

async fn open_with_lease(queue: &Queue, identifier: &str) -> TransactionalProducer {
    let builder = queue.transactional_producer([identifier]).lease(LEASE);
    builder.open().await.unwrap()
}

/// Commits one message, and sets one identifier.
async fn commit(
    producer: &mut TransactionalProducer,
    message: &str,
    identifier: &str,
    value: i64,
) -> Result<u64, Error> {
    producer.send(message)?;
    producer.commit([(identifier, value)]).await
}

/// All messages of the table.
async fn messages(queue: &Queue) -> Vec<String> {
    let mut consumer = queue.consumer().open().await.unwrap();
    consumer.end_at_latest().await.unwrap();
    let mut texts = Vec::new();
    loop {
        match consumer.receive().await {
            Ok(message) => texts.push(String::from_utf8(message.data().to_vec()).unwrap()),
            Err(error) if error.kind() == ErrorKind::Closed => return texts,
            Err(error) => panic!("{error}"),
        }
    }
}

fn assert_conflict(result: Result<u64, Error>, identifier: &str) {
    let phrase = format!("`{identifier}`");
    assert_error(&result.unwrap_err(), ErrorKind::TakenOver, &phrase);
}

async fn numbers_are_found_by_whoever_comes_after(store: &TestStore) {
    let queue = new_queue(store, "numbers");
    let mut producer = open(&queue, &["a", "b"]).await;
    assert_eq!(producer.progress("a").unwrap(), None);
    assert_eq!(producer.progress("b").unwrap(), None);

    producer.send("one").unwrap();
    producer.send("two").unwrap();
    let first = producer.commit([("a", 2), ("b", -7)]).await.unwrap();
    assert_eq!(producer.progress("a").unwrap(), Some(2));
    let mut outdated = open(&queue, &["a"]).await;

    // A commit with transaction identifiers and no messages.
    let second = producer.commit([("a", 3)]).await.unwrap();
    assert_eq!(second, first + 1);
    producer.send("never committed").unwrap();
    producer.close().await.unwrap();

    let mut producer = open(&queue, &["b", "a"]).await;
    assert_eq!(producer.progress("a").unwrap(), Some(3));
    assert_eq!(producer.progress("b").unwrap(), Some(-7));
    assert_conflict(commit(&mut outdated, "again", "a", 3).await, "a");

    commit(&mut producer, "three", "a", 4).await.unwrap();
    assert_eq!(messages(&queue).await, ["one", "two", "three"]);
}

async fn of_two_with_one_application_the_second_is_refused(store: &TestStore) {
    let queue = new_queue(store, "two");
    let mut old = open(&queue, &["a"]).await;
    let mut new = open(&queue, &["a"]).await;
    commit(&mut old, "1", "a", 1).await.unwrap();
    // The new producer opened the table before the old producer's commit.
    assert_conflict(commit(&mut new, "1", "a", 1).await, "a");
    assert_conflict(commit(&mut new, "2", "a", 2).await, "a");

    let mut new = open(&queue, &["a"]).await;
    assert_eq!(new.progress("a").unwrap(), Some(1));
    commit(&mut new, "2", "a", 2).await.unwrap();
    assert_conflict(commit(&mut old, "2", "a", 2).await, "a");
    assert_eq!(messages(&queue).await, ["1", "2"]);
}

async fn applications_dont_get_in_each_others_way(store: &TestStore) {
    let queue = new_queue(store, "apart");
    let mut first = open(&queue, &["a", "b"]).await;
    let mut second = open(&queue, &["b"]).await;
    for number in 0..5 {
        commit(&mut first, "a", "a", number).await.unwrap();
        commit(&mut second, "b", "b", number).await.unwrap();
    }
    commit(&mut first, "a", "a", 5).await.unwrap();
    // The first producer has seen the commits go by, but its program hasn't.
    assert_conflict(commit(&mut first, "b", "b", 0).await, "b");
    assert_eq!(messages(&queue).await.len(), 11);
}

async fn numbers_outlive_the_log_that_set_them(store: &TestStore) {
    let queue = new_queue(store, "cleaned");
    let builder = queue.transactional_producer(["rare", "often"]);
    let mut producer = builder.checkpoint_interval(4).open().await.unwrap();

    commit(&mut producer, "0", "rare", 9).await.unwrap();
    for number in 1..6 {
        commit(&mut producer, "1", "often", number).await.unwrap();
    }

    // `close` would abandon a checkpoint that is slow.
    in_time(async {
        let log = format!("{}/_delta_log", prefix(&queue)).into();
        let checkpoint = checkpoint_key(&queue, 4);
        while !store.keys_below(&log).await.contains(&checkpoint) {
            sleep(Duration::from_millis(50)).await;
        }
    })
    .await;
    producer.close().await.unwrap();
    clean(store, &queue, 0..4).await;

    let successor = open(&queue, &["rare", "often"]).await;
    assert_eq!(successor.progress("rare").unwrap(), Some(9));
    assert_eq!(successor.progress("often").unwrap(), Some(5));
}

#[s3mq_testkit::test]
async fn transactions_whose_answers_are_lost_are_committed_once() {
    let rules = r#"
        [[rule]]
        method = "PUT"
        key = "*_delta_log/*.json"
        probability = 0.3
        action = "apply-then-reset"

        [[rule]]
        method = "PUT"
        key = "*_delta_log/*.json"
        probability = 0.2
        action = "status"
        status = 409
    "#;
    let faulty = Faulty::new(rules, Duration::from_secs(20)).await;
    let mut producer = open(&faulty.queue, &["a"]).await;

    for number in 0..40 {
        commit(&mut producer, "m", "a", number).await.unwrap();
    }

    faulty.assert_all_fired();
    let log = faulty.log().await;
    let numbers: Vec<_> = log
        .iter()
        .filter(|action| action["txn"]["appId"] == "a")
        .filter_map(|action| action["txn"]["version"].as_i64())
        .collect();
    assert_eq!(numbers, (0..40).collect::<Vec<_>>());
}

#[s3mq_testkit::test]
async fn rows_and_keys_are_committed() {
    let store = &TestStore::embedded().await;
    let of_rows = new_queue(store, "rows");
    let builder = of_rows
        .transactional_producer(["a"])
        .schema(schema(&orders()));
    let mut producer = builder.key("customer").open().await.unwrap();
    let unfit = producer.send(r#"{"cents":1.5}"#).unwrap_err();
    assert_error(&unfit, ErrorKind::Invalid, "cents");
    let keyed = producer.send_keyed("c1", order(1)).unwrap_err();
    assert_error(&keyed, ErrorKind::Invalid, "key in a column");
    assert_eq!(commit(&mut producer, &order(1), "a", 1).await.unwrap(), 1);

    let of_bytes = new_queue(store, "bytes");
    let mut producer = open(&of_bytes, &["a"]).await;
    producer.send_keyed("c1", order(1)).unwrap();
    producer.commit([("a", 1)]).await.unwrap();

    for queue in [of_rows, of_bytes] {
        let message = open_consumer(&queue).await.receive().await.unwrap();
        assert_eq!(message.data(), order(1).as_bytes());
        assert_eq!(message.key(), Some("c1"));
    }
}

#[s3mq_testkit::test]
async fn a_commit_with_wrong_progress_is_refused_and_keeps_its_messages() {
    let store = &TestStore::embedded().await;
    let queue = new_queue(store, "wrong");
    let mut producer = open(&queue, &["a"]).await;
    producer.send("kept").unwrap();

    for (progress, phrase) in [
        (vec![], "must set an identifier"),
        (vec![("b", 1)], "`b` is no identifier"),
        (vec![("a", 1), ("a", 2)], "two values"),
        (vec![("a", i64::MIN)], "above i64::MIN"),
    ] {
        let error = producer.commit(progress).await.unwrap_err();
        assert_error(&error, ErrorKind::Invalid, phrase);
    }

    producer.commit([("a", 1)]).await.unwrap();
    assert_eq!(messages(&queue).await, ["kept"]);
}

/// Otherwise the next commit would save a progress that includes the dropped messages.
#[s3mq_testkit::test]
async fn a_cancelled_commit_ends_the_producer() {
    let store = &TestStore::embedded().await;
    let queue = new_queue(store, "cancelled");
    let mut producer = open(&queue, &["a"]).await;

    assert!(commit(&mut producer, "1", "a", 1).now_or_never().is_none());

    let error = commit(&mut producer, "2", "a", 2).await.unwrap_err();
    assert_error(&error, ErrorKind::Closed, "cancelled");
    assert_eq!(open(&queue, &["a"]).await.progress("a").unwrap(), None);
}

#[s3mq_testkit::test]
async fn a_standby_waits_for_the_lease_and_goes_on_from_the_last_commit() {
    let store = &TestStore::embedded().await;
    let queue = new_queue(store, "standby");
    let mut active = open_with_lease(&queue, "a").await;
    let other_program = open_with_lease(&queue, "b").await;

    let mut standby = Box::pin(open_with_lease(&queue, "a"));
    assert!(timeout(10 * LEASE, &mut standby).await.is_err());
    commit(&mut active, "1", "a", 1).await.unwrap();
    active.close().await.unwrap();

    let closed = Instant::now();
    let mut successor = standby.await;
    assert!(closed.elapsed() < LEASE);
    assert_eq!(successor.progress("a").unwrap(), Some(1));
    commit(&mut successor, "2", "a", 2).await.unwrap();
    assert_eq!(messages(&queue).await, ["1", "2"]);

    // The leases belong to the queue.
    successor.close().await.unwrap();
    drop(other_program);
    queue.delete().await.unwrap();
    assert_eq!(store.keys_below(&prefix(&queue).into()).await, []);
}

#[s3mq_testkit::test]
async fn a_mistyped_identifier_has_no_progress_of_zero() {
    let store = &TestStore::embedded().await;
    let producer = open(&new_queue(store, "mistyped"), &["lines"]).await;

    let error = producer.progress("line").unwrap_err();

    assert_error(&error, ErrorKind::Invalid, "`line` is no identifier");
}

#[s3mq_testkit::test]
async fn a_producer_whose_commit_has_failed_or_was_cancelled_gives_up_its_lease() {
    let store = &TestStore::embedded().await;
    let queue = new_queue(store, "reopened");

    let mut cancelled = open_with_lease(&queue, "a").await;
    assert!(commit(&mut cancelled, "1", "a", 1).now_or_never().is_none());
    let mut failed = timeout(LEASE, open_with_lease(&queue, "a")).await.unwrap();

    let mut rival = open(&queue, &["a"]).await;
    commit(&mut rival, "1", "a", 1).await.unwrap();
    assert_conflict(commit(&mut failed, "1", "a", 1).await, "a");
    let reopened = timeout(LEASE, open_with_lease(&queue, "a")).await.unwrap();

    assert_eq!(reopened.progress("a").unwrap(), Some(1));
}
