//! Decodes the rows of a data file within a bound of memory.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{ArrowPrimitiveType, Int8Type, Int16Type, Int32Type, Int64Type};
use arrow_array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Int64Array, RecordBatch, StringArray, StructArray,
    UInt32Array,
};
use arrow_cast::cast;
use arrow_schema::{ArrowError, DataType};
use arrow_select::filter::{filter, filter_record_batch};
use arrow_select::take::take;
use bytes::Bytes;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ParquetRecordBatchReader, ParquetRecordBatchReaderBuilder,
};

use super::{Found, Opened, RowReader, catch_panic, expect_rows, guard};
use crate::data::columns::DEAD_LETTER;
use crate::data::rows::Rows;

/// Consecutive rows of a data file: all of them, or as many as the memory bound allows.
#[derive(Debug, Default)]
pub(crate) struct Decoded {
    /// The number of rows, including those that are left out of the chunks.
    pub rows: u64,
    /// Whether these are the file's last rows.
    pub is_last: bool,
    /// The decoded messages. There is at most one chunk if the messages are rows.
    pub chunks: Vec<Chunk>,
    /// Rows with `diff < 0`, left out of the chunks.
    pub retractions: u64,
    /// Rows whose `data` is null, left out of the chunks.
    pub nulls: u64,
    /// Why the rows don't fit the table's schema, in which case no rows are returned. Such a file
    /// is intact, and must not be skipped.
    pub mismatch: Option<String>,
}

/// Some rows: the messages, with their sequence numbers and due times if the file has them, and
/// with their keys if these were requested too.
#[derive(Clone, Debug)]
pub(crate) struct Chunk {
    pub data: Data,
    pub key: Option<StringArray>,
    pub seq: Option<Int64Array>,
    pub due_us: Option<Int64Array>,
    /// A struct of the columns [`DEAD_LETTER`].
    pub dead_letter: Option<ArrayRef>,
}

/// The contents of some messages.
#[derive(Clone, Debug)]
pub(crate) enum Data {
    Bytes(BinaryArray),
    Rows(Rows),
}

/// Says whether the row with this index in its data file is deleted.
pub(crate) type IsDeleted = Arc<dyn Fn(u64) -> bool + Send + Sync>;

/// The most rows in a chunk. The column of this many 17-byte messages is about two megabytes.
const CHUNK_ROWS: usize = 128 * 1024;
/// The most rows in a chunk if their decoded size is unknown: few enough for rows of a megabyte.
const MAX_UNSIZED_ROWS: u64 = 64;
/// A chunk may exceed its bound by this much, if the page headers don't show the sizes of rows.
const MAX_HIDDEN_BYTES: i64 = 64 << 20;
/// Typed rows that are decoded `MAX_UNSIZED_ROWS` at a time are joined into parts of about this
/// many rows.
const JOINED_ROWS: u64 = 8 * 1024;

impl Opened {
    /// Decodes the file from row `first_row` on, in parts of about `part_bytes`.
    pub(crate) fn decoder(self, first_row: u64, part_bytes: usize) -> Decoder {
        let fits_one_part = self
            .decoded_bytes()
            .is_some_and(|bytes| bytes <= part_bytes as u64);
        let are_sizes_known =
            fits_one_part || (self.decoded_bytes().is_some() && !self.hides_large_rows());
        let max_rows = if are_sizes_known {
            CHUNK_ROWS as u64
        } else {
            MAX_UNSIZED_ROWS
        };
        // Rows take at least as many bytes decoded as encoded.
        let bytes = self
            .decoded_bytes()
            .unwrap_or_else(|| self.uncompressed_bytes());
        let rows_of_a_part = part_bytes as u128 * u128::from(self.rows) / u128::from(bytes.max(1));
        let chunk_rows = rows_of_a_part.clamp(1, max_rows.into()) as usize;
        let max_part_rows = match self.row_reader {
            None => u64::MAX,
            Some(_) if max_rows == MAX_UNSIZED_ROWS => JOINED_ROWS,
            Some(_) => 1,
        };
        let Self {
            file,
            footer,
            found,
            row_reader,
            columns,
            rows,
        } = self;
        Decoder {
            file,
            footer,
            found,
            row_reader,
            columns,
            are_pages_checked: false,
            fits_one_part,
            rows,
            row: first_row,
            part_bytes,
            max_part_rows,
            chunk_rows,
            reader: None,
            is_deleted: None,
        }
    }

