//! Writes an uncompressed file whose messages are a single page, without copying them.
//!
//! The file is three buffers: its start up to the page's header, the batch's own buffer, and the
//! other columns with the footer. The Parquet crate writes the last one. It has to count the page
//! in its offsets, so it is given a blank of that size, which its output then drops.

use std::io::{self, Read, Write};

use arrow_array::ArrayRef;
use arrow_schema::SchemaRef;
use bytes::Bytes;
use object_store::PutPayload;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_writer::{ArrowWriterOptions, compute_leaves};
use parquet::basic::{Encoding, PageType};
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::Result;
use parquet::file::metadata::{ColumnChunkMetaData, PageEncodingStats};
use parquet::file::reader::{ChunkReader, Length};
use parquet::schema::types::ColumnDescPtr;

use super::{checksum, without_spare_room};
use crate::data::plain_page::PlainPage;

const MAGIC: &[u8] = b"PAR1";

/// Writes a file in which `page` is the first column of `schema`.
pub(super) fn write(
    page: PlainPage,
    other_columns: &[ArrayRef],
    schema: &SchemaRef,
    options: ArrowWriterOptions,
) -> Result<PutPayload> {
    let rows = page.len();
    let header = page_header(rows, page.values.len());
    let blank = Blank {
        bytes: header.len() + page.values.len(),
    };
    let output = FileEnd {
        to_skip: MAGIC.len() + blank.bytes,
        kept: Vec::new(),
    };
    let writer = ArrowWriter::try_new_with_options(output, schema.clone(), options)?;
    let (mut file, factory) = writer.into_serialized_writer()?;

    let described = describe_column(file.schema_descr().column(0), rows, blank.bytes)?;
    let mut group = file.next_row_group()?;
    group.append_column(&blank, described)?;
    let column_writers = factory.create_column_writers(0)?;
    for (index, mut column) in column_writers.into_iter().enumerate().skip(1) {
        for leaf in &compute_leaves(schema.field(index), &other_columns[index - 1])? {
            column.write(leaf)?;
        }
        column.close()?.append_to_row_group(&mut group)?;
    }
    group.close()?;
    file.append_key_value_metadata(checksum::placeholder());

    let start = [MAGIC, &header].concat();
    let mut end = file.into_inner()?.kept;
    let mut crc = crc32fast::Hasher::new();
    crc.update(&start);
    crc.combine(&page.checksum());
    checksum::fill_in(crc, &mut end);
    Ok(PutPayload::from_iter(
        [start, page.values, end].map(without_spare_room),
    ))
}

/// The metadata of a column that is one plain page of `bytes`, including its header.
fn describe_column(column: ColumnDescPtr, rows: usize, bytes: usize) -> Result<ColumnCloseResult> {
    let pages = PageEncodingStats {
        page_type: PageType::DATA_PAGE,
        encoding: Encoding::PLAIN,
        count: 1,
    };
    let metadata = ColumnChunkMetaData::builder(column)
        .set_encodings(vec![Encoding::PLAIN, Encoding::RLE])
        .set_page_encoding_stats(vec![pages])
        .set_num_values(rows as i64)
        .set_total_compressed_size(bytes as i64)
        .set_total_uncompressed_size(bytes as i64)
        .build()?;
    Ok(ColumnCloseResult {
        bytes_written: bytes as u64,
        rows_written: rows as u64,
        metadata,
        bloom_filter: None,
        column_index: None,
        offset_index: None,
    })
}

fn page_header(rows: usize, bytes: usize) -> Vec<u8> {
    // In Thrift's compact protocol, this byte begins a struct whose field id is the previous id
    // plus two.
    const DATA_PAGE_HEADER: u8 = 0x2c;
    const DATA_PAGE: usize = 0;
    const PLAIN: usize = 0;
    const RLE: usize = 3;

    let mut header = Vec::new();
    // The type of the page, and its size before and after compression.
    for value in [DATA_PAGE, bytes, bytes] {
        push_i32_field(&mut header, value);
    }
    header.push(DATA_PAGE_HEADER);
    // The number of values, their encoding, and the encodings of the definition and repetition
    // levels.
    for value in [rows, PLAIN, RLE, RLE] {
        push_i32_field(&mut header, value);
    }
    // A stop byte for each of the two nested structs.
    header.extend([0, 0]);
    header
}

/// Appends a struct's next field in Thrift's compact protocol, as a zigzag varint.
fn push_i32_field(header: &mut Vec<u8>, value: usize) {
    const NEXT_FIELD_IS_I32: u8 = 0x15;
    header.push(NEXT_FIELD_IS_I32);
    let mut rest = 2 * value;
    while rest >= 0x80 {
        header.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    header.push(rest as u8);
}

/// Bytes whose content doesn't matter. Reading them leaves the buffer as it is.
#[derive(Clone, Copy)]
struct Blank {
    bytes: usize,
}

impl Read for Blank {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = buffer.len().min(self.bytes);
        self.bytes -= count;
        Ok(count)
    }
}

impl Length for Blank {
    fn len(&self) -> u64 {
        self.bytes as u64
    }
}

impl ChunkReader for Blank {
    type T = Self;

    fn get_read(&self, start: u64) -> Result<Self> {
        let bytes = self.bytes.saturating_sub(start as usize);
        Ok(Self { bytes })
    }

    fn get_bytes(&self, _start: u64, length: usize) -> Result<Bytes> {
        Ok(vec![0; length].into())
    }
}

/// An output that keeps only what follows the page.
struct FileEnd {
    to_skip: usize,
    kept: Vec<u8>,
}

impl Write for FileEnd {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let skipped = bytes.len().min(self.to_skip);
        self.to_skip -= skipped;
        self.kept.extend_from_slice(&bytes[skipped..]);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
