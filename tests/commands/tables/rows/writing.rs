//! Writing rows, to tables of ours and of others.

use std::sync::Arc;
use std::time::Duration;

use arrow_array::{ArrayRef, Float64Array, LargeStringArray, RecordBatch, UInt32Array};
use object_store::ObjectStoreExt;
use s3mq_queue::rows::{MAX_DEPTH, Value as Cell};
use s3mq_queue::{ErrorKind, ProducerBuilder, RetentionOptions, Schema, SubscriptionType, maintain};

use super::following::{Foreign, metadata, plain};
use super::*;
use crate::support::common::python::run_python;
use crate::support::common::streams::{data_files, entry, lake, put_bytes, send, unhedged};

on_every_store!(
    #[ignore = "needs Python"]
    deltalake_and_duckdb_read_every_type,
    #[ignore = "needs Python"]
    a_table_of_deltalake_takes_what_receive_prints,
    #[ignore = "needs Python"]
    group_commit_compaction_and_retention_keep_the_rows,
);

const NEVER: Duration = Duration::from_secs(3_600);

/// Defines `query`, which runs SQL in DuckDB with the table as `rows`.
pub(super) const DUCKDB: &str = r#"
import duckdb, importlib.resources
database = duckdb.connect(config={"autoinstall_known_extensions": False})
for name in ("httpfs", "delta"):
    database.load_extension(str(next(importlib.resources.files("duckdb_extension_" + name).rglob("*.duckdb_extension"))))
database.execute(f"""CREATE SECRET (TYPE s3, ENDPOINT '{options["AWS_ENDPOINT_URL"].removeprefix("http://")}', URL_STYLE 'path',
    USE_SSL false, REGION 'us-east-1', KEY_ID '{options["AWS_ACCESS_KEY_ID"]}', SECRET '{options["AWS_SECRET_ACCESS_KEY"]}')""")
def query(sql):
    return database.execute(sql.replace("FROM rows", f"FROM delta_scan('{uri}')"))
"#;

pub(super) fn schema(json: &Value) -> Schema {
    Schema::from_json(json.to_string()).unwrap()
}

pub(super) fn compaction(files_a_commit: usize) -> RetentionOptions {
    RetentionOptions {
        retention: NEVER,
        deleted_file_retention: NEVER,
        compact: true,
        files_a_commit,
        keep_unacknowledged: false,
        clear_append_only: false,
    }
}

async fn refusal(builder: ProducerBuilder) -> String {
    builder.open().await.expect_err("a refusal").to_string()
}

/// Runs `s3mq send` with a schema that is saved as on Windows.
pub(super) fn send_with(
    store: &TestStore,
    lake: &Lake,
    schema: &Value,
    more: &[&str],
    input: &str,
) -> (i32, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("\u{feff}{schema:#}\n\n").replace('\n', "\r\n")).unwrap();
    let arguments = [&["send", "--schema", file.path().to_str().unwrap()], more].concat();
    let (code, _, errors) = s3mq(store, lake, &arguments, input.as_bytes());
    (code, errors)
}

async fn deltalake_and_duckdb_read_every_type(store: &TestStore) {
    let lake = lake(store, "every-type");
    let script = format!(
        "{EVERY_TYPE_IN_PYTHON}\nfrom deltalake import Schema\nprint(Schema.from_arrow(every_type.schema).to_json())"
    );
    let schema = run_python(store, "", &script).parse().unwrap();
    let (code, errors) = send_with(store, &lake, &schema, &[], &EVERY_TYPE.join("\n"));
    assert_eq!(code, 0, "{errors}");
    assert_eq!(receive(store, &lake, &[]), EVERY_TYPE);
    // The checkpoint of a table with the newer protocol.
    maintain(&lake, &compaction(2)).await.unwrap();
    let checks = r#"
table = DeltaTable(uri, storage_options=options)
assert (table.protocol().min_reader_version, table.protocol().reader_features) == (3, ["timestampNtz"]), table.protocol()
for rows in [table.to_pyarrow_table(), query("SELECT * FROM rows").to_arrow_table()]:
    # As text, since NaN equals nothing.
    found = repr(rows.cast(every_type.schema).to_pylist())
    assert found == repr(every_type.to_pylist()), found
"#;
    run_python(store, &prefix(&lake), &[EVERY_TYPE_IN_PYTHON, DUCKDB, checks].concat());
}

