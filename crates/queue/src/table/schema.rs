//! The columns that a table declares, whether its messages are bytes or rows, and which columns
//! make up a message of bytes.

use s3mq_rows::{ColumnMapping, Declared};

use super::unsupported::Unsupported;
use crate::data::columns::{
    ByteLayout, DATA, DEAD_LETTER, DIFF, DUE_US, KEY, Layout, PRODUCER, Physical, SEQ,
};
use crate::log::entry::{Metadata, Protocol};

/// The table property that says that the messages are rows, even if somebody adds a column `data`.
pub(crate) const HAS_ROWS: &str = "s3mq.rows";
/// The table property that names the column with the keys of its rows.
pub(crate) const KEY_COLUMN: &str = "s3mq.key";

/// Whether the messages of a table are its rows.
pub(crate) fn has_rows(metadata: &Metadata) -> bool {
    let property = metadata.configuration.get(HAS_ROWS);
    if property.is_some_and(|value| value == "true") {
        return true;
    }
    let Ok(schema) = declared(metadata) else {
        return false;
    };
    let data_type = schema.field(DATA).and_then(Declared::primitive);
    !matches!(data_type, Some("binary" | "string"))
}

/// Whether a table of bytes has columns of the user's beside `data`, which a reader of bytes would
/// leave out.
pub(super) fn has_other_columns(metadata: &Metadata) -> bool {
    declared(metadata).is_ok_and(|schema| !left_out_columns(&schema).is_empty())
}

/// The table's schema, as the JSON text in the log.
pub(super) fn schema_string(metadata: &Metadata) -> Result<&str, Unsupported> {
    match &metadata.schema_string {
        Some(schema) => Ok(schema),
        None => Err(Unsupported::new("it has no schema yet")),
    }
}

/// The columns that the table declares, including those of types that s3mq can't read.
pub(super) fn declared(metadata: &Metadata) -> Result<Declared, Unsupported> {
    Declared::parse(schema_string(metadata)?).map_err(Unsupported::from)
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

fn has_dead_letters(schema: &Declared) -> bool {
    DEAD_LETTER
        .iter()
        .all(|(name, data_type)| schema.type_of(name) == Some(data_type))
}

/// The columns that are neither part of a message of bytes, nor the bookkeeping of s3mq or Pathway.
fn left_out_columns(schema: &Declared) -> Vec<String> {
    let mut known = vec![DATA];
    if schema
        .field(KEY)
        .is_some_and(|field| field.type_name == "string")
    {
        known.push(KEY);
    }
    if schema.type_of(PRODUCER) == Some("integer") && schema.type_of(SEQ) == Some("long") {
        known.extend([PRODUCER, SEQ, DUE_US]);
    }
    if has_dead_letters(schema) {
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
    if mode == "none" || !protocol.supports_column_mapping() {
        return None;
    }
    Some(mode)
}

/// How the table's data files identify its columns.
pub(super) fn mapping(
    protocol: &Protocol,
    metadata: &Metadata,
) -> Result<ColumnMapping, Unsupported> {
    match mapping_mode(protocol, metadata).as_deref() {
        None => Ok(ColumnMapping::None),
        Some("name") => Ok(ColumnMapping::Name),
        Some("id") => Ok(ColumnMapping::Id),
        Some(mode) => Err(Unsupported::new(format!(
            "it has the unknown delta.columnMapping.mode={mode}"
        ))),
    }
}

/// Maps the columns that consumers of bytes read to their physical names in the data files.
pub(crate) fn layout(protocol: &Protocol, metadata: &Metadata) -> Result<Layout, Unsupported> {
    let schema = declared(metadata)?;
    let mapping = mapping(protocol, metadata)?;
    let physical = |field| physical_column(field, mapping);
    let column = |name| schema.field(name).map(physical).transpose();
    let diff = pathway_diff(&schema).map(physical).transpose()?;
    Ok(Layout::Bytes(ByteLayout {
        data: column(DATA)?.ok_or_else(|| Unsupported::new("it has no column `data`"))?,
        seq: column(SEQ)?,
        key: column(KEY)?,
        due_us: column(DUE_US)?,
        diff,
        has_dead_letters: has_dead_letters(&schema),
        left_out: left_out_columns(&schema),
    }))
}

/// The name and the id by which data files identify a column.
fn physical_column(field: &Declared, mapping: ColumnMapping) -> Result<Physical, Unsupported> {
    let Some((name, id)) = field.physical(mapping) else {
        return Err(Unsupported::new(format!(
            "its column `{}` has no mapping for delta.columnMapping.mode",
            field.name
        )));
    };
    Ok(Physical {
        name: name.to_owned().into(),
        id,
    })
}
