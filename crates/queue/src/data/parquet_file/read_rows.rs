//! Converts the columns of a data file of rows to the table's schema.

use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_array::cast::AsArray;
use arrow_schema::{DataType, FieldRef, Schema, TimeUnit};
use arrow_select::concat::concat_batches;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::basic::Type;

use super::{Chunk, Data, LegacyCalendar, SchemaMismatch};
use crate::data::columns::{DUE_US, PartitionValues, RowLayout};
use crate::data::rows::{Rows, leaves};

/// An upper bound for the bytes that a null occupies in an Arrow array.
const BYTES_PER_NULL: u64 = 16;

/// Converts the rows of one data file to the table's schema.
pub(super) struct RowReader {
    pub layout: RowLayout,
    pub partition_values: PartitionValues,
    pub calendar: Option<LegacyCalendar>,
}

impl RowReader {
    /// How many bytes are added to each row of the file: its partition values, and a null for each
    /// of the table's leaf columns beyond the `leaves_read` that come from the file.
    pub(super) fn filled_bytes(&self, leaves_read: usize) -> u64 {
        let fields = self.layout.schema.arrow().fields();
        let table_leaves: usize = fields.iter().map(|field| leaves(field.data_type())).sum();
        let null_bytes = table_leaves.saturating_sub(leaves_read) as u64 * BYTES_PER_NULL;

        let values = self.partition_values.iter().flat_map(|(_, value)| value);
        let partition_bytes: usize = values.map(String::len).sum();
        null_bytes + partition_bytes as u64
    }

    /// Converts rows to the table's schema. Fails if their values aren't of the table's types.
    pub(super) fn conform(&self, rows: &RecordBatch) -> Result<RecordBatch, SchemaMismatch> {
        let rows = match &self.calendar {
            Some(calendar) => &calendar.convert(rows)?,
            None => rows,
        };
        self.layout
            .schema
            .conform_file(rows, &self.partition_values)
            .map_err(|error| SchemaMismatch(error.to_string()))
    }

    /// Concatenates the results of `conform` into one chunk, so that any range of its rows can be
    /// delivered zero-copy.
    pub(super) fn join(&self, mut pieces: Vec<RecordBatch>) -> Result<Chunk, SchemaMismatch> {
        let rows = match pieces.len() {
            1 => pieces.remove(0),
            _ => concat_batches(self.layout.schema.arrow(), &pieces)?,
        };
        let key = self
            .layout
            .key
            .map(|column| s3mq_rows::keys(rows.column(column)));
        let due_us = rows
            .column_by_name(DUE_US)
            .and_then(|column| column.as_primitive_opt().cloned());
        Ok(Chunk {
            due_us,
            ..Chunk::new(Data::Rows(Rows(rows)), key)
        })
    }
}

/// Makes the reader decode INT96, Spark's form of a timestamp, to microseconds. Nanoseconds wrap
/// around outside the years 1677 to 2262.
pub(super) fn with_int96_in_microseconds(
    footer: ArrowReaderMetadata,
) -> parquet::errors::Result<ArrowReaderMetadata> {
    let columns = footer.parquet_schema().columns();
    let mut are_int96 = columns
        .iter()
        .map(|leaf| leaf.physical_type() == Type::INT96);
    if !are_int96.clone().any(|is_int96| is_int96) {
        return Ok(footer);
    }

    let fields: Vec<_> = footer
        .schema()
        .fields()
        .iter()
        .map(|field| retyped(field, &mut are_int96))
        .collect();
    let options = ArrowReaderOptions::new().with_schema(Arc::new(Schema::new(fields)));
    ArrowReaderMetadata::try_new(footer.metadata().clone(), options)
}

/// The field with its INT96 leaves as timestamps in microseconds.
///
/// Consumes one item of `are_int96` for each leaf column of this field.
fn retyped(field: &FieldRef, are_int96: &mut impl Iterator<Item = bool>) -> FieldRef {
    let data_type = match field.data_type() {
        DataType::Struct(fields) => DataType::Struct(
            fields
                .iter()
                .map(|field| retyped(field, are_int96))
                .collect(),
        ),
        DataType::List(element) => DataType::List(retyped(element, are_int96)),
        DataType::Map(entry, is_sorted) => DataType::Map(retyped(entry, are_int96), *is_sorted),
        _ if are_int96.next() == Some(true) => DataType::Timestamp(TimeUnit::Microsecond, None),
        other => other.clone(),
    };
    Arc::new(field.as_ref().clone().with_data_type(data_type))
}
