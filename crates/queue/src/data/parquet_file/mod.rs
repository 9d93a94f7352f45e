//! Writes data files, and reads those of any writer.
//!
//! A damaged file costs no more than its own messages. Our files have a [`checksum`], [`guard`]
//! refuses contents that would abort the process, and a panic of the Parquet crate becomes an
//! error. [`open`] reads the footer, and a [`Decoder`] then decodes the rows in parts of bounded
//! size. Fetching a damaged file again, or reporting it as lost, is left to the caller.

pub(crate) mod checksum;
mod decode;
mod encode;
mod guard;
mod legacy_calendar;
mod merge;
mod one_page;
mod read_rows;
mod statistics;
mod write_rows;

use std::panic::{self, AssertUnwindSafe};

use arrow_array::{ArrayRef, RecordBatch};
use arrow_schema::DataType;
use bytes::Bytes;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::basic::{Encoding, Type};
use parquet::file::metadata::ColumnChunkMetaData;

pub(crate) use self::decode::{Chunk, Data, Decoded, Decoder, IsDeleted};
pub(crate) use self::encode::encode;
pub use self::encode::{DataCompression, DataEncoding, DataFormat};
use self::legacy_calendar::LegacyCalendar;
pub(crate) use self::merge::merge;
use self::read_rows::{RowReader, with_int96_in_microseconds};
pub(crate) use self::statistics::statistics_in;
use super::columns::{DEAD_LETTER, Layout, PartitionValues, Physical};
use super::stamps::parse_runs;

/// The key in the footer's metadata for the size of the messages in bytes, written if their
/// encoding doesn't tell it.
const DATA_BYTES: &str = "s3mq.dataBytes";
/// The key in the footer's metadata for when the messages were handed over, written if the log
/// entry won't have that (group commit).
const HANDED_OVER: &str = "s3mq.handedOver";

/// The `created_by` field of our files.
pub(crate) const CREATED_BY: &str = concat!("s3mq ", env!("CARGO_PKG_VERSION"));

/// A data file that s3mq has made.
#[derive(Debug)]
pub(crate) struct Encoded {
    pub body: Bytes,
    /// The statistics for the file's `add` action; `None` for a file of bytes, whose `add` has only
    /// the number of rows.
    pub stats: Option<String>,
}

impl From<Bytes> for Encoded {
    fn from(body: Bytes) -> Self {
        Self { body, stats: None }
    }
}

/// A data file of any writer, with its footer read.
pub(crate) struct Opened {
    file: Bytes,
    footer: ArrowReaderMetadata,
    found: Found,
    /// Set if the messages are rows.
    row_reader: Option<RowReader>,
    /// The columns that are read.
    columns: ProjectionMask,
    rows: u64,
}

/// The cost of `open`, as the number of bytes that take as long to decode. A checksum is many times
/// quicker than decoding.
pub(crate) fn opening_bytes(file: &[u8]) -> usize {
    let footer = file
        .split_last_chunk::<8>()
        .map(|(_, [a, b, c, d, ..])| u32::from_le_bytes([*a, *b, *c, *d]));
    footer.unwrap_or(0) as usize + file.len() / 16
}

/// Reads the footer of a data file and verifies its checksum. Says what is wrong if the file is
/// damaged or doesn't have `rows` rows, the number in the log. Never panics.
pub(crate) fn open(file: Bytes, rows: Option<u64>, layout: &Layout) -> Result<Opened, String> {
    catch_panic(|| Opened::read(file, rows, layout))
}

/// Turns a panic into an error. The Parquet crate doesn't check everything in a broken file, and
/// such a file should cost no more than its own messages.
fn catch_panic<T>(work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    panic::catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        let said = panic.downcast_ref::<String>().map(String::as_str);
        let said = said
            .or_else(|| panic.downcast_ref::<&str>().copied())
            .unwrap_or_default();
        Err(format!(
            "the Parquet reader gave up on it: {}",
            said.lines().next().unwrap_or("no reason given")
        ))
    })
}

