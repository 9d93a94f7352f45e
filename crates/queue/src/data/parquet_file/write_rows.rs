//! Encodes rows, for a producer and for a compaction.

use arrow_array::RecordBatch;
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use parquet::arrow::{ArrowSchemaConverter, ArrowWriter};
use parquet::basic::{Encoding, Type};
use parquet::errors::{ParquetError, Result};
use parquet::file::properties::{EnabledStatistics, WriterPropertiesBuilder};
use s3mq_rows::{Schema, Stats};

use super::{CREATED_BY, Encoded, checksum, statistics};
use crate::data::stats_columns::StatsColumns;

/// The dictionary size at which a column stops using dictionary encoding. A larger dictionary is
/// slow, and saves little in a small file.
const DICTIONARY_BYTES: usize = 128 << 10;

/// The limits on the number of columns with delta encoding, and with a dictionary. The Parquet
/// crate reserves 1 MiB for each delta column and 72 KiB for each dictionary, however few values
/// there are. That would be gigabytes for a table of thousands of columns.
const DELTA_COLUMNS: usize = 32;
const DICTIONARY_COLUMNS: usize = 512;

/// Writes one data file.
pub(super) struct RowWriter {
    writer: ArrowWriter<Vec<u8>>,
    stats: Stats,
    /// The file's schema, if it differs from that of the rows because void fields aren't stored.
    stored: Option<Schema>,
}

impl RowWriter {
    pub(super) fn new(
        schema: &Schema,
        stats_columns: &StatsColumns,
        properties: WriterPropertiesBuilder,
    ) -> Result<Self> {
        let stored = schema.without_void();
        let schema = stored.as_ref().unwrap_or(schema);
        // Enable statistics, since the footer has the decoded size of strings only then.
        let mut properties = properties
            .set_created_by(CREATED_BY.to_owned())
            .set_statistics_enabled(EnabledStatistics::Chunk)
            .set_dictionary_page_size_limit(DICTIONARY_BYTES)
            .set_offset_index_disabled(true);

        let mut delta_columns = 0;
        let leaves = ArrowSchemaConverter::new().convert(schema.arrow())?;
        for (index, leaf) in leaves.columns().iter().enumerate() {
            let path = leaf.path().clone();
            // Strings are exempt from the limit, since their dictionaries reserve no memory.
            if index >= DICTIONARY_COLUMNS && leaf.physical_type() != Type::BYTE_ARRAY {
                properties = properties.set_column_dictionary_enabled(path.clone(), false);
            }
            properties = match leaf.physical_type() {
                // Write no statistics for floats. Parquet's min and max ignore NaN, which DuckDB
                // and Spark sort above all numbers, so those readers would wrongly skip rows with
                // NaN.
                Type::FLOAT | Type::DOUBLE => {
                    properties.set_column_statistics_enabled(path, EnabledStatistics::None)
                }
                // Delta encoding suits ids and times, which rise and seldom repeat. It also needs
                // few bits for a small range of values.
                Type::INT32 | Type::INT64 if delta_columns < DELTA_COLUMNS => {
                    delta_columns += 1;
                    properties
                        .set_column_dictionary_enabled(path.clone(), false)
                        .set_column_encoding(path, Encoding::DELTA_BINARY_PACKED)
                }
                _ => properties,
            };
        }

        let options = ArrowWriterOptions::new()
            .with_properties(properties.build())
            .with_skip_arrow_metadata(true);
        let writer =
            ArrowWriter::try_new_with_options(Vec::new(), schema.arrow().clone(), options)?;
        Ok(Self {
            writer,
            stats: Stats::for_columns(schema, |path| stats_columns.contains(path)),
            stored,
        })
    }

    pub(super) fn write(&mut self, rows: &RecordBatch) -> Result<()> {
        let rows = match &self.stored {
            Some(schema) => &schema
                .conform_file(rows, &[])
                .map_err(|error| ParquetError::General(error.to_string()))?,
            None => rows,
        };
        self.stats.add(rows);
        self.writer.write(rows)
    }

    pub(super) fn finish(mut self) -> Result<Encoded> {
        let stats = self.stats.to_json();
        self.writer
            .append_key_value_metadata(statistics::entry(&stats));
        Ok(Encoded {
            body: checksum::finish(self.writer)?.into(),
            stats: Some(stats),
        })
    }
}
