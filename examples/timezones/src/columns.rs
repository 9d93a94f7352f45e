//! The columns of the tables, and reading them from a batch.

use s3mq_queue::ReceivedBatch;
use s3mq_queue::arrow_array::{Array, Int64Array, StringArray};
use s3mq_queue::arrow_schema::DataType::{self, Int64, Utf8};

use super::AnyError;

/// The names and types of a table's columns.
pub(crate) type Columns = &'static [(&'static str, DataType)];

/// A source's [`LocalEvent`](crate::event::LocalEvent). Its date is text, since a timestamp would lose the offset.
pub(crate) const OF_SOURCE: Columns = &[("date", Utf8), ("message", Utf8)];
/// An [`Event`](crate::event::Event).
pub(crate) const OF_UTC: Columns = &[("timestamp", Int64), ("message", Utf8)];
/// A source's event that can't be converted.
pub(crate) const OF_REJECTED: Columns =
    &[("source", Utf8), ("date", Utf8), ("message", Utf8), ("reason", Utf8)];

/// A column of type `string`.
pub(crate) fn strings(batch: &ReceivedBatch, name: &str) -> Result<StringArray, AnyError> {
    column(batch, name).ok_or_else(|| format!("a table needs rows with a string in `{name}`").into())
}

/// A column of type `long`.
pub(crate) fn longs(batch: &ReceivedBatch, name: &str) -> Result<Int64Array, AnyError> {
    column(batch, name).ok_or_else(|| format!("a table needs rows with a long in `{name}`").into())
}

fn column<T: Array + Clone + 'static>(batch: &ReceivedBatch, name: &str) -> Option<T> {
    batch.part(0..batch.len()).record_batch()?.column_by_name(name)?.as_any().downcast_ref().cloned()
}
