//! Decoded messages of bytes, which may still lie in their file.
//!
//! In a plain page, each message follows its length. An array whose values include those lengths can
//! use the page as its buffer. Arrow's view arrays would take 16 bytes a message instead of 4, and a
//! selection from them would keep the whole file in memory.

use std::hint::black_box;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::BinaryArray;
use arrow_buffer::OffsetBuffer;
use bytes::Bytes;
use parquet::basic::{Compression, Encoding, Type};
use parquet::file::metadata::ParquetMetaData;
use parquet::file::serialized_reader::SerializedPageReader;

use crate::data::plain_page::LENGTH_BYTES;

/// A smaller file may be a slice of its connection's buffer, which it would keep in memory.
const MIN_FILE_BYTES: usize = 1 << 20;
/// A kept message keeps its whole file in memory. So the messages stay in the file only if their own
/// bytes are at least this share of it.
const MIN_SHARE_OF_FILE: f64 = 0.99;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ByteMessages {
    pub(super) values: BinaryArray,
    /// How many bytes at the start of each value aren't part of the message.
    pub(super) prefix_bytes: usize,
}

#[cfg(test)]
impl From<BinaryArray> for ByteMessages {
    fn from(values: BinaryArray) -> Self {
        Self {
            values,
            prefix_bytes: 0,
        }
    }
}

impl ByteMessages {
    #[inline]
    pub(crate) fn get(&self, row: usize) -> &[u8] {
        &self.values.value(row)[self.prefix_bytes..]
    }

    #[inline]
    pub(crate) fn iter(&self, rows: Range<usize>) -> impl Iterator<Item = &[u8]> {
        let offsets = &self.values.value_offsets()[rows.start..=rows.end];
        let bytes = self.values.value_data();
        let prefix_bytes = self.prefix_bytes;
        offsets
            .windows(2)
            .map(move |ends| &bytes[ends[0] as usize + prefix_bytes..ends[1] as usize])
    }

    /// The size of some of the messages in bytes.
    pub(super) fn size(&self, rows: Range<usize>) -> usize {
        let offsets = self.values.value_offsets();
        (offsets[rows.end] - offsets[rows.start]) as usize - self.prefix_bytes * rows.len()
    }
}

/// The values of a file's first column with their lengths, without a copy. `None` unless the column
/// is one intact plain page that makes up nearly all of the file.
pub(super) fn first_column_in_place(file: &Bytes, footer: &ParquetMetaData) -> Option<BinaryArray> {
    let [group] = footer.row_groups() else {
        return None;
    };
    let column = group.columns().first()?;
    let rows = usize::try_from(group.num_rows()).ok()?;
    let is_uncompressed_bytes = column.column_type() == Type::BYTE_ARRAY
        && column.column_descr().max_def_level() == 0
        && column.compression() == Compression::UNCOMPRESSED;
    if !is_uncompressed_bytes || file.len() < MIN_FILE_BYTES {
        return None;
    }

    let mut pages = SerializedPageReader::new(Arc::new(file.clone()), column, rows, None).ok()?;
    let page = pages.next()?.ok()?;
    let is_whole_column = page.is_data_page() && page.num_values() as usize == rows;
    if !is_whole_column || page.encoding() != Encoding::PLAIN {
        return None;
    }
    let values = page.buffer().clone();
    let message_bytes = values.len().checked_sub(LENGTH_BYTES * rows)?;
    if (message_bytes as f64) < MIN_SHARE_OF_FILE * file.len() as f64 {
        return None;
    }
    BinaryArray::try_new(find_offsets(&values, rows)?, values.into(), None).ok()
}

/// Where each value of a plain page begins; `None` unless the page has exactly `rows` values.
fn find_offsets(page: &[u8], rows: usize) -> Option<OffsetBuffer<i32>> {
    const ROWS_AHEAD: usize = 8;

    let mut offsets = Vec::with_capacity(rows + 1);
    offsets.push(0);
    let mut rest = page;
    let ahead_bytes = ROWS_AHEAD * (page.len() / rows.max(1));
    for _ in 0..rows {
        // Each length is a cache miss that waits for the one before. If the messages have one size,
        // this read fetches a later length meanwhile.
        black_box(rest.get(ahead_bytes).copied());
        let (length, after_length) = rest.split_first_chunk()?;
        rest = after_length.get(u32::from_le_bytes(*length) as usize..)?;
        offsets.push(i32::try_from(page.len() - rest.len()).ok()?);
    }
    rest.is_empty().then(|| OffsetBuffer::new(offsets.into()))
}
