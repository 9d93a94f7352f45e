//! A fast path that writes the messages of a large, uncompressed file as a single page. The Parquet
//! crate's writer would copy the messages four times, and its reader would reallocate whenever a
//! further page outgrows its buffer.

use std::io::{self, Read};

use arrow_array::cast::AsArray;
use arrow_array::{Array, BinaryArray, RecordBatch};
use bytes::Bytes;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_writer::compute_leaves;
use parquet::basic::Encoding;
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::Result;
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::reader::{ChunkReader, Length};

use super::checksum;

/// Writes and ends a file. The first column of `rows` has the messages, without nulls.
pub(super) fn write(writer: ArrowWriter<Vec<u8>>, rows: &RecordBatch) -> Result<Bytes> {
    let (mut file, factory) = writer.into_serialized_writer()?;
    let page = Page::new(rows.column(0).as_binary().clone());
    let metadata = ColumnChunkMetaData::builder(file.schema_descr().column(0))
        .set_encodings(vec![Encoding::PLAIN, Encoding::RLE])
        .set_num_values(rows.num_rows() as i64)
        .set_total_compressed_size(page.len() as i64)
        .set_total_uncompressed_size(page.len() as i64)
        .build()?;
    let written = ColumnCloseResult {
        bytes_written: page.len(),
        rows_written: rows.num_rows() as u64,
        metadata,
        bloom_filter: None,
        column_index: None,
        offset_index: None,
    };
    let mut group = file.next_row_group()?;
    group.append_column(&page, written)?;

    // The Parquet crate encodes the other columns.
    let column_writers = factory.create_column_writers(0)?;
    for (index, mut column) in column_writers.into_iter().enumerate().skip(1) {
        for leaf in &compute_leaves(rows.schema().field(index), rows.column(index))? {
            column.write(leaf)?;
        }
        column.close()?.append_to_row_group(&mut group)?;
    }
    group.close()?;
    checksum::finish_file(file)
}

/// A data page in the PLAIN encoding: a header, followed by the length-prefixed messages.
#[derive(Clone)]
struct Page {
    header: Vec<u8>,
    messages: BinaryArray,
    /// The index of the next message to read.
    next: usize,
    /// How many bytes of the message at `next` were read, including its four-byte length prefix.
    offset: usize,
}

impl Page {
    fn new(messages: BinaryArray) -> Self {
        // In Thrift's compact protocol, this byte begins a struct whose field id is the previous id
        // plus two.
        const DATA_PAGE_HEADER: u8 = 0x2c;
        const DATA_PAGE: usize = 0;
        const PLAIN: usize = 0;
        const RLE: usize = 3;

        let bytes = body_bytes(&messages);
        let mut header = Vec::new();
        // The type of the page, and its size before and after compression.
        for value in [DATA_PAGE, bytes, bytes] {
            push_i32_field(&mut header, value);
        }
        header.push(DATA_PAGE_HEADER);
        // The number of values, their encoding, and the encodings of the definition and repetition
        // levels.
        for value in [messages.len(), PLAIN, RLE, RLE] {
            push_i32_field(&mut header, value);
        }
        // A stop byte for each of the two nested structs.
        header.extend([0, 0]);
        Self {
            header,
            messages,
            next: 0,
            offset: 0,
        }
    }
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

fn body_bytes(messages: &BinaryArray) -> usize {
    messages.values().len() + size_of::<u32>() * messages.len()
}

/// Reads the page's body, without the header.
impl Read for Page {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while filled < buffer.len() && self.next < self.messages.len() {
            let message = self.messages.value(self.next);
            let room = &mut buffer[filled..];
            let length = (message.len() as u32).to_le_bytes();
            let whole = length.len() + message.len();
            let count = match self.offset {
                0 if whole <= room.len() => {
                    room[..4].copy_from_slice(&length);
                    room[4..whole].copy_from_slice(message);
                    whole
                }
                ..4 => (&length[self.offset..]).read(room)?,
                _ => (&message[self.offset - 4..]).read(room)?,
            };
            filled += count;
            self.offset += count;
            if self.offset == whole {
                self.next += 1;
                self.offset = 0;
            }
        }
        Ok(filled)
    }
}

impl Length for Page {
    fn len(&self) -> u64 {
        (self.header.len() + body_bytes(&self.messages)) as u64
    }
}

impl ChunkReader for Page {
    type T = io::Chain<io::Cursor<Vec<u8>>, Self>;

    fn get_read(&self, start: u64) -> Result<Self::T> {
        let mut bytes = io::Cursor::new(self.header.clone()).chain(self.clone());
        io::copy(&mut bytes.by_ref().take(start), &mut io::sink())?;
        Ok(bytes)
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        let mut bytes = vec![0; length];
        self.get_read(start)?.read_exact(&mut bytes)?;
        Ok(bytes.into())
    }
}
