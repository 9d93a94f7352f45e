//! Data files of other writers that can't be taken at their word.

use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array, RecordBatch};
use parquet::file::metadata::KeyValue;
use parquet::file::properties::WriterProperties;
use s3mq_queue::rows::{RowBuilder, Schema};

use super::following::{Foreign, file, plain};
use super::*;
use crate::support::common::streams::{add, put_bytes};

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_number_of_rows_is_named() {
    let store = &TestStore::embedded().await;
    let cents: ArrayRef = Arc::new(Int64Array::from(vec![1, 2, 3]));
    let intact = file(&RecordBatch::try_from_iter([("cents", cents)]).unwrap(), WriterProperties::default());
    // In Thrift, the footer's total of 3 rows, and then the list of one row group.
    let total = intact.windows(4).position(|bytes| bytes == [0x16, 6, 0x19, 0x1c]).unwrap();
    let mut without_total = intact.clone();
    without_total[total + 1] = 0;
    for (file, source) in [(intact, "the log"), (without_total, "its footer")] {
        let mut table = Foreign::new(store, plain(&orders())).await;
        put_bytes(store, &format!("{}/a.parquet", prefix(&table.lake)).into(), file).await;
        table.commit(&[add("a.parquet", 0).parse().unwrap()]).await;
        for arguments in [&["receive"][..], &["receive", "--subscription", "s"]] {
            let (code, _, errors) = s3mq(store, &table.lake, arguments, b"");
            let cause = format!("3 rows instead of 0, the number in {source}): an unknown number");
            assert!(code == 3 && errors.contains(&cause), "{arguments:?}: {code}, {errors}");
        }
    }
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
    let legacy = |zone| vec![("version", "3.5.0"), ("legacyDateTime", ""), ("timeZone", zone)];
    for (footer, expected_code, expected) in [
        (vec![("version", "3.5.0")], 0, stored),
        (legacy("Etc/UTC"), 0, meant),
        (legacy("Europe/Oslo"), 1, "legacy calendar"),
        (vec![("version", "2.4.8")], 1, "legacy calendar"),
    ] {
        let pairs = footer
            .iter()
            .map(|&(key, value)| KeyValue::new(format!("org.apache.spark.{key}"), value.to_owned()));
        let properties = WriterProperties::builder().set_key_value_metadata(Some(pairs.collect())).build();
        let mut table = Foreign::new(store, plain(&schema)).await;
        table.add_file(file(&rows, properties), json!({})).await;
        let (code, output, errors) = s3mq(store, &table.lake, &["receive"], b"");
        let said = output + &errors;
        assert!(code == expected_code && said.contains(expected), "{footer:?}: {code}, {said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_of_an_earlier_schema_count_in_the_backlog() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    table.add(&orders(), (0..5).map(order)).await;
    table.commit(&[plain(&fields(&[("customer", json!("string")), ("cents", json!("boolean"))]))]).await;
    for kind in ["exclusive", "key_shared"] {
        let first =
            ["--subscription", kind, "--subscription-type", kind, "--key", "customer", "--count", "1"];
        assert_eq!(receive(store, &table.lake, &first), [order(0)]);
        assert_eq!(queue(store, &table.lake).await.statistics(kind).await.unwrap().backlog, 4, "{kind}");
    }
}
