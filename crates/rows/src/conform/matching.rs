//! Matches the fields of a schema's struct with the columns of a frame or a data file.
//!
//! Both functions return an item for each field of the schema's struct. The item is the index of
//! the matching column, or `None` if there is no such column.

use std::collections::HashMap;

use arrow_schema::Fields;

use crate::column::{repeated_field, unknown_field};
use crate::error::RowError;
use crate::schema::{Field, NameIndex};

/// Matches by exact names. Fails if the frame has a column twice, or a column that the schema
/// lacks.
pub(super) fn in_frame(parent: &Field, columns: &Fields) -> Result<Vec<Option<usize>>, RowError> {
    let mut matches = vec![None; parent.children.len()];
    for (column_index, column) in columns.iter().enumerate() {
        let Some(field_index) = parent.child_index(column.name()) else {
            return Err(unknown_field().in_field(column.name()));
        };
        if matches[field_index].is_some() {
            return Err(repeated_field().in_field(column.name()));
        }
        matches[field_index] = Some(column_index);
    }
    Ok(matches)
}

/// Matches by Parquet's field ids if both the schema and the file have them, and otherwise by
/// physical names in any letter case.
pub(super) fn in_file(parent: &Field, columns: &Fields) -> Vec<Option<usize>> {
    let by_name = NameIndex::new(columns.iter().map(|column| column.name().as_str()));
    let mut by_id = HashMap::new();
    for (index, column) in columns.iter().enumerate() {
        if let Some(id) = parquet_id(column) {
            by_id.entry(id).or_insert(index);
        }
    }

    let mut matches = Vec::with_capacity(parent.children.len());
    for field in &parent.children {
        let index = match field.id {
            Some(id) if !by_id.is_empty() => by_id.get(&id).copied(),
            _ => by_name.position(&field.physical_name),
        };
        matches.push(index);
    }
    matches
}

fn parquet_id(field: &arrow_schema::Field) -> Option<i64> {
    field.metadata().get("PARQUET:field_id")?.parse().ok()
}