async fn a_table_of_deltalake_takes_what_receive_prints(store: &TestStore) {
    let lake = lake(store, "of-deltalake");
    let python = |script: &str| run_python(store, &prefix(&lake), &[EVERY_TYPE_IN_PYTHON, script].concat());
    python("write_deltalake(uri, every_type, storage_options=options)");
    let printed = receive(store, &lake, &[]).join("\n");
    let (code, _, errors) = s3mq(store, &lake, &["send"], printed.as_bytes());
    assert!(code == 2 && errors.contains("--append-to-existing"), "{errors}");
    let (code, _, errors) = s3mq(store, &lake, &["send", "--append-to-existing"], printed.as_bytes());
    assert_eq!(code, 0, "{errors}");
    python(
        r#"
rows = DeltaTable(uri, storage_options=options).to_pyarrow_table().cast(every_type.schema).to_pylist()
assert sorted(map(repr, rows)) == sorted(map(repr, every_type.to_pylist() * 2)), rows
"#,
    );
    let builder = queue(store, &lake).await.producer().append_to_existing(true).retention(NEVER);
    assert!(refusal(builder).await.contains("not created by s3mq"));
}

async fn group_commit_compaction_and_retention_keep_the_rows(store: &TestStore) {
    let lake = lake(store, "maintained");
    let queue = queue(store, &lake).await;
    let produce = async |first: usize| {
        // A merged file declares every column nullable, which readers must accept.
        let mut columns = orders();
        columns["fields"][1]["nullable"] = json!(false);
        let builder = queue.producer().schema(schema(&columns)).key("customer").group_commit(true);
        let producer = builder.commit_interval(Duration::from_millis(20)).open().await.unwrap();
        for number in first..first + 3 {
            producer.send(order(number)).await.unwrap().await.unwrap();
        }
        producer.close().await.unwrap();
    };
    tokio::join!(produce(0), produce(3));
    let python = |script: &str| run_python(store, &prefix(&lake), script);
    python(
        r#"
from deltalake import Field
table = DeltaTable(uri, storage_options=options)
assert table.protocol().min_reader_version == 1 and [field.name for field in table.schema().fields] == ["customer", "cents"]
table.alter.add_columns(Field("note", "string"))
"#,
    );
    // A schema without the new column still serves.
    let producer = queue.producer().schema(schema(&orders())).open().await.unwrap();
    producer.send(r#"{"cents":6,"note":"new"}"#).await.unwrap();
    producer.close().await.unwrap();
    assert_eq!(maintain(&lake, &compaction(7)).await.unwrap().compacted_files, 7);
    let summary = r#"
table = DeltaTable(uri, storage_options=options)
rows = table.to_pyarrow_table().sort_by("cents")
assert query("SELECT * FROM rows ORDER BY cents").fetchall() == [tuple(row.values()) for row in rows.to_pylist()]
print(len(table.file_uris()), rows["cents"].to_pylist(), rows["note"].drop_null().to_pylist())
"#;
    let summary = &[DUCKDB, summary].concat();
    assert_eq!(python(summary).trim(), "1 [0, 1, 2, 3, 4, 5, 6] ['new']");
    assert_eq!(receive(store, &lake, &[]).len(), 7);

    let all = RetentionOptions { retention: Duration::ZERO, ..compaction(7) };
    // The store's clock has whole seconds.
    while maintain(&lake, &all).await.unwrap().expired_files == 0 {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    assert_eq!(python(summary).trim(), "0 [] []");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_does_not_fit_harms_no_other() {
    let store = &TestStore::embedded().await;
    let queue = queue(store, &lake(store, "refused")).await;
    let builder = queue.producer().schema(schema(&orders())).key("customer").commit_interval(NEVER);
    let producer = builder.open().await.unwrap();
    let frame = |cents: Vec<f64>| {
        let customers: ArrayRef = Arc::new(LargeStringArray::from(vec!["c2"; cents.len()]));
        RecordBatch::try_from_iter([
            ("cents", Arc::new(Float64Array::from(cents)) as _),
            ("customer", customers),
        ])
        .unwrap()
    };
    let row =
        |cents| Cell::Struct(vec![("customer".into(), Cell::Text("c1".into())), ("cents".into(), cents)]);
    producer.send(order(0)).await.unwrap();
    let lines = [order(8), r#"{"cents":1.9}"#.to_owned()];
    for (error, row) in [
        (producer.send_all(lines.iter().map(|line| (None, line.as_bytes()))).await, Some(1)),
        (producer.send_rows(&frame(vec![8.0, 8.0, 1.9])).await, Some(2)),
        (producer.send_row(&row(Cell::Double(1.9))).await, None),
    ] {
        let error = error.unwrap_err();
        assert_eq!((error.kind(), error.row()), (ErrorKind::Invalid, row));
        assert!(error.to_string().contains("`cents`"), "{error}");
    }
    assert_eq!(producer.send_keyed("c1", order(8)).await.unwrap_err().kind(), ErrorKind::Invalid);
    producer.send_row(&row(Cell::Integer(1))).await.unwrap();
    producer.send_rows(&frame(vec![2.0])).await.unwrap();
    producer.close().await.unwrap();
    assert_eq!(producer.committed_messages(), 3);

    // The table names the key.
    let builder = || queue.subscription("s").subscription_type(SubscriptionType::KeyShared);
    assert!(builder().key("cents").open().await.unwrap_err().to_string().contains("`customer`"));
    let batch = builder().open().await.unwrap().receive_batch(10).await.unwrap();
    assert_eq!(lines_and_keys(&batch), [0, 1, 2].map(|number| (order(number), format!("c{number}"))));
}

fn lines_and_keys(batch: &MessageBatch) -> Vec<(String, String)> {
    lines(batch)
        .into_iter()
        .zip(batch.keys())
        .map(|(line, key)| (line.to_owned(), key.unwrap().to_owned()))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_that_came_before_its_table_counts_by_key() {
    let store = &TestStore::embedded().await;
    let queue = queue(store, &lake(store, "early")).await;
    let mut subscription =
        queue.subscription("s").subscription_type(SubscriptionType::KeyShared).open().await.unwrap();
    let producer = queue.producer().schema(schema(&orders())).key("customer").open().await.unwrap();
    let rows: Vec<_> = (0..10).map(order).collect();
    producer.send_all(rows.iter().map(|row| (None, row.as_bytes()))).await.unwrap();
    producer.close().await.unwrap();
    for _ in 0..4 {
        next(&mut subscription).await.ack();
    }
    subscription.close().await.unwrap();
    assert_eq!(queue.statistics("s").await.unwrap().backlog, 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_frame_is_sent_in_batches_of_the_usual_size() {
    const MAX_BYTES: usize = 16 << 10;
    let store = &TestStore::embedded().await;
    let queue = queue(store, &lake(store, "frame")).await;
    let builder = queue.producer().schema(schema(&orders())).max_batch_bytes(MAX_BYTES);
    let producer = builder.commit_interval(NEVER).open().await.unwrap();
    let customers =
        LargeStringArray::from_iter_values((0..2_000).map(|number| "x".repeat(number / 1_000 * 100)));
    let columns: [(_, ArrayRef); 2] =
        [("customer", Arc::new(customers)), ("cents", Arc::new(UInt32Array::from_iter_values(0..2_000)))];
    let mut rest = RecordBatch::try_from_iter(columns).unwrap();
    while rest.num_rows() > 0 {
        let (count, _) = producer.send_some_rows(&rest).await.unwrap();
        rest = rest.slice(count, rest.num_rows() - count);
    }
    producer.close().await.unwrap();
    let (mut consumer, mut cents) = (queue.consumer().open().await.unwrap(), Vec::new());
    while cents.len() < 2_000 {
        let batch = next_batch(&mut consumer).await;
        assert!(s3mq_queue::rows::bytes(&batch.rows().unwrap(), 0..batch.len()) <= MAX_BYTES);
        cents.extend(
            batch.into_iter().map(|row| text(&row).parse::<Value>().unwrap()["cents"].as_u64().unwrap()),
        );
    }
    assert_eq!(cents, Vec::from_iter(0..2_000));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_deepest_rows_come_back_and_are_compacted() {
    let store = &TestStore::embedded().await;
    let nested = |depth| {
        let (mut kinds, mut values) = ([(); 3].map(|()| json!("long")), [(); 3].map(|()| json!(1)));
        for _ in 0..depth {
            let [of_struct, of_list, of_map] = kinds;
            kinds = [
                fields(&[("x", of_struct)]),
                json!({ "type": "array", "elementType": of_list, "containsNull": true }),
                json!({ "type": "map", "keyType": "string", "valueType": of_map, "valueContainsNull": true }),
            ];
            values = [json!({ "x": values[0] }), json!([values[1]]), json!({ "k": values[2] })];
        }
        let ([a, b, c], [of_a, of_b, of_c]) = (kinds, values);
        (fields(&[("a", a), ("b", b), ("c", c)]), json!({ "a": of_a, "b": of_b, "c": of_c }).to_string())
    };
    let lake = lake(store, "deep");
    let (columns, row) = nested(MAX_DEPTH + 1);
    let (code, errors) = send_with(store, &lake, &columns, &[], &row);
    assert!(code == 2 && errors.contains("levels deep"), "{errors}");
    let (columns, row) = nested(MAX_DEPTH);
    let (code, errors) = send_with(store, &lake, &columns, &[], &row);
    assert_eq!(code, 0, "{errors}");
    assert_eq!(maintain(&lake, &compaction(1)).await.unwrap().compacted_files, 1);
    assert_eq!(receive(store, &lake, &[]), [row]);
}

#[tokio::test(flavor = "multi_thread")]
async fn send_commits_the_lines_before_a_bad_one() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "send");
    let (code, errors) = send_with(store, &lake, &orders(), &[], "\n{\"client\":1}\n");
    assert!(code == 2 && errors.contains("line 2: ") && errors.contains("client"), "{errors}");
    assert!(store.store.objects().head(&entry(&lake, 0)).await.is_err(), "it has left a table");

    let input =
        format!("\u{feff}{}\r\n\r\n{}\r\n\r\n{{\"cents\":1.9}}\r\n\r\n{}\r\n", order(0), order(1), order(9));
    let (code, errors) = send_with(store, &lake, &orders(), &["--key", "customer"], &input);
    assert!(
        code == 2 && errors.contains("line 5: `cents`: ") && errors.contains("committed: 2)"),
        "{errors}"
    );
    // The table has the schema and the key from now on.
    assert_eq!(s3mq(store, &lake, &["send"], order(2).as_bytes()).0, 0);
    assert_eq!(
        receive(store, &lake, &["-K", " "]),
        [0, 1, 2].map(|number| format!("c{number} {}", order(number)))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_or_key_that_the_table_does_not_have_is_refused() {
    let store = &TestStore::embedded().await;
    let rows = queue(store, &lake(store, "contract")).await;
    let with = |columns: &[(&str, Value)]| rows.producer().schema(schema(&fields(columns)));
    let of_orders = || rows.producer().schema(schema(&orders()));
    for (builder, named) in [
        (with(&[("Data", json!("binary"))]), "`Data`"),
        (of_orders().key("client"), "`client`"),
        (rows.producer().key("customer"), "needs a schema"),
    ] {
        let error = builder.open().await.unwrap_err();
        assert!(error.kind() == ErrorKind::Invalid && error.to_string().contains(named), "{error}");
    }
    assert_eq!(rows.schema().await.unwrap(), None);
    of_orders().key("customer").open().await.unwrap().close().await.unwrap();
    assert_eq!(rows.schema().await.unwrap(), Some(schema(&orders())));

    let of_bytes = lake(store, "bytes");
    send(&of_bytes, 0, 1).await;
    for (builder, named) in [
        (with(&[("cents", json!("integer"))]), "`cents` is long, not integer"),
        (with(&[("note", json!("string"))]), "no column `note`"),
        (of_orders().key("cents"), "`customer`, not `cents`"),
        (rows.producer().keys(true), "key in a column"),
        (queue(store, &of_bytes).await.producer().schema(schema(&orders())), "bytes"),
    ] {
        let error = refusal(builder).await;
        assert!(error.contains(named), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_be_written_is_named_at_open_and_while_writing() {
    let store = &TestStore::embedded().await;
    let mut nested = fields(&[("cents", json!("long")), ("customer", json!("string")), ("more", orders())]);
    nested["fields"][2]["type"]["fields"][1]["metadata"] = json!({ "delta.invariants": "{}" });
    let mut required = fields(&[("cents", json!("long")), ("customer", json!("string"))]);
    required["fields"][0]["nullable"] = json!(false);
    let constraint = [
        json!({ "protocol": { "minReaderVersion": 1, "minWriterVersion": 3 } }),
        metadata(&orders(), &[], json!({ "delta.constraints.positive": "cents > 0" })),
    ];
    for (change, named, is_refused_at_open) in [
        (&[metadata(&orders(), &["customer"], json!({}))][..], "partitioned by `customer`", true),
        (&constraint, "delta.constraints.positive", true),
        (&[plain(&nested)], "`more.cents` has an invariant", true),
        (&[plain(&required)], "`cents` must not be null", false),
        (&[plain(&fields(&[("customer", json!("string"))]))], "no column `cents`", false),
    ] {
        let mut table = Foreign::new(store, plain(&orders())).await;
        let builder = queue(store, &table.lake).await.producer().append_to_existing(true);
        let producer = builder.clone().open().await.unwrap();
        table.commit(change).await;
        producer.send("{}").await.unwrap();
        let error = producer.close().await.unwrap_err();
        assert!(error.to_string().contains(named) && producer.committed_messages() == 0, "{error}");
        assert_eq!(
            builder.open().await.is_err_and(|error| error.to_string().contains(named)),
            is_refused_at_open
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_byte_of_a_row_is_a_loss_and_never_another_value() {
    let store = &TestStore::embedded().await;
    let lake = unhedged(&lake(store, "damaged"));
    let (code, errors) = send_with(store, &lake, &orders(), &["--no-hedging"], r#"{"customer":"annabel"}"#);
    assert_eq!(code, 0, "{errors}");
    let key = data_files(store, &lake).await.remove(0);
    let mut file = store.store.objects().get(&key).await.unwrap().bytes().await.unwrap().to_vec();
    let place = file.windows(7).position(|bytes| bytes == b"annabel").unwrap();
    file[place] = b'A';
    put_bytes(store, &key, file).await;
    let error = queue(store, &lake).await.consumer().open().await.unwrap().receive().await.unwrap_err();
    assert!(error.kind() == ErrorKind::Lost && error.to_string().contains("checksum"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_named_data_is_an_ordinary_column() {
    let store = &TestStore::embedded().await;
    let (lake, event) = (lake(store, "envelope"), format!(r#"{{"data":{}}}"#, order(1)));
    let (code, errors) = send_with(store, &lake, &fields(&[("data", orders())]), &[], &event);
    assert_eq!(code, 0, "{errors}");
    assert_eq!(receive(store, &lake, &["--subscription", "s"]), [event]);
}

/// Released builds make the same checks as the low level.
#[tokio::test(flavor = "multi_thread")]
async fn the_low_level_refuses_a_table_of_rows() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "low-level");
    queue(store, &lake)
        .await
        .producer()
        .schema(schema(&orders()))
        .open()
        .await
        .unwrap()
        .close()
        .await
        .unwrap();
    let reading = s3mq_queue::Consumer::open(&lake, Default::default()).await.unwrap_err();
    let writing = s3mq_queue::Producer::open(&lake, Default::default()).await.unwrap_err();
    for error in [reading, writing] {
        assert!(error.to_string().contains("no column `data`"), "{error}");
    }
}
