//! Encodes a batch of messages as Parquet. By default the file is cheap to write and uncompressed,
//! since a benchmark should measure the store and not how well timestamps compress.

use std::sync::Arc;

use arrow_array::builder::BinaryViewBuilder;
use arrow_array::{ArrayRef, Int32Array, Int64Array, RecordBatch, StringArray};
use arrow_buffer::{Buffer, OffsetBuffer, ScalarBuffer};
use arrow_schema::{ArrowError, DataType, Field, Schema};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use parquet::basic::{Compression, Encoding, ZstdLevel};
use parquet::errors::ParquetError;
use parquet::file::metadata::KeyValue;
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterPropertiesBuilder};
use parquet::schema::types::ColumnPath;
use serde::{Deserialize, Serialize};

use super::write_rows::RowWriter;
use super::{CREATED_BY, DATA_BYTES, Encoded, HANDED_OVER, checksum, one_page};
use crate::data::batch::{Batch, Content, Keys};
use crate::data::columns::{DATA, DUE_US, KEY, PRODUCER, SEQ};
use crate::data::plain_page::{LENGTH_BYTES, PlainPage};
use crate::data::stamps::write_runs;
use crate::data::stats_columns::StatsColumns;

/// How the column `data` is encoded.
///
/// ```no_run
/// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
/// use s3mq_queue::DataEncoding;
///
/// let producer = queue.producer().encoding(DataEncoding::Prefix).open().await?;
/// # Ok(()) }
/// ```
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema,
)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
#[serde(rename_all = "snake_case")]
#[schemars(description = "How the column `data` is encoded.")]
pub enum DataEncoding {
    /// Store each message in full
    #[default]
    Plain,
    /// Omit the prefix that a message shares with the previous message (DELTA_BYTE_ARRAY)
    Prefix,
}

/// How data files are compressed.
///
/// ```no_run
/// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
/// use s3mq_queue::DataCompression;
///
/// let producer = queue.producer().compression(DataCompression::Zstd).open().await?;
/// # Ok(()) }
/// ```
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema,
)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
#[serde(rename_all = "snake_case")]
#[schemars(description = "How data files are compressed.")]
pub enum DataCompression {
    /// No compression
    #[default]
    None,
    /// Fast compression (LZ4_RAW)
    Lz4,
    /// Stronger compression (Zstandard, level 1)
    Zstd,
}

impl DataCompression {
    fn codec(self) -> Compression {
        match self {
            Self::None => Compression::UNCOMPRESSED,
            Self::Lz4 => Compression::LZ4_RAW,
            Self::Zstd => Compression::ZSTD(ZstdLevel::default()),
        }
    }
}

/// How data files are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DataFormat {
    /// Encoding of the column `data`.
    pub encoding: DataEncoding,
    /// Compression of all columns.
    pub compression: DataCompression,
}

impl From<DataEncoding> for DataFormat {
    fn from(encoding: DataEncoding) -> Self {
        Self {
            encoding,
            ..Self::default()
        }
    }
}

/// The Parquet crate's default limit for the size of a page, in bytes.
const PAGE_BYTES: usize = 1 << 20;
/// The most bytes that are written as one page, since other readers hold a whole page in memory.
const MAX_ONE_PAGE_BYTES: usize = 16 << 20;
/// The fewest rows that the Parquet writer encodes between two checks of the page size. This is the
/// Parquet crate's default. So with large messages, a page can exceed [`PAGE_BYTES`].
const MIN_WRITE_ROWS: usize = 1024;

impl Batch {
    /// Whether the data file is made of this batch's own buffer, and not of a copy.
    pub(crate) fn is_uploaded_in_place(&self, format: DataFormat) -> bool {
        let Content::Bytes(page) = &self.content else {
            return false;
        };
        // No writer can split a message between pages.
        let is_one_page = page.len() == 1 || (1..=MAX_ONE_PAGE_BYTES).contains(&page.values.len());
        format == DataFormat::default() && is_one_page
    }

    /// The size of the data file for these messages, in bytes.
    ///
    /// # Errors
    /// Fails if the messages can't be encoded. The text says why.
    pub fn file_bytes(self, format: DataFormat) -> Result<u64, String> {
        let schema = self
            .schema()
            .map(|schema| schema.to_json())
            .unwrap_or_default();
        let stats_columns = StatsColumns::new(&schema, &Default::default());
        match encode(self, 0, 0, format, &stats_columns) {
            Ok(file) => Ok(file.body.content_length() as u64),
            Err(error) => Err(error.to_string()),
        }
    }
}