    /// Whether the page headers may not show where the file's large rows are. They count the values
    /// of a list instead of its rows, and a repeated value only once.
    fn hides_large_rows(&self) -> bool {
        let mut hidden_bytes: i64 = 0;
        for chunk in self.column_chunks() {
            let stored = chunk.uncompressed_size();
            let decoded = chunk.unencoded_byte_array_data_bytes().unwrap_or(stored);
            let hidden = if chunk.column_descr().max_rep_level() > 0 {
                decoded.max(chunk.num_values().saturating_mul(8))
            } else {
                decoded.saturating_sub(stored).max(0)
            };
            hidden_bytes = hidden_bytes.saturating_add(hidden);
        }
        hidden_bytes > MAX_HIDDEN_BYTES
    }
}

/// Decodes a data file part by part, since a few kilobytes of dictionary and run lengths can decode
/// to billions of rows.
pub(crate) struct Decoder {
    file: Bytes,
    footer: ArrowReaderMetadata,
    found: Found,
    row_reader: Option<RowReader>,
    /// The columns to read.
    columns: ProjectionMask,
    are_pages_checked: bool,
    /// Whether the whole file is known to decode to at most `part_bytes`.
    fits_one_part: bool,
    /// How many rows the file has.
    rows: u64,
    /// The number of the next row.
    row: u64,
    part_bytes: usize,
    /// A part also ends once it has this many rows.
    max_part_rows: u64,
    /// Rows that are decoded at a time. Reduced if some rows are much larger than most.
    chunk_rows: usize,
    /// Reads the rows from `row` on.
    reader: Option<ParquetRecordBatchReader>,
    is_deleted: Option<IsDeleted>,
}

impl Decoder {
    /// Leaves these rows out of the chunks.
    pub(crate) fn without(self, is_deleted: Option<IsDeleted>) -> Self {
        Self { is_deleted, ..self }
    }

    /// Decodes the next part, or says what is wrong with the file. Never panics.
    pub(crate) fn next_part(&mut self) -> Result<Decoded, String> {
        catch_panic(|| self.decode())
    }

    fn decode(&mut self) -> Result<Decoded, String> {
        if self.found.data.is_none() && self.row_reader.is_none() {
            // A column that was added later is null in older files (Delta protocol, "Schema
            // Serialization Format").
            let rows = self.rows.saturating_sub(self.row);
            return Ok(Decoded {
                rows,
                is_last: true,
                nulls: rows,
                ..Decoded::default()
            });
        }

        let mut decoded = Decoded::default();
        let mut bytes = 0;
        let mut pieces = Vec::new();
        // After the last row, read on to see the end of the file.
        while (bytes < self.part_bytes && decoded.rows < self.max_part_rows)
            || self.row == self.rows
        {
            let Some(rows) = self.next_chunk()? else {
                expect_rows(self.row, self.rows)?;
                decoded.is_last = true;
                break;
            };
            self.row += rows.num_rows() as u64;
            if self.row > self.rows {
                expect_rows(self.row, self.rows)?;
            }
            decoded.rows += rows.num_rows() as u64;
            let rows = self.without_deleted(rows)?;

            let chunk_bytes;
            if let Some(reader) = &self.row_reader {
                let rows = match reader.conform(&rows) {
                    Ok(rows) => rows,
                    Err(mismatch) => return Ok(Decoded::mismatch(mismatch)),
                };
                chunk_bytes = rows.get_array_memory_size();
                pieces.push(rows);
            } else {
                decoded.push_bytes(&rows, self.found)?;
                chunk_bytes = rows.get_array_memory_size();
            }
            bytes += chunk_bytes;
            if chunk_bytes / 2 > self.part_bytes {
                self.read_fewer_at_a_time(chunk_bytes / self.part_bytes.max(1));
            }
        }

        if let Some(reader) = &self.row_reader
            && !pieces.is_empty()
        {
            match reader.chunk(pieces) {
                Ok(chunk) => decoded.chunks = vec![chunk],
                Err(problem) => return Ok(Decoded::mismatch(problem)),
            }
        }
        Ok(decoded)
    }

