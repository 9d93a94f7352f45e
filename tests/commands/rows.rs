//! `--schema`: a bench and its roles with rows instead of bytes.

use std::fs;

use serde_json::{Value, json};

use crate::support::excerpts::{grouped, lines_with};
use crate::support::harness::{Finished, s3mq, s3mq_via};
use crate::support::orders::{BENCH, ORDERS, fields, ledger, schema, with_files, with_orders};
use crate::support::store::Store;
use crate::user_files::as_saved;

#[test]
fn results_say_that_rows_were_sent() {
    // A burst puts all 300 rows into one file, and the warning must ask for as many records.
    let rows = with_orders(s3mq(&format!("{BENCH} --arrival burst --output-dir rows")));

    let result = rows.exits(0).json("rows/300.json");
    let recorded = &result["run"]["rows"];
    assert_eq!(recorded["schema"], schema(&[("due_us", json!("long"))]));
    assert_eq!(recorded["key"], Value::Null);
    // Two longs and a string's offset, and Oslo in one of three rows.
    assert_eq!(recorded["mean_bytes"], 64.0 / 3.0);
    assert_eq!(result["result"]["producer"]["data_bytes"], 6_400);

    let beside = |arguments: &str| s3mq(arguments).in_directory_of(&rows).run();

    let bytes = beside(&format!(
        "{BENCH} --arrival burst --output-dir bytes --payload-file orders"
    ));
    assert_eq!(
        bytes.exits(0).json("bytes/300.json")["run"].get("rows"),
        None
    );

    let compared = beside("compare bytes rows");
    let said = [&*compared.stdout, &*compared.stderr].concat();
    snapshot!([
        lines_with(&rows.stderr, "records"),
        lines_with(&rows.said(), "rows of orders"),
        lines_with(&said, "rows:")
    ]);
}

#[test]
fn a_producer_writes_a_table_of_rows_whose_losses_a_consumer_finds() {
    let store = Store::start();
    let produce =
        || with_orders(store.s3mq("producer --lake-path t --rate 1000 --messages 4 --keys 1"));

    produce().exits(0);
    let printed = store.s3mq("receive --lake-path t").run();
    let rows = printed
        .exits(0)
        .stdout
        .lines()
        .map(|line| line.parse().unwrap())
        .collect::<Vec<Value>>();

    let first_due_us = rows[0]["due_us"].as_i64().unwrap();
    let oslo = json!({ "city": "Oslo" });
    let row = |number: i64, id: Option<i64>, address: Option<&Value>| {
        let due_us = first_due_us + 1_000 * number;
        json!({ "id": id, "address": address, "due_us": due_us, "key": "1" })
    };
    let expected = [
        row(0, Some(1), Some(&oslo)),
        row(1, Some(2), None),
        row(2, None, None),
        row(3, Some(1), Some(&oslo)),
    ];
    assert_eq!(rows, expected);

    store.spoil(".parquet");
    produce().exits(0);
    let consumer = store
        .s3mq("consumer --start earliest --lake-path t --producers 2")
        .run();
    let consumed = consumer.exits(3).event("consumed");
    assert_eq!(ledger(&consumed), [4, 4, 0, 0]);

    let other = store.s3mq("producer --lake-path t --rate 1 --messages 1 --quiet");
    let other = with_files(
        other,
        schema(&[("note", json!("string"))]).to_string(),
        ORDERS,
    );
    snapshot!([other.failure(1)]);
}

#[test]
fn a_plan_has_the_files_of_rows_however_the_schema_was_saved() {
    let plan = || s3mq("plan --rate 10000 --json");
    let schema = format!("{:#}\n", schema(&[]));
    let clean = with_files(plan(), &schema, ORDERS);
    for file in as_saved(&schema) {
        assert_eq!(
            with_files(plan(), file, ORDERS).exits(0).stdout.len(),
            clean.exits(0).stdout.len()
        );
    }
    let bytes = plan()
        .arg("--payload-file=orders")
        .in_directory_of(&clean)
        .run();
    assert_ne!(bytes.exits(0).stdout, clean.stdout);
}

