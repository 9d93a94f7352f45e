//! Tests through the public API. The expected values are spelled out: other readers disagree on
//! many of them.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod changes;
mod files;
mod frames;
mod json;
mod properties;
mod room;
mod samples;
mod schemas;
mod spellings;
mod stats;
mod wide;

use std::sync::Arc;

use arrow_array::{Array, ArrayRef, RecordBatch};
use s3mq_rows::{RowBuilder, Schema, write_json};
use serde_json::{Value as Json, json};

fn record<T: Into<Json>>(fields: impl IntoIterator<Item = (&'static str, T)>) -> Json {
    let mut declared = Vec::new();
    for (name, kind) in fields {
        declared.push(json!({"name": name, "type": kind.into(), "nullable": true, "metadata": {}}));
    }
    json!({"type": "struct", "fields": declared})
}

fn list(element: impl Into<Json>) -> Json {
    json!({"type": "array", "elementType": element.into(), "containsNull": true})
}

fn map(key: impl Into<Json>, value: impl Into<Json>) -> Json {
    json!({
        "type": "map",
        "keyType": key.into(),
        "valueType": value.into(),
        "valueContainsNull": true,
    })
}

fn schema(json: &Json) -> Schema {
    Schema::from_json(json.to_string()).unwrap()
}

/// A schema with the one column `x`.
fn only(kind: impl Into<Json>) -> Schema {
    schema(&record([("x", kind)]))
}

fn array(array: impl Array + 'static) -> ArrayRef {
    Arc::new(array)
}

fn batch<'a>(columns: impl IntoIterator<Item = (&'a str, ArrayRef)>) -> RecordBatch {
    RecordBatch::try_from_iter(columns).unwrap()
}

fn build(schema: &Schema, lines: &[impl AsRef<str>]) -> RecordBatch {
    let mut rows = RowBuilder::new(schema);
    for line in lines.iter().map(AsRef::as_ref) {
        rows.push_json(line.as_bytes())
            .unwrap_or_else(|error| panic!("{line}: {error}"));
    }
    rows.finish()
}

fn lines(batch: &RecordBatch) -> Vec<String> {
    for column in batch.columns() {
        column.to_data().validate_full().unwrap();
    }

    let mut lines = Vec::new();
    for row in 0..batch.num_rows() {
        let mut line = Vec::new();
        write_json(batch, row, &mut line);
        lines.push(String::from_utf8(line).unwrap());
    }
    lines
}

/// The values of the one column `x`, as JSON with spaces between them.
fn values(batch: &RecordBatch) -> String {
    lines(batch)
        .iter()
        .map(|line| &line[r#"{"x":"#.len()..line.len() - 1])
        .collect::<Vec<_>>()
        .join(" ")
}