    /// Drops the deleted rows from `rows`, which must be the rows that were read last.
    fn without_deleted(&self, rows: RecordBatch) -> Result<RecordBatch, String> {
        let Some(is_deleted) = &self.is_deleted else {
            return Ok(rows);
        };
        let kept = (self.row - rows.num_rows() as u64..self.row).map(|row| Some(!is_deleted(row)));
        filter_record_batch(&rows, &kept.collect()).map_err(|error| error.to_string())
    }

    /// The next rows. If the Parquet crate can't decode so many at a time, tries fewer: an array
    /// has at most 2 GiB.
    fn next_chunk(&mut self) -> Result<Option<RecordBatch>, String> {
        loop {
            let mut reader = match self.reader.take() {
                Some(reader) => reader,
                None => self.reader_from_here()?,
            };
            match reader.next().transpose() {
                Ok(rows) => {
                    self.reader = Some(reader);
                    return Ok(rows);
                }
                Err(error) if self.chunk_rows == 1 => return Err(error.to_string()),
                Err(_) => self.read_fewer_at_a_time(16),
            }
        }
    }

    fn read_fewer_at_a_time(&mut self, times: usize) {
        self.chunk_rows = (self.chunk_rows / times).max(1);
        self.reader = None;
    }

    /// Checks the pages, and fits the chunks to the largest rows in them. The file's mean says
    /// nothing about a stretch of large rows among many small ones.
    fn check_pages_and_fit_chunks(&mut self) -> Result<(), String> {
        let is_read = |column| self.columns.leaf_included(column);
        let row_bytes = guard::check_pages(&self.file, self.footer.metadata(), is_read)?;
        self.are_pages_checked = true;

        let fitting_rows = (self.part_bytes / (row_bytes as usize).max(1)).max(1);
        if !self.fits_one_part && fitting_rows < self.chunk_rows / 2 {
            self.chunk_rows = fitting_rows;
            self.max_part_rows = self.max_part_rows.max(JOINED_ROWS);
        }
        Ok(())
    }

    fn reader_from_here(&mut self) -> Result<ParquetRecordBatchReader, String> {
        if !self.are_pages_checked {
            self.check_pages_and_fit_chunks()?;
        }
        ParquetRecordBatchReaderBuilder::new_with_metadata(self.file.clone(), self.footer.clone())
            .with_projection(self.columns.clone())
            .with_batch_size(self.chunk_rows)
            .with_offset(usize::try_from(self.row).unwrap_or(usize::MAX))
            .build()
            .map_err(|error| error.to_string())
    }
}

impl Decoded {
    fn mismatch(reason: String) -> Self {
        Self {
            is_last: true,
            mismatch: Some(reason),
            ..Self::default()
        }
    }

    /// Adds a chunk of messages of bytes. Retractions and nulls are counted and left out.
    fn push_bytes(&mut self, rows: &RecordBatch, found: Found) -> Result<(), String> {
        let column = |index| found.column(rows, index);
        let data = column(found.data).ok_or("it has no column `data`")?;
        let numbers = |index| column(index)?.as_primitive_opt::<Int64Type>().cloned();
        let key = column(found.key).and_then(|keys| keys.as_string_opt().cloned());
        let dead_letter = dead_letter_columns(rows, found);
        let mut chunk = Chunk {
            data: Data::Bytes(as_binary(data)?),
            key,
            seq: numbers(found.seq),
            due_us: numbers(found.due_us),
            dead_letter,
        };
        if let Some(diff) = column(found.diff) {
            let additions = is_addition(diff)?;
            self.retractions += additions.false_count() as u64;
            chunk = chunk.keep(&additions)?;
        }
        if let Some(data) = chunk.bytes().filter(|data| data.null_count() > 0) {
            self.nulls += data.null_count() as u64;
            let present: BooleanArray = data.iter().map(|value| Some(value.is_some())).collect();
            chunk = chunk.keep(&present)?;
        }
        if chunk.len() > 0 {
            self.chunks.push(chunk);
        }
        Ok(())
    }
}

impl Chunk {
    pub(crate) fn new(data: Data, key: Option<StringArray>) -> Self {
        Self {
            data,
            key,
            seq: None,
            due_us: None,
            dead_letter: None,
        }
    }

    pub(crate) fn len(&self) -> usize {
        match &self.data {
            Data::Bytes(data) => data.len(),
            Data::Rows(rows) => rows.0.num_rows(),
        }
    }

    /// The messages, unless they are rows.
    pub(crate) fn bytes(&self) -> Option<&BinaryArray> {
        match &self.data {
            Data::Bytes(data) => Some(data),
            Data::Rows(_) => None,
        }
    }

