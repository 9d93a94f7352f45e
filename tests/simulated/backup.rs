//! `s3mq backup`, beside rounds of retention and when it is cut short.

use std::time::Duration;

use object_store::ObjectStoreExt;
use s3mq_testkit::S3;
use tokio::time::sleep;

use crate::support::common::TestStore;
use crate::support::contents::{keys, queue};

use crate::world;

const BACKUP: &str = "backup --lake-path t --to s3://s3mq/copy";
const ROUND: &str = "maintain --lake-path t --retention 10s --keep-unacknowledged=false";

/// A store on which each PUT to the copy takes this long.
async fn slow_to_copy(ms: u64) -> TestStore {
    let rule = format!("method = 'PUT'\nkey = 'copy/*'\naction = 'delay'\ndelay_ms = {ms}");
    world::start(S3::default().rule(&rule)).await
}

/// Commits `a`, `b` and `c`. The subscription `billing` acknowledges `a`, and buries `b`.
async fn fill(store: &TestStore) {
    let queue = queue(store, "t");
    let producer = queue.producer().checkpoint_interval(2);
    let producer = producer.open().await.unwrap();
    for text in ["a", "b", "c"] {
        producer.send(text).await.unwrap();
        producer.flush().await.unwrap();
    }
    producer.close().await.unwrap();
    let mut billing = queue.subscription("billing").open().await.unwrap();
    billing.receive().await.unwrap().ack();
    billing.receive().await.unwrap().bury("bad");
    billing.close().await.unwrap();
}

fn first_entry(path: &str) -> String {
    format!("{path}/_delta_log/{:020}.json", 0)
}

/// What a subscription of this name has left to receive.
async fn backlog(store: &TestStore, path: &str, name: &str) -> String {
    // The lease must outlast a slow PUT.
    let patience = Duration::from_secs(60);
    let builder = queue(store, path).subscription(name).lease(patience);
    let mut subscription = builder.open().await.unwrap();
    let mut texts = String::new();
    while let Some(message) = subscription.receive_timeout(patience).await.unwrap() {
        texts += str::from_utf8(message.data()).unwrap();
        message.ack();
    }
    texts
}

async fn assert_copy_is_whole(store: &TestStore) {
    assert_eq!(backlog(store, "copy/t", "new").await, "abc");
    assert_eq!(backlog(store, "copy/t", "billing").await, "c");
    assert_eq!(backlog(store, "copy/t-dead-letter", "new").await, "b");
}

#[s3mq_testkit::test]
async fn a_round_waits_for_a_backup() {
    let store = slow_to_copy(5_000).await;
    fill(&store).await;
    sleep(Duration::from_secs(20)).await;

    let backup = store.spawn(BACKUP);
    sleep(Duration::from_secs(2)).await;
    let round = store.run(ROUND).await;

    assert!(round.exits(0).stderr.contains("waiting for a backup"));
    backup.finish().await.exits(0);
    assert_copy_is_whole(&store).await;
    assert!(!keys(&store).await.contains(&first_entry("t")));
}

#[s3mq_testkit::test]
async fn a_backup_waits_for_a_round_and_copies_a_cleaned_log() {
    let slow_checkpoints = "method = 'PUT'\nkey = 't/*.checkpoint.parquet'\nafter = 10\n\
        action = 'delay'\ndelay_ms = 15000";
    let store = world::start(S3::default().rule(slow_checkpoints)).await;
    fill(&store).await;
    sleep(Duration::from_secs(20)).await;
    let producer = queue(&store, "t").producer().open().await.unwrap();
    producer.send("d").await.unwrap();
    producer.close().await.unwrap();

    let round = store.spawn(ROUND);
    sleep(Duration::from_secs(2)).await;
    let backup = store.run(BACKUP).await;

    assert!(backup.exits(0).stderr.contains("waiting for process"));
    round.finish().await.exits(0);
    let original = backlog(&store, "t", "new").await;
    assert_eq!(backlog(&store, "copy/t", "new").await, original);
    assert!(!keys(&store).await.contains(&first_entry("copy/t")));
}

#[s3mq_testkit::test]
async fn an_interrupted_copy_cannot_be_read() {
    for seconds in 1.. {
        let store = slow_to_copy(1_000).await;
        fill(&store).await;
        let mut backup = store.spawn(BACKUP);
        backup.terminate_after(Duration::from_secs(seconds)).await;

        if backup.finish().await.status.success() {
            assert!(seconds > 8, "few stages were interrupted");
            return assert_copy_is_whole(&store).await;
        }
        let receive = store.run("receive --lake-path copy/t").await;
        assert!(!receive.status.success(), "after {seconds} s");
        let has_objects = |keys: Vec<String>| keys.iter().any(|key| key.starts_with("copy/t/"));
        if has_objects(keys(&store).await) {
            store.run("clean --lake-path copy/t --yes").await.exits(0);
            assert!(!has_objects(keys(&store).await), "after {seconds} s");
        }
    }
}

#[s3mq_testkit::test]
async fn a_backup_fails_if_it_loses_its_lease() {
    let store = slow_to_copy(500).await;
    fill(&store).await;
    let backup = store.spawn(BACKUP);
    sleep(Duration::from_secs(2)).await;

    store.delete(&"t/_s3mq/maintainer.json".into()).await;

    let backup = backup.finish().await;
    assert!(backup.exits(1).stderr.contains("lease of maintenance"));
    for command in ["receive", "backup --to s3://s3mq/again"] {
        let refused = store.run(&format!("{command} --lake-path copy/t")).await;
        assert!(refused.exits(1).stderr.contains("an unfinished backup"));
    }
    let stats = store.run("stats --lake-path copy/t").await;
    assert!(stats.stderr.contains("an unfinished backup"));
    store.run("clean --lake-path copy/t --yes").await.exits(0);
}

