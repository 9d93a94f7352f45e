//! Released functions fail with the variants and fields that they were released with.

use std::time::Duration;

use s3mq_queue::storage::StorageError;
use s3mq_queue::{
    Batch, Consumer, ConsumerOptions, Lake, Lease, Obstacle, OptionalColumn, Producer,
    ProducerOptions, Queue, QueueError, Remedy, Start, Subscription, SubscriptionError,
    SubscriptionOptions, lock_prefix, maintain,
};

use super::{checkpoint, lake_of};
use crate::common::TestStore;
use crate::common::retention::{SECOND, a_second};
use crate::common::streams::*;
use crate::faults::{Faulty, commits, file_gets, gets_of_entry};

/// Asserts that an error matches a pattern, and shows the error if it doesn't.
macro_rules! assert_variant {
    ($error:expr, $($pattern:tt)+) => {
        assert!(matches!(&$error, $($pattern)+), "{:?}", $error)
    };
}

#[s3mq_testkit::test]
async fn a_missing_column_keeps_from_writing_to_the_table() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "errors");
    Producer::open(&lake, ProducerOptions::default())
        .await
        .unwrap()
        .finish()
        .await
        .unwrap();

    // The wording holds for the whole process; no other test meets this remedy.
    Remedy::set_wording(|remedy| (remedy == Remedy::NoDueTimes).then_some("drop --due"));
    assert_eq!(Remedy::NoDueTimes.to_string(), "drop --due");

    for (column, remedy) in [
        (OptionalColumn::Key, "; send no keys, or use another table"),
        (OptionalColumn::DueUs, "; drop --due"),
    ] {
        let options = ProducerOptions {
            columns: vec![column],
            ..ProducerOptions::default()
        };

        let error = Producer::open(&lake, options).await.unwrap_err();

        assert!(
            matches!(
                error,
                QueueError::Unsupported {
                    action: "write to",
                    ..
                }
            ),
            "{error:?}"
        );
        assert_eq!(error.obstacle(), Some(Obstacle::MissingColumn(column)));
        assert!(error.to_string().ends_with(remedy), "{error}");
    }
}

#[s3mq_testkit::test]
async fn a_lock_that_cannot_be_taken_is_an_error_of_the_store() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "errors");
    let key = key_in(&lake, ".s3mq-bench.lock");
    let refusal = async || {
        let error = lock_prefix(&lake, "second").await.unwrap_err();
        assert!(
            matches!(error, QueueError::Storage(StorageError::Other(_))),
            "{error:?}"
        );
        error.obstacle()
    };
    let held = Lease::acquire(lake.store(), key.clone(), "first", Duration::from_secs(6))
        .await
        .unwrap();
    assert_eq!(refusal().await, Some(Obstacle::LockHeld));
    held.release().await;
    put(store, &key, "notes").await;
    assert_eq!(refusal().await, Some(Obstacle::LockUnusable));
}

#[s3mq_testkit::test]
async fn a_lease_that_the_front_door_refuses_is_accepted() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "errors");
    let lease = Duration::from_millis(1);
    let options = SubscriptionOptions {
        lease,
        ..SubscriptionOptions::default()
    };
    Subscription::open(&lake, "s".parse().unwrap(), options)
        .await
        .unwrap();
    assert_eq!(
        Lease::acquire(lake.store(), "t/lease".into(), "me", lease)
            .await
            .unwrap()
            .generation(),
        1
    );
}

/// The error of a consumer that meets this text as the entry of version 3.
async fn error_at_entry(store: &TestStore, text: &str) -> QueueError {
    let lake = lake(store, "entry");
    send(&lake, 0, 1).await;
    let mut consumer = Consumer::open(&lake, options()).await.unwrap();
    put(store, &entry(&lake, 3), text).await;
    error_of(&mut consumer).await
}

/// The error of a consumer that can't be opened at `start`.
async fn error_at_open(lake: &Lake, start: Start) -> QueueError {
    let options = ConsumerOptions { start, ..options() };
    Consumer::open(lake, options).await.unwrap_err()
}

#[s3mq_testkit::test]
async fn entries_that_stop_a_consumer_have_their_variants() {
    let store = &TestStore::embedded().await;
    let error = error_at_entry(store, "half a line").await;
    assert_variant!(error, QueueError::BadEntry { version: 3, .. });
    assert!(error.is_loss());

    let error = error_at_entry(store, r#"{"remove":{"path":"x","dataChange":true}}"#).await;
    assert_variant!(error, QueueError::RowsRemoved { version: 3 });

    let error = error_at_entry(store, &metadata_line(&[("other", "long")], "[]", "{}")).await;
    assert_variant!(error, QueueError::Unsupported { action: "read", .. });
    assert!(!error.is_loss());
}

#[s3mq_testkit::test]
async fn missing_versions_have_their_variants() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "missing");
    send_each(&lake, 5).await;
    checkpoint(&lake, 5).await;
    clean(store, &lake, 0..5).await;
    let error = error_at_open(&lake, Start::Version(2)).await;
    assert_variant!(error, QueueError::CleanedAway { gone, oldest: 5 } if *gone == (2..=4));
    assert!(error.is_loss());

    put(store, &checkpoint_key(&lake, 5), "no Parquet").await;
    let error = error_at_open(&lake, Start::Earliest).await;
    assert_variant!(error, QueueError::Table { action: "open", .. });

    store.delete(&checkpoint_key(&lake, 5)).await;
    store.delete(&log_key(&lake, "_last_checkpoint")).await;
    let error = error_at_open(&lake, Start::Earliest).await;
    assert_variant!(error, QueueError::Gap { missing, next: 5 } if *missing == (0..=4));
    assert!(error.is_loss());
}

