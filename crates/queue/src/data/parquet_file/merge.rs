//! Merges data files for a compaction.

use arrow_array::{RecordBatch, new_null_array};
use arrow_schema::{Schema, SchemaRef};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use parquet::basic::{Compression, Encoding, ZstdLevel};
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::properties::WriterProperties;
use parquet::schema::types::ColumnPath;

use super::write_rows::RowWriter;
use super::{CREATED_BY, Data, Encoded, FileError, Opened, catch_panic, checksum, expect_rows};
use crate::data::columns::{PRODUCER, SEQ};
use crate::data::stats_columns::StatsColumns;

/// How much of a file of rows is decoded at a time.
const PART_BYTES: usize = 8 << 20;

/// Concatenates the rows of `files` into one file, which has the union of their columns. The file
/// is compressed and has statistics, since it serves queries on the table. Consumers read the
/// original files.
pub(crate) fn merge(
    files: Vec<Opened>,
    stats_columns: &StatsColumns,
) -> Result<Encoded, FileError> {
    let expected = files.iter().map(|file| file.rows).sum();
    let schema = files
        .first()
        .and_then(|file| Some(file.row_reader.as_ref()?.layout.schema.clone()));
    let merged = catch_panic(|| match schema {
        Some(schema) => Ok(write_rows(files, &schema, stats_columns)?),
        None => Ok(write_bytes(files)?),
    })?;
    expect_rows(merged.rows, expected)?;
    Ok(merged.file)
}

/// A merged file, and the number of rows that were written to it.
struct Merged {
    file: Encoded,
    rows: u64,
}

impl Opened {
    /// Validates the file by decoding all of it. If a file has no checksum, that is the only way to
    /// find a corrupt page.
    pub(crate) fn with_readable_pages(self) -> Result<Self, FileError> {
        let reader = ParquetRecordBatchReaderBuilder::new_with_metadata(
            self.file.clone(),
            self.footer.clone(),
        );
        catch_panic(|| {
            for batch in reader.build()? {
                batch.map_err(ParquetError::from)?;
            }
            Ok(())
        })?;
        Ok(self)
    }
}

/// Merges files of rows. The rows are converted to `schema`, the table's present schema.
fn write_rows(
    files: Vec<Opened>,
    schema: &s3mq_rows::Schema,
    stats_columns: &StatsColumns,
) -> ParquetResult<Merged> {
    let properties =
        WriterProperties::builder().set_compression(Compression::ZSTD(ZstdLevel::default()));
    let mut writer = RowWriter::new(schema, stats_columns, properties)?;
    let mut count = 0;
    for file in files {
        let mut decoder = file.decoder(0, PART_BYTES);
        let mut is_last = false;
        while !is_last {
            let part = decoder
                .next_part()
                .map_err(|error| ParquetError::General(error.to_string()))?;
            if let Some(mismatch) = part.mismatch {
                return Err(ParquetError::General(mismatch.to_string()));
            }
            for chunk in &part.chunks {
                if let Data::Rows(rows) = &chunk.data {
                    writer.write(&rows.0)?;
                    count += chunk.len() as u64;
                }
            }
            is_last = part.is_last;
        }
    }
    Ok(Merged {
        file: writer.finish()?,
        rows: count,
    })
}

/// Merges files of bytes.
fn write_bytes(files: Vec<Opened>) -> ParquetResult<Merged> {
    let schema = SchemaRef::new(Schema::try_merge(files.iter().map(nullable_schema))?);
    let properties = WriterProperties::builder()
        .set_created_by(CREATED_BY.to_owned())
        .set_compression(Compression::ZSTD(ZstdLevel::default()))
        .set_dictionary_enabled(false)
        .set_column_encoding(ColumnPath::from(PRODUCER), Encoding::DELTA_BINARY_PACKED)
        .set_column_encoding(ColumnPath::from(SEQ), Encoding::DELTA_BINARY_PACKED);
    let mut writer = ArrowWriter::try_new(Vec::new(), schema.clone(), Some(properties.build()))?;

    let mut rows = 0;
    for Opened { file, footer, .. } in files {
        for batch in ParquetRecordBatchReaderBuilder::new_with_metadata(file, footer).build()? {
            let batch = batch?;
            writer.write(&with_all_columns(&batch, &schema)?)?;
            rows += batch.num_rows() as u64;
        }
    }
    Ok(Merged {
        file: checksum::finish(writer)?.into(),
        rows,
    })
}

/// A file's schema with every column nullable, since another file may lack the column.
fn nullable_schema(file: &Opened) -> Schema {
    let mut fields = Vec::new();
    for field in file.footer.schema().fields() {
        fields.push(field.as_ref().clone().with_nullable(true));
    }
    Schema::new(fields)
}

/// The rows of `batch` in `schema`, with nulls in the columns that the batch lacks.
fn with_all_columns(batch: &RecordBatch, schema: &SchemaRef) -> ParquetResult<RecordBatch> {
    let mut columns = Vec::new();
    for field in schema.fields() {
        let column = match batch.column_by_name(field.name()) {
            Some(column) => column.clone(),
            None => new_null_array(field.data_type(), batch.num_rows()),
        };
        columns.push(column);
    }
    Ok(RecordBatch::try_new(schema.clone(), columns)?)
}