    /// The size of some of the messages in bytes, without their keys.
    pub(crate) fn size(&self, messages: Range<usize>) -> usize {
        match &self.data {
            Data::Bytes(data) => {
                (data.value_offsets()[messages.end] - data.value_offsets()[messages.start]) as usize
            }
            Data::Rows(rows) => s3mq_rows::bytes(&rows.0, messages),
        }
    }

    pub(crate) fn keep(self, rows: &BooleanArray) -> Result<Self, String> {
        if rows.false_count() == 0 {
            return Ok(self);
        }
        self.map(|column| filter(column, rows))
    }

    /// Copies these rows into buffers of their own.
    pub(crate) fn copy(&self, rows: Range<usize>) -> Result<Self, String> {
        let rows = UInt32Array::from_iter_values(rows.start as u32..rows.end as u32);
        self.map(|column| take(column, &rows, None))
    }

    fn map(
        &self,
        select: impl Fn(&dyn Array) -> Result<ArrayRef, ArrowError>,
    ) -> Result<Self, String> {
        let select = |column: &dyn Array| select(column).map_err(|error| error.to_string());
        let numbers = |numbers: &Option<Int64Array>| -> Result<_, String> {
            let selected = numbers
                .as_ref()
                .map(|numbers| select(numbers))
                .transpose()?;
            Ok(selected.map(|selected| selected.as_primitive().clone()))
        };
        let data = match &self.data {
            Data::Bytes(data) => Data::Bytes(select(data)?.as_binary().clone()),
            Data::Rows(Rows(rows)) => {
                let columns = rows
                    .columns()
                    .iter()
                    .map(|column| select(column))
                    .collect::<Result<_, _>>()?;
                Data::Rows(Rows(
                    RecordBatch::try_new(rows.schema(), columns)
                        .map_err(|error| error.to_string())?,
                ))
            }
        };
        let key = self
            .key
            .as_ref()
            .map(|key| select(key))
            .transpose()?
            .map(|key| key.as_string().clone());
        let dead_letter = self.dead_letter.as_deref().map(select).transpose()?;
        Ok(Self {
            data,
            key,
            seq: numbers(&self.seq)?,
            due_us: numbers(&self.due_us)?,
            dead_letter,
        })
    }
}

/// The columns [`DEAD_LETTER`] as one struct; `None` unless the file has all of them.
fn dead_letter_columns(rows: &RecordBatch, found: Found) -> Option<ArrayRef> {
    let mut columns = Vec::new();
    for (index, (name, _)) in found.dead_letter.into_iter().zip(DEAD_LETTER) {
        columns.push((name, found.column(rows, index)?.clone()));
    }
    Some(Arc::new(StructArray::try_from(columns).ok()?))
}

fn as_binary(data: &ArrayRef) -> Result<BinaryArray, String> {
    match data.data_type() {
        // arrow-cast isn't optimized, so the copy is made here. A column over 2 GiB gets its error
        // from `cast` below.
        DataType::FixedSizeBinary(_)
            if i32::try_from(data.as_fixed_size_binary().values().len()).is_ok() =>
        {
            Ok(data.as_fixed_size_binary().iter().collect())
        }
        DataType::Binary | DataType::Utf8 | DataType::FixedSizeBinary(_) => {
            let data = cast(data, &DataType::Binary).map_err(|error| error.to_string())?;
            Ok(data.as_binary().clone())
        }
        other => Err(format!(
            "its column `data` is {other}, not binary or string"
        )),
    }
}

fn is_addition(diff: &ArrayRef) -> Result<BooleanArray, String> {
    fn not_negative<T: ArrowPrimitiveType<Native: Into<i64>>>(diff: &ArrayRef) -> BooleanArray {
        diff.as_primitive::<T>()
            .iter()
            .map(|value| Some(value.is_none_or(|value| value.into() >= 0)))
            .collect()
    }
    match diff.data_type() {
        DataType::Int8 => Ok(not_negative::<Int8Type>(diff)),
        DataType::Int16 => Ok(not_negative::<Int16Type>(diff)),
        DataType::Int32 => Ok(not_negative::<Int32Type>(diff)),
        DataType::Int64 => Ok(not_negative::<Int64Type>(diff)),
        other => Err(format!("its column `diff` is {other}, not a whole number")),
    }
}
