//! Decodes the rows of a data file within a bound of memory.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Int64Array, RecordBatch, StringArray, StructArray,
    UInt32Array,
};
use arrow_cast::cast;
use arrow_schema::{ArrowError, DataType};
use arrow_select::filter::filter;
use arrow_select::take::take;
use bytes::Bytes;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ParquetRecordBatchReader, ParquetRecordBatchReaderBuilder,
};

use super::{Found, Opened, catch_panic, expect_rows, guard};
use crate::data::columns::DEAD_LETTER;

/// Consecutive rows of a data file: all of them, or as many as the memory bound allows.
#[derive(Debug, Default)]
pub(crate) struct Decoded {
    /// How many rows, including those that are left out of the chunks.
    pub rows: u64,
    /// Whether no more rows come after them.
    pub is_last: bool,
    pub chunks: Vec<Chunk>,
    /// Rows with `diff < 0`, left out of the chunks.
    pub retractions: u64,
    /// Rows whose `data` is null, left out of the chunks.
    pub nulls: u64,
}

/// Some rows: the messages, with their sequence numbers and due times if the file has them, and with their keys if these
/// were requested too.
#[derive(Clone, Debug)]
pub(crate) struct Chunk {
    pub data: BinaryArray,
    pub key: Option<StringArray>,
    pub seq: Option<Int64Array>,
    pub due_us: Option<Int64Array>,
    /// A struct of the columns [`DEAD_LETTER`].
    pub dead_letter: Option<ArrayRef>,
}

/// The most rows in a chunk. The column of this many 17-byte messages is about two megabytes.
const CHUNK_ROWS: usize = 128 * 1024;
/// The most rows in a chunk if their decoded size is unknown: few enough for rows of a megabyte.
const MAX_UNSIZED_ROWS: u64 = 64;

impl Opened {
    /// Decodes the file from row `first_row` on, in parts of about `part_bytes`.
    pub(crate) fn decoder(self, first_row: u64, part_bytes: usize) -> Decoder {
        let max_rows = if self.decoded_bytes().is_some() { CHUNK_ROWS as u64 } else { MAX_UNSIZED_ROWS };
        // Rows take at least as many bytes decoded as encoded.
        let bytes = self.decoded_bytes().unwrap_or_else(|| self.uncompressed_bytes());
        let rows_of_a_part = part_bytes as u128 * u128::from(self.rows) / u128::from(bytes.max(1));
        let chunk_rows = rows_of_a_part.clamp(1, max_rows.into()) as usize;
        let Self { file, footer, found, columns, rows } = self;
        Decoder {
            file,
            footer,
            found,
            columns: Some(columns),
            rows,
            row: first_row,
            part_bytes,
            chunk_rows,
            reader: None,
        }
    }
}

/// Decodes a data file part by part, since a few kilobytes of dictionary and run lengths can decode to billions of rows.
pub(crate) struct Decoder {
    file: Bytes,
    footer: ArrowReaderMetadata,
    found: Found,
    /// The columns to read; `None` once the first reader was built.
    columns: Option<ProjectionMask>,
    /// How many rows the file has.
    rows: u64,
    /// The number of the next row.
    row: u64,
    part_bytes: usize,
    /// Rows that are decoded at a time. Reduced if some rows are much larger than most.
    chunk_rows: usize,
    /// Reads the rows from `row` on.
    reader: Option<ParquetRecordBatchReader>,
}

impl Decoder {
    /// Decodes the next part, or says what is wrong with the file. Never panics.
    pub(crate) fn next_part(&mut self) -> Result<Decoded, String> {
        catch_panic(|| self.decode())
    }

    fn decode(&mut self) -> Result<Decoded, String> {
        if self.found.data.is_none() {
            // A column that was added later is null in older files (Delta protocol, "Schema Serialization Format").
            let rows = self.rows.saturating_sub(self.row);
            return Ok(Decoded { rows, is_last: true, nulls: rows, ..Decoded::default() });
        }
        let (mut decoded, mut bytes) = (Decoded::default(), 0);
        // After the last row, read on to see the end of the file.
        while bytes < self.part_bytes || self.row == self.rows {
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
            let chunk_bytes = rows.get_array_memory_size();
            bytes += chunk_bytes;
            decoded.take(&rows, self.found)?;
            if chunk_bytes / 2 > self.part_bytes {
                self.read_fewer_at_a_time(chunk_bytes / self.part_bytes.max(1));
            }
        }
        Ok(decoded)
    }

