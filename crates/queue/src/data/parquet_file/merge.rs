//! Merges data files for a compaction.

use arrow_array::{RecordBatch, new_null_array};
use arrow_schema::{FieldRef, Schema, SchemaRef};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use parquet::basic::{Compression, Encoding, ZstdLevel};
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::properties::WriterProperties;
use parquet::schema::types::ColumnPath;

use super::write_rows::RowWriter;
use super::{CREATED_BY, Data, Encoded, Opened, catch_panic, checksum, expect_rows};
use crate::data::columns::{PRODUCER, SEQ};
use crate::data::stats_columns::StatsColumns;

/// How much of a file of rows is decoded at a time.
const PART_BYTES: usize = 8 << 20;

/// Makes one file with the rows of `files` in the same order, and with every column that any of
/// them has. It is compressed and has statistics, since it is for readers of the table: consumers
/// get the original files.
pub(crate) fn merge(files: Vec<Opened>, stats_columns: &StatsColumns) -> Result<Encoded, String> {
    let expected = files.iter().map(|file| file.rows).sum();
    let schema = files
        .first()
        .and_then(|file| Some(file.row_reader.as_ref()?.layout.schema.clone()));
    let write = || match schema {
        Some(schema) => write_rows(files, &schema, stats_columns),
        None => write_bytes(files),
    };
    let (merged, rows) = catch_panic(|| write().map_err(|error| error.to_string()))?;
    expect_rows(rows, expected)?;
    Ok(merged)
}

impl Opened {
    /// Reads the whole file. Without a checksum, nothing else shows that a page is broken.
    pub(crate) fn with_readable_pages(self) -> Result<Self, String> {
        let reader = ParquetRecordBatchReaderBuilder::new_with_metadata(
            self.file.clone(),
            self.footer.clone(),
        );
        let read =
            || -> ParquetResult<()> { reader.build()?.try_for_each(|batch| Ok(batch.map(drop)?)) };
        catch_panic(|| read().map_err(|error| error.to_string())).map(|()| self)
    }
}

/// Like [`write_bytes`] for the files of a table of rows, which get its present schema.
fn write_rows(
    files: Vec<Opened>,
    schema: &s3mq_rows::Schema,
    stats_columns: &StatsColumns,
) -> ParquetResult<(Encoded, u64)> {
    let properties =
        WriterProperties::builder().set_compression(Compression::ZSTD(ZstdLevel::default()));
    let mut writer = RowWriter::new(schema, stats_columns, properties)?;
    let mut count = 0;
    for file in files {
        let mut decoder = file.decoder(0, PART_BYTES);
        let mut is_last = false;
        while !is_last {
            let part = decoder.next_part().map_err(ParquetError::General)?;
            if let Some(mismatch) = part.mismatch {
                return Err(ParquetError::General(mismatch));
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
    Ok((writer.finish()?, count))
}

/// Returns the merged file and its number of rows.
fn write_bytes(files: Vec<Opened>) -> ParquetResult<(Encoded, u64)> {
    let nullable = |file: &Opened| {
        let fields = file.footer.schema().fields().iter();
        Schema::new(
            fields
                .map(|field| field.as_ref().clone().with_nullable(true))
                .collect::<Vec<_>>(),
        )
    };
    let schema = SchemaRef::new(Schema::try_merge(files.iter().map(nullable))?);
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
            let column = |field: &FieldRef| {
                let column = batch.column_by_name(field.name()).cloned();
                column.unwrap_or_else(|| new_null_array(field.data_type(), batch.num_rows()))
            };
            writer.write(&RecordBatch::try_new(
                schema.clone(),
                schema.fields().iter().map(column).collect(),
            )?)?;
            rows += batch.num_rows() as u64;
        }
    }
    Ok((checksum::finish(writer)?.into(), rows))
}
