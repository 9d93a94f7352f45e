//! Tables whose log can't deliver their rows.

use object_store::ObjectStoreExt;
use s3mq_queue::{
    CheckpointOptions, Consumer, Delivery, Lake, Received, Start, Subscription, SubscriptionName,
    SubscriptionOptions, SubscriptionType, make_checkpoint, seek_subscription, subscription_stats,
};

use super::columns::{file, rest, texts};
use crate::common::TestStore;
use crate::common::streams::*;

/// A file with a message for each letter of its name.
async fn letters(store: &TestStore, lake: &Lake, name: &str) -> String {
    let letters: Vec<_> = name.matches(char::is_alphabetic).collect();
    file(store, lake, name, &[("data", texts(&letters))]).await
}

async fn delete(store: &TestStore, lake: &Lake, name: &str) {
    store
        .store
        .objects()
        .delete(&format!("{}/{name}", prefix(lake)).into())
        .await
        .unwrap();
}

/// A table whose version 4 has compacted all files but the first.
async fn optimized(store: &TestStore) -> Lake {
    optimized_with(store, "{}").await
}

async fn optimized_with(store: &TestStore, properties: &str) -> Lake {
    let lake = lake(store, "snapshot");
    let fields = [("data", "binary"), ("producer", "integer"), ("seq", "long")];
    put(
        store,
        &entry(&lake, 0),
        &table(PLAIN_PROTOCOL, &fields, "[]", properties),
    )
    .await;
    for (version, name) in (1..).zip(["ab", "cd", "ef"]) {
        put(
            store,
            &entry(&lake, version),
            &letters(store, &lake, name).await,
        )
        .await;
    }
    let remove = |name| format!(r#"{{"remove":{{"path":"{name}","dataChange":false}}}}"#);
    let merged = letters(store, &lake, "cdef").await.replace("true", "false");
    put(
        store,
        &entry(&lake, 4),
        &[merged, remove("cd"), remove("ef")].join("\n"),
    )
    .await;
    lake
}

async fn checkpoint(lake: &Lake) {
    let options = CheckpointOptions {
        append_to_existing: true,
        ..Default::default()
    };
    make_checkpoint(lake, 4, options).await.1.unwrap();
}

#[s3mq_testkit::test]
async fn a_snapshot_takes_the_place_of_a_vacuumed_or_cleaned_history() {
    let store = &TestStore::embedded().await;
    let damages = [("none", None), ("vacuumed", Some(4)), ("cleaned", Some(4))];
    let creators = ["{}", r#"{"s3mq.createdBy":"s3mq/0.1.0"}"#];
    for (properties, (damage, snapshot)) in creators
        .into_iter()
        .flat_map(|one| damages.map(|damage| (one, damage)))
    {
        let lake = optimized_with(store, properties).await;
        if damage == "vacuumed" {
            delete(store, &lake, "ef").await;
        } else if damage == "cleaned" {
            checkpoint(&lake).await;
            clean(store, &lake, 0..4).await;
        }
        let mut consumer = Consumer::open(&lake, options()).await.unwrap();
        assert_eq!(
            (consumer.snapshot(), consumer.missing_history()),
            (snapshot, None),
            "{damage}"
        );
        put(store, &entry(&lake, 5), &letters(store, &lake, "g").await).await;
        assert_eq!(rest(&mut consumer).await, "abcdefg", "{damage}");
    }
}

#[s3mq_testkit::test]
async fn a_snapshot_hides_no_missing_file_and_no_deleted_row() {
    let store = &TestStore::embedded().await;
    let lake = optimized(store).await;
    for name in ["ab", "cd"] {
        delete(store, &lake, name).await;
    }
    let first = next(&mut Consumer::open(&lake, options()).await.unwrap())
        .await
        .unwrap();
    assert!(
        matches!(&first, Received::Lost(file) if file.path == "ab" && file.rows == Some(2)),
        "{first:?}"
    );

    let vector = r#""deletionVector":{"storageType":"i","pathOrInlineDv":"x","sizeInBytes":1,"cardinality":1},"path""#;
    letters(store, &lake, "ab").await;
    let remove = r#"{"remove":{"path":"ab","dataChange":true}}"#;
    put(
        store,
        &entry(&lake, 5),
        &format!("{remove}\n{}", add("ab", 2).replace(r#""path""#, vector)),
    )
    .await;
    let error = next(&mut Consumer::open(&lake, options()).await.unwrap())
        .await
        .unwrap_err();
    assert!(
        error.to_string().contains("deletion vector") && !error.is_loss(),
        "{error}"
    );

    put(
        store,
        &entry(&lake, 6),
        &remove.replace(r#""path""#, vector),
    )
    .await;
    assert_eq!(
        rest(&mut Consumer::open(&lake, options()).await.unwrap()).await,
        "cdef"
    );
}

#[s3mq_testkit::test]
async fn a_subscription_goes_on_within_its_snapshot() {
    let store = &TestStore::embedded().await;
    let name: SubscriptionName = "s".parse().unwrap();
    for subscription_type in [
        SubscriptionType::Exclusive,
        SubscriptionType::Shared,
        SubscriptionType::KeyShared,
    ] {
        let lake = optimized(store).await;
        delete(store, &lake, "cd").await;
        let take = async |count| {
            let options = SubscriptionOptions {
                subscription_type,
                ..Default::default()
            };
            let mut subscription = Subscription::open(&lake, name.clone(), options)
                .await
                .unwrap();
            let mut taken = Vec::new();
            while taken.len() < count {
                let delivery = tokio::time::timeout(DEADLINE, subscription.receive(1))
                    .await
                    .unwrap()
                    .unwrap();
                let Delivery::Messages(messages) = delivery else {
                    panic!("{delivery:?}")
                };
                taken.extend(messages.iter().flatten());
                subscription.ack(&messages);
            }
            subscription.close().await.unwrap();
            (
                String::from_utf8(taken).unwrap(),
                subscription_stats(&lake, &name).await.unwrap().backlog,
            )
        };
        assert_eq!(take(3).await, ("abc".into(), 3), "{subscription_type}");
        checkpoint(&lake).await;
        put(store, &entry(&lake, 5), &letters(store, &lake, "g").await).await;
        assert_eq!(take(4).await, ("defg".into(), 0), "{subscription_type}");
        seek_subscription(&lake, &name, Start::Earliest)
            .await
            .unwrap();
        assert_eq!(take(7).await, ("abcdefg".into(), 0), "{subscription_type}");
        assert_eq!(
            seek_subscription(&lake, &name, Start::Version(3))
                .await
                .unwrap()
                .version,
            3
        );
    }
}