    /// The next rows. If the Parquet crate can't decode so many at a time, tries fewer: an array has at most 2 GiB.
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

    fn reader_from_here(&mut self) -> Result<ParquetRecordBatchReader, String> {
        let columns = match self.columns.take() {
            Some(columns) => {
                guard::check_pages(&self.file, self.footer.metadata(), |column| {
                    columns.leaf_included(column)
                })?;
                columns
            }
            None => self.found.mask(&self.footer),
        };
        ParquetRecordBatchReaderBuilder::new_with_metadata(self.file.clone(), self.footer.clone())
            .with_projection(columns)
            .with_batch_size(self.chunk_rows)
            .with_offset(usize::try_from(self.row).unwrap_or(usize::MAX))
            .build()
            .map_err(|error| error.to_string())
    }
}

impl Decoded {
    fn take(&mut self, rows: &RecordBatch, found: Found) -> Result<(), String> {
        let column = |index| found.column(rows, index);
        let data = column(found.data).ok_or("it has no column `data`")?;
        let numbers = |index| column(index)?.as_primitive_opt::<Int64Type>().cloned();
        let key = column(found.key).and_then(|keys| keys.as_string_opt().cloned());
        let named = |(index, (name, _))| Some((name, column(index)?.clone()));
        let dead_letter: Option<Vec<_>> = found.dead_letter.into_iter().zip(DEAD_LETTER).map(named).collect();
        let dead_letter =
            dead_letter.and_then(|columns| Some(Arc::new(StructArray::try_from(columns).ok()?) as ArrayRef));
        let mut chunk = Chunk {
            data: as_binary(data)?,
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
        if chunk.data.null_count() > 0 {
            self.nulls += chunk.data.null_count() as u64;
            let present = BooleanArray::from_iter(chunk.data.iter().map(|value| Some(value.is_some())));
            chunk = chunk.keep(&present)?;
        }
        if !chunk.data.is_empty() {
            self.chunks.push(chunk);
        }
        Ok(())
    }
}

impl Chunk {
    pub(crate) fn keep(self, rows: &BooleanArray) -> Result<Self, String> {
        if rows.false_count() == 0 {
            return Ok(self);
        }
        self.map(|column| filter(column, rows))
    }

    /// These rows, in buffers of their own.
    pub(crate) fn copy(&self, rows: Range<usize>) -> Result<Self, String> {
        let rows = UInt32Array::from_iter_values(rows.start as u32..rows.end as u32);
        self.map(|column| take(column, &rows, None))
    }

    fn map(&self, select: impl Fn(&dyn Array) -> Result<ArrayRef, ArrowError>) -> Result<Self, String> {
        let select = |column: &dyn Array| select(column).map_err(|error| error.to_string());
        let numbers = |numbers: &Option<Int64Array>| -> Result<_, String> {
            let selected = numbers.as_ref().map(|numbers| select(numbers)).transpose()?;
            Ok(selected.map(|selected| selected.as_primitive().clone()))
        };
        let data = select(&self.data)?.as_binary().clone();
        let key = self.key.as_ref().map(|key| select(key)).transpose()?.map(|key| key.as_string().clone());
        let dead_letter = self.dead_letter.as_deref().map(select).transpose()?;
        Ok(Self { data, key, seq: numbers(&self.seq)?, due_us: numbers(&self.due_us)?, dead_letter })
    }
}

fn as_binary(data: &ArrayRef) -> Result<BinaryArray, String> {
    match data.data_type() {
        DataType::Binary | DataType::Utf8 | DataType::FixedSizeBinary(_) => {
            let data = cast(data, &DataType::Binary).map_err(|error| error.to_string())?;
            Ok(data.as_binary().clone())
        }
        other => Err(format!("its column `data` is {other}, not binary or string")),
    }
}

fn is_addition(diff: &ArrayRef) -> Result<BooleanArray, String> {
    match diff.data_type() {
        DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64 => {
            let diff = cast(diff, &DataType::Int64).map_err(|error| error.to_string())?;
            let diff = diff.as_primitive::<Int64Type>().iter();
            Ok(diff.map(|value| Some(value.is_none_or(|value| value >= 0))).collect())
        }
        other => Err(format!("its column `diff` is {other}, not a whole number")),
    }
}
