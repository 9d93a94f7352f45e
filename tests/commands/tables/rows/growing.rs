//! Tables that get more columns while they are written to.

use super::writing::send_with;
use super::*;
use crate::support::common::python::run_python;
use crate::support::common::streams::lake;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python"]
async fn void_stops_no_producer_and_takes_only_null() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "void");
    let python = |script| run_python(store, &prefix(&lake), script);
    let builder = queue(store, &lake)
        .await
        .producer()
        .schema(schema(&orders()));
    let running = builder.clone().open().await.unwrap();

    python(
        r#"
rows = pa.Table.from_pylist([{"cents": 0, "remark": None, "to": {"zip": 1, "floor": None}}])
write_deltalake(uri, rows, mode="append", schema_mode="merge", storage_options=options)
"#,
    );
    running.send(r#"{"cents":1}"#).await.unwrap();
    running.close().await.unwrap();

    let restarted = builder.open().await.unwrap();
    let error = restarted.send(r#"{"remark":"x"}"#).await.unwrap_err();
    assert!(error.to_string().contains("the type void"), "{error}");
    restarted
        .send(r#"{"cents":2,"remark":null,"to":{"zip":2,"floor":null}}"#)
        .await
        .unwrap();
    restarted.close().await.unwrap();

    let check = r#"
rows = DeltaTable(uri, storage_options=options).to_pyarrow_table().to_pylist()
found = {row["cents"]: (row["remark"], row["to"]) for row in rows}
assert found == {0: (None, {"zip": 1, "floor": None}), 1: (None, None), 2: (None, {"zip": 2, "floor": None})}, rows
"#;
    python(check);

    let round = lake.maintain(&compaction(2)).await.unwrap();
    assert_eq!(round.compacted_files, 2);
    python(check);
    assert_eq!(receive(store, &lake, &[]).len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn send_adds_columns_only_if_it_is_told_to() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "add");
    let note = fields(&[("note", json!("string"))]);
    send_with(store, &lake, &orders(), &["--key", "customer"], &order(1)).exits(0);

    let refused = [&["--add-columns", "--key", "note"][..], &[]]
        .map(|more| send_with(store, &lake, &note, more, "{}"));
    snapshot!(refused.map(|sent| {
        sent.check(!sent.status.success(), "it was not refused")
            .errors()
    }));

    let with_note = r#"{"customer":"x","note":"new"}"#;
    send_with(store, &lake, &note, &["--add-columns"], with_note).exits(0);
    let rows = [
        r#"c1 {"customer":"c1","cents":1,"note":null}"#,
        r#"x {"customer":"x","cents":null,"note":"new"}"#,
    ];
    assert_eq!(receive(store, &lake, &["-K", " "]), rows);
}
