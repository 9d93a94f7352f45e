//! Three orders and their schema, for benches and roles that send rows.

use std::fs;

use serde_json::{Value, json};

use super::harness::{Finished, S3mq};

pub(crate) const ORDERS: &str =
    "{\"id\":1,\"address\":{\"city\":\"Oslo\"}}\n { \"id\" : 2 } \n{ }\n";
pub(crate) const BENCH: &str =
    "bench --rate 300 --duration 1s --commit-interval 100ms --warmup-seconds 0 --quiet";

/// A Delta struct type whose fields have these names and types, and are nullable.
pub(crate) fn fields(names_and_types: &[(&str, Value)]) -> Value {
    let fields: Vec<_> = names_and_types
        .iter()
        .map(|(name, kind)| json!({ "name": name, "type": kind, "nullable": true, "metadata": {} }))
        .collect();
    json!({ "type": "struct", "fields": fields })
}

/// The schema of the orders, with more columns.
pub(crate) fn schema(more: &[(&str, Value)]) -> Value {
    let address = fields(&[("city", json!("string"))]);
    let mut columns = vec![("id", json!("long")), ("address", address)];
    columns.extend_from_slice(more);
    fields(&columns)
}

/// Runs a command with this schema and these records as its input files.
pub(crate) fn with_files(command: S3mq, schema: impl AsRef<[u8]>, records: &str) -> Finished {
    fs::write(command.path("schema"), schema).unwrap();
    fs::write(command.path("orders"), records).unwrap();
    command
        .args(["--schema=schema", "--payload-file=orders"])
        .run()
}

/// Runs a command with [`ORDERS`] and their schema as its input files.
pub(crate) fn with_orders(command: S3mq) -> Finished {
    with_files(command, schema(&[]).to_string(), ORDERS)
}

/// How many messages a consumer's ledger has as received, lost, duplicated and out of order.
pub(crate) fn ledger(consumer: &Value) -> [u64; 4] {
    let streams = consumer["integrity"]["streams"].as_array().unwrap();
    ["received", "lost", "duplicated", "out_of_order"].map(|name| {
        streams
            .iter()
            .map(|stream| stream[name].as_u64().unwrap())
            .sum()
    })
}
