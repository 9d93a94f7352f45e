//! Appends that carry the numbers of an application, tested on every store.

use std::time::Duration;

use s3mq_queue::{
    Batch, Consumer, Lake, Notice, ProducerOptions, QueueError, Received, Transaction,
    TransactionalProducer,
};

use super::lake_of;
use crate::common::TestStore;
use crate::common::streams::*;
use crate::faults::Faulty;
use crate::support::utf8;

on_every_store!(
    simulated:
    numbers_are_found_by_whoever_comes_after,
    of_two_with_one_application_the_second_is_refused,
    applications_dont_get_in_each_others_way,
    numbers_outlive_the_log_that_set_them,
);

async fn open(lake: &Lake) -> TransactionalProducer {
    TransactionalProducer::open(lake, ProducerOptions::default())
        .await
        .unwrap()
}

fn batch(messages: &[&str]) -> Batch {
    messages.iter().collect()
}

/// The transaction that moves an application's number from `expected` to `next`.
fn set(app_id: &str, expected: Option<i64>, next: i64) -> [Transaction<'_>; 1] {
    [Transaction {
        app_id,
        expected,
        next,
    }]
}

/// All messages of the table.
async fn messages(lake: &Lake) -> Vec<String> {
    let mut consumer = Consumer::open(lake, options()).await.unwrap();
    consumer.ask();
    let mut messages = Vec::new();
    while let Some(received) = consumer.next_or_nothing().await.unwrap() {
        if let Received::Batch(batch) = received {
            messages.extend(batch.messages().map(utf8));
        }
    }
    messages
}

fn assert_conflict(result: Result<u64, QueueError>, app_id: &str) {
    match result {
        Err(QueueError::TxnConflict {
            app_id: refused, ..
        }) => assert_eq!(refused, app_id),
        other => panic!("{other:?}"),
    }
}

async fn numbers_are_found_by_whoever_comes_after(store: &TestStore) {
    let lake = lake(store, "numbers");
    let mut producer = open(&lake).await;
    assert_eq!(producer.last_txns(["a", "b"]).await.unwrap(), [None, None]);

    let both = [
        Transaction {
            app_id: "a",
            expected: None,
            next: 2,
        },
        Transaction {
            app_id: "b",
            expected: None,
            next: -7,
        },
    ];
    let first = producer
        .append(batch(&["one", "two"]), &both)
        .await
        .unwrap();

    // A commit with transaction identifiers and no messages.
    let second = producer
        .append(Batch::default(), &set("a", Some(2), 3))
        .await
        .unwrap();
    assert_eq!(second, first + 1);
    producer.finish().await.unwrap();

    let mut producer = open(&lake).await;
    let found = producer.last_txns(["b", "a"]).await.unwrap();
    assert_eq!(found, [Some(-7), Some(3)]);

    let repeated = producer
        .append(batch(&["again"]), &set("a", Some(2), 3))
        .await;
    assert_conflict(repeated, "a");

    producer
        .append(batch(&["three"]), &set("a", Some(3), 4))
        .await
        .unwrap();
    assert_eq!(messages(&lake).await, ["one", "two", "three"]);
}

async fn of_two_with_one_application_the_second_is_refused(store: &TestStore) {
    let lake = lake(store, "two");
    let mut old = open(&lake).await;
    let mut new = open(&lake).await;
    old.append(batch(&["1"]), &set("a", None, 1)).await.unwrap();
    // The new producer opened the table before the old producer's commit.
    assert_conflict(new.append(batch(&["1"]), &set("a", None, 1)).await, "a");
    assert_eq!(new.last_txns(["a"]).await.unwrap(), [Some(1)]);
    new.append(batch(&["2"]), &set("a", Some(1), 2))
        .await
        .unwrap();
    assert_conflict(old.append(batch(&["2"]), &set("a", Some(1), 2)).await, "a");
    assert_eq!(messages(&lake).await, ["1", "2"]);
}

async fn applications_dont_get_in_each_others_way(store: &TestStore) {
    let lake = lake(store, "apart");
    let mut first = open(&lake).await;
    let mut second = open(&lake).await;
    assert_eq!(first.last_txns(["b"]).await.unwrap(), [None]);
    for number in 0..5 {
        let expected = (number > 0).then_some(number - 1);
        first
            .append(batch(&["a"]), &set("a", expected, number))
            .await
            .unwrap();
        second
            .append(batch(&["b"]), &set("b", expected, number))
            .await
            .unwrap();
    }
    first.append(batch(&["a"]), &[]).await.unwrap();
    assert_eq!(
        first.last_txns(["b"]).await.unwrap(),
        [Some(4)],
        "it has seen the commits go by"
    );
    assert_eq!(messages(&lake).await.len(), 11);
}

async fn numbers_outlive_the_log_that_set_them(store: &TestStore) {
    let lake = lake(store, "cleaned");
    let (notices, mut told) = tokio::sync::mpsc::unbounded_channel();
    let options = ProducerOptions {
        checkpoint_interval: 4,
        notices: Some(notices),
        ..ProducerOptions::default()
    };
    let mut producer = TransactionalProducer::open(&lake, options).await.unwrap();

    producer
        .append(batch(&["0"]), &set("rare", None, 9))
        .await
        .unwrap();
    for number in 1..6 {
        let previous = (number > 1).then_some(number - 1);
        producer
            .append(batch(&["1"]), &set("often", previous, number))
            .await
            .unwrap();
    }

    // `finish` would abandon a checkpoint that is slow.
    let checkpoint =
        async { while !matches!(told.recv().await.unwrap(), Notice::Checkpoint(_)) {} };
    tokio::time::timeout(DEADLINE, checkpoint).await.unwrap();
    producer.finish().await.unwrap();
    clean(store, &lake, 0..4).await;

    let mut successor = open(&lake).await;
    let found = successor.last_txns(["rare", "often"]).await.unwrap();
    assert_eq!(found, [Some(9), Some(5)]);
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
    let mut producer = open(&lake_of(&faulty.queue)).await;

    for number in 0..40 {
        let transaction = Transaction {
            app_id: "a",
            expected: (number > 0).then_some(number - 1),
            next: number,
        };
        producer
            .append(Batch::from_iter([number.to_string()]), &[transaction])
            .await
            .unwrap();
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
