use std::collections::BTreeMap;

use delta_kernel::checkpoint::{CheckpointSpec, V2CheckpointConfig};
use object_store::ObjectStoreExt;
use object_store::path::Path;
use serde_json::json;

use super::*;
use crate::measure::{Batch, Notice, PreloadOptions};
use crate::produce::notice::CheckpointOutcome;
use crate::produce::options::ProducerOptions;
use crate::produce::preload::preload;
use crate::produce::producer::Producer;
use crate::storage::{Purpose, ReadObserver};
use s3mq_clock::Anchor;
use s3mq_server::Server;

/// A place where no table is yet.
async fn lake() -> (Server, Lake) {
    let server = Server::start(s3mq_server::Config::in_memory("s3mq"))
        .await
        .unwrap();
    let lake = Lake::on_server(&server, "table").await;
    (server, lake)
}

/// A table with the feature `v2Checkpoint` and 14 data files. Its log begins with a checkpoint of
/// version 10, which has ten of the files in a sidecar. The schema in `_last_checkpoint` doesn't
/// mention sidecars.
async fn table_with_a_sidecar() -> (Server, Lake) {
    let (server, lake) = lake().await;
    put(&lake, &entry(0), first_entry_with_v2_checkpoints()).await;
    for version in 1..=14 {
        let add = json!({ "add": {
            "path": format!("f{version}.parquet"),
            "partitionValues": {},
            "size": 1,
            "modificationTime": 0,
            "dataChange": true,
        }});
        put(&lake, &entry(version), add.to_string()).await;
    }
    let place = lake.clone();
    let checkpoint = spawn_blocking(move || {
        let engine = engine(&place);
        let snapshot = with_snapshot(&place, Some(10), &Ok).unwrap().kernel;
        let sidecar = V2CheckpointConfig::WithSidecar {
            file_actions_per_sidecar_hint: None,
        };
        snapshot
            .checkpoint(&engine, Some(&CheckpointSpec::V2(sidecar)))
            .map(drop)
            .unwrap();
    });
    checkpoint.await.unwrap();

    let empty_struct = json!({ "type": "struct", "fields": [] });
    let fields = ["txn", "add", "remove"].map(|name| column(name, empty_struct.clone()));
    let schema = json!({ "type": "struct", "fields": fields });
    let hint = json!({ "version": 10, "size": 4, "checkpointSchema": schema });
    put(&lake, "_delta_log/_last_checkpoint", hint.to_string()).await;
    clean(&lake, 10).await;
    (server, lake)
}

fn column(name: &str, data_type: serde_json::Value) -> serde_json::Value {
    json!({ "name": name, "type": data_type, "nullable": true, "metadata": {} })
}

fn first_entry_with_v2_checkpoints() -> String {
    let columns = [
        column("data", json!("binary")),
        column("producer", json!("integer")),
        column("seq", json!("long")),
    ];
    let info = json!({ "commitInfo": { "timestamp": 0, "operation": "CREATE TABLE" } });
    let protocol = json!({ "protocol": {
        "minReaderVersion": 3,
        "minWriterVersion": 7,
        "readerFeatures": ["v2Checkpoint"],
        "writerFeatures": ["v2Checkpoint", "appendOnly"],
    }});
    let metadata = json!({ "metaData": {
        "id": "3f0e9a52-8c1e-4a57-9d3c-0b7a3f0e9a52",
        "partitionColumns": [],
        "configuration": {},
        "format": { "provider": "parquet", "options": {} },
        "schemaString": json!({ "type": "struct", "fields": columns }).to_string(),
    }});
    format!("{info}\n{protocol}\n{metadata}")
}

