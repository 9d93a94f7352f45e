//! Following the tables of other writers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use futures::TryStreamExt;
use object_store::ObjectStoreExt;
use parquet::arrow::ArrowWriter;
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use s3mq_queue::rows::{RowBuilder, Schema};
use s3mq_queue::{ErrorKind, StartAt, SubscriptionType};

use super::*;
use crate::support::common::python::run_python;
use crate::support::common::streams::{entry, lake, put, put_bytes};

on_every_store!(
    #[ignore = "needs Python"]
    every_type_of_deltalake_keeps_its_values,
    #[ignore = "needs Python"]
    partition_values_and_added_columns_are_filled_in,
);

/// A table that is written action by action.
pub(super) struct Foreign<'a> {
    store: &'a TestStore,
    pub lake: Lake,
    next: u64,
}

impl<'a> Foreign<'a> {
    pub(super) async fn new(store: &'a TestStore, metadata: Value) -> Self {
        Self::create(store, lake(store, "rows"), metadata).await
    }

    async fn create(store: &'a TestStore, lake: Lake, metadata: Value) -> Self {
        let mut table = Self { store, lake, next: 0 };
        let (reader, writer) = match metadata["metaData"]["configuration"].get("delta.columnMapping.mode") {
            Some(_) => (2, 5),
            None => (1, 2),
        };
        table
            .commit(&[
                json!({ "protocol": { "minReaderVersion": reader, "minWriterVersion": writer } }),
                metadata,
            ])
            .await;
        table
    }

    pub(super) async fn commit(&mut self, actions: &[Value]) {
        let lines: Vec<_> = actions.iter().map(Value::to_string).collect();
        put(self.store, &entry(&self.lake, self.next), &lines.join("\n")).await;
        self.next += 1;
    }

    pub(super) async fn add_file(&mut self, file: Vec<u8>, partition_values: Value) {
        let add = self.store_file(file, partition_values).await;
        self.commit(&[add]).await;
    }

    /// Stores the file of the next version, and returns the action that adds it.
    async fn store_file(&self, file: Vec<u8>, partition_values: Value) -> Value {
        let path = format!("{}.parquet", self.next);
        let add = json!({
            "path": path, "partitionValues": partition_values, "size": file.len(), "modificationTime": 1, "dataChange": true,
        });
        put_bytes(self.store, &format!("{}/{path}", prefix(&self.lake)).into(), file).await;
        json!({ "add": add })
    }

    pub(super) async fn add(&mut self, schema: &Value, lines: impl IntoIterator<Item = impl AsRef<[u8]>>) {
        let add = self.store_rows(schema, lines).await;
        self.commit(&[add]).await;
    }

