//! The columns that a table declares, and which of them make up a message of bytes.

use s3mq_rows::{ColumnMapping, Declared};

use crate::data::columns::{
    ByteLayout, DATA, DEAD_LETTER, DIFF, DUE_US, KEY, Layout, PRODUCER, Physical, SEQ,
};
use crate::log::entry::{Metadata, Protocol};

pub(super) fn schema_string(metadata: &Metadata) -> Result<&str, &'static str> {
    metadata
        .schema_string
        .as_deref()
        .ok_or("it has no schema yet")
}

pub(super) fn declared(metadata: &Metadata) -> Result<Declared, String> {
    Declared::parse(schema_string(metadata)?).map_err(|error| error.to_string())
}

/// The column that marks retractions. Pathway puts the integers `time` and `diff` after the user's
/// columns.
pub(super) fn pathway_diff(schema: &Declared) -> Option<&Declared> {
    for [time, diff] in schema.fields.array_windows().skip(1) {
        if is_integer_named(time, "time") && is_integer_named(diff, DIFF) {
            return Some(diff);
        }
    }
    None
}

fn is_integer_named(field: &Declared, name: &str) -> bool {
    field.name == name
        && matches!(
            field.primitive(),
            Some("long" | "integer" | "short" | "byte")
        )
}

/// The columns that are neither part of a message of bytes, nor the bookkeeping of s3mq or Pathway.
fn beside_messages(schema: &Declared, has_dead_letters: bool) -> Vec<String> {
    let mut known = vec![DATA];
    if schema
        .field(KEY)
        .is_some_and(|field| field.type_name == "string")
    {
        known.push(KEY);
    }
    if (schema.type_of(PRODUCER), schema.type_of(SEQ)) == (Some("integer"), Some("long")) {
        known.extend([PRODUCER, SEQ, DUE_US]);
    }
    if has_dead_letters {
        known.extend(DEAD_LETTER.map(|(name, _)| name));
    }
    if pathway_diff(schema).is_some() {
        known.extend(["time", DIFF]);
    }
    let names = schema.fields.iter().map(|field| &field.name);
    names
        .filter(|name| !known.iter().any(|known| known.eq_ignore_ascii_case(name)))
        .cloned()
        .collect()
}

/// The table's mode of column mapping in lower case, unless it is `none` or the protocol lacks the
/// feature.
pub(super) fn mapping_mode(protocol: &Protocol, metadata: &Metadata) -> Option<String> {
    let mode = metadata
        .configuration
        .get("delta.columnMapping.mode")?
        .to_ascii_lowercase();
    (mode != "none" && protocol.supports_column_mapping()).then_some(mode)
}

/// How the table's data files identify its columns.
pub(super) fn mapping(protocol: &Protocol, metadata: &Metadata) -> Result<ColumnMapping, String> {
    match mapping_mode(protocol, metadata).as_deref() {
        None => Ok(ColumnMapping::None),
        Some("name") => Ok(ColumnMapping::Name),
        Some("id") => Ok(ColumnMapping::Id),
        Some(mode) => Err(format!(
            "it has the unknown delta.columnMapping.mode={mode}"
        )),
    }
}

/// Where the data files of a table of bytes have the columns that consumers read.
pub(crate) fn layout(protocol: &Protocol, metadata: &Metadata) -> Result<Layout, String> {
    let schema = declared(metadata)?;
    let mapping = mapping(protocol, metadata)?;
    let physical = |field: &Declared| match field.physical(mapping) {
        Some((name, id)) => Ok(Physical {
            name: name.to_owned().into(),
            id,
        }),
        None => Err(format!(
            "its column `{}` has no mapping for delta.columnMapping.mode",
            field.name
        )),
    };
    let column = |name| schema.field(name).map(physical).transpose();
    let diff = pathway_diff(&schema).map(physical).transpose()?;
    let has_dead_letters = DEAD_LETTER
        .iter()
        .all(|(name, data_type)| schema.type_of(name) == Some(data_type));
    Ok(Layout::Bytes(ByteLayout {
        data: column(DATA)?.ok_or("it has no column `data`")?,
        seq: column(SEQ)?,
        key: column(KEY)?,
        due_us: column(DUE_US)?,
        diff,
        has_dead_letters,
        left_out: beside_messages(&schema, has_dead_letters),
    }))
}