/// A table of ours with a data file in each of the versions 1 to 8. Its last checkpoint, of version
/// 7, lacks its second part. If `is_cleaned`, the log begins with a complete checkpoint of
/// version 4. Otherwise it has all entries and no other checkpoint.
async fn table_with_half_a_checkpoint(is_cleaned: bool) -> (Server, Lake) {
    let (server, lake) = lake().await;
    add_versions(&lake, 8).await;
    if is_cleaned {
        make_checkpoint(&lake, 4, CheckpointOptions::default())
            .await
            .1
            .unwrap();
        clean(&lake, 5).await;
    }
    let part = format!(
        "_delta_log/{:020}.checkpoint.{:010}.{:010}.parquet",
        7, 1, 2
    );
    put(&lake, &part, "the first of two parts".to_owned()).await;
    put(
        &lake,
        "_delta_log/_last_checkpoint",
        json!({ "version": 7, "size": 9, "parts": 2 }).to_string(),
    )
    .await;
    (server, lake)
}

/// Adds versions of one data file each, and no checkpoint.
async fn add_versions(lake: &Lake, versions: u64) {
    let options = PreloadOptions {
        versions,
        producers: 1.try_into().unwrap(),
        group_commit: false,
        checkpoint_interval: 0,
        columns: Vec::new(),
        append_to_existing: false,
        anchor: Anchor::now(),
    };
    preload(lake, options, || Some(b"1".to_vec()), |_| {})
        .await
        .unwrap();
}

/// Deletes the entries before a version, as a cleanup of the log does.
async fn clean(lake: &Lake, before: u64) {
    for version in 0..before {
        lake.store()
            .objects()
            .delete(&lake.prefix().join(&entry(version)))
            .await
            .unwrap();
    }
}

fn entry(version: u64) -> String {
    format!("_delta_log/{version:020}.json")
}

async fn put(lake: &Lake, key: &str, body: String) {
    lake.write_file(key, body.into()).await.unwrap();
}

async fn log_of(lake: &Lake) -> Vec<(Path, Option<String>)> {
    use futures::TryStreamExt;
    let log = lake
        .store()
        .objects()
        .list(Some(lake.prefix().child("_delta_log").path()));
    let mut log: Vec<_> = log
        .map_ok(|object| (object.location, object.e_tag))
        .try_collect()
        .await
        .unwrap();
    log.sort();
    log
}

#[s3mq_testkit::test]
async fn a_table_that_a_producer_refuses_gets_no_checkpoint() {
    let (_server, lake) = table_with_a_sidecar().await;
    let before = log_of(&lake).await;
    let problem = make_checkpoint(&lake, 14, CheckpointOptions::default())
        .await
        .1
        .unwrap_err()
        .to_string();
    assert!(problem.contains("v2Checkpoint"), "{problem}");
    assert_eq!(log_of(&lake).await, before);
}

#[s3mq_testkit::test]
async fn a_checkpoint_that_would_lack_files_does_not_appear() {
    let (_server, lake) = lake().await;
    add_versions(&lake, 14).await;
    let before = log_of(&lake).await;
    // Our count sees two files in the last entry, and the kernel sees one.
    let entries = Arc::new(EntriesRead::default());
    let two_files = "{\"add\":{\"path\":\"a\"}}\n{\"add\":{\"path\":\"b\"}}";
    entries.read(&lake.entry_key(14), two_files.as_bytes());
    let reads = ObservedReads::new(1, entries.clone());
    let store = lake.store().connect_observed(reads).await.unwrap();
    let place = Lake::new(&store, lake.prefix().clone()).unwrap();

    let refused = spawn_blocking(move || {
        let engine = engine(&place);
        let snapshot = with_snapshot(&place, Some(14), &Ok).unwrap().kernel;
        let nothing_is_deleted: IsDeleted = Box::new(|_, _| false);
        write_counted(&place, &engine, snapshot, &entries, &nothing_is_deleted)
    });
    let error = refused.await.unwrap().unwrap_err();

    let error = error.downcast::<CoreError>().unwrap().to_string();
    assert!(
        error.contains("14 of the table's 15 data files; nothing was written"),
        "{error}"
    );
    assert_eq!(log_of(&lake).await, before);
}

