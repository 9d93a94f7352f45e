//! Decodes the rows of a data file with bounded memory.
//!
//! The caller gets a file in parts of about the size that it asks for. A part consists of chunks,
//! which are the rows that the Parquet crate decodes in one call.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{ArrowPrimitiveType, Int8Type, Int16Type, Int32Type, Int64Type};
use arrow_array::{Array, ArrayRef, BinaryArray, BooleanArray, RecordBatch, StructArray};
use arrow_cast::cast;
use arrow_schema::DataType;
use arrow_select::filter::filter_record_batch;
use bytes::Bytes;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ParquetRecordBatchReader, ParquetRecordBatchReaderBuilder,
};

use super::byte_messages::{ByteMessages, first_column_in_place};
use super::{
    Chunk, Data, FileError, FoundColumns, Opened, RowReader, SchemaMismatch, catch_panic,
    expect_rows, guard,
};
use crate::data::columns::{DATA, DEAD_LETTER};
use crate::data::plain_page::LENGTH_BYTES;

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
    pub mismatch: Option<SchemaMismatch>,
}

/// Says whether the row with this index in its data file is deleted.
pub(crate) type IsDeleted = Arc<dyn Fn(u64) -> bool + Send + Sync>;

/// The most rows in a chunk. With a bench's default messages, which have 17 bytes each, such a
/// chunk takes about two megabytes.
const CHUNK_ROWS: usize = 128 * 1024;
/// The most rows in a chunk if their decoded size is unknown. The limit is low, since each row may
/// take a megabyte.
const MAX_UNSIZED_ROWS: u64 = 64;
/// The page headers are trusted to show the sizes of rows unless they hide more than this many
/// decoded bytes. So a chunk may exceed its memory bound by this much.
const MAX_HIDDEN_BYTES: i64 = 64 << 20;
/// Typed rows that are decoded `MAX_UNSIZED_ROWS` at a time are joined into parts of about this
/// many rows.
const JOINED_ROWS: u64 = 8 * 1024;
/// The decoded size that is assumed for each element of a list, at the least.
const LIST_ELEMENT_BYTES: i64 = 8;
/// A chunk may be this many times as large as `part_bytes` before later chunks get fewer rows.
const TOLERATED_OVERSIZE: usize = 2;
/// After a chunk has failed to decode, its number of rows is divided by this factor for the retry.
const RETRY_SHRINK_FACTOR: usize = 16;

impl Opened {
    /// Returns a decoder that starts at `first_row`, and yields parts of about `part_bytes` each.
    pub(crate) fn decoder(self, first_row: u64, part_bytes: usize) -> Decoder {
        let decoded_bytes = self.decoded_bytes();
        let fits_one_part = decoded_bytes.is_some_and(|bytes| bytes <= part_bytes as u64);
        let are_sizes_known =
            fits_one_part || (decoded_bytes.is_some() && !self.hides_large_rows());

        // If the decoded size is unknown, the encoded size is a lower bound for it.
        let file_bytes = decoded_bytes.unwrap_or_else(|| self.uncompressed_bytes());
        let max_chunk_rows = if are_sizes_known {
            CHUNK_ROWS as u64
        } else {
            MAX_UNSIZED_ROWS
        };
        let rows_per_part = self.average_rows_in(part_bytes, file_bytes);
        let chunk_rows = rows_per_part.clamp(1, max_chunk_rows.into()) as usize;
        let max_part_rows = self.max_part_rows(are_sizes_known);

        Decoder {
            file: self.file,
            footer: self.footer,
            found: self.found,
            row_reader: self.row_reader,
            columns: self.columns,
            data_in_place: None,
            are_pages_checked: false,
            fits_one_part,
            file_rows: self.rows,
            next_row: first_row,
            part_bytes,
            max_part_rows,
            chunk_rows,
            reader: None,
            is_deleted: None,
        }
    }

    /// How many rows of average size fit into `bytes`, if all rows together take `file_bytes`.
    fn average_rows_in(&self, bytes: usize, file_bytes: u64) -> u128 {
        bytes as u128 * u128::from(self.rows) / u128::from(file_bytes.max(1))
    }

    /// The number of rows after which no further chunk is added to a part.
    fn max_part_rows(&self, are_sizes_known: bool) -> u64 {
        if self.row_reader.is_none() {
            // Chunks of bytes are never joined, so only the size of a part limits them.
            u64::MAX
        } else if are_sizes_known {
            // Joining chunks of typed rows copies them. Every chunk reaches a limit of one row, so
            // each part gets a single chunk.
            1
        } else {
            // The chunks are tiny, so joining them is worth the copy.
            JOINED_ROWS
        }
    }

