//! Writes data files, and reads those of any writer.
//!
//! A damaged file loses its messages, but must not crash the reader. Our files have a [`checksum`],
//! [`guard`] refuses contents that would abort the process, and a panic of the Parquet crate
//! becomes an error. [`open`] reads the footer, and a [`Decoder`] then decodes the rows in parts of
//! bounded size. Fetching a damaged file again, or reporting it as lost, is left to the caller.

mod byte_messages;
pub(crate) mod checksum;
mod chunk;
mod decode;
mod encode;
mod error;
pub(crate) mod for_deltalake;
mod guard;
mod legacy_calendar;
mod merge;
mod one_page;
mod read_rows;
mod statistics;
mod write_rows;

use std::any::Any;
use std::panic::{self, AssertUnwindSafe};

use arrow_array::{ArrayRef, RecordBatch};
use arrow_schema::DataType;
use bytes::Bytes;
use object_store::PutPayload;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::basic::{Compression, Encoding, Type};
use parquet::file::metadata::ColumnChunkMetaData;

pub(crate) use self::chunk::{Chunk, Data};
pub(crate) use self::decode::{Decoded, Decoder, IsDeleted};
pub(crate) use self::encode::encode;
pub use self::encode::{DataCompression, DataEncoding, DataFormat};
pub(crate) use self::error::FileError;
use self::error::{SchemaMismatch, expect_rows};
use self::legacy_calendar::LegacyCalendar;
pub(crate) use self::merge::merge;
use self::read_rows::{RowReader, with_int96_in_microseconds};
pub(crate) use self::statistics::statistics_in;
use super::columns::{DEAD_LETTER, Layout, PartitionValues, Physical};
use super::stamps::parse_runs;

/// The footer's metadata key for the total size of the messages in bytes. It is written only with
/// the prefix encoding, which hides that size.
const DATA_BYTES: &str = "s3mq.dataBytes";
/// The footer's metadata key for the times at which the messages were handed to the producer. It is
/// written for a group commit, whose log entry doesn't have those times.
const HANDED_OVER: &str = "s3mq.handedOver";

/// The `created_by` field of our files.
pub(crate) const CREATED_BY: &str = concat!("s3mq ", env!("CARGO_PKG_VERSION"));

/// A data file that s3mq has made.
#[derive(Debug)]
pub(crate) struct Encoded {
    pub body: PutPayload,
    /// The statistics for the file's `add` action; `None` for a file of bytes, whose `add` has only
    /// the number of rows.
    pub stats: Option<String>,
}

impl From<Bytes> for Encoded {
    fn from(body: Bytes) -> Self {
        Self {
            body: body.into(),
            stats: None,
        }
    }
}

/// Frees the unused part of a file's buffer if that is large, since the file stays in memory until
/// its commit.
fn without_spare_room(mut buffer: Vec<u8>) -> Bytes {
    if buffer.capacity() - buffer.len() > buffer.len() / 8 {
        buffer.shrink_to_fit();
    }
    buffer.into()
}

/// A data file of any writer, with its footer read.
pub(crate) struct Opened {
    file: Bytes,
    footer: ArrowReaderMetadata,
    found: FoundColumns,
    /// Set if the messages are rows.
    row_reader: Option<RowReader>,
    /// The columns that are read.
    columns: ProjectionMask,
    rows: u64,
}

/// Estimates the processor time of `open`, expressed as an equivalent number of decoded bytes. The
/// footer counts in full. The file counts a sixteenth, since its checksum is much quicker to
/// compute than decoding is.
pub(crate) fn opening_bytes(file: &[u8]) -> usize {
    // A file ends with the length of its footer and four magic bytes.
    let footer_bytes = match *file {
        [.., a, b, c, d, _, _, _, _] => u32::from_le_bytes([a, b, c, d]),
        _ => 0,
    };
    footer_bytes as usize + file.len() / 16
}

/// Reads the footer of a data file and verifies its checksum. Fails if the file is damaged, or if
/// its row count differs from `rows`, the count in the log. Never panics.
pub(crate) fn open(file: Bytes, rows: Option<u64>, layout: &Layout) -> Result<Opened, FileError> {
    catch_panic(|| Opened::read(file, rows, layout))
}

/// Turns a panic into an error. The Parquet crate can panic on a corrupt file, and such a file must
/// not crash the reader.
fn catch_panic<T>(work: impl FnOnce() -> Result<T, FileError>) -> Result<T, FileError> {
    match panic::catch_unwind(AssertUnwindSafe(work)) {
        Ok(result) => result,
        Err(payload) => {
            let first_line = panic_message(payload.as_ref()).lines().next();
            let reason = first_line.unwrap_or("no reason given");
            Err(FileError::Panic(reason.to_owned()))
        }
    }
}

