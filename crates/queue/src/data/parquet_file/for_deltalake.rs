//! The input of the deltalake library's writer: a batch as Arrow arrays, and the settings of its
//! files.

use std::collections::HashMap;
use std::sync::Arc;

use arrow_array::builder::BinaryBuilder;
use arrow_array::{ArrayRef, Int64Array, RecordBatch, new_null_array};
use arrow_schema::{ArrowError, SchemaRef};
use bytes::Bytes;
use parquet::basic::Encoding;
use parquet::file::metadata::ParquetMetaDataReader;
use parquet::file::properties::WriterProperties;
use parquet::schema::types::ColumnPath;

use super::DataFormat;
use super::encode::{byte_properties, key_column, number_columns};
use crate::data::batch::{Batch, Content};
use crate::data::columns::{DATA, DUE_US, KEY};

/// What our files have after the library's name in their footer's `created_by`. A program that
/// rewrites a file may copy its other metadata, but never that field.
const FOR_S3MQ: &str = " (for s3mq)";

/// The footer of each of our files is shorter than this.
pub(crate) const MAX_FOOTER_BYTES: u64 = 64 << 10;

/// Converts a batch of bytes to the `schema` of its table. An optional column that the batch
/// doesn't have is null.
pub(crate) fn record_batch(
    batch: Batch,
    producer: i32,
    first_seq: u64,
    schema: SchemaRef,
) -> Result<RecordBatch, ArrowError> {
    let Content::Bytes(page) = batch.content else {
        let problem = "it has typed rows, and not bytes";
        return Err(ArrowError::InvalidArgumentError(problem.to_owned()));
    };
    let rows = page.len();
    let mut data = BinaryBuilder::with_capacity(rows, page.message_bytes());
    for index in 0..rows {
        data.append_value(page.message(index));
    }

    let mut by_name: HashMap<&str, ArrayRef> = number_columns(rows, producer, first_seq).into();
    by_name.insert(DATA, Arc::new(data.finish()));
    if let Some(keys) = batch.keys {
        by_name.insert(KEY, key_column(keys, rows));
    }
    if !batch.due_us.is_empty() {
        by_name.insert(DUE_US, Arc::new(Int64Array::from(batch.due_us)));
    }

    let mut columns = Vec::new();
    for field in schema.fields() {
        match by_name.remove(field.name().as_str()) {
            Some(column) => columns.push(column),
            None => columns.push(new_null_array(field.data_type(), rows)),
        }
    }
    RecordBatch::try_new(schema, columns)
}

/// The encodings and the compression of our own files, so that both clients upload the same bytes.
pub(crate) fn writer_properties(format: DataFormat) -> WriterProperties {
    // The settings are for all batches, so they are made for no particular size.
    let rows = 0;
    let payload_bytes = 0;
    let version = deltalake_core::crate_version();
    byte_properties(format, rows, payload_bytes)
        .set_created_by(format!("delta-rs version {version}{FOR_S3MQ}"))
        .set_column_dictionary_enabled(ColumnPath::from(KEY), true)
        .set_column_encoding(ColumnPath::from(DUE_US), Encoding::DELTA_BINARY_PACKED)
        .build()
}

/// Whether a file of `size` bytes was written with [`writer_properties`], judging by its `end`.
pub(crate) fn has_our_footer(end: &Bytes, size: u64) -> bool {
    let mut reader = ParquetMetaDataReader::new();
    if reader.try_parse_sized(end, size).is_err() {
        return false;
    }
    let Ok(metadata) = reader.finish() else {
        return false;
    };
    let creator = metadata.file_metadata().created_by();
    creator.is_some_and(|creator| creator.ends_with(FOR_S3MQ))
}
