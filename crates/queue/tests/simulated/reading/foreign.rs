//! Tables of other writers as they are found: schemas that come later, odd paths, incomplete
//! checkpoints and features that concern only writers.

use s3mq_queue::{ErrorKind, StartAt};
use serde_json::{Value, json};

use crate::common::TestStore;
use crate::common::foreign::{FIELDS, messages, plain, put_file};
use crate::support::*;

on_every_store!(
    simulated:
    a_schema_that_comes_a_commit_later_is_waited_for,
    a_table_without_any_schema_is_refused_at_open,
    odd_paths_that_are_there_are_read,
    an_incomplete_checkpoint_beside_an_older_whole_one_is_passed_over,
    features_that_change_nothing_for_a_reader_are_no_hindrance,
);

/// The first entry of a table that has no schema yet, as Delta Live Tables write it.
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
    let queue = new_queue(store, "late-schema");
    let mut early = open_consumer(&queue).await;
    put(store, &entry(&queue, 0), &without_schema()).await;
    let metadata = table(PLAIN_PROTOCOL, &FIELDS, "[]", "{}");
    put(store, &entry(&queue, 1), metadata.lines().nth(1).unwrap()).await;
    put_file(store, &queue, "there.parquet", plain(&messages(3))).await;
    put(store, &entry(&queue, 2), &add("there.parquet", 3)).await;
    assert_eq!(next_texts(&mut early).await, messages(3));
    let mut late = open_consumer(&queue).await;
    assert_eq!(next_texts(&mut late).await, messages(3));
}

async fn a_table_without_any_schema_is_refused_at_open(store: &TestStore) {
    let queue = new_queue(store, "undeclared");
    put(store, &entry(&queue, 0), &without_schema()).await;
    put(store, &entry(&queue, 1), r#"{"commitInfo":{}}"#).await;
    let error = consumer_builder(&queue).open().await.unwrap_err();
    assert_error(&error, ErrorKind::Unsupported, "schema");
}

async fn odd_paths_that_are_there_are_read(store: &TestStore) {
    let queue = foreign_queue(store, "odd-paths", &FIELDS).await;
    let name = prefix(&queue).rsplit('/').next().unwrap().to_owned();
    let paths = [
        ("here.parquet", "./here.parquet".to_owned()),
        ("a/here.parquet", "a/b/../here.parquet".to_owned()),
        ("back.parquet", format!("../{name}/back.parquet")),
    ];
    for (version, (key, path)) in (1..).zip(&paths) {
        put_file(store, &queue, key, plain(&messages(3))).await;
        put(store, &entry(&queue, version), &add(path, 3)).await;
    }
    let mut reader = open_consumer(&queue).await;
    for (_, path) in &paths {
        assert_eq!(next_texts(&mut reader).await, messages(3), "{path}");
    }
}

/// The protocol lets a reader take the latest checkpoint that is whole; the hint may name one that
/// isn't.
async fn an_incomplete_checkpoint_beside_an_older_whole_one_is_passed_over(store: &TestStore) {
    let queue = new_queue(store, "incomplete-checkpoint");
    send_each(&queue, 8).await;
    checkpoint(&queue, 4).await;
    let part = format!("{:020}.checkpoint.{:010}.{:010}.parquet", 7, 1, 2);
    put(store, &log_key(&queue, &part), "the first of two parts").await;
    let hint = r#"{"version":7,"size":10,"parts":2}"#;
    put(store, &log_key(&queue, "_last_checkpoint"), hint).await;
    clean(store, &queue, 0..4).await;
    // The table still has the rows of the cleaned versions, so the earliest are those of a
    // snapshot.
    for (start, writer) in [(StartAt::Version(5), Some(0)), (StartAt::Earliest, None)] {
        let mut reader = open_consumer_at(&queue, start).await;
        let batch = next_stamped_batch(&mut reader).await;
        assert_eq!(batch.len(), 10);
        assert_eq!(
            batch.part().batch.origin.map(|origin| origin.by.producer),
            writer
        );
    }
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn one_version_may_add_ten_thousand_files() {
    let store = &TestStore::embedded().await;
    let queue = foreign_queue(store, "many-adds", &FIELDS).await;
    let data = [("data", super::columns::strings(&["a", "b", "c"]))];
    let adds = vec![super::columns::file(store, &queue, "there.parquet", &data).await; 10_000];
    put(store, &entry(&queue, 1), &adds.join("\n")).await;
    let mut reader = open_consumer(&queue).await;
    for _ in 0..10_000 {
        assert_eq!(next_texts(&mut reader).await.len(), 3);
    }
}

/// Features such as generated columns, the change data feed and row tracking concern only writers.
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
        let protocol = json!({
            "minReaderVersion": 1,
            "minWriterVersion": 7,
            "writerFeatures": [feature, "appendOnly", "invariants"],
        });
        let queue = new_queue(store, "writer-feature");
        let version_0 = table(&protocol.to_string(), &FIELDS, "[]", "{}");
        put(store, &entry(&queue, 0), &version_0).await;
        put_file(store, &queue, "there.parquet", plain(&messages(3))).await;

        // The entry also has change data and domain metadata, which a consumer ignores.
        let change_data = json!({ "cdc": {
            "path": "_change_data/c.parquet", "partitionValues": {}, "size": 1, "dataChange": false,
        }});
        let domain = json!({ "domainMetadata": {
            "domain": "delta.clustering", "configuration": "{}", "removed": false,
        }});
        let version_1 = [
            add("there.parquet", 3),
            change_data.to_string(),
            domain.to_string(),
        ];
        put(store, &entry(&queue, 1), &version_1.join("\n")).await;

        let reader = consumer_builder(&queue).open().await;
        let mut reader = reader.unwrap_or_else(|error| panic!("{feature}: {error}"));
        assert_eq!(next_texts(&mut reader).await, messages(3), "{feature}");
    }
}
