//! Writing rows, to tables of ours and of others.

use std::time::Duration;

use object_store::ObjectStoreExt;
use s3mq_queue::ErrorKind;
use s3mq_queue::admin::RetentionOptions;
use s3mq_queue::rows::MAX_DEPTH;

use super::*;
use crate::snapshot_of_every_store;
use crate::support::common::python::run_python;
use crate::support::common::streams::{data_files, entry, lake, put_bytes, unhedged};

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

/// Runs `s3mq send` with a schema that is saved as on Windows.
pub(super) fn send_with(
    store: &TestStore,
    lake: &Queue,
    schema: &Value,
    more: &[&str],
    input: &str,
) -> Finished {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        &file,
        format!("\u{feff}{schema:#}\n\n").replace('\n', "\r\n"),
    )
    .unwrap();
    let arguments = [&["send", "--schema", file.path().to_str().unwrap()], more].concat();
    s3mq(store, lake, &arguments, input)
}

async fn deltalake_and_duckdb_read_every_type(store: &TestStore) {
    let lake = lake(store, "every-type");
    let script = format!(
        "{EVERY_TYPE_IN_PYTHON}\nfrom deltalake import Schema\nprint(Schema.from_arrow(every_type.schema).to_json())"
    );
    let schema = run_python(store, "", &script).parse().unwrap();
    send_with(store, &lake, &schema, &[], &EVERY_TYPE.join("\n")).exits(0);
    assert_eq!(receive(store, &lake, &[]), EVERY_TYPE);
    // The checkpoint of a table with the newer protocol.
    lake.maintain(&compaction(2)).await.unwrap();
    let checks = r#"
table = DeltaTable(uri, storage_options=options)
assert (table.protocol().min_reader_version, table.protocol().reader_features) == (3, ["timestampNtz"]), table.protocol()
for rows in [table.to_pyarrow_table(), query("SELECT * FROM rows").to_arrow_table()]:
    # As text, since NaN equals nothing.
    found = repr(rows.cast(every_type.schema).to_pylist())
    assert found == repr(every_type.to_pylist()), found
"#;
    run_python(
        store,
        &prefix(&lake),
        &[EVERY_TYPE_IN_PYTHON, DUCKDB, checks].concat(),
    );
}

async fn a_table_of_deltalake_takes_what_receive_prints(store: &TestStore) {
    let lake = lake(store, "of-deltalake");
    let python = |script: &str| {
        run_python(
            store,
            &prefix(&lake),
            &[EVERY_TYPE_IN_PYTHON, script].concat(),
        )
    };
    python("write_deltalake(uri, every_type, storage_options=options)");
    let printed = receive(store, &lake, &[]).join("\n");

    snapshot_of_every_store!([s3mq(store, &lake, &["send"], &printed).exits(2).errors()]);

    s3mq(store, &lake, &["send", "--append-to-existing"], &printed).exits(0);
    python(
        r#"
rows = DeltaTable(uri, storage_options=options).to_pyarrow_table().cast(every_type.schema).to_pylist()
assert sorted(map(repr, rows)) == sorted(map(repr, every_type.to_pylist() * 2)), rows
"#,
    );

    let builder = queue(store, &lake)
        .await
        .producer()
        .append_to_existing(true)
        .retention(NEVER);
    assert!(refusal(builder).await.contains("not created by s3mq"));
}

