//! Following the tables of other writers.

use std::sync::Arc;

use arrow_array::{ArrayRef, RecordBatch, StringArray};
use parquet::file::properties::WriterProperties;

use super::*;
use crate::support::common::python::run_python;
use crate::support::common::streams::lake;

on_every_store!(
    #[ignore = "needs Python"]
    every_type_of_deltalake_keeps_its_values,
    #[ignore = "needs Python"]
    partition_values_and_added_columns_are_filled_in,
);

async fn every_type_of_deltalake_keeps_its_values(store: &TestStore) {
    let lake = lake(store, "every-type");
    let script = format!(
        "{EVERY_TYPE_IN_PYTHON}\nwrite_deltalake(uri, every_type, storage_options=options)"
    );
    run_python(store, &prefix(&lake), &script);
    assert_eq!(receive(store, &lake, &[]), EVERY_TYPE);
    let envelope = receive(
        store,
        &lake,
        &["--format", "json", "--key", "long", "--count", "1"],
    )
    .remove(0);
    assert!(
        envelope.ends_with(&format!(
            r#""key":"9007199254740993","row":{}}}"#,
            EVERY_TYPE[0]
        )),
        "{envelope}"
    );
}

async fn partition_values_and_added_columns_are_filled_in(store: &TestStore) {
    let lake = lake(store, "partitioned");
    let script = r#"
from datetime import date
columns = [("day", pa.date32()), ("id", pa.int64()), ("place", pa.string())]
for row, more in [({"day": date(2026, 1, 31), "id": 1, "place": "a%20b/ü"}, []), ({"id": 2, "note": "new"}, [("note", pa.string())])]:
    rows = pa.Table.from_pylist([row], pa.schema(columns + more))
    write_deltalake(uri, rows, mode="append", schema_mode="merge", partition_by=["day", "place"], storage_options=options)
DeltaTable(uri, storage_options=options).create_checkpoint()
"#;
    run_python(store, &prefix(&lake), script);

    let rows = |arguments: &[&str]| -> Vec<Value> {
        let mut rows: Vec<Value> = receive(store, &lake, arguments)
            .iter()
            .map(|line| line.parse().unwrap())
            .collect();
        rows.sort_by_key(|row| row["id"].as_i64());
        rows
    };
    let expected = [
        json!({ "day": "2026-01-31", "id": 1, "place": "a%20b/ü", "note": null }),
        json!({ "day": null, "id": 2, "place": null, "note": "new" }),
    ];
    assert_eq!(rows(&[]), expected);

    // Without its first entry, the table comes as a snapshot from the checkpoint.
    crate::support::common::streams::clean(store, &lake, 0..1).await;
    let by_place = [
        "--subscription",
        "s",
        "--subscription-type",
        "key_shared",
        "--key",
        "place",
    ];
    assert_eq!(rows(&by_place), expected);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python"]
async fn far_times_of_spark_do_not_wrap_around() {
    let store = &TestStore::embedded().await;
    let times = json!({ "type": "array", "elementType": "timestamp", "containsNull": true });
    let schema = fields(&[
        ("id", json!("long")),
        ("at", json!("timestamp")),
        ("all", times),
    ]);
    let mut table = Foreign::new(store, plain(&schema)).await;

    let script = r#"
import io, pyarrow.parquet
from datetime import datetime
file = io.BytesIO()
rows = pa.table({"id": [1], "at": [datetime(9999, 12, 31, 23, 59, 59, 999999)], "all": [[datetime(1500, 1, 1)]]})
pyarrow.parquet.write_table(rows, file, use_deprecated_int96_timestamps=True, use_compliant_nested_type=False)
print(list(file.getvalue()))
"#;
    table
        .add_file(
            serde_json::from_str(&run_python(store, "", script)).unwrap(),
            json!({}),
        )
        .await;

    let expected = r#"{"id":1,"at":"9999-12-31T23:59:59.999999Z","all":["1500-01-01T00:00:00Z"]}"#;
    assert_eq!(receive(store, &table.lake, &[]), [expected]);
}

#[tokio::test(flavor = "multi_thread")]
async fn earlier_rows_follow_the_rename_of_a_partition_column() {
    let store = &TestStore::embedded().await;
    let by_first = |columns: &[(&str, &str, &str)]| {
        let mut action = mapped(columns);
        action["metaData"]["partitionColumns"] = json!([columns[0].0]);
        action
    };
    let item = ("item", "item", "string");
    let secret = ("secret", "secret", "string");
    let mut table = Foreign::new(store, by_first(&[("who", "who", "string"), item, secret])).await;
    let column = |name| (name, Arc::new(StringArray::from(vec!["tea"])) as ArrayRef);
    let rows = RecordBatch::try_from_iter(["item", "secret"].map(column)).unwrap();
    table
        .add_file(
            file(&rows, WriterProperties::default()),
            json!({ "who": "ann" }),
        )
        .await;

    table
        .commit(&[by_first(&[("customer", "who", "string"), item])])
        .await;

    assert_eq!(
        receive(store, &table.lake, &[]),
        [r#"{"customer":"ann","item":"tea"}"#]
    );
}
