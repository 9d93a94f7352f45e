//! Data files of other writers that can't be taken at their word.

use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array, RecordBatch};
use parquet::file::metadata::KeyValue;
use parquet::file::properties::WriterProperties;
use s3mq_queue::rows::{RowBuilder, Schema};

use super::*;
use crate::support::common::streams::{add, put_bytes};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_wrong_number_of_rows_is_named() {
    let store = &TestStore::embedded().await;
    let cents: ArrayRef = Arc::new(Int64Array::from(vec![1, 2, 3]));
    let intact = file(
        &RecordBatch::try_from_iter([("cents", cents)]).unwrap(),
        WriterProperties::default(),
    );
    // In Thrift, the footer's total of 3 rows, and then the list of one row group.
    let total = intact
        .windows(4)
        .position(|bytes| bytes == [0x16, 6, 0x19, 0x1c])
        .unwrap();
    let mut without_total = intact.clone();
    without_total[total + 1] = 0;

    let mut said = Vec::new();
    for file in [intact, without_total] {
        let mut table = Foreign::new(store, plain(&orders())).await;
        put_bytes(
            store,
            &format!("{}/a.parquet", prefix(&table.lake)).into(),
            file,
        )
        .await;
        table.commit(&[add("a.parquet", 0).parse().unwrap()]).await;

        for arguments in [&["receive"][..], &["receive", "--subscription", "s"]] {
            said.push(s3mq(store, &table.lake, arguments, "").exits(3).errors());
        }
    }

    snapshot!(said);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_legacy_calendar_of_spark_is_converted_or_named() {
    let store = &TestStore::embedded().await;
    let days = json!({ "type": "array", "elementType": "date", "containsNull": true });
    let schema = fields(&[("days", days), ("at", json!("timestamp"))]);
    let stored = r#"{"days":["0099-12-30","1500-03-09","1500-03-11",null,"1582-10-14","1582-10-15"],"at":"1000-01-06T12:00:00Z"}"#;
    let meant = r#"{"days":["0100-01-01","1500-02-28","1500-03-01",null,"1582-10-04","1582-10-15"],"at":"1000-01-01T12:00:00Z"}"#;
    let mut rows = RowBuilder::new(&Schema::from_json(schema.to_string()).unwrap());
    rows.push_json(stored.as_bytes()).unwrap();
    let rows = rows.finish();
    let legacy = |zone| {
        vec![
            ("version", "3.5.0"),
            ("legacyDateTime", ""),
            ("timeZone", zone),
        ]
    };

    let mut said = Vec::new();
    for (footer, expected) in [
        (vec![("version", "3.5.0")], Some(stored)),
        (legacy("Etc/UTC"), Some(meant)),
        (legacy("Europe/Oslo"), None),
        (vec![("version", "2.4.8")], None),
    ] {
        let pairs = footer.iter().map(|&(key, value)| {
            KeyValue::new(format!("org.apache.spark.{key}"), value.to_owned())
        });
        let properties = WriterProperties::builder()
            .set_key_value_metadata(Some(pairs.collect()))
            .build();
        let mut table = Foreign::new(store, plain(&schema)).await;
        table.add_file(file(&rows, properties), json!({})).await;

        let received = s3mq(store, &table.lake, &["receive"], "");
        match expected {
            Some(row) => assert_eq!(received.exits(0).stdout.trim_end(), row, "{footer:?}"),
            None => said.push(received.exits(1).errors()),
        }
    }

    snapshot!(said);
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_of_an_earlier_schema_count_in_the_backlog() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    table.add(&orders(), (0..5).map(order)).await;
    let later_schema = fields(&[("customer", json!("string")), ("cents", json!("boolean"))]);
    table.commit(&[plain(&later_schema)]).await;

    for kind in ["exclusive", "key_shared"] {
        let first = [
            "--subscription",
            kind,
            "--subscription-type",
            kind,
            "--key",
            "customer",
            "--count",
            "1",
        ];
        assert_eq!(receive(store, &table.lake, &first), [order(0)], "{kind}");

        let statistics = queue(store, &table.lake).await.statistics(kind).await;
        assert_eq!(statistics.unwrap().backlog, 4, "{kind}");
    }
}