impl Opened {
    fn read(file: Bytes, rows: Option<u64>, layout: &Layout) -> Result<Self, String> {
        guard::check_footer(&file)?;
        // Without the embedded Arrow schema, byte arrays are read as binary or strings, never as
        // Arrow's dictionaries or views.
        let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
        let footer = match ArrowReaderMetadata::load(&file, options) {
            Ok(footer) => footer,
            Err(error) => {
                let repaired = guard::with_usual_lists(&file).ok_or_else(|| error.to_string())?;
                return Self::read(repaired, rows, layout);
            }
        };
        checksum::verify(&file, footer.metadata().file_metadata())?;

        // The number of rows is checked here before any row is decoded, and again for the decoded
        // rows.
        let of_the_file = footer.metadata().file_metadata().num_rows().max(0) as u64;
        let rows = rows.unwrap_or(of_the_file);
        expect_rows(of_the_file, rows).map_err(|problem| problem + ", the number in the log")?;
        // The Parquet reader yields nothing if the footer's total is 0, whatever the row groups
        // hold.
        let groups = footer
            .metadata()
            .row_groups()
            .iter()
            .map(|group| group.num_rows().max(0) as u64);
        expect_rows(groups.fold(0, u64::saturating_add), rows)
            .map_err(|problem| problem + ", the number in its footer")?;

        let found = Found::of(layout, &footer);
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

    /// Runs of messages that were handed over at the same time: the index of a run's first message,
    /// and the time. Empty if the file doesn't have them. `sealed_us` is when the batch was sealed.
    pub(crate) fn handed_over(&self, sealed_us: i64) -> Vec<(u64, i64)> {
        self.value_of(HANDED_OVER)
            .and_then(|runs| parse_runs(runs, sealed_us))
            .unwrap_or_default()
    }

    /// How many bytes the file's rows decode to; `None` if the footer doesn't tell. For byte
    /// arrays, this is their `SizeStatistics`, or the size of their pages if these have neither a
    /// dictionary nor deltas, or the number that [`encode`] wrote.
    pub(crate) fn decoded_bytes(&self) -> Option<u64> {
        let mut total = self.filled_bytes();
        for chunk in self.column_chunks() {
            let bytes = u64::try_from(self.decoded_chunk_bytes(chunk)?).ok()?;
            total = total.saturating_add(bytes);
        }
        Some(total)
    }

    /// How many bytes one column of one row group decodes to; `None` if the footer doesn't tell.
    fn decoded_chunk_bytes(&self, chunk: &ColumnChunkMetaData) -> Option<i64> {
        let column = chunk.column_descr();
        let each = |bytes: i32| chunk.num_values().saturating_mul(bytes.into());
        let values = match (chunk.unencoded_byte_array_data_bytes(), chunk.column_type()) {
            // A decimal takes 16 bytes, however it is stored.
            _ if column.type_precision() > 0 => each(16),
            (_, Type::FIXED_LEN_BYTE_ARRAY) => each(column.type_length().saturating_add(4)),
            // Each value also has an offset of four bytes.
            (Some(bytes), _) => bytes.saturating_add(each(4)),
            (None, Type::BYTE_ARRAY) if chunk.encodings().all(is_plain) => {
                chunk.uncompressed_size()
            }
            (None, Type::BYTE_ARRAY) => {
                let data_bytes: i64 = self.value_of(DATA_BYTES)?.parse().ok()?;
                data_bytes.saturating_add(each(4))
            }
            (None, _) => each(8),
        };
        // Each list or map around the column adds its offsets.
        let offsets = each(4 * i32::from(column.max_rep_level()));
        Some(values.saturating_add(offsets))
    }

    /// The size of the partition values, and of the columns that were added to the table after the
    /// file was written, in bytes.
    fn filled_bytes(&self) -> u64 {
        let Some(reader) = &self.row_reader else {
            return 0;
        };
        let leaves = 0..self.footer.parquet_schema().num_columns();
        reader
            .filled_bytes(
                leaves
                    .filter(|leaf| self.columns.leaf_included(*leaf))
                    .count(),
            )
            .saturating_mul(self.rows)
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
struct Found {
    data: Option<usize>,
    seq: Option<usize>,
    key: Option<usize>,
    due_us: Option<usize>,
    diff: Option<usize>,
    dead_letter: [Option<usize>; DEAD_LETTER.len()],
}

impl Found {
    fn of(layout: &Layout, footer: &ArrowReaderMetadata) -> Self {
        let Layout::Bytes(layout) = layout else {
            return Self::default();
        };
        let columns = footer.parquet_schema().root_schema().get_fields();
        let find = |column: &Option<Physical>| column.as_ref()?.find(columns);
        // A column of another type comes from another writer and has another meaning.
        let typed = |column, wanted: DataType| {
            let field = |index: usize| footer.schema().field_with_name(columns[index].name());
            find(column)
                .filter(|index| field(*index).is_ok_and(|field| *field.data_type() == wanted))
        };
        Self {
            data: layout.data.find(columns),
            seq: typed(&layout.seq, DataType::Int64),
            key: typed(&layout.key, DataType::Utf8),
            due_us: typed(&layout.due_us, DataType::Int64),
            diff: find(&layout.diff),
            dead_letter: DEAD_LETTER
                .map(|(name, _)| find(&layout.has_dead_letters.then(|| Physical::named(name)))),
        }
    }

    fn all(self) -> impl Iterator<Item = usize> {
        [self.data, self.seq, self.key, self.due_us, self.diff]
            .into_iter()
            .chain(self.dead_letter)
            .flatten()
    }

    /// Finds the file's column `index` in decoded rows, which have only the found columns, in the
    /// file's order.
    fn column(self, rows: &RecordBatch, index: Option<usize>) -> Option<&ArrayRef> {
        let index = index?;
        rows.columns()
            .get(self.all().filter(|other| *other < index).count())
    }
}

/// Whether an encoding stores byte arrays in full. Older writers list `BIT_PACKED` as the encoding
/// of their levels.
#[allow(deprecated)]
fn is_plain(encoding: Encoding) -> bool {
    matches!(
        encoding,
        Encoding::PLAIN | Encoding::RLE | Encoding::BIT_PACKED
    )
}

fn expect_rows(found: u64, said: u64) -> Result<(), String> {
    if found == said {
        Ok(())
    } else {
        Err(format!("it has {found} rows instead of {said}"))
    }
}

#[cfg(test)]
mod tests;