#[test]
fn what_cannot_be_sent_as_rows_is_refused_before_anything_starts() {
    let mut texts = Vec::new();
    let store = Store::start();
    let with = |name: &str| schema(&[(name, json!("string"))]).to_string();
    let plain = with("note");
    let oversized = with(&"x".repeat(100_000));
    let refused = |command: &str, schema: &str, records: &str| {
        let finished = with_files(store.s3mq(command), schema, records);
        finished
            .check(finished.files() == ["orders", "schema"], "it left files")
            .failure(2)
    };

    for command in [BENCH, "producer --lake-path t --rate 1 --messages 1"] {
        texts.push(refused(command, "id long", ORDERS));
        texts.push(refused(command, &with("Data"), ORDERS));
        texts.push(refused(command, &with("DUE_US"), ORDERS));
        texts.push(refused(
            &format!("{command} --keys 3"),
            &with("key"),
            ORDERS,
        ));

        for record in [
            r#"{"id":1.5}"#,
            r#"{"address":{"zip":1}}"#,
            r#"{"due_us":1}"#,
            r#"{"id":1,}"#,
            r#"{"id":1"#,
            "text",
        ] {
            let records = format!("{ORDERS}{record}\n");
            texts.push(refused(command, &plain, &records));
        }

        texts.push(s3mq(command).arg("--schema=schema").run().refusal());
        let encoded =
            s3mq(command).args(["--schema=a", "--payload-file=b", "--data-encoding=prefix"]);
        texts.push(encoded.run().refusal());
    }

    texts.push(refused(BENCH, &oversized, ORDERS));
    texts.push(refused(
        &format!("{BENCH} --preload-versions 3"),
        &plain,
        ORDERS,
    ));
    texts.push(refused(
        &format!("{BENCH} --subscription s --subscription-type key_shared"),
        &plain,
        ORDERS,
    ));

    assert_eq!(store.keys(), [""; 0]);
    // Commands with the same error become neighbours.
    texts.sort_by(|one, other| one.lines().nth(1).cmp(&other.lines().nth(1)));
    snapshot!(grouped(texts));
}

#[test]
fn a_command_without_child_processes_takes_a_large_schema() {
    let store = Store::start();
    let large = wide(2_000, "long").to_string();
    for command in [
        "plan --rate 1",
        "producer --lake-path t --rate max --messages 1",
    ] {
        with_files(store.s3mq(command), &large, "{\"c0\":1}\n").exits(0);
    }
}

/// A struct of so many fields of one type, from `c0` on.
fn wide(count: usize, kind: &str) -> Value {
    let names = Vec::from_iter((0..count).map(|index| format!("c{index}")));
    fields(&Vec::from_iter(
        names.iter().map(|name| (name.as_str(), json!(kind))),
    ))
}

fn array_of(element: Value) -> Value {
    fields(&[(
        "items",
        json!({ "type": "array", "elementType": element, "containsNull": true }),
    )])
}

fn empty_items(count: usize) -> String {
    format!("{{\"items\":[{}{{}}]}}\n", "{},".repeat(count - 1))
}

/// Sends to the table `t` under a cap on all memory that the process allocates, whether it uses it
/// or not.
fn send_within(mebibytes: usize, store: &Store, schema: &Value, lines: String) -> Finished {
    let capped = [
        "prlimit",
        &format!("--data={}", mebibytes << 20),
        env!("CARGO_BIN_EXE_s3mq"),
    ];
    // The stacks of threads count too.
    let send = store
        .reached_by(s3mq_via(&capped, "send --lake-path t --schema schema"))
        .env("TOKIO_WORKER_THREADS", "2");
    fs::write(send.path("schema"), schema.to_string()).unwrap();
    send.stdin_of(lines).run()
}

#[test]
#[ignore = "slow"]
fn a_line_that_stands_for_gigabytes_of_nulls_is_refused_within_a_memory_cap() {
    let mut texts = Vec::new();
    let store = Store::start();
    let schema = array_of(wide(17, "decimal(38,0)"));

    // The first line is also checked before the table is created.
    for before in ["", "{}\n"] {
        let lines = before.to_owned() + &empty_items(11_000_000);
        texts.push(send_within(700, &store, &schema, lines).failure(2));
    }

    assert_eq!(
        store.s3mq("receive --lake-path t").run().exits(0).stdout,
        "{\"items\":null}\n"
    );
    snapshot!(grouped(texts));
}

#[test]
#[ignore = "slow"]
fn short_lines_with_many_nulls_are_sent_within_a_memory_cap() {
    let schema = array_of(wide(1_000, "decimal(38,0)"));
    // 60 kB of JSON, and 320 MB in memory.
    let lines = empty_items(400).repeat(50);

    let sent = send_within(300, &Store::start(), &schema, lines);

    sent.exits(0)
        .check(sent.stderr.contains("committed: 50"), "all rows");
}

#[test]
#[ignore = "slow"]
fn thousands_of_sparse_columns_are_sent_within_a_memory_cap() {
    for (kind, value) in [("long", "1"), ("double", "0.5"), ("string", "\"a\"")] {
        let lines = (0..400)
            .map(|row| format!("{{\"c{}\":{value}}}\n", 15 * row))
            .collect();
        let sent = send_within(400, &Store::start(), &wide(6_000, kind), lines);
        sent.exits(0)
            .check(sent.stderr.contains("committed: 400"), "all rows");
    }
}
