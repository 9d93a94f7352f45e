//! Which columns of another writer's table make the messages.

use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use arrow_schema::Schema;
use parquet::arrow::ArrowWriter;
use s3mq_queue::Queue;
use serde_json::{Value, json};

use crate::common::TestStore;
use crate::support::*;

pub(super) fn strings(strings: &[&str]) -> ArrayRef {
    Arc::new(StringArray::from_iter_values(strings))
}

/// Stores a data file whose columns have the field ids 1, 2, …, and returns the action that adds
/// it.
pub(super) async fn file(
    store: &TestStore,
    queue: &Queue,
    name: &str,
    columns: &[(&str, ArrayRef)],
) -> String {
    let rows = RecordBatch::try_from_iter(columns.iter().cloned()).unwrap();
    let mut fields = Vec::new();
    for (id, field) in (1..).zip(rows.schema().fields()) {
        let metadata = [("PARQUET:field_id".to_owned(), format!("{id}"))];
        fields.push(field.as_ref().clone().with_metadata(metadata));
    }
    let schema = Schema::new(fields);

    let mut writer = ArrowWriter::try_new(Vec::new(), Arc::new(schema), None).unwrap();
    writer.write(&rows).unwrap();
    let bytes = writer.into_inner().unwrap();

    let true_size = format!(":{},", bytes.len());
    let action = add(name, rows.num_rows() as u64).replace(":1000,", &true_size);
    put_bytes(store, &key_in(queue, name), bytes).await;
    action
}

/// Returns the joined messages of a table with one file. Asserts that a consumer which opened
/// before the table gets the same messages, and that a subscription counts them as its backlog.
async fn read(table: &str, columns: &[(&str, ArrayRef)]) -> String {
    let store = &TestStore::embedded().await;
    let queue = new_queue(store, "columns");
    let mut early = open_consumer(&queue).await;
    let add = file(store, &queue, "file", columns).await;
    put(store, &entry(&queue, 0), &format!("{table}\n{add}")).await;

    let mut late = open_consumer(&queue).await;
    let messages = remaining_texts(&mut late).await;
    assert_eq!(remaining_texts(&mut early).await, messages);

    let _idle = queue.subscription("s").rows(false).open().await.unwrap();
    let backlog = queue.statistics("s").await.unwrap().backlog;
    assert_eq!(backlog, messages.len() as u64);
    messages.concat()
}

#[s3mq_testkit::test]
async fn names_match_in_any_letter_case() {
    for (in_schema, in_file) in [("Data", "Data"), ("data", "DATA"), ("Data", "data")] {
        let table = table(PLAIN_PROTOCOL, &[(in_schema, "string")], "[]", "{}");
        assert_eq!(read(&table, &[(in_file, strings(&["a", "b"]))]).await, "ab");
    }
}

#[s3mq_testkit::test]
async fn mapped_columns_are_found_by_physical_name_or_id() {
    let mapping =
        json!({ "delta.columnMapping.physicalName": "col-x", "delta.columnMapping.id": 3 });
    let fields =
        json!([{ "name": "data", "type": "string", "nullable": true, "metadata": mapping }]);
    let columns = [
        ("data", strings(&["a"])),
        ("col-x", strings(&["b"])),
        ("third", strings(&["c"])),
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

        let delivered = read(&format!("{protocol}\n{metadata}"), &columns).await;

        assert_eq!(delivered, expected, "{mode}");
    }
}

#[s3mq_testkit::test]
async fn diff_retracts_only_in_pathways_layout() {
    let data = ("data", "string");
    let time = ("time", "long");
    let diff = ("diff", "long");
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
                strings(&["a", "b"])
            }
        };
        let columns: Vec<_> = fields
            .iter()
            .map(|&(name, kind)| (name, values(kind)))
            .collect();

        let delivered = read(&table(PLAIN_PROTOCOL, fields, "[]", "{}"), &columns).await;

        assert_eq!(delivered, expected, "{fields:?}");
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
        let table = table(
            &protocol_with(feature),
            &[("other", kind), ("data", "string")],
            "[]",
            "{}",
        );
        assert_eq!(
            read(&table, &[("data", strings(&["a"]))]).await,
            "a",
            "{feature}"
        );
    }
}