#[s3mq_testkit::test]
async fn a_checkpoint_fetches_each_entry_once() {
    let (_server, lake) = lake().await;
    add_versions(&lake, 30).await;
    let fetched = async |version| {
        let (requests, made) = make_checkpoint(&lake, version, CheckpointOptions::default()).await;
        made.unwrap();
        requests.attempts(Purpose::CommitGetHit)
    };

    assert_eq!(fetched(20).await, 21);
    assert_eq!(fetched(30).await, 10);
}

#[s3mq_testkit::test]
async fn entries_that_are_known_are_not_fetched_unless_the_log_is_another() {
    let (_server, lake) = lake().await;
    add_versions(&lake, 30).await;
    let mut entries = BTreeMap::new();
    for version in 11..=20 {
        entries.insert(version, lake.read_entry(version).await.unwrap().unwrap());
    }
    let fetched = async |version, entries| {
        let options = CheckpointOptions {
            entries,
            ..CheckpointOptions::default()
        };
        let (requests, made) = make_checkpoint(&lake, version, options).await;
        made.unwrap();
        requests.attempts(Purpose::CommitGetHit)
    };
    assert_eq!(fetched(10, BTreeMap::new()).await, 11);
    // The first entry is fetched, to compare it with the known one.
    assert_eq!(fetched(20, entries.clone()).await, 1);
    let of_another_log = entries
        .into_iter()
        .map(|(version, entry)| (version + 10, entry))
        .collect();
    assert_eq!(fetched(30, of_another_log).await, 11);
}

#[s3mq_testkit::test]
async fn a_producer_knows_the_entries_of_its_checkpoints() {
    let (_server, lake) = lake().await;
    let (notices, mut told) = mpsc::unbounded_channel();
    let options = ProducerOptions {
        checkpoint_interval: 10,
        notices: Some(notices),
        ..ProducerOptions::default()
    };
    let mut producer = Producer::open(&lake, options).await.unwrap();

    let mut fetched = Vec::new();
    while fetched.len() < 2 {
        producer.append(Batch::from_iter(["x"])).await.unwrap();
        while let Some(notice) = told.recv().await {
            match notice {
                Notice::Committed { version, .. } if version % 10 != 0 => break,
                Notice::Committed { .. } => {}
                Notice::Checkpoint(made) => {
                    assert_eq!(made.outcome, CheckpointOutcome::Made);
                    fetched.push(made.requests.attempts(Purpose::CommitGetHit));
                    break;
                }
            }
        }
    }

    // The checkpoints fetch version 0, which the producer didn't write, and the first entry that it
    // did write.
    assert_eq!(fetched, [2, 1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_checkpoint_is_made_after_one_that_lacks_a_part() {
    for is_cleaned in [true, false] {
        let (_server, lake) = table_with_half_a_checkpoint(is_cleaned).await;
        make_checkpoint(&lake, 8, CheckpointOptions::default())
            .await
            .1
            .unwrap();
        // After this, only the checkpoint says which files the table has.
        clean(&lake, 9).await;
        let mut table = deltalake_core::DeltaTable::new(lake.log().clone());
        table.load().await.unwrap();
        assert_eq!(
            table.get_file_uris().await.unwrap().count(),
            8,
            "{is_cleaned}"
        );
    }
}

#[s3mq_testkit::test]
async fn a_producer_makes_checkpoints_after_one_that_lacks_a_part() {
    for is_cleaned in [true, false] {
        let (_server, lake) = table_with_half_a_checkpoint(is_cleaned).await;
        let (notices, mut told) = mpsc::unbounded_channel();
        let options = ProducerOptions {
            checkpoint_interval: 9,
            notices: Some(notices),
            ..ProducerOptions::default()
        };
        let mut producer = Producer::open(&lake, options).await.unwrap();

        producer.append(Batch::from_iter(["x"])).await.unwrap();
        let made = loop {
            if let Notice::Checkpoint(made) = told.recv().await.unwrap() {
                break made;
            }
        };

        assert_eq!(made.version, 9, "{is_cleaned}");
        assert_eq!(made.outcome, CheckpointOutcome::Made, "{is_cleaned}");
    }
}