async fn group_commit_compaction_and_retention_keep_the_rows(store: &TestStore) {
    let lake = lake(store, "maintained");
    let queue = queue(store, &lake).await;
    let produce = async |first: usize| {
        // A merged file declares every column nullable, which readers must accept.
        let mut columns = orders();
        columns["fields"][1]["nullable"] = json!(false);
        let builder = queue
            .producer()
            .schema(schema(&columns))
            .key("customer")
            .group_commit(true);
        let producer = builder
            .commit_interval(Duration::from_millis(20))
            .open()
            .await
            .unwrap();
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
    let producer = queue
        .producer()
        .schema(schema(&orders()))
        .open()
        .await
        .unwrap();
    producer.send(r#"{"cents":6,"note":"new"}"#).await.unwrap();
    producer.close().await.unwrap();
    assert_eq!(
        lake.maintain(&compaction(7)).await.unwrap().compacted_files,
        7
    );
    let summary = r#"
table = DeltaTable(uri, storage_options=options)
rows = table.to_pyarrow_table().sort_by("cents")
assert query("SELECT * FROM rows ORDER BY cents").fetchall() == [tuple(row.values()) for row in rows.to_pylist()]
print(len(table.file_uris()), rows["cents"].to_pylist(), rows["note"].drop_null().to_pylist())
"#;
    let summary = &[DUCKDB, summary].concat();
    assert_eq!(python(summary).trim(), "1 [0, 1, 2, 3, 4, 5, 6] ['new']");
    assert_eq!(receive(store, &lake, &[]).len(), 7);

    let all = RetentionOptions {
        retention: Duration::ZERO,
        ..compaction(7)
    };
    // The store's clock has whole seconds.
    while lake.maintain(&all).await.unwrap().expired_files == 0 {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    assert_eq!(python(summary).trim(), "0 [] []");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_deepest_rows_come_back_and_are_compacted() {
    let store = &TestStore::embedded().await;
    let nested = |depth| {
        let mut kinds = [(); 3].map(|()| json!("long"));
        let mut values = [(); 3].map(|()| json!(1));
        for _ in 0..depth {
            let [of_struct, of_list, of_map] = kinds;
            kinds = [
                fields(&[("x", of_struct)]),
                json!({ "type": "array", "elementType": of_list, "containsNull": true }),
                json!({ "type": "map", "keyType": "string", "valueType": of_map, "valueContainsNull": true }),
            ];
            values = [
                json!({ "x": values[0] }),
                json!([values[1]]),
                json!({ "k": values[2] }),
            ];
        }
        let [a, b, c] = kinds;
        let [of_a, of_b, of_c] = values;
        (
            fields(&[("a", a), ("b", b), ("c", c)]),
            json!({ "a": of_a, "b": of_b, "c": of_c }).to_string(),
        )
    };
    let lake = lake(store, "deep");

    let (columns, row) = nested(MAX_DEPTH + 1);
    let too_deep = send_with(store, &lake, &columns, &[], &row);
    snapshot!([too_deep.exits(2).errors()]);

    let (columns, row) = nested(MAX_DEPTH);
    send_with(store, &lake, &columns, &[], &row).exits(0);
    let round = lake.maintain(&compaction(1)).await.unwrap();
    assert_eq!(round.compacted_files, 1);
    assert_eq!(receive(store, &lake, &[]), [row]);
}

#[tokio::test(flavor = "multi_thread")]
async fn send_commits_the_lines_before_a_bad_one() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "send");
    let mut said = Vec::new();

    let bad_first_row = send_with(store, &lake, &orders(), &[], "\n{\"client\":1}\n");
    said.push(bad_first_row.exits(2).errors());
    assert!(
        store.store.objects().head(&entry(&lake, 0)).await.is_err(),
        "it has left a table"
    );

    let input = format!(
        "\u{feff}{}\r\n\r\n{}\r\n\r\n{{\"cents\":1.9}}\r\n\r\n{}\r\n",
        order(0),
        order(1),
        order(9)
    );
    let bad_third_row = send_with(store, &lake, &orders(), &["--key", "customer"], &input);
    said.push(bad_third_row.exits(2).errors());

    // The table has the schema and the key from now on.
    s3mq(store, &lake, &["send"], &order(2)).exits(0);
    assert_eq!(
        receive(store, &lake, &["-K", " "]),
        [0, 1, 2].map(|number| format!("c{number} {}", order(number)))
    );

    snapshot!(said);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_byte_of_a_row_is_a_loss_and_never_another_value() {
    let store = &TestStore::embedded().await;
    let lake = unhedged(&lake(store, "damaged"));
    let row = r#"{"customer":"annabel"}"#;
    send_with(store, &lake, &orders(), &["--no-hedging"], row).exits(0);

    let key = data_files(store, &lake).await.remove(0);
    let object = store.store.objects().get(&key).await.unwrap();
    let mut file = object.bytes().await.unwrap().to_vec();
    let place = file
        .windows(7)
        .position(|bytes| bytes == b"annabel")
        .unwrap();
    file[place] = b'A';
    put_bytes(store, &key, file).await;

    let error = queue(store, &lake)
        .await
        .consumer()
        .open()
        .await
        .unwrap()
        .receive()
        .await
        .unwrap_err();

    assert_eq!(error.kind(), ErrorKind::Lost, "{error}");
    assert!(error.to_string().contains("checksum"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_named_data_is_an_ordinary_column() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "envelope");
    let event = format!(r#"{{"data":{}}}"#, order(1));

    send_with(store, &lake, &fields(&[("data", orders())]), &[], &event).exits(0);

    assert_eq!(receive(store, &lake, &["--subscription", "s"]), [event]);
}