/// The message of a panic; empty if its payload isn't text.
fn panic_message(payload: &(dyn Any + Send)) -> &str {
    if let Some(message) = payload.downcast_ref::<String>() {
        return message;
    }
    payload.downcast_ref::<&str>().copied().unwrap_or_default()
}

impl Opened {
    fn read(file: Bytes, rows: Option<u64>, layout: &Layout) -> Result<Self, FileError> {
        guard::check_footer(&file)?;
        // Without the embedded Arrow schema, byte arrays are read as binary or strings, never as
        // Arrow's dictionaries or views.
        let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
        let footer = match ArrowReaderMetadata::load(&file, options) {
            Ok(footer) => footer,
            Err(error) => {
                let repaired = guard::repair_list_types(&file).ok_or(error)?;
                return Self::read(repaired, rows, layout);
            }
        };
        checksum::verify(&file, footer.metadata().file_metadata())?;

        let rows = checked_row_count(&footer, rows)?;

        let found = FoundColumns::of(layout, &footer);
        let (footer, columns) = match layout.rows() {
            Some(rows) => {
                let columns = rows.schema.columns_in(footer.schema());
                (with_int96_in_microseconds(footer)?, columns)
            }
            None => (footer, found.all().collect()),
        };
        let columns = ProjectionMask::roots(footer.parquet_schema(), columns);
        let row_reader = layout.rows().cloned().map(|layout| RowReader {
            layout,
            partition_values: Vec::new(),
            calendar: LegacyCalendar::of(footer.metadata().file_metadata(), &columns),
        });
        Ok(Self {
            file,
            footer,
            found,
            row_reader,
            columns,
            rows,
        })
    }

    pub(crate) fn rows(&self) -> u64 {
        self.rows
    }

    /// Sets the partition values that are filled into the file's rows.
    pub(crate) fn in_partition(mut self, values: &PartitionValues) -> Self {
        if let Some(reader) = &mut self.row_reader {
            reader.partition_values.clone_from(values);
        }
        self
    }

    /// The value of a key in the footer's metadata.
    fn value_of(&self, key: &str) -> Option<&str> {
        let pairs = self
            .footer
            .metadata()
            .file_metadata()
            .key_value_metadata()?;
        pairs.iter().find(|pair| pair.key == key)?.value.as_deref()
    }

    /// When the messages were handed to the producer, as pairs of a run's first message index and
    /// its time. Empty if the footer doesn't record this. The footer's times are relative to
    /// `sealed_us`, the time at which the batch was closed.
    pub(crate) fn handed_over(&self, sealed_us: i64) -> Vec<(u64, i64)> {
        self.value_of(HANDED_OVER)
            .and_then(|runs| parse_runs(runs, sealed_us))
            .unwrap_or_default()
    }

    /// The decoded size of the file's rows in bytes; `None` if the footer doesn't tell. The size of
    /// a byte array column comes from its `SizeStatistics`. Failing that, it comes from the page
    /// sizes if the encoding is plain, or else from the metadata that [`encode`] wrote.
    pub(crate) fn decoded_bytes(&self) -> Option<u64> {
        let mut total = self.filled_bytes();
        for chunk in self.column_chunks() {
            let bytes = u64::try_from(self.decoded_chunk_bytes(chunk)?).ok()?;
            total = total.saturating_add(bytes);
        }
        Some(total)
    }

    pub(crate) fn is_compressed(&self) -> bool {
        self.column_chunks()
            .any(|chunk| chunk.compression() != Compression::UNCOMPRESSED)
    }

    /// How many bytes one column of one row group decodes to; `None` if the footer doesn't tell.
    fn decoded_chunk_bytes(&self, chunk: &ColumnChunkMetaData) -> Option<i64> {
        let column = chunk.column_descr();
        let per_value = |bytes: i32| chunk.num_values().saturating_mul(bytes.into());
        let values = match (chunk.unencoded_byte_array_data_bytes(), chunk.column_type()) {
            // A decimal takes 16 bytes, however it is stored.
            _ if column.type_precision() > 0 => per_value(16),
            (_, Type::FIXED_LEN_BYTE_ARRAY) => per_value(column.type_length().saturating_add(4)),
            // Each value also has an offset of four bytes.
            (Some(bytes), _) => bytes.saturating_add(per_value(4)),
            (None, Type::BYTE_ARRAY) if chunk.encodings().all(is_plain) => {
                chunk.uncompressed_size()
            }
            (None, Type::BYTE_ARRAY) => {
                let data_bytes: i64 = self.value_of(DATA_BYTES)?.parse().ok()?;
                data_bytes.saturating_add(per_value(4))
            }
            (None, _) => per_value(8),
        };
        // Each list or map around the column adds its offsets.
        let offsets = per_value(4 * i32::from(column.max_rep_level()));
        Some(values.saturating_add(offsets))
    }

