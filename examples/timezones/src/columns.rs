//! The columns of the tables, and reading them from a batch.

use s3mq_queue::MessageBatch;
use s3mq_queue::arrow_array::{Array, Int64Array, StringArray};
use s3mq_queue::arrow_schema::DataType::{self, Int64, Utf8};

use super::AnyError;
use crate::tables::START_ANEW;

/// The names and types of a table's columns.
pub(crate) type Columns = &'static [(&'static str, DataType)];

/// The columns of a source's table, which holds [`LocalEvent`](crate::event::LocalEvent)s. The date
/// is text, since a timestamp would lose the UTC offset.
pub(crate) const OF_SOURCE: Columns = &[("date", Utf8), ("message", Utf8)];
/// The columns of the output table, which holds [`Event`](crate::event::Event)s.
pub(crate) const OF_UTC: Columns = &[("timestamp", Int64), ("message", Utf8)];
/// The columns of the table of events that can't be converted to UTC.
pub(crate) const OF_REJECTED: Columns = &[
    ("source", Utf8),
    ("date", Utf8),
    ("message", Utf8),
    ("reason", Utf8),
];

/// A column of type `string`.
pub(crate) fn strings(batch: &MessageBatch, name: &str) -> Result<StringArray, AnyError> {
    column(batch, name, "string")
}

/// A column of type `long`.
pub(crate) fn longs(batch: &MessageBatch, name: &str) -> Result<Int64Array, AnyError> {
    column(batch, name, "long")
}

fn column<T: Array + Clone + 'static>(
    batch: &MessageBatch,
    name: &str,
    kind: &str,
) -> Result<T, AnyError> {
    let rows = batch
        .rows()
        .ok_or_else(|| format!("a table has bytes instead of rows; {START_ANEW}"))?;
    let column = rows
        .column_by_name(name)
        .and_then(|column| column.as_any().downcast_ref().cloned());
    column.ok_or_else(|| {
        format!("a table has no column `{name}` of type {kind}; {START_ANEW}").into()
    })
}
