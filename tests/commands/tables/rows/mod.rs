//! Tables whose messages are rows, with deltalake and DuckDB as judges.

mod beside_data;
mod deletion_vectors;
mod erasing;
mod following;
mod foreign_files;
mod growing;
mod low_level;
mod new_ids;
mod queries;
mod rejected;
mod writing;

use std::io::Write;
use std::process::{Command, Output, Stdio};

use s3mq_queue::{Lake, Message, MessageBatch, Queue, QueueConsumer, QueueSubscription};
use serde_json::{Value, json};

use crate::support::common::TestStore;
use crate::support::common::streams::{DEADLINE, prefix};

/// A row with each type, as `receive` prints it: with extreme values, and with nulls.
const EVERY_TYPE: [&str; 2] = [
    r#"{"flag":true,"tiny":-128,"small":32767,"int":-2147483648,"long":9007199254740993,"single":0.1,"double":"NaN","price":1234567890123456789012345678.0000000001,"text":"𠮷\n","bytes":"AP8=","day":"9999-12-31","at":"1969-12-31T23:59:59.999999Z","local":"2026-03-29T02:30:00","address":{"city":"Oslo","zip":null},"items":[{"sku":"a","count":1},null],"tags":{"1":null,"2":"b"}}"#,
    r#"{"flag":null,"tiny":null,"small":null,"int":null,"long":null,"single":null,"double":null,"price":null,"text":null,"bytes":null,"day":null,"at":null,"local":null,"address":null,"items":null,"tags":null}"#,
];

/// The same rows in Python, as the pyarrow table `every_type`.
const EVERY_TYPE_IN_PYTHON: &str = r#"
from datetime import date, datetime, timezone
from decimal import Decimal
every_type = pa.table({name: pa.array([value, None], kind) for name, kind, value in [
    ("flag", pa.bool_(), True), ("tiny", pa.int8(), -128), ("small", pa.int16(), 32767), ("int", pa.int32(), -2**31),
    ("long", pa.int64(), 2**53 + 1), ("single", pa.float32(), 0.1), ("double", pa.float64(), float("nan")),
    ("price", pa.decimal128(38, 10), Decimal("1234567890123456789012345678.0000000001")),
    ("text", pa.string(), "\U00020bb7\n"), ("bytes", pa.binary(), b"\x00\xff"), ("day", pa.date32(), date(9999, 12, 31)),
    ("at", pa.timestamp("us", "UTC"), datetime(1969, 12, 31, 23, 59, 59, 999999, timezone.utc)),
    ("local", pa.timestamp("us"), datetime(2026, 3, 29, 2, 30)),
    ("address", pa.struct([("city", pa.string()), ("zip", pa.int32())]), {"city": "Oslo"}),
    ("items", pa.list_(pa.struct([("sku", pa.string()), ("count", pa.int64())])), [{"sku": "a", "count": 1}, None]),
    ("tags", pa.map_(pa.int32(), pa.string()), [(1, None), (2, "b")]),
]})
"#;

/// Delta's form of a struct with these nullable fields.
fn fields(fields: &[(&str, Value)]) -> Value {
    let field = |(name, kind): &(&str, Value)| json!({ "name": name, "type": kind, "nullable": true, "metadata": {} });
    json!({ "type": "struct", "fields": fields.iter().map(field).collect::<Vec<_>>() })
}

fn orders() -> Value {
    fields(&[("customer", json!("string")), ("cents", json!("long"))])
}

/// The order with this number, of one of seven customers.
fn order(number: usize) -> String {
    format!(r#"{{"customer":"c{}","cents":{number}}}"#, number % 7)
}

async fn queue(store: &TestStore, lake: &Lake) -> Queue {
    let variable = |name| store.environment().into_iter().find(|(is, _)| *is == name).unwrap().1;
    let options = [
        ("endpoint_url", variable("MINIO_S3_ENDPOINT")),
        ("AWS_ACCESS_KEY_ID", variable("MINIO_S3_ACCESS_KEY")),
        ("AWS_SECRET_ACCESS_KEY", variable("MINIO_S3_SECRET_ACCESS_KEY")),
    ];
    Queue::builder(&lake.describe()).options(options).open().await.unwrap()
}

fn text(message: &Message) -> &str {
    str::from_utf8(message.data()).unwrap()
}

async fn next(subscription: &mut QueueSubscription) -> Message {
    subscription.receive_timeout(DEADLINE).await.unwrap().expect("a message")
}

async fn next_batch(consumer: &mut QueueConsumer) -> MessageBatch {
    tokio::time::timeout(DEADLINE, consumer.receive_batch(usize::MAX)).await.expect("messages").unwrap()
}

fn lines(batch: &MessageBatch) -> Vec<&str> {
    batch.data().map(|json| str::from_utf8(json).unwrap()).collect()
}

/// Runs a command on a table, with this input. Returns its exit code, output and errors.
fn s3mq(store: &TestStore, lake: &Lake, arguments: &[&str], input: &[u8]) -> (i32, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_s3mq"));
    command.args(arguments).args(["--lake-path", &prefix(lake)]).envs(store.environment());
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // A command that refuses its options reads nothing.
    let _ = child.stdin.take().unwrap().write_all(input);
    let Output { status, stdout, stderr } = child.wait_with_output().unwrap();
    (status.code().unwrap(), String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap())
}

/// The lines that `s3mq receive` prints.
fn receive(store: &TestStore, lake: &Lake, arguments: &[&str]) -> Vec<String> {
    let (code, output, errors) = s3mq(store, lake, &[&["receive"], arguments].concat(), b"");
    assert_eq!(code, 0, "{errors}");
    output.lines().map(str::to_owned).collect()
}
