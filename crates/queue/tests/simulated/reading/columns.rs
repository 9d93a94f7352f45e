//! Which columns of another writer's table make the messages.

use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use parquet::arrow::ArrowWriter;
use s3mq_queue::{Consumer, Lake, Received, Subscription, subscription_stats};
use serde_json::{Value, json};

use crate::common::TestStore;
use crate::common::streams::*;

pub(super) fn texts(texts: &[&str]) -> ArrayRef {
    Arc::new(StringArray::from_iter_values(texts))
}

/// Stores a data file whose columns have the field ids 1, 2, …, and returns the action that adds
/// it.
pub(super) async fn file(
    store: &TestStore,
    lake: &Lake,
    name: &str,
    columns: &[(&str, ArrayRef)],
) -> String {
    let rows = RecordBatch::try_from_iter(columns.iter().cloned()).unwrap();
    let mut schema = (*rows.schema()).clone();
    let id = |id: u32| [("PARQUET:field_id".to_owned(), id.to_string())].into();
    schema.fields = (1..)
        .zip(&schema.fields)
        .map(|(n, field)| (**field).clone().with_metadata(id(n)))
        .collect();
    let mut writer = ArrowWriter::try_new(Vec::new(), Arc::new(schema), None).unwrap();
    writer.write(&rows).unwrap();
    let bytes = writer.into_inner().unwrap();
    let action = add(name, rows.num_rows() as u64).replace(":1000,", &format!(":{},", bytes.len()));
    put_bytes(store, &format!("{}/{name}", prefix(lake)).into(), bytes).await;
    action
}

/// The messages up to the end of the log, joined.
pub(super) async fn rest(consumer: &mut Consumer) -> String {
    let mut all = Vec::new();
    consumer.ask();
    while let Some(received) = consumer.next_or_nothing().await.unwrap() {
        let Received::Batch(batch) = received else {
            panic!("{received:?}")
        };
        all.extend(batch.messages().flatten());
    }
    String::from_utf8(all).unwrap()
}

/// What a consumer gets from a table of one file. It is the same if it came before the table, and a
/// backlog agrees.
async fn read(table: &str, columns: &[(&str, ArrayRef)]) -> String {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "columns");
    let mut early = Consumer::open(&lake, options()).await.unwrap();
    put(
        store,
        &entry(&lake, 0),
        &format!("{table}\n{}", file(store, &lake, "file", columns).await),
    )
    .await;
    let all = rest(&mut Consumer::open(&lake, options()).await.unwrap()).await;
    assert_eq!(rest(&mut early).await, all);
    let _idle = Subscription::open(&lake, "s".parse().unwrap(), Default::default())
        .await
        .unwrap();
    assert_eq!(
        subscription_stats(&lake, &"s".parse().unwrap())
            .await
            .unwrap()
            .backlog,
        all.len() as u64
    );
    all
}

#[s3mq_testkit::test]
async fn names_match_in_any_letter_case() {
    for (in_schema, in_file) in [("Data", "Data"), ("data", "DATA"), ("Data", "data")] {
        let table = table(PLAIN_PROTOCOL, &[(in_schema, "string")], "[]", "{}");
        assert_eq!(read(&table, &[(in_file, texts(&["a", "b"]))]).await, "ab");
    }
}

#[s3mq_testkit::test]
async fn mapped_columns_are_found_by_physical_name_or_id() {
    let mapping =
        json!({ "delta.columnMapping.physicalName": "col-x", "delta.columnMapping.id": 3 });
    let fields =
        json!([{ "name": "data", "type": "string", "nullable": true, "metadata": mapping }]);
    let columns = [
        ("data", texts(&["a"])),
        ("col-x", texts(&["b"])),
        ("third", texts(&["c"])),
    ];
    for (mode, expected) in [("none", "a"), ("name", "b"), ("Name", "b"), ("id", "c")] {
        let properties = json!({ "delta.columnMapping.mode": mode }).to_string();
        let table = table(
            r#"{"minReaderVersion":2,"minWriterVersion":5}"#,
            &[],
            "[]",
            &properties,
        );
        let (protocol, metadata) = table.split_once('\n').unwrap();
        let mut metadata: Value = serde_json::from_str(metadata).unwrap();
        metadata["metaData"]["schemaString"] = json!({ "type": "struct", "fields": fields })
            .to_string()
            .into();
        assert_eq!(
            read(&format!("{protocol}\n{metadata}"), &columns).await,
            expected,
            "{mode}"
        );
    }
}

#[s3mq_testkit::test]
async fn diff_retracts_only_in_pathways_layout() {
    let (data, time, diff) = (("data", "string"), ("time", "long"), ("diff", "long"));
    for (fields, expected) in [
        (&[data, time, diff][..], "b"),
        (&[data, diff], "ab"),
        (&[time, diff, data], "ab"),
        (&[data, ("time", "string"), diff], "ab"),
        (&[data, time, ("diff", "string")], "ab"),
    ] {
        let values = |kind| {
            if kind == "long" {
                Arc::new(Int64Array::from(vec![-1, 1]))
            } else {
                texts(&["a", "b"])
            }
        };
        let columns: Vec<_> = fields
            .iter()
            .map(|&(name, kind)| (name, values(kind)))
            .collect();
        assert_eq!(
            read(&table(PLAIN_PROTOCOL, fields, "[]", "{}"), &columns).await,
            expected,
            "{fields:?}"
        );
    }
}

#[s3mq_testkit::test]
async fn features_that_leave_the_messages_alone_are_accepted() {
    for (feature, kind) in [
        ("deletionVectors", "long"),
        ("typeWidening", "long"),
        ("variantType", "variant"),
        ("geospatial", "geometry(OGC:CRS84)"),
    ] {
        let protocol = json!({
            "minReaderVersion": 3, "minWriterVersion": 7, "readerFeatures": [feature], "writerFeatures": [feature],
        });
        let table = table(
            &protocol.to_string(),
            &[("other", kind), ("data", "string")],
            "[]",
            "{}",
        );
        assert_eq!(
            read(&table, &[("data", texts(&["a"]))]).await,
            "a",
            "{feature}"
        );
    }
}
