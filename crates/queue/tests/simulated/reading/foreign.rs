//! Tables of other writers as they are found: schemas that come later, odd paths, incomplete
//! checkpoints and features that concern only writers.

use object_store::path::Path;
use s3mq_queue::{
    CheckpointOptions, Consumer, ConsumerOptions, QueueError, Received, Start, make_checkpoint,
};
use serde_json::Value;

use crate::common::TestStore;
use crate::common::foreign::*;
use crate::common::streams::*;

on_every_store!(
    simulated:
    a_schema_that_comes_a_commit_later_is_waited_for,
    a_table_without_any_schema_is_refused_at_open,
    odd_paths_that_are_there_are_read,
    an_incomplete_checkpoint_beside_an_older_whole_one_is_passed_over,
    features_that_change_nothing_for_a_reader_are_no_hindrance,
);

/// The `metaData` of a table that has no schema yet, as Delta Live Tables write it.
fn without_schema() -> String {
    let whole = table(PLAIN_PROTOCOL, &FIELDS, "[]", "{}");
    let (protocol, metadata) = whole.split_once('\n').unwrap();
    let mut metadata: Value = serde_json::from_str(metadata).unwrap();
    metadata["metaData"]
        .as_object_mut()
        .unwrap()
        .remove("schemaString");
    format!("{protocol}\n{metadata}")
}

async fn a_schema_that_comes_a_commit_later_is_waited_for(store: &TestStore) {
    let lake = lake(store, "late-schema");
    let mut early = Consumer::open(&lake, options()).await.unwrap();
    put(store, &entry(&lake, 0), &without_schema()).await;
    let metadata = table(PLAIN_PROTOCOL, &FIELDS, "[]", "{}");
    put(store, &entry(&lake, 1), metadata.lines().nth(1).unwrap()).await;
    put_file(store, &lake, "there.parquet", plain(&messages(3))).await;
    put(store, &entry(&lake, 2), &add("there.parquet", 3)).await;
    assert_eq!(batch(&mut early).await.0, messages(3));
    let mut late = Consumer::open(&lake, options()).await.unwrap();
    assert_eq!(batch(&mut late).await.0, messages(3));
}

async fn a_table_without_any_schema_is_refused_at_open(store: &TestStore) {
    let lake = lake(store, "no-schema");
    put(store, &entry(&lake, 0), &without_schema()).await;
    put(store, &entry(&lake, 1), r#"{"commitInfo":{}}"#).await;
    let error = Consumer::open(&lake, options()).await.unwrap_err();
    assert!(matches!(error, QueueError::Unsupported { .. }), "{error:?}");
    assert!(error.to_string().contains("schema"), "{error}");
}

async fn odd_paths_that_are_there_are_read(store: &TestStore) {
    let lake = foreign(store, "odd-paths", &FIELDS).await;
    let name = prefix(&lake).rsplit('/').next().unwrap().to_owned();
    let paths = [
        ("here.parquet", "./here.parquet".to_owned()),
        ("a/here.parquet", "a/b/../here.parquet".to_owned()),
        ("back.parquet", format!("../{name}/back.parquet")),
    ];
    for (version, (key, path)) in (1..).zip(&paths) {
        put_file(store, &lake, key, plain(&messages(3))).await;
        put(store, &entry(&lake, version), &add(path, 3)).await;
    }
    let mut reader = Consumer::open(&lake, options()).await.unwrap();
    for (_, path) in &paths {
        assert_eq!(batch(&mut reader).await.0, messages(3), "{path}");
    }
}

/// The protocol lets a reader take the latest checkpoint that is whole; the hint may name one that
/// isn't.
async fn an_incomplete_checkpoint_beside_an_older_whole_one_is_passed_over(store: &TestStore) {
    let lake = lake(store, "incomplete-checkpoint");
    let by = send_each(&lake, 8).await;
    make_checkpoint(&lake, 4, CheckpointOptions::default())
        .await
        .1
        .unwrap();
    let log = format!("{}/_delta_log", prefix(&lake));
    put(
        store,
        &Path::from(format!(
            "{log}/{:020}.checkpoint.{:010}.{:010}.parquet",
            7, 1, 2
        )),
        "the first of two parts",
    )
    .await;
    let hint = r#"{"version":7,"size":10,"parts":2}"#;
    put(store, &Path::from(format!("{log}/_last_checkpoint")), hint).await;
    clean(store, &lake, 0..4).await;
    // The table still has the rows of the cleaned versions, so the earliest are those of a
    // snapshot.
    for (start, writer) in [(Start::Version(5), Some(by)), (Start::Earliest, None)] {
        let mut reader = Consumer::open(&lake, ConsumerOptions { start, ..options() })
            .await
            .unwrap();
        match next(&mut reader).await.unwrap() {
            Received::Batch(batch) => {
                assert_eq!(
                    (batch.len(), batch.origin.map(|origin| origin.by)),
                    (10, writer)
                )
            }
            other => panic!("{other:?}"),
        }
    }
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn one_version_may_add_ten_thousand_files() {
    let store = &TestStore::embedded().await;
    let lake = foreign(store, "many-adds", &FIELDS).await;
    let data = [("data", super::columns::texts(&["a", "b", "c"]))];
    let adds = vec![super::columns::file(store, &lake, "there.parquet", &data).await; 10_000];
    put(store, &entry(&lake, 1), &adds.join("\n")).await;
    let mut reader = Consumer::open(&lake, options()).await.unwrap();
    for _ in 0..10_000 {
        assert_eq!(batch(&mut reader).await.0.len(), 3);
    }
}

/// Generated and identity columns, change data feed, row tracking, liquid clustering: all of them
/// writers' affairs.
async fn features_that_change_nothing_for_a_reader_are_no_hindrance(store: &TestStore) {
    let features = [
        "generatedColumns",
        "identityColumns",
        "changeDataFeed",
        "rowTracking",
        "domainMetadata",
        "clustering",
        "inCommitTimestamp",
        "allowColumnDefaults",
        "checkConstraints",
        "icebergCompatV2",
    ];
    for feature in features {
        let protocol = format!(
            r#"{{"minReaderVersion":1,"minWriterVersion":7,"writerFeatures":["{feature}","appendOnly","invariants"]}}"#
        );
        let lake = lake(store, "writer-feature");
        put(
            store,
            &entry(&lake, 0),
            &table(&protocol, &FIELDS, "[]", "{}"),
        )
        .await;
        put_file(store, &lake, "there.parquet", plain(&messages(3))).await;
        // Change data beside the data, an action nobody knows, and a tag.
        let version_1 = [
            add("there.parquet", 3),
            r#"{"cdc":{"path":"_change_data/c.parquet","partitionValues":{},"size":1,"dataChange":false}}"#
                .to_owned(),
            r#"{"domainMetadata":{"domain":"delta.clustering","configuration":"{}","removed":false}}"#
                .to_owned(),
        ];
        put(store, &entry(&lake, 1), &version_1.join("\n")).await;
        let reader = Consumer::open(&lake, options()).await;
        let mut reader = reader.unwrap_or_else(|error| panic!("{feature}: {error}"));
        assert_eq!(batch(&mut reader).await.0, messages(3), "{feature}");
    }
}