    pub(super) async fn store_rows(
        &self,
        schema: &Value,
        lines: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Value {
        let mut rows = RowBuilder::new(&Schema::from_json(schema.to_string()).unwrap());
        lines.into_iter().for_each(|line| rows.push_json(line.as_ref()).unwrap());
        self.store_file(file(&rows.finish(), WriterProperties::default()), json!({})).await
    }
}

pub(super) fn metadata(schema: &Value, partitions: &[&str], properties: Value) -> Value {
    json!({ "metaData": {
        "id": "x", "format": { "provider": "parquet", "options": {} }, "schemaString": schema.to_string(),
        "partitionColumns": partitions, "configuration": properties,
    }})
}

pub(super) fn plain(schema: &Value) -> Value {
    metadata(schema, &[], json!({}))
}

pub(super) fn file(rows: &RecordBatch, properties: WriterProperties) -> Vec<u8> {
    let mut writer = ArrowWriter::try_new(Vec::new(), rows.schema(), Some(properties)).unwrap();
    writer.write(rows).unwrap();
    writer.into_inner().unwrap()
}

async fn every_type_of_deltalake_keeps_its_values(store: &TestStore) {
    let lake = lake(store, "every-type");
    let script = format!("{EVERY_TYPE_IN_PYTHON}\nwrite_deltalake(uri, every_type, storage_options=options)");
    run_python(store, &prefix(&lake), &script);
    assert_eq!(receive(store, &lake, &[]), EVERY_TYPE);
    let envelope = receive(store, &lake, &["--format", "json", "--key", "long", "--count", "1"]).remove(0);
    assert!(
        envelope.ends_with(&format!(r#""key":"9007199254740993","row":{}}}"#, EVERY_TYPE[0])),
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
        let mut rows: Vec<Value> =
            receive(store, &lake, arguments).iter().map(|line| line.parse().unwrap()).collect();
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
    assert_eq!(
        rows(&["--subscription", "s", "--subscription-type", "key_shared", "--key", "place"]),
        expected
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python"]
async fn far_times_of_spark_do_not_wrap_around() {
    let store = &TestStore::embedded().await;
    let times = json!({ "type": "array", "elementType": "timestamp", "containsNull": true });
    let schema = fields(&[("id", json!("long")), ("at", json!("timestamp")), ("all", times)]);
    let mut table = Foreign::new(store, plain(&schema)).await;
    let script = r#"
import io, pyarrow.parquet
from datetime import datetime
file = io.BytesIO()
rows = pa.table({"id": [1], "at": [datetime(9999, 12, 31, 23, 59, 59, 999999)], "all": [[datetime(1500, 1, 1)]]})
pyarrow.parquet.write_table(rows, file, use_deprecated_int96_timestamps=True, use_compliant_nested_type=False)
print(list(file.getvalue()))
"#;
    table.add_file(serde_json::from_str(&run_python(store, "", script)).unwrap(), json!({})).await;
    let expected = r#"{"id":1,"at":"9999-12-31T23:59:59.999999Z","all":["1500-01-01T00:00:00Z"]}"#;
    assert_eq!(receive(store, &table.lake, &[]), [expected]);
}

#[tokio::test(flavor = "multi_thread")]
async fn mapped_columns_are_found_by_physical_name_or_id() {
    let store = &TestStore::embedded().await;
    let mut schema = fields(&[("renamed", json!("string")), ("part", json!("integer"))]);
    for (index, name, id) in [(0, "col-a", 2), (1, "col-p", 7)] {
        schema["fields"][index]["metadata"] =
            json!({ "delta.columnMapping.physicalName": name, "delta.columnMapping.id": id });
    }
    let column = |name: &str, id: u8| {
        let field =
            s3mq_queue::arrow_schema::Field::new(name, s3mq_queue::arrow_schema::DataType::Utf8, true);
        let values: ArrayRef = Arc::new(StringArray::from(vec![name]));
        (Arc::new(field.with_metadata([("PARQUET:field_id".to_owned(), id.to_string())].into())), values)
    };
    let rows =
        arrow_array::StructArray::from(vec![column("col-a", 1), column("second", 2), column("renamed", 3)]);
    for (mode, expected) in [("name", "col-a"), ("id", "second")] {
        let properties = json!({ "delta.columnMapping.mode": mode });
        let mut table = Foreign::new(store, metadata(&schema, &["part"], properties)).await;
        table.add_file(file(&(&rows).into(), WriterProperties::default()), json!({ "col-p": "-5" })).await;
        let mut consumer = queue(store, &table.lake).await.consumer().open().await.unwrap();
        assert_eq!(
            lines(&next_batch(&mut consumer).await),
            [format!(r#"{{"renamed":"{expected}","part":-5}}"#)]
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_of_which_no_column_is_read_still_has_its_rows() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, metadata(&orders(), &["customer"], json!({}))).await;
    let dropped: ArrayRef = Arc::new(Int64Array::from(vec![1, 2]));
    let rows = RecordBatch::try_from_iter([("dropped", dropped)]).unwrap();
    table.add_file(file(&rows, WriterProperties::default()), json!({ "customer": "ann" })).await;
    let batch = next_batch(&mut queue(store, &table.lake).await.consumer().open().await.unwrap()).await;
    assert_eq!(lines(&batch), [r#"{"customer":"ann","cents":null}"#; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_name_of_a_column_is_special() {
    let store = &TestStore::embedded().await;
    let long = || json!("long");
    let schema = fields(&[
        ("data", long()),
        ("key", json!("string")),
        ("seq", long()),
        ("time", long()),
        ("diff", long()),
    ]);
    let row = r#"{"data":null,"key":"k","seq":5,"time":0,"diff":-1}"#;
    let mut table = Foreign::new(store, plain(&schema)).await;
    table.add(&schema, [row]).await;
    let batch = next_batch(&mut queue(store, &table.lake).await.consumer().open().await.unwrap()).await;
    assert_eq!((lines(&batch), batch.keys().collect()), (vec![row], vec![None]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_column_that_is_added_appears_even_if_it_is_data() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "rows");
    let queue = queue(store, &lake).await;
    let subscribe = |name| {
        let kind =
            if name == "early-shared" { SubscriptionType::Shared } else { SubscriptionType::Exclusive };
        queue.subscription(name).subscription_type(kind).open()
    };
    let names = ["early", "early-shared", "late"];
    let (early, early_shared) = (subscribe(names[0]).await.unwrap(), subscribe(names[1]).await.unwrap());
    let mut table = Foreign::create(store, lake, plain(&orders())).await;
    table.add(&orders(), [order(0), order(1)]).await;
    let mut consumer = queue.consumer().open().await.unwrap();
    for mut subscription in [early, early_shared, subscribe(names[2]).await.unwrap()] {
        next(&mut subscription).await.ack();
        subscription.close().await.unwrap();
    }

    let wider = fields(&[("customer", json!("string")), ("cents", json!("long")), ("data", json!("string"))]);
    table.commit(&[plain(&wider)]).await;
    table.add(&wider, [r#"{"data":"new"}"#]).await;
    assert_eq!(lines(&next_batch(&mut consumer).await), [order(0), order(1)]);
    assert_eq!(lines(&next_batch(&mut consumer).await), [r#"{"customer":null,"cents":null,"data":"new"}"#]);
    // As bytes, the row without `data` would be skipped.
    for name in names {
        assert_eq!(queue.statistics(name).await.unwrap().backlog, 2, "{name}");
        let message = next(&mut subscribe(name).await.unwrap()).await;
        assert_eq!(text(&message), r#"{"customer":"c1","cents":1,"data":null}"#, "{name}");
    }
}

/// A schema whose columns have these physical names, and the `metaData` that maps them.
fn mapped(columns: &[(&str, &str, &str)]) -> Value {
    let field = |(id, (name, physical, kind)): (usize, &(&str, &str, &str))| {
        let mapping = json!({ "delta.columnMapping.physicalName": physical, "delta.columnMapping.id": id });
        json!({ "name": name, "type": kind, "nullable": true, "metadata": mapping })
    };
    let schema = json!({ "type": "struct", "fields": (1..).zip(columns).map(field).collect::<Vec<_>>() });
    metadata(&schema, &[], json!({ "delta.columnMapping.mode": "name" }))
}

#[tokio::test(flavor = "multi_thread")]
async fn earlier_rows_get_the_latest_schema_only_if_it_has_evolved_from_theirs() {
    let store = &TestStore::embedded().await;
    let (text, long, as_written) = (|| json!("string"), || json!("long"), &*order(1));
    let of_orders = || mapped(&[("customer", "customer", "string"), ("cents", "cents", "long")]);
    for (before, after, key, expected) in [
        (
            plain(&orders()),
            plain(&fields(&[("customer", text()), ("euros", long())])),
            "customer",
            as_written,
        ),
        (
            plain(&orders()),
            plain(&fields(&[("customer", long()), ("cents", long())])),
            "customer",
            as_written,
        ),
        (plain(&orders()), metadata(&orders(), &["customer"], json!({})), "customer", as_written),
        (of_orders(), mapped(&[("customer", "a", "string"), ("cents", "b", "long")]), "customer", as_written),
        (
            of_orders(),
            mapped(&[("who", "customer", "string"), ("cents", "cents", "double")]),
            "who",
            as_written,
        ),
        (of_orders(), mapped(&[("who", "customer", "string")]), "who", r#"{"who":"c1"}"#),
    ] {
        let mut table = Foreign::new(store, before).await;
        table.add(&orders(), [order(1)]).await;
        table.commit(std::slice::from_ref(&after)).await;
        let queue = queue(store, &table.lake).await;
        // With and without the entry that has their schema.
        for start in [StartAt::Earliest, StartAt::Version(1)] {
            let batch = next_batch(&mut queue.consumer().start(start).key(key).open().await.unwrap()).await;
            assert_eq!(
                (lines(&batch), batch.keys().collect()),
                (vec![expected], vec![Some("c1")]),
                "{after}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn earlier_rows_follow_the_rename_of_a_partition_column() {
    let store = &TestStore::embedded().await;
    let by_first = |columns: &[(&str, &str, &str)]| {
        let mut action = mapped(columns);
        action["metaData"]["partitionColumns"] = json!([columns[0].0]);
        action
    };
    let (item, secret) = (("item", "item", "string"), ("secret", "secret", "string"));
    let mut table = Foreign::new(store, by_first(&[("who", "who", "string"), item, secret])).await;
    let column = |name| (name, Arc::new(StringArray::from(vec!["tea"])) as ArrayRef);
    let rows = RecordBatch::try_from_iter(["item", "secret"].map(column)).unwrap();
    table.add_file(file(&rows, WriterProperties::default()), json!({ "who": "ann" })).await;
    table.commit(&[by_first(&[("customer", "who", "string"), item])]).await;
    assert_eq!(receive(store, &table.lake, &[]), [r#"{"customer":"ann","item":"tea"}"#]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_that_resumes_before_a_new_schema_gets_the_rows_of_each() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    table.add(&orders(), [order(0), order(1)]).await;
    let queue = queue(store, &table.lake).await;
    let mut subscription = queue.subscription("s").open().await.unwrap();
    next(&mut subscription).await.ack();
    subscription.close().await.unwrap();

    let other = fields(&[("note", json!("string"))]);
    table.commit(&[plain(&other)]).await;
    let notes = [r#"{"note":"first"}"#, r#"{"note":"last"}"#];
    for note in notes {
        table.add(&other, [note]).await;
    }
    let mut subscription = queue.subscription("s").open().await.unwrap();
    for expected in [&order(1), notes[0], notes[1]] {
        let message = next(&mut subscription).await;
        assert_eq!(text(&message), expected);
        message.ack();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_be_delivered_is_named_and_not_skipped() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    let queue = queue(store, &table.lake).await;
    let mut subscription = queue.subscription("s").open().await.unwrap();
    table.add(&fields(&[("cents", json!("string"))]), [r#"{"cents":"many"}"#]).await;
    let error = subscription.receive().await.unwrap_err();
    assert!(error.kind() == ErrorKind::Unsupported && error.to_string().contains("`cents`"), "{error}");

    let mut table = Foreign::new(store, plain(&orders())).await;
    let mut consumer = super::queue(store, &table.lake).await.consumer().open().await.unwrap();
    table.commit(&[plain(&fields(&[("extra", json!("variant"))]))]).await;
    let error = consumer.receive().await.unwrap_err();
    assert!(error.to_string().contains("`extra` has the type `variant`"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_type_of_subscription_delivers_counts_and_resumes() {
    use SubscriptionType::*;
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    for first in [0, 10, 20] {
        table.add(&orders(), (first..first + 10).map(order)).await;
    }
    let queue = queue(store, &table.lake).await;
    for kind in [Exclusive, Failover, Shared, KeyShared] {
        let name = kind.to_string();
        let mut by_key = BTreeMap::<_, Vec<_>>::new();
        // The second consumer names neither the type nor the key.
        let builders =
            [queue.subscription(&name).subscription_type(kind).key("customer"), queue.subscription(&name)];
        for (builder, (count, left)) in builders.into_iter().zip([(13, 17), (17, 0)]) {
            let mut subscription = builder.open().await.unwrap();
            for _ in 0..count {
                let message = next(&mut subscription).await;
                by_key.entry(message.key().unwrap().to_owned()).or_default().push(text(&message).to_owned());
                message.ack();
            }
            subscription.close().await.unwrap();
            assert_eq!(queue.statistics(&name).await.unwrap().backlog, left, "{kind}");
        }
        let expected = |customer| (format!("c{customer}"), (customer..30).step_by(7).map(order).collect());
        assert_eq!(by_key, (0..7).map(expected).collect(), "{kind}");

        queue.seek(&name, StartAt::Version(3)).await.unwrap();
        let mut subscription = queue.subscription(&name).open().await.unwrap();
        assert_eq!(next(&mut subscription).await.key(), Some("c6"), "{kind}");
        subscription.close().await.unwrap();
    }
    let since = StartAt::Age(Duration::from_secs(3_600));
    assert_eq!(
        lines(&next_batch(&mut queue.consumer().start(since).open().await.unwrap()).await)[0],
        order(0)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_would_divide_the_rows_otherwise_is_refused() {
    let store = &TestStore::embedded().await;
    let lake = Foreign::new(store, plain(&orders())).await.lake;
    let queue = queue(store, &lake).await;
    let builder = || queue.subscription("s").subscription_type(SubscriptionType::KeyShared);
    for (builder, named) in [(builder(), "no key column"), (builder().key("client"), "`client`")] {
        let error = builder.open().await.unwrap_err();
        assert!(error.to_string().contains(named), "{error}");
    }
    assert!(queue.subscriptions().await.unwrap().is_empty());
    builder().key("customer").open().await.unwrap().close().await.unwrap();
    let error = builder().key("cents").open().await.unwrap_err();
    assert!(error.kind() == ErrorKind::Invalid && error.to_string().contains("`customer`"), "{error}");

    // Released builds would save it without the key, if it had the `slots` that they need.
    let objects = store.store.objects();
    let listed: Vec<_> = objects.list(Some(&prefix(&lake).into())).try_collect().await.unwrap();
    let cursor = listed.iter().find(|object| object.location.filename() == Some("cursor.json")).unwrap();
    let cursor = objects.get(&cursor.location).await.unwrap().bytes().await.unwrap();
    let state = &serde_json::from_slice::<Value>(&cursor).unwrap()["state"];
    assert_eq!((state["key"].as_str(), state.get("slots")), (Some("customer"), None));
}

#[tokio::test(flavor = "multi_thread")]
async fn key_shared_refuses_a_table_that_names_another_key_than_before() {
    let store = &TestStore::embedded().await;
    let keyed_by = |column: &str| metadata(&orders(), &[], json!({ "s3mq.key": column }));
    let mut table = Foreign::new(store, keyed_by("customer")).await;
    let queue = queue(store, &table.lake).await;
    let builder = || queue.subscription("s").subscription_type(SubscriptionType::KeyShared);
    builder().open().await.unwrap().close().await.unwrap();
    table.commit(&[keyed_by("cents")]).await;
    let error = builder().open().await.unwrap_err();
    assert!(error.to_string().contains("`cents`, not `customer`"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_gets_the_key_that_the_subscription_got_meanwhile() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    let queue = queue(store, &table.lake).await;
    let builder = || queue.subscription("s").subscription_type(SubscriptionType::Failover);
    let first = builder().open().await.unwrap();
    // The standby reads the subscription without a key, and then isn't polled until the subscription has a key.
    let mut standby = std::pin::pin!(builder().open());
    assert!(tokio::time::timeout(Duration::from_millis(300), &mut standby).await.is_err());
    first.close().await.unwrap();
    builder().key("customer").open().await.unwrap().close().await.unwrap();
    table.add(&orders(), [order(1)]).await;
    assert_eq!(next(&mut standby.await.unwrap()).await.key(), Some("c1"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_letter_has_the_json_and_the_key_of_its_row() {
    let store = &TestStore::embedded().await;
    let mut table = Foreign::new(store, plain(&orders())).await;
    table.add(&orders(), (0..3).map(order)).await;
    let queue = queue(store, &table.lake).await;
    let builder = queue.subscription("s").key("customer").max_redeliveries(1).nack_delay(Duration::ZERO);
    let mut subscription = builder.open().await.unwrap();
    let batch = subscription.receive_batch(10).await.unwrap();
    let rows = batch.rows().unwrap();
    assert_eq!(rows["cents"].as_primitive::<Int64Type>().values(), &[0, 1, 2]);
    batch.nack_rows([1]).unwrap();
    batch.ack();
    let again = next(&mut subscription).await;
    assert_eq!((again.row(), again.redeliveries()), (Some(s3mq_queue::rows::Value::from_row(&rows, 1)), 1));
    again.nack();
    let mut dead = queue.dead_letters().unwrap().consumer().open().await.unwrap();
    let dead = tokio::select! {
        dead = next_batch(&mut dead) => dead,
        message = subscription.receive() => panic!("{message:?}"),
    };
    assert_eq!((lines(&dead), dead.keys().collect()), (vec![&*order(1)], vec![Some("c1")]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_of_large_rows_is_buried_whole_and_in_order() {
    let store = &TestStore::embedded().await;
    let rows: Vec<_> =
        (0..5).map(|cents| format!(r#"{{"customer":"{}","cents":{cents}}}"#, "x".repeat(400_000))).collect();
    let mut table = Foreign::new(store, plain(&orders())).await;
    table.add(&orders(), &rows).await;
    let queue = queue(store, &table.lake).await;
    let mut subscription = queue.subscription("s").open().await.unwrap();
    subscription.receive_batch(10).await.unwrap().bury("too large");
    subscription.close().await.unwrap();
    let dead = next_batch(&mut queue.dead_letters().unwrap().consumer().open().await.unwrap()).await;
    assert!(lines(&dead) == rows, "{} dead letters", dead.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn small_files_of_large_rows_come_in_parts() {
    const LIMIT: usize = 1 << 20;
    let store = &TestStore::embedded().await;
    let large = "x".repeat(10_000);
    let texts = json!({ "type": "array", "elementType": "string", "containsNull": true });
    let schema = fields(&[("id", json!("long")), ("texts", texts), ("part", json!("string"))]);
    let mut rows = RowBuilder::new(&Schema::from_json(schema.to_string()).unwrap());
    (0..600)
        .for_each(|id| rows.push_json(json!({ "id": id, "texts": [large] }).to_string().as_bytes()).unwrap());
    let rows = rows.finish().project(&[0, 1]).unwrap();
    let ids: ArrayRef = Arc::new(Int64Array::from_iter_values(0..600));
    let without_sizes = WriterProperties::builder().set_statistics_enabled(EnabledStatistics::None).build();
    for (file, partition) in [
        (file(&rows, WriterProperties::default()), ""),
        (file(&rows, without_sizes), ""),
        (file(&RecordBatch::try_from_iter([("id", ids)]).unwrap(), WriterProperties::default()), &large),
    ] {
        assert!(file.len() < LIMIT / 10);
        let mut table = Foreign::new(store, metadata(&schema, &["part"], json!({}))).await;
        table.add_file(file, json!({ "part": partition })).await;
        let builder = queue(store, &table.lake).await.consumer().max_inflight_bytes(LIMIT);
        let (mut consumer, mut ids) = (builder.open().await.unwrap(), Vec::<i64>::new());
        while ids.len() < 600 {
            let rows = next_batch(&mut consumer).await.rows().unwrap();
            assert!(s3mq_queue::rows::bytes(&rows, 0..rows.num_rows()) <= LIMIT, "{} rows", rows.num_rows());
            ids.extend(rows["id"].as_primitive::<Int64Type>().values());
        }
        assert_eq!(ids, Vec::from_iter(0..600));
    }
}