/// Encodes a batch. Fails if only some of its messages have a key or a due time. Any other error is
/// a bug of ours or of the Parquet crate.
pub(crate) fn encode(
    batch: Batch,
    producer: i32,
    first_seq: u64,
    format: DataFormat,
    stats_columns: &StatsColumns,
) -> Result<Encoded, ParquetError> {
    let mut metadata = Vec::new();
    if let Some(sealed_us) = batch.sealed_us
        && !batch.handed_over.is_empty()
    {
        let mut runs = String::new();
        write_runs(&batch.handed_over, sealed_us, &mut runs);
        metadata.push(KeyValue::new(HANDED_OVER.to_owned(), runs));
    }
    let is_in_place = batch.is_uploaded_in_place(format);
    let payload_bytes = batch.bytes();
    let page = match batch.content {
        Content::Bytes(page) => page,
        Content::Rows { mut rows, .. } => {
            let properties = WriterProperties::builder()
                .set_key_value_metadata(Some(metadata))
                .set_compression(format.compression.codec());
            let mut writer = RowWriter::new(rows.schema(), stats_columns, properties)?;
            writer.write(&rows.finish())?;
            return writer.finish();
        }
    };

    let rows = page.len();
    let key_bytes = batch.keys.as_ref().map_or(0, |keys| keys.text.len());
    let columns = number_columns(rows, producer, first_seq);
    let keys = batch.keys.map(|keys| (KEY, key_column(keys, rows)));
    let due_us = if batch.due_us.is_empty() {
        None
    } else {
        let column: ArrayRef = Arc::new(Int64Array::from(batch.due_us));
        Some((DUE_US, column))
    };

    if format.encoding == DataEncoding::Prefix {
        metadata.push(KeyValue::new(
            DATA_BYTES.to_owned(),
            payload_bytes.to_string(),
        ));
    }
    let mut properties = byte_properties(format, rows, payload_bytes);
    if !metadata.is_empty() {
        properties = properties.set_key_value_metadata(Some(metadata));
    }
    if keys.is_some() {
        // Enable statistics for the keys, since the footer has their decoded size only then.
        properties = properties
            .set_column_dictionary_enabled(ColumnPath::from(KEY), true)
            .set_column_statistics_enabled(ColumnPath::from(KEY), EnabledStatistics::Chunk);
    }
    if due_us.is_some() {
        properties =
            properties.set_column_encoding(ColumnPath::from(DUE_US), Encoding::DELTA_BINARY_PACKED);
    }
    let options = ArrowWriterOptions::new()
        .with_properties(properties.build())
        .with_skip_arrow_metadata(true);

    // This declares columns without nulls as non-nullable.
    let others = RecordBatch::try_from_iter(columns.into_iter().chain(keys).chain(due_us))?;
    let mut fields = vec![Arc::new(Field::new(DATA, DataType::BinaryView, false))];
    fields.extend_from_slice(others.schema_ref().fields());
    let schema = Arc::new(Schema::new(fields));
    if is_in_place {
        let body = one_page::write(page, others.columns(), &schema, options)?;
        return Ok(Encoded { body, stats: None });
    }

    // The number columns take less than two bytes per row.
    let file = Vec::with_capacity(page.values.len() + key_bytes + 2 * rows + 4096);
    let mut columns = vec![data_column(page)?];
    columns.extend_from_slice(others.columns());
    let mut writer = ArrowWriter::try_new_with_options(file, schema.clone(), options)?;
    writer.write(&RecordBatch::try_new(schema, columns)?)?;
    checksum::finish(writer).map(Encoded::from)
}

/// Builds the column `data` from views of a batch's buffer.
fn data_column(page: PlainPage) -> Result<ArrayRef, ArrowError> {
    let PlainPage {
        values, offsets, ..
    } = page;
    if values.len() > i32::MAX as usize {
        return Err(ArrowError::OffsetOverflowError(values.len()));
    }
    let mut views = BinaryViewBuilder::with_capacity(offsets.len());
    let block = views.append_block(Buffer::from_vec(values));
    for &[start, end] in offsets.array_windows() {
        let start = start as u32 + LENGTH_BYTES as u32;
        views.try_append_view(block, start, end as u32 - start)?;
    }
    Ok(Arc::new(views.finish()))
}

/// Builds the columns `producer` and `seq`.
pub(super) fn number_columns(
    rows: usize,
    producer: i32,
    first_seq: u64,
) -> [(&'static str, ArrayRef); 2] {
    let producers = Int32Array::from_value(producer, rows);
    let first_seq = first_seq as i64;
    let seqs = Int64Array::from_iter_values(first_seq..first_seq + rows as i64);
    [(PRODUCER, Arc::new(producers)), (SEQ, Arc::new(seqs))]
}

/// The keys of `rows` messages as a column. A message without a key has a null.
pub(super) fn key_column(keys: Keys, rows: usize) -> ArrayRef {
    let offsets = OffsetBuffer::new(ScalarBuffer::from(keys.offsets));
    let has_key = |row| keys.absent.binary_search(&row).is_err();
    let nulls = if keys.absent.is_empty() {
        None
    } else {
        Some((0..rows).map(has_key).collect())
    };
    let text = Buffer::from_vec(keys.text.into_bytes());
    Arc::new(StringArray::new(offsets, text, nulls))
}

/// The writer's settings for the columns `data`, `producer` and `seq`.
pub(super) fn byte_properties(
    format: DataFormat,
    rows: usize,
    payload_bytes: usize,
) -> WriterPropertiesBuilder {
    WriterProperties::builder()
        .set_created_by(CREATED_BY.to_owned())
        .set_compression(format.compression.codec())
        .set_dictionary_enabled(false)
        .set_statistics_enabled(EnabledStatistics::None)
        .set_offset_index_disabled(true)
        .set_data_page_row_count_limit(usize::MAX)
        .set_max_row_group_row_count(None)
        // The writer allocates memory for this many rows, and only then checks whether the page is
        // full. So use about as many rows as fit in a page.
        .set_write_batch_size((rows * PAGE_BYTES / payload_bytes.max(1)).max(MIN_WRITE_ROWS))
        .set_column_encoding(
            ColumnPath::from(DATA),
            match format.encoding {
                DataEncoding::Plain => Encoding::PLAIN,
                DataEncoding::Prefix => Encoding::DELTA_BYTE_ARRAY,
            },
        )
        .set_column_encoding(ColumnPath::from(PRODUCER), Encoding::DELTA_BINARY_PACKED)
        .set_column_encoding(ColumnPath::from(SEQ), Encoding::DELTA_BINARY_PACKED)
}