    /// Whether some rows may decode to much more than the page headers suggest. The headers count
    /// the elements of lists instead of rows, and include the size of a repeated value only once.
    fn hides_large_rows(&self) -> bool {
        let mut hidden_bytes: i64 = 0;
        for chunk in self.column_chunks() {
            let page_bytes = chunk.uncompressed_size();
            let decoded_bytes = chunk
                .unencoded_byte_array_data_bytes()
                .unwrap_or(page_bytes);
            let is_in_list = chunk.column_descr().max_rep_level() > 0;
            let hidden = if is_in_list {
                // All elements may belong to a single row, so the whole column counts.
                let element_bytes = chunk.num_values().saturating_mul(LIST_ELEMENT_BYTES);
                decoded_bytes.max(element_bytes)
            } else {
                // The page headers give the encoded size, so they hide only what decoding adds.
                decoded_bytes.saturating_sub(page_bytes).max(0)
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
    found: FoundColumns,
    row_reader: Option<RowReader>,
    /// The columns to read.
    columns: ProjectionMask,
    /// The column `data` with its lengths, if it is used where it lies instead of being read.
    data_in_place: Option<BinaryArray>,
    are_pages_checked: bool,
    /// Whether the whole file is known to decode to at most `part_bytes`.
    fits_one_part: bool,
    /// How many rows the file has.
    file_rows: u64,
    /// The index of the next row to decode.
    next_row: u64,
    part_bytes: usize,
    /// A part also ends once it has this many rows.
    max_part_rows: u64,
    /// Rows that are decoded at a time. Reduced if some rows are much larger than most.
    chunk_rows: usize,
    /// Reads the rows from `next_row` on.
    reader: Option<ParquetRecordBatchReader>,
    is_deleted: Option<IsDeleted>,
}

impl Decoder {
    /// Makes the decoder skip the rows for which `is_deleted` returns true.
    pub(crate) fn without(self, is_deleted: Option<IsDeleted>) -> Self {
        Self { is_deleted, ..self }
    }

    /// Decodes the next part, or says what is wrong with the file. Never panics.
    pub(crate) fn next_part(&mut self) -> Result<Decoded, FileError> {
        catch_panic(|| self.decode_part())
    }

    /// Decodes chunks until the part is full or the file ends.
    fn decode_part(&mut self) -> Result<Decoded, FileError> {
        if self.found.data.is_none() && self.row_reader.is_none() {
            // The file is older than the column `data`, so that column is null in all its rows
            // (Delta protocol, "Schema Serialization Format").
            let rows = self.file_rows.saturating_sub(self.next_row);
            return Ok(Decoded::only_nulls(rows));
        }

        let mut part = Decoded::default();
        let mut bytes_so_far = 0;
        let mut typed_chunks = Vec::new();
        while self.should_read_on(bytes_so_far, part.rows) {
            let Some(stored_rows) = self.next_counted_chunk()? else {
                part.is_last = true;
                break;
            };
            part.rows += stored_rows.num_rows() as u64;
            let live_rows = self.without_deleted(stored_rows)?;

            let chunk_bytes;
            if let Some(reader) = &self.row_reader {
                let typed_rows = match reader.conform(&live_rows) {
                    Ok(converted) => converted,
                    Err(mismatch) => return Ok(Decoded::mismatch(mismatch)),
                };
                chunk_bytes = typed_rows.get_array_memory_size();
                typed_chunks.push(typed_rows);
            } else {
                let prefix_bytes = if self.data_in_place.is_some() {
                    LENGTH_BYTES
                } else {
                    0
                };
                part.push_bytes(&live_rows, self.found, prefix_bytes)?;
                chunk_bytes = live_rows.get_array_memory_size();
            }
            bytes_so_far += chunk_bytes;
            self.shrink_chunks_if_oversized(chunk_bytes);
        }
        Ok(self.finish_part(part, typed_chunks))
    }

    /// Joins the typed rows of a part into its single chunk. A part of bytes is returned unchanged.
    fn finish_part(&self, mut part: Decoded, typed_chunks: Vec<RecordBatch>) -> Decoded {
        if let Some(reader) = &self.row_reader
            && !typed_chunks.is_empty()
        {
            match reader.join(typed_chunks) {
                Ok(chunk) => part.chunks = vec![chunk],
                Err(mismatch) => return Decoded::mismatch(mismatch),
            }
        }
        part
    }

    /// Scales later chunks down to about `part_bytes`, if the last chunk was far larger than that.
    fn shrink_chunks_if_oversized(&mut self, last_chunk_bytes: usize) {
        if last_chunk_bytes / TOLERATED_OVERSIZE > self.part_bytes {
            self.shrink_chunks(last_chunk_bytes / self.part_bytes.max(1));
        }
    }

    /// Whether to read another chunk, given the bytes and rows that the current part has so far.
    fn should_read_on(&self, bytes: usize, rows: u64) -> bool {
        let has_room = bytes < self.part_bytes && rows < self.max_part_rows;
        // After the last row, one more read confirms that the file ends there.
        has_room || self.next_row == self.file_rows
    }

    /// Decodes the next chunk, and advances `next_row`. Fails if the file has more or fewer rows
    /// than its footer says.
    fn next_counted_chunk(&mut self) -> Result<Option<RecordBatch>, FileError> {
        let Some(rows) = self.next_chunk()? else {
            expect_rows(self.next_row, self.file_rows)?;
            return Ok(None);
        };
        self.next_row += rows.num_rows() as u64;
        if self.next_row > self.file_rows {
            expect_rows(self.next_row, self.file_rows)?;
        }
        self.with_data_in_place(rows).map(Some)
    }

    /// Puts the column `data` in front of the rows that were read last, unless they have it.
    fn with_data_in_place(&self, rows: RecordBatch) -> Result<RecordBatch, FileError> {
        let Some(data) = &self.data_in_place else {
            return Ok(rows);
        };
        let first_row = self.next_row as usize - rows.num_rows();
        let data: ArrayRef = Arc::new(data.slice(first_row, rows.num_rows()));
        let mut columns = vec![(DATA, data)];
        for (field, column) in rows.schema_ref().fields().iter().zip(rows.columns()) {
            columns.push((field.name(), column.clone()));
        }
        Ok(RecordBatch::try_from_iter(columns)?)
    }

    /// Leaves the messages in the file if it allows that, and if they are decoded as one chunk.
    fn try_data_in_place(&mut self) {
        let is_one_chunk = self.fits_one_part && self.file_rows <= self.chunk_rows as u64;
        let begins_with_bytes = self.found.data == Some(0)
            && *self.footer.schema().field(0).data_type() == DataType::Binary;
        if !is_one_chunk || !begins_with_bytes {
            return;
        }
        self.data_in_place = first_column_in_place(&self.file, self.footer.metadata());
        if self.data_in_place.is_some() {
            let others = self.found.all().filter(|column| *column != 0);
            self.columns = ProjectionMask::roots(self.footer.parquet_schema(), others);
        }
    }

    /// Drops the deleted rows from `rows`, which must be the rows that were read last.
    fn without_deleted(&self, rows: RecordBatch) -> Result<RecordBatch, FileError> {
        let Some(is_deleted) = &self.is_deleted else {
            return Ok(rows);
        };
        let first_row = self.next_row - rows.num_rows() as u64;
        let is_kept: BooleanArray = (first_row..self.next_row)
            .map(|row| Some(!is_deleted(row)))
            .collect();
        Ok(filter_record_batch(&rows, &is_kept)?)
    }

    /// Decodes the next chunk. After an error, retries with fewer rows, since the chunk may have
    /// exceeded the 2 GiB limit of an Arrow array.
    fn next_chunk(&mut self) -> Result<Option<RecordBatch>, FileError> {
        loop {
            let mut reader = match self.reader.take() {
                Some(reader) => reader,
                None => self.reader_from_next_row()?,
            };
            match reader.next().transpose() {
                Ok(rows) => {
                    self.reader = Some(reader);
                    return Ok(rows);
                }
                Err(error) if self.chunk_rows == 1 => return Err(error.into()),
                Err(_) => self.shrink_chunks(RETRY_SHRINK_FACTOR),
            }
        }
    }

    /// Divides the number of rows per chunk by `factor`. The Parquet reader is dropped, since its
    /// batch size can't be changed.
    fn shrink_chunks(&mut self, factor: usize) {
        self.chunk_rows = (self.chunk_rows / factor).max(1);
        self.reader = None;
    }

    /// Reduces the rows per chunk, so that even a chunk of the largest rows fits into a part. The
    /// initial number comes from the mean row size, which hides a run of large rows among many
    /// small ones.
    fn fit_chunks_to(&mut self, largest_row_bytes: u64) {
        if self.fits_one_part {
            return;
        }
        let row_bytes = (largest_row_bytes as usize).max(1);
        let fitting_rows = (self.part_bytes / row_bytes).max(1);
        if fitting_rows < self.chunk_rows / TOLERATED_OVERSIZE {
            self.chunk_rows = fitting_rows;
            // Chunks of small rows are now far below `part_bytes`, so let a part have several.
            self.max_part_rows = self.max_part_rows.max(JOINED_ROWS);
        }
    }

    /// Builds a Parquet reader that starts at `next_row`. The first call also validates the pages.
    fn reader_from_next_row(&mut self) -> Result<ParquetRecordBatchReader, FileError> {
        if !self.are_pages_checked {
            let is_read = |column| self.columns.leaf_included(column);
            let largest_row_bytes =
                guard::check_pages(&self.file, self.footer.metadata(), is_read)?;
            self.are_pages_checked = true;
            self.fit_chunks_to(largest_row_bytes);
            self.try_data_in_place();
        }
        ParquetRecordBatchReaderBuilder::new_with_metadata(self.file.clone(), self.footer.clone())
            .with_projection(self.columns.clone())
            .with_batch_size(self.chunk_rows)
            .with_offset(usize::try_from(self.next_row).unwrap_or(usize::MAX))
            .build()
            .map_err(FileError::from)
    }
}

impl Decoded {
    /// The last part of a file, in which no row has a message.
    fn only_nulls(rows: u64) -> Self {
        Self {
            rows,
            is_last: true,
            nulls: rows,
            ..Self::default()
        }
    }

    /// The part that ends a file whose rows don't fit the table's schema.
    fn mismatch(reason: SchemaMismatch) -> Self {
        Self {
            is_last: true,
            mismatch: Some(reason),
            ..Self::default()
        }
    }

    /// Adds a chunk of messages of bytes. Retractions and nulls are counted and left out.
    fn push_bytes(
        &mut self,
        rows: &RecordBatch,
        found: FoundColumns,
        prefix_bytes: usize,
    ) -> Result<(), FileError> {
        let mut chunk = chunk_of_bytes(rows, found, prefix_bytes)?;
        if let Some(diff) = found.column(rows, found.diff) {
            let additions = is_addition(diff)?;
            self.retractions += additions.false_count() as u64;
            chunk = chunk.keep(&additions)?;
        }
        if let Some(ByteMessages { values: data, .. }) = chunk.bytes()
            && data.null_count() > 0
        {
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

/// Picks the columns of messages of bytes from decoded rows.
fn chunk_of_bytes(
    rows: &RecordBatch,
    found: FoundColumns,
    prefix_bytes: usize,
) -> Result<Chunk, FileError> {
    let Some(data) = found.column(rows, found.data) else {
        return Err(FileError::NoDataColumn);
    };
    let key = found.column(rows, found.key);
    let seq = found.column(rows, found.seq);
    let due_us = found.column(rows, found.due_us);
    Ok(Chunk {
        data: Data::Bytes(ByteMessages {
            values: as_binary(data)?,
            prefix_bytes,
        }),
        key: key.and_then(|column| column.as_string_opt().cloned()),
        seq: seq.and_then(|column| column.as_primitive_opt().cloned()),
        due_us: due_us.and_then(|column| column.as_primitive_opt().cloned()),
        dead_letter: dead_letter_columns(rows, found),
    })
}

/// The columns [`DEAD_LETTER`] as one struct; `None` unless the file has all of them.
fn dead_letter_columns(rows: &RecordBatch, found: FoundColumns) -> Option<ArrayRef> {
    let mut columns = Vec::new();
    for (index, (name, _)) in found.dead_letter.into_iter().zip(DEAD_LETTER) {
        columns.push((name, found.column(rows, index)?.clone()));
    }
    Some(Arc::new(StructArray::try_from(columns).ok()?))
}

/// Converts the column `data` to binary, from any type that other writers use for it.
fn as_binary(data: &ArrayRef) -> Result<BinaryArray, FileError> {
    match data.data_type() {
        // Copy the values here instead of calling `cast`, since arrow-cast is compiled without
        // optimizations. A column over 2 GiB falls through to `cast`, which reports the error.
        DataType::FixedSizeBinary(_)
            if i32::try_from(data.as_fixed_size_binary().values().len()).is_ok() =>
        {
            Ok(data.as_fixed_size_binary().iter().collect())
        }
        DataType::Binary | DataType::Utf8 | DataType::FixedSizeBinary(_) => {
            let data = cast(data, &DataType::Binary)?;
            Ok(data.as_binary().clone())
        }
        other => Err(FileError::WrongDataType(other.clone())),
    }
}

/// Says for each row whether it adds a message. A row with a negative `diff` retracts one.
fn is_addition(diff: &ArrayRef) -> Result<BooleanArray, FileError> {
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
        other => Err(FileError::WrongDiffType(other.clone())),
    }
}
