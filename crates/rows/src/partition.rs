//! The columns that a table is partitioned by (Delta protocol, "Partition Value Serialization").

use std::sync::Arc;

use arrow_array::{ArrayRef, UInt32Array, new_null_array};
use arrow_select::take::take;

use crate::column::Column;
use crate::conform::as_stored;
use crate::error::RowError;
use crate::room::Room;
use crate::schema::{Field, Kind};
use crate::time;
use crate::value::Value;

/// Builds a partition column by repeating the partition value `text` in every row.
pub(crate) fn column(
    field: &Arc<Field>,
    text: Option<&str>,
    rows: usize,
) -> Result<ArrayRef, RowError> {
    // In the Delta protocol, an empty partition value means null, whatever the type.
    let Some(text) = text.filter(|text| !text.is_empty()) else {
        return Ok(new_null_array(field.arrow.data_type(), rows));
    };
    let mut column = Column::of_stored(field);
    let stored = as_stored(field.kind, parse(field.kind, text));
    column.push(&stored, &mut Room::unlimited())?;
    let value = column.finish().map_err(RowError::new)?;
    take(&value, &UInt32Array::from(vec![0; rows]), None).map_err(RowError::new)
}

fn parse(kind: Kind, text: &str) -> Value<'_> {
    let parsed = match kind {
        Kind::String => None,
        Kind::Boolean => text.to_ascii_lowercase().parse().ok().map(Value::Boolean),
        Kind::Binary => escaped_bytes(text).map(|bytes| Value::Bytes(bytes.into())),
        // The log doesn't have the writer's zone, so a `timestamp` without one counts as UTC.
        Kind::Date | Kind::Timestamp | Kind::TimestampNtz => time::parse(text),
        _ => Some(Value::Number(text.into())),
    };
    parsed.unwrap_or(Value::Text(text.into()))
}

/// Parses a binary partition value as delta-rs writes it, with each byte escaped as `\u00XX`.
/// Returns `None` for any other text. Spark doesn't escape the bytes, so the caller then uses the
/// text's UTF-8.
fn escaped_bytes(text: &str) -> Option<Vec<u8>> {
    text.as_bytes().chunks(6).map(escaped_byte).collect()
}

fn escaped_byte(escape: &[u8]) -> Option<u8> {
    let [b'\\', b'u', b'0', b'0', high, low] = escape else {
        return None;
    };
    let high = char::from(*high).to_digit(16)?;
    let low = char::from(*low).to_digit(16)?;
    Some((high * 16 + low) as u8)
}
