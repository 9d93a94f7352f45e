//! Tables whose messages are rows, with deltalake and DuckDB as judges.

mod beside_data;
mod deletion_vectors;
mod erasing;
mod following;
mod foreign_files;
mod growing;
mod new_ids;
mod queries;
mod rejected;
mod writing;

use s3mq_queue::Queue;
use serde_json::{Value, json};

use crate::support::common::TestStore;
use crate::support::common::retention::compaction;
use crate::support::common::rows::*;
use crate::support::common::streams::{DEADLINE, prefix};
use crate::support::harness::Finished;
use crate::support::messages::LONG_LEASE;
use crate::support::tables::s3mq_on;

/// A row with each type, as `receive` prints it: with extreme values, and with nulls.
const EVERY_TYPE: [&str; 2] = [
    r#"{"flag":true,"tiny":-128,"small":32767,"int":-2147483648,"long":9007199254740993,"single":0.1,"double":"NaN","price":1234567890123456789012345678.0000000001,"text":"𠮷\n","bytes":"AP8=","day":"9999-12-31","at":"1969-12-31T23:59:59.999999Z","local":"2026-03-29T02:30:00","address":{"city":"Oslo","zip":null},"items":[{"sku":"a","count":1},null],"tags":{"1":null,"2":"b"}}"#,
    r#"{"flag":null,"tiny":null,"small":null,"int":null,"long":null,"single":null,"double":null,"price":null,"text":null,"bytes":null,"day":null,"at":null,"local":null,"address":null,"items":null,"tags":null}"#,
];

/// The same rows in Python, as the pyarrow table `every_type`.
const EVERY_TYPE_IN_PYTHON: &str = r#"
from datetime import UTC, date, datetime
from decimal import Decimal
every_type = pa.table({name: pa.array([value, None], kind) for name, kind, value in [
    ("flag", pa.bool_(), True), ("tiny", pa.int8(), -128), ("small", pa.int16(), 32767), ("int", pa.int32(), -2**31),
    ("long", pa.int64(), 2**53 + 1), ("single", pa.float32(), 0.1), ("double", pa.float64(), float("nan")),
    ("price", pa.decimal128(38, 10), Decimal("1234567890123456789012345678.0000000001")),
    ("text", pa.string(), "\U00020bb7\n"), ("bytes", pa.binary(), b"\x00\xff"), ("day", pa.date32(), date(9999, 12, 31)),
    ("at", pa.timestamp("us", "UTC"), datetime(1969, 12, 31, 23, 59, 59, 999999, UTC)),
    ("local", pa.timestamp("us"), datetime(2026, 3, 29, 2, 30)),
    ("address", pa.struct([("city", pa.string()), ("zip", pa.int32())]), {"city": "Oslo"}),
    ("items", pa.list_(pa.struct([("sku", pa.string()), ("count", pa.int64())])), [{"sku": "a", "count": 1}, None]),
    ("tags", pa.map_(pa.int32(), pa.string()), [(1, None), (2, "b")]),
]})
"#;

/// Runs a command on a table, with this input.
fn s3mq(store: &TestStore, lake: &Queue, arguments: &[&str], input: &str) -> Finished {
    let mut command = arguments
        .iter()
        .fold(s3mq_on(store, ""), |command, argument| {
            command.arg(argument)
        });
    if arguments[0] == "receive" && arguments.contains(&"--subscription") {
        command = command.arg(LONG_LEASE);
    }
    command
        .args(["--lake-path", &prefix(lake)])
        .stdin_of(input)
        .run()
}

/// The lines that `s3mq receive` prints.
fn receive(store: &TestStore, lake: &Queue, arguments: &[&str]) -> Vec<String> {
    let received = s3mq(store, lake, &[&["receive"], arguments].concat(), "");
    received
        .exits(0)
        .stdout
        .lines()
        .map(str::to_owned)
        .collect()
}
