//! Tables whose log can't deliver their rows.

use s3mq_queue::admin::CheckpointOptions;
use s3mq_queue::{ErrorKind, Queue, StartAt, SubscriptionType};

use super::columns::{file, strings};
use crate::common::TestStore;
use crate::common::rows::take;
use crate::support::*;

/// Stores a file with a message for each letter of its name, and returns the action that adds it.
async fn letters(store: &TestStore, queue: &Queue, name: &str) -> String {
    let letters: Vec<_> = name.matches(char::is_alphabetic).collect();
    file(store, queue, name, &[("data", strings(&letters))]).await
}

/// A table whose version 4 has compacted all files but the first.
async fn optimized(store: &TestStore) -> Queue {
    optimized_with(store, "{}").await
}

async fn optimized_with(store: &TestStore, properties: &str) -> Queue {
    let queue = new_queue(store, "snapshot");
    let fields = [("data", "binary"), ("producer", "integer"), ("seq", "long")];
    put(
        store,
        &entry(&queue, 0),
        &table(PLAIN_PROTOCOL, &fields, "[]", properties),
    )
    .await;
    for (version, name) in (1..).zip(["ab", "cd", "ef"]) {
        commit_letters(store, &queue, version, name).await;
    }
    let remove = |name| format!(r#"{{"remove":{{"path":"{name}","dataChange":false}}}}"#);
    let merged = letters(store, &queue, "cdef")
        .await
        .replace("true", "false");
    put(
        store,
        &entry(&queue, 4),
        &[merged, remove("cd"), remove("ef")].join("\n"),
    )
    .await;
    queue
}

/// Makes the checkpoint of the version that compacted the files.
async fn checkpoint_compaction(queue: &Queue) {
    let options = CheckpointOptions {
        append_to_existing: true,
        ..Default::default()
    };
    checkpoint_with(queue, 4, options).await;
}

/// Commits a file of [`letters`] as this version.
async fn commit_letters(store: &TestStore, queue: &Queue, version: u64, name: &str) {
    let add = letters(store, queue, name).await;
    put(store, &entry(queue, version), &add).await;
}

/// Has a new consumer of the subscription `s` acknowledge `count` messages, and returns them
/// joined.
async fn consume(queue: &Queue, kind: SubscriptionType, count: usize) -> String {
    let builder = queue.subscription("s").subscription_type(kind);
    let mut subscription = builder.open().await.unwrap();
    let taken = take(&mut subscription, count).await;
    subscription.close().await.unwrap();
    taken.concat()
}

#[s3mq_testkit::test]
async fn a_snapshot_takes_the_place_of_a_vacuumed_or_cleaned_history() {
    let store = &TestStore::embedded().await;
    for properties in ["{}", r#"{"s3mq.createdBy":"s3mq/0.1.0"}"#] {
        for (damage, snapshot) in [("none", None), ("vacuumed", Some(4)), ("cleaned", Some(4))] {
            let queue = optimized_with(store, properties).await;
            if damage == "vacuumed" {
                store.delete(&key_in(&queue, "ef")).await;
            } else if damage == "cleaned" {
                checkpoint_compaction(&queue).await;
                clean(store, &queue, 0..4).await;
            }
            let mut consumer = open_consumer(&queue).await;
            assert_eq!(consumer.missing_history(), None, "{damage}");
            commit_letters(store, &queue, 5, "g").await;

            let first = next_batch(&mut consumer).await.unwrap();
            assert_eq!(snapshot_of(first.position()), snapshot, "{damage}");
            let mut received = texts(&first);
            received.extend(remaining_texts(&mut consumer).await);
            assert_eq!(received.concat(), "abcdefg", "{damage}");
        }
    }
}

#[s3mq_testkit::test]
async fn a_snapshot_hides_no_missing_file_and_no_deleted_row() {
    let store = &TestStore::embedded().await;
    let queue = optimized(store).await;
    for name in ["ab", "cd"] {
        store.delete(&key_in(&queue, name)).await;
    }

    let lost = next_lost(&mut open_consumer(&queue).await).await;
    assert_eq!(lost.path.as_str(), "ab");
    assert_eq!(lost.rows, Some(2));

    let vector = r#"{"storageType":"i","pathOrInlineDv":"x","sizeInBytes":1,"cardinality":1}"#;
    let vector_and_path = format!(r#""deletionVector":{vector},"path""#);
    let with_vector = |action: &str| action.replace(r#""path""#, &vector_and_path);
    letters(store, &queue, "ab").await;
    let remove = r#"{"remove":{"path":"ab","dataChange":true}}"#;
    let actions = format!("{remove}\n{}", with_vector(&add("ab", 2)));
    put(store, &entry(&queue, 5), &actions).await;

    let error = next_batch(&mut open_consumer(&queue).await)
        .await
        .unwrap_err();
    assert_error(&error, ErrorKind::Unsupported, "deletion vector");

    put(store, &entry(&queue, 6), &with_vector(remove)).await;
    let mut consumer = open_consumer(&queue).await;
    assert_eq!(remaining_texts(&mut consumer).await.concat(), "cdef");
}

#[s3mq_testkit::test]
async fn a_subscription_goes_on_within_its_snapshot() {
    let store = &TestStore::embedded().await;
    for kind in [
        SubscriptionType::Exclusive,
        SubscriptionType::Shared,
        SubscriptionType::KeyShared,
    ] {
        let queue = optimized(store).await;
        store.delete(&key_in(&queue, "cd")).await;
        let backlog = async || queue.statistics("s").await.unwrap().backlog;

        assert_eq!(consume(&queue, kind, 3).await, "abc", "{kind}");
        assert_eq!(backlog().await, 3, "{kind}");

        checkpoint_compaction(&queue).await;
        commit_letters(store, &queue, 5, "g").await;
        assert_eq!(consume(&queue, kind, 4).await, "defg", "{kind}");
        assert_eq!(backlog().await, 0, "{kind}");

        queue.seek("s", StartAt::Earliest).await.unwrap();
        assert_eq!(consume(&queue, kind, 7).await, "abcdefg", "{kind}");
        assert_eq!(backlog().await, 0, "{kind}");

        let position = queue.seek("s", StartAt::Version(3)).await.unwrap();
        assert_eq!(position.version, 3, "{kind}");
    }
}