#[s3mq_testkit::test]
async fn a_copy_begins_where_another_client_has_cleaned_the_log_meanwhile() {
    // The marker is the copy's first object, so the log is cleaned before any entry is read.
    let rule =
        "method = 'PUT'\nkey = 'copy/t/_s3mq/marker.json'\naction = 'delay'\ndelay_ms = 9000";
    let store = world::start(S3::default().rule(rule)).await;
    fill(&store).await;
    let backup = store.spawn(BACKUP);
    sleep(Duration::from_secs(5)).await;

    for version in 0..2 {
        let key = format!("t/_delta_log/{version:020}.json");
        store.delete(&key.as_str().into()).await;
    }

    backup.finish().await.exits(0);
    assert_eq!(backlog(&store, "copy/t", "new").await, "abc");
}

#[s3mq_testkit::test]
async fn a_backup_fails_if_its_checkpoints_are_cleaned_away_meanwhile() {
    let rule = "method = 'PUT'\nkey = 'copy/t/part-*'\naction = 'delay'\ndelay_ms = 9000";
    let store = world::start(S3::default().rule(rule)).await;
    fill(&store).await;
    let first_entry = format!("t/_delta_log/{:020}.json", 0);
    store.delete(&first_entry.as_str().into()).await;
    let backup = store.spawn(BACKUP);
    sleep(Duration::from_secs(5)).await;

    for key in keys(&store).await {
        if key.starts_with("t/") && key.contains(".checkpoint.") {
            store.delete(&key.as_str().into()).await;
        }
    }

    let failed = backup.finish().await;
    assert!(failed.exits(1).stderr.contains("cleaned its log meanwhile"));
}

#[s3mq_testkit::test]
async fn an_outside_file_and_a_missing_deletion_vector_are_named_and_the_rest_is_copied() {
    let vector = serde_json::json!({
        "storageType": "u", "pathOrInlineDv": "0".repeat(20),
        "offset": 1, "sizeInBytes": 34, "cardinality": 1,
    });
    for (vector, named) in [
        (None, "elsewhere/a.parquet"),
        (Some(vector), "deletion_vector_00000000-"),
    ] {
        let store = world::start(S3::default()).await;
        fill(&store).await;
        let add = serde_json::json!({ "add": {
            "path": "s3://s3mq/elsewhere/a.parquet", "size": 9, "modificationTime": 1,
            "partitionValues": {}, "dataChange": true, "deletionVector": vector,
        }});
        let entry = format!("t/_delta_log/{:020}.json", 4).as_str().into();
        let objects = store.store.objects();
        objects.put(&entry, add.to_string().into()).await.unwrap();

        let backup = store.run(BACKUP).await;

        let complaints = &backup.exits(3).stderr;
        assert!(complaints.contains(named), "{complaints}");
        let mut copied = keys(&store).await;
        copied.retain(|key| key.starts_with("copy/t/part-"));
        assert_eq!(copied.len(), 3);
    }
}

#[s3mq_testkit::test]
async fn a_copy_of_a_copy_seeks_to_a_time_as_the_original_does() {
    let store = world::start(S3::default()).await;
    let producer = queue(&store, "t").producer().open().await.unwrap();
    for text in ["old", "new"] {
        producer.send(text).await.unwrap();
        producer.flush().await.unwrap();
        sleep(Duration::from_secs(100)).await;
    }
    producer.close().await.unwrap();

    store.run(BACKUP).await.exits(0);
    let again = "backup --lake-path copy/t --to s3://s3mq/again";
    store.run(again).await.exits(0);

    for path in ["t", "copy/t", "again/t"] {
        let start = s3mq_queue::StartAt::Age(Duration::from_secs(150));
        let mut consumer = queue(&store, path)
            .consumer()
            .start(start)
            .open()
            .await
            .unwrap();
        assert_eq!(consumer.receive().await.unwrap().data(), b"new", "{path}");
    }
}

#[s3mq_testkit::test]
async fn a_lost_or_damaged_data_file_is_reported() {
    let store = world::start(S3::default()).await;
    fill(&store).await;
    let mut files = keys(&store).await;
    files.retain(|key| key.starts_with("t/part-"));
    store.delete(&files[0].as_str().into()).await;
    let damaged = files[1].as_str().into();
    let mut bytes = store.get(&damaged).await.to_vec();
    bytes[10] ^= 1;
    let objects = store.store.objects();
    objects.put(&damaged, bytes.into()).await.unwrap();

    let backup = store.run(BACKUP).await;

    assert!(backup.exits(3).stderr.contains(", and 1 more"));
    assert!(keys(&store).await.contains(&format!("copy/{}", files[2])));
}

#[s3mq_testkit::test]
async fn a_destination_must_be_empty_and_outside_any_table() {
    let store = world::start(S3::default()).await;
    fill(&store).await;
    store.run(BACKUP).await.exits(0);
    let before = keys(&store).await;

    for (arguments, code, problem) in [
        ("t --to s3://s3mq/copy", 2, "isn't empty"),
        ("t --to s3://s3mq/t/copy", 2, "lies inside the table"),
        ("none --to s3://s3mq/other", 1, "doesn't exist"),
    ] {
        let backup = store.run(&format!("backup --lake-path {arguments}")).await;
        assert!(
            backup.exits(code).stderr.contains(problem),
            "{}",
            backup.stderr
        );
    }
    assert_eq!(keys(&store).await, before);
}