    /// The bytes that decoding adds to the file's rows: partition values, and nulls for the columns
    /// that were added to the table after the file was written.
    fn filled_bytes(&self) -> u64 {
        let Some(reader) = &self.row_reader else {
            return 0;
        };
        let leaves = 0..self.footer.parquet_schema().num_columns();
        let leaves_read = leaves
            .filter(|leaf| self.columns.leaf_included(*leaf))
            .count();
        reader.filled_bytes(leaves_read).saturating_mul(self.rows)
    }

    /// The size of the file's pages before compression, in bytes.
    fn uncompressed_bytes(&self) -> u64 {
        let bytes = self
            .column_chunks()
            .map(|chunk| chunk.uncompressed_size().max(0) as u64);
        bytes.fold(0, u64::saturating_add)
    }

    /// The chunks of the columns that are read.
    fn column_chunks(&self) -> impl Iterator<Item = &ColumnChunkMetaData> {
        let groups = self.footer.metadata().row_groups().iter();
        let chunks = groups.flat_map(|group| group.columns().iter().enumerate());
        chunks
            .filter(|(column, _)| self.columns.leaf_included(*column))
            .map(|(_, chunk)| chunk)
    }
}

/// The columns of a [`Layout`] that a file has, as indexes of its top-level columns.
#[derive(Clone, Copy, Default)]
struct FoundColumns {
    data: Option<usize>,
    seq: Option<usize>,
    key: Option<usize>,
    due_us: Option<usize>,
    diff: Option<usize>,
    dead_letter: [Option<usize>; DEAD_LETTER.len()],
}

impl FoundColumns {
    fn of(layout: &Layout, footer: &ArrowReaderMetadata) -> Self {
        let Layout::Bytes(layout) = layout else {
            return Self::default();
        };
        let columns = footer.parquet_schema().root_schema().get_fields();
        let mut dead_letter = [None; DEAD_LETTER.len()];
        if layout.has_dead_letters {
            dead_letter = DEAD_LETTER.map(|(name, _)| Physical::named(name).find(columns));
        }
        Self {
            data: layout.data.find(columns),
            seq: Self::find_typed(footer, layout.seq.as_ref(), DataType::Int64),
            key: Self::find_typed(footer, layout.key.as_ref(), DataType::Utf8),
            due_us: Self::find_typed(footer, layout.due_us.as_ref(), DataType::Int64),
            diff: layout.diff.as_ref().and_then(|diff| diff.find(columns)),
            dead_letter,
        }
    }

    /// The index of a column, if the file has it with the `wanted` type. A column of another type
    /// comes from another writer and has another meaning.
    fn find_typed(
        footer: &ArrowReaderMetadata,
        column: Option<&Physical>,
        wanted: DataType,
    ) -> Option<usize> {
        let columns = footer.parquet_schema().root_schema().get_fields();
        let index = column?.find(columns)?;
        let name = columns[index].name();
        let field = footer.schema().field_with_name(name).ok()?;
        if *field.data_type() != wanted {
            return None;
        }
        Some(index)
    }

    fn all(self) -> impl Iterator<Item = usize> {
        [self.data, self.seq, self.key, self.due_us, self.diff]
            .into_iter()
            .chain(self.dead_letter)
            .flatten()
    }

    /// Returns the file's column `index` from decoded rows. The index has to be translated, since
    /// `rows` has only the columns that were read.
    fn column(self, rows: &RecordBatch, index: Option<usize>) -> Option<&ArrayRef> {
        let index = index?;
        let columns_before = self.all().filter(|other| *other < index).count();
        rows.columns().get(columns_before)
    }
}

/// Whether an encoding stores byte arrays in full. `RLE`, and `BIT_PACKED` from older writers,
/// count too, since they encode only the repetition and definition levels.
#[allow(deprecated)]
fn is_plain(encoding: Encoding) -> bool {
    matches!(
        encoding,
        Encoding::PLAIN | Encoding::RLE | Encoding::BIT_PACKED
    )
}

/// The number of rows in a file. Fails unless the log, the footer's total and the row groups agree
/// on it. The decoder checks the number again for the rows that it decodes.
fn checked_row_count(
    footer: &ArrowReaderMetadata,
    rows_in_log: Option<u64>,
) -> Result<u64, FileError> {
    let rows = footer.metadata().file_metadata().num_rows().max(0) as u64;
    if let Some(rows_in_log) = rows_in_log {
        expect_rows(rows, rows_in_log).map_err(FileError::RowsDifferFromLog)?;
    }

    // Check the row groups too. If the footer's total were wrongly 0, the Parquet reader would
    // silently yield no rows.
    let mut rows_in_groups: u64 = 0;
    for group in footer.metadata().row_groups() {
        rows_in_groups = rows_in_groups.saturating_add(group.num_rows().max(0) as u64);
    }
    expect_rows(rows_in_groups, rows).map_err(FileError::RowsDifferFromFooter)?;
    Ok(rows)
}

#[cfg(test)]
mod tests;