#[s3mq_testkit::test]
async fn a_deleted_log_has_its_variants() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "deleted");
    let (mut producer, mut notices) = telling(&lake).await;
    append_one_by_one(&mut producer, &mut notices, 3).await;
    let mut consumer = Consumer::open(&lake, options()).await.unwrap();
    for _ in 0..3 {
        next(&mut consumer).await.unwrap();
    }
    clean(store, &lake, 0..4).await;

    let error = error_of(&mut consumer).await;
    assert_variant!(error, QueueError::MadeAnew { known: 3, .. });
    assert!(error.is_loss());
    let error = producer.finish().await.unwrap_err();
    assert_variant!(error, QueueError::Vanished { gone, .. } if *gone == (1..=3));
}

/// The error of a consumer that follows five commits. Asserts that nothing comes after the error.
async fn error_of_reading(faulty: Faulty) -> QueueError {
    let lake = lake_of(&faulty.queue);
    let mut consumer = Consumer::open(&lake, options()).await.unwrap();
    send_each(&lake, 5).await;
    let error = error_of(&mut consumer).await;
    for _ in 0..3 {
        let later = next(&mut consumer).await.unwrap_err();
        assert_variant!(later, QueueError::TaskEnded(_));
    }
    error
}

#[s3mq_testkit::test]
async fn failures_of_the_store_have_their_variants() {
    let failing = "action = 'status'\nstatus = 500";
    let faulty = Faulty::new(&gets_of_entry(3, failing), SECOND).await;
    let error = error_of_reading(faulty).await;
    assert_variant!(error, QueueError::Unreadable { lost, .. } if *lost == (3..=6));
    assert!(error.is_loss());

    let faulty = Faulty::with_timeouts(&file_gets(failing), 2 * SECOND, 30 * SECOND).await;
    let error = error_of_reading(faulty).await;
    assert_variant!(error, QueueError::Request { .. });
    assert!(!error.is_loss());

    let faulty = Faulty::with_timeouts("[[rule]]\naction = 'stall'", 5 * SECOND, 2 * SECOND).await;
    let error = error_at_open(&lake_of(&faulty.queue), Start::Earliest).await;
    assert_variant!(error, QueueError::Stalled { .. });

    let refused_commit = commits("nth = [2]\naction = 'status'\nstatus = 403");
    let faulty = Faulty::new(&refused_commit, SECOND).await;
    let mut producer = producer(&lake_of(&faulty.queue), 0).await;
    producer.append(Batch::from_iter(["x"])).await.unwrap();
    let error = producer.finish().await.unwrap_err();
    assert_variant!(
        error,
        QueueError::Commit {
            version: 1,
            attempts: 1,
            ..
        }
    );
}

#[s3mq_testkit::test]
async fn an_append_only_table_is_an_obstacle_to_retention() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "append-only");
    let fields = [("data", "binary"), ("producer", "integer"), ("seq", "long")];
    let properties = r#"{"delta.appendOnly":"true","delta.enableExpiredLogCleanup":"false"}"#;
    let first_entry = table(PLAIN_PROTOCOL, &fields, "[]", properties);
    put(store, &entry(&lake, 0), &first_entry).await;
    send_each(&lake, 2).await;
    tokio::time::sleep(2 * SECOND).await;
    let error = maintain(&lake, &a_second()).await.unwrap_err();
    assert_eq!(error.obstacle(), Some(Obstacle::AppendOnly), "{error}");
}

#[s3mq_testkit::test]
async fn every_call_after_a_producers_failure_returns_it() {
    let rules = "[[rule]]\nmethod = 'PUT'\nkey = '*.parquet'\naction = 'status'\nstatus = 403";
    let faulty = Faulty::new(rules, DEADLINE).await;
    let mut producer = producer(&lake_of(&faulty.queue), 0).await;
    let first = loop {
        if let Err(error) = producer.append(Batch::from_iter(["a"])).await {
            break error.to_string();
        }
    };
    let later = [
        producer.append(Batch::from_iter(["b"])).await.unwrap_err(),
        producer.finish().await.unwrap_err(),
    ];
    assert!(
        later.iter().all(|error| error.to_string().contains(&first)),
        "{later:?}"
    );
}

#[s3mq_testkit::test]
async fn an_error_of_a_queue_has_the_released_error_as_its_source() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "source");
    let error = Queue::of_checked(lake).statistics("s").await.unwrap_err();
    let source = std::error::Error::source(&error).unwrap().downcast_ref();
    assert_variant!(source, Some(SubscriptionError::Missing { .. }));
    let released = error.into_released();
    assert_variant!(released, SubscriptionError::Missing { .. });
}
