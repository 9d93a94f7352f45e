//! Writes values as JSON. Writing to a `Vec` can't fail, so the results of writes are ignored.

use arrow_array::builder::StringBuilder;
use arrow_array::cast::AsArray;
use arrow_array::{Array, RecordBatch, StringArray};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::error::RowError;
use crate::time;
use crate::value::{Value, uuid_text};

/// Appends a row of a built or conformed batch as one line of JSON, without a newline. Panics
/// unless the batch has that row.
///
/// | type | spelling |
/// |---|---|
/// | integers, `decimal` | a number with all its digits: `12.50` |
/// | `float`, `double` | the shortest number that reads back the same, or `"NaN"`, `"Infinity"`, `"-Infinity"` |
/// | `binary` | base64 |
/// | `string` with `s3mq.json` | the JSON itself; a string if the text is invalid |
/// | `date` | `"2026-01-31"`; years outside 0 to 9999 have a sign |
/// | `timestamp`, `timestamp_ntz` | `"2026-01-31T12:00:00.250Z"`; the same without `Z` |
/// | `map` | an object, with the keys in quotes; `[[key, value], ...]` if the keys are structs, lists or maps |
pub fn write_json(batch: &RecordBatch, row: usize, out: &mut Vec<u8>) {
    Value::from_row(batch, row).write_json(out);
}

/// Converts the values of a key column to text. Strings stay unchanged, and other values become
/// their JSON without quotes.
// The stored positions of subscriptions depend on the hash of a key's text, so this format must
// never change.
pub fn keys(column: &dyn Array) -> StringArray {
    if let Some(strings) = column.as_string_opt() {
        return strings.clone();
    }
    let mut keys = StringBuilder::with_capacity(column.len(), 0);
    let mut json = Vec::new();
    for index in 0..column.len() {
        match Value::from_array(column, index) {
            Value::Null => keys.append_null(),
            key => keys.append_value(key.as_key(&mut json)),
        }
    }
    keys.finish()
}

/// The key that a line of JSON has in its `field`, spelled as by [`keys`]; `None` if that field is
/// null or missing.
///
/// # Errors
/// When the line is no JSON object, or the field holds an object or an array.
pub fn key_in_json(line: &[u8], field: &str) -> Result<Option<String>, RowError> {
    let Value::Struct(fields) = super::read_untyped(line, 1)? else {
        return Ok(None);
    };
    match fields.iter().find(|(name, _)| name == field) {
        None | Some((_, Value::Null)) => Ok(None),
        Some((_, Value::List(_))) => {
            Err(RowError::new("an object or an array can't be a key").in_field(field))
        }
        Some((_, value)) => Ok(Some(value.as_key(&mut Vec::new()).to_owned())),
    }
}

impl Value<'_> {
    /// Appends the value as JSON, spelled as by [`write_json`].
    pub fn write_json(&self, out: &mut Vec<u8>) {
        match self {
            Self::Null => out.extend(b"null"),
            Self::Boolean(boolean) => drop(serde_json::to_writer(out, boolean)),
            Self::Integer(integer) => drop(serde_json::to_writer(out, integer)),
            Self::Float(float) if float.is_finite() => drop(serde_json::to_writer(out, float)),
            Self::Float(float) => Self::Double((*float).into()).write_json(out),
            Self::Double(double) if double.is_finite() => drop(serde_json::to_writer(out, double)),
            Self::Double(double) if double.is_nan() => write_string("NaN", out),
            Self::Double(double) if *double > 0.0 => write_string("Infinity", out),
            Self::Double(_) => write_string("-Infinity", out),
            Self::Number(number) => out.extend(number.as_bytes()),
            Self::Text(text) | Self::Unsupported(text) => write_string(text, out),
            Self::Json(text) => write_on_one_line(text, out),
            Self::Bytes(bytes) => quoted(out, |out| out.extend(STANDARD.encode(bytes).as_bytes())),
            Self::Uuid(uuid) => write_string(&uuid_text(*uuid), out),
            Self::Date { days } => quoted(out, |out| time::write_date((*days).into(), out)),
            Self::TimestampNtz { nanos } => quoted(out, |out| time::write_time(*nanos, out)),
            Self::Timestamp { nanos } => quoted(out, |out| {
                time::write_time(*nanos, out);
                out.push(b'Z');
            }),
            Self::List(items) => joined(b"[]", items, out, Self::write_json),
            Self::Struct(fields) => joined(b"{}", fields, out, |(name, value), out| {
                member(name, value, out)
            }),
            Self::Map(entries) if entries.iter().any(|(key, _)| key.is_nested()) => {
                joined(b"[]", entries, out, |(key, value), out| {
                    joined(b"[]", [key, value], out, Self::write_json)
                });
            }
            Self::Map(entries) => {
                let mut json = Vec::new();
                joined(b"{}", entries, out, |(key, value), out| {
                    member(key.as_key(&mut json), value, out)
                });
            }
        }
    }

    /// The value as a key: a string as it is, anything else as its JSON without quotes. The JSON is
    /// written into the buffer `json`.
    fn as_key<'k>(&'k self, json: &'k mut Vec<u8>) -> &'k str {
        if let Self::Text(text) = self {
            return text;
        }
        json.clear();
        self.write_json(json);
        str::from_utf8(json).unwrap_or_default().trim_matches('"')
    }
}

fn write_string(text: &str, out: &mut Vec<u8>) {
    let _ = serde_json::to_writer(out, text);
}

/// Writes valid JSON, in which a line break can only be white space.
fn write_on_one_line(json: &str, out: &mut Vec<u8>) {
    for line in json.split(['\n', '\r']) {
        out.extend(line.as_bytes());
    }
}

fn quoted(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    out.push(b'"');
    write(out);
    out.push(b'"');
}

fn member(name: &str, value: &Value<'_>, out: &mut Vec<u8>) {
    write_string(name, out);
    out.push(b':');
    value.write_json(out);
}

/// Writes the items between a pair of brackets, separated by commas.
fn joined<T>(
    brackets: &[u8; 2],
    items: impl IntoIterator<Item = T>,
    out: &mut Vec<u8>,
    mut write: impl FnMut(T, &mut Vec<u8>),
) {
    out.push(brackets[0]);
    for (index, item) in items.into_iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write(item, out);
    }
    out.push(brackets[1]);
}
