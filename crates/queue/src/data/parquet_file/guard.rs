//! Checks a data file for contents that make the Parquet crate abort the process or run for hours
//! (seen with 59.3.2, the newest version that deltalake accepts). `catch_unwind` helps in neither
//! case. The checks are meant for damaged or fuzzed files. They trust the Thrift types that a file
//! declares for its fields.

use std::slice;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use parquet::basic::Encoding;
use parquet::column::page::Page;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use parquet::file::serialized_reader::SerializedPageReader;

use super::FileError;

/// The maximum nesting depth. Parquet's metadata has fewer than ten levels, and a real schema not
/// many more.
const MAX_DEPTH: usize = 64;
/// The most values that a page may declare. Real pages have tens of thousands.
const MAX_PAGE_VALUES: u32 = 1 << 27;

/// Identifies a field of a Thrift structure, by its own id and that of the enclosing field.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Field {
    parent: u64,
    id: u64,
}

type Visitor<'s> = dyn FnMut(Field, Seen) + 's;

const ROOT: Field = Field { parent: 0, id: 0 };

// The fields of `FileMetaData` and `PageHeader` that are checked, from `parquet.thrift`.
const COLUMN_ENCODINGS: Field = Field { parent: 3, id: 2 };
const REPETITION_HISTOGRAM: Field = Field { parent: 16, id: 2 };
const DEFINITION_HISTOGRAM: Field = Field { parent: 16, id: 3 };
const SCHEMA: Field = Field { parent: 0, id: 2 };
const NUM_CHILDREN: Field = Field { parent: 2, id: 5 };
const UNCOMPRESSED_PAGE_SIZE: Field = Field { parent: 0, id: 2 };
const COMPRESSED_PAGE_SIZE: Field = Field { parent: 0, id: 3 };
const DICTIONARY_VALUES: Field = Field { parent: 7, id: 1 };
const ENCODING: Field = Field { parent: 5, id: 2 };
const ENCODING_V2: Field = Field { parent: 8, id: 4 };
const NUM_VALUES: Field = Field { parent: 5, id: 1 };
const NUM_VALUES_V2: Field = Field { parent: 8, id: 1 };

/// The ids of `DELTA_LENGTH_BYTE_ARRAY` and `DELTA_BYTE_ARRAY`, whose values begin with a count.
const COUNTED_ENCODINGS: [i64; 2] = [6, 7];

/// An item that [`walk`] reports to its visitor.
enum Seen {
    StartOfStructure,
    Integer(i64),
    /// The header of a list of integers, with its distance in bytes from the end of the input.
    Integers(usize),
}

/// A file's footer, without its length and the magic bytes.
fn footer_of(file: &[u8]) -> Option<&[u8]> {
    let (before, length) = file.strip_suffix(b"PAR1")?.split_last_chunk()?;
    let length = u32::from_le_bytes(*length) as usize;
    let start = before.len().checked_sub(length)?;
    before.get(start..)
}

/// Repairs a footer in which a list declares the wrong integer width. Returns a repaired copy of
/// the file, or `None` if there is nothing to repair. Thrift encodes all widths alike, and only the
/// Parquet crate insists on the prescribed width.
pub(super) fn repair_list_types(file: &[u8]) -> Option<Bytes> {
    let mut repaired: Option<Vec<u8>> = None;
    let mut repair = |field: Field, seen: Seen| {
        let (left, kind) = match (field, seen) {
            (COLUMN_ENCODINGS, Seen::Integers(left)) => (left, I32),
            (REPETITION_HISTOGRAM | DEFINITION_HISTOGRAM, Seen::Integers(left)) => (left, I64),
            _ => return,
        };
        // The footer is followed by its length and the magic bytes, which take four bytes each.
        let at = file.len() - 8 - left;
        if file[at] & 0x0f != kind {
            let copy = repaired.get_or_insert_with(|| file.to_vec());
            copy[at] = file[at] & 0xf0 | kind;
        }
    };
    walk(&mut footer_of(file)?, STRUCT, ROOT, 0, &mut repair)?;
    repaired.map(Bytes::from)
}

/// Checks a file's footer. A file without one passes, since the Parquet crate reports that.
pub(super) fn check_footer(file: &[u8]) -> Result<(), FileError> {
    let Some(mut footer) = footer_of(file) else {
        return Ok(());
    };
    // The number of children of each schema element.
    let mut children = Vec::new();
    let mut visit = |field: Field, value: Seen| match (field, value, children.last_mut()) {
        (SCHEMA, Seen::StartOfStructure, _) => children.push(0),
        (NUM_CHILDREN, Seen::Integer(count), Some(last)) => *last = count,
        _ => {}
    };
    walk(&mut footer, STRUCT, ROOT, 0, &mut visit).ok_or(FileError::BrokenFooter)?;
    let mut elements = children.iter();
    while elements.len() > 0 {
        if !is_tree(&mut elements, 0) {
            return Err(FileError::BrokenSchema);
        }
    }
    Ok(())
}

/// Consumes one subtree of a flattened schema, given each element's number of children. Returns
/// whether all declared children exist, and the depth stays within [`MAX_DEPTH`].
///
/// The Parquet crate's `parquet_schema_from_array` checks neither. It allocates memory for all
/// declared children: 16 GiB for 2^31 of them, which aborts on a smaller machine. It also recurses,
/// so 300,000 nested groups overflow the stack.
fn is_tree(elements: &mut slice::Iter<'_, i64>, depth: usize) -> bool {
    let Some(&children) = elements.next() else {
        return false;
    };
    depth < MAX_DEPTH
        && (0..=elements.len() as i64).contains(&children)
        && (0..children).all(|_| is_tree(elements, depth + 1))
}

/// Checks the pages of the columns that are to be decoded.
///
/// Returns an estimate of the largest row's size in bytes, from each column's page with the largest
/// values.
pub(super) fn check_pages(
    file: &Bytes,
    metadata: &ParquetMetaData,
    is_wanted: impl Fn(usize) -> bool,
) -> Result<u64, FileError> {
    let mut largest_row_bytes = 0;
    for group in metadata.row_groups() {
        let mut row_bytes: u64 = 0;
        for (index, column) in group.columns().iter().enumerate() {
            if !is_wanted(index) {
                continue;
            }
            let (start, length) = column.byte_range();
            let end = start.saturating_add(length).min(file.len() as u64);
            let pages = &file[start.min(end) as usize..end as usize];
            let headers = check_headers(pages).ok_or(FileError::BrokenPageHeader)?;
            if headers.has_counts {
                check_counts(file, column)?;
            }
            row_bytes = row_bytes.saturating_add(headers.largest_value_bytes);
        }
        largest_row_bytes = largest_row_bytes.max(row_bytes);
    }
    Ok(largest_row_bytes)
}

/// A summary of a column's page headers.
#[derive(Default)]
struct Headers {
    /// Whether any page uses one of the [`COUNTED_ENCODINGS`].
    has_counts: bool,
    /// The highest mean size of a value in any page, dictionaries included.
    largest_value_bytes: u64,
}

/// Reads the page headers of a column; `None` if a header is broken.
///
/// A dictionary that declares more values than it has bytes counts as broken. The Parquet crate
/// would allocate memory for all of them: 8 GiB for 2^31 values.
fn check_headers(mut pages: &[u8]) -> Option<Headers> {
    let mut headers = Headers::default();
    while !pages.is_empty() {
        let mut uncompressed_bytes = 0;
        let mut stored_bytes = 0;
        let mut data_values = 0;
        let mut dictionary_values = 0;
        let mut visit = |field: Field, value: Seen| match (field, value) {
            (UNCOMPRESSED_PAGE_SIZE, Seen::Integer(value)) => uncompressed_bytes = value,
            (COMPRESSED_PAGE_SIZE, Seen::Integer(value)) => stored_bytes = value,
            (NUM_VALUES | NUM_VALUES_V2, Seen::Integer(value)) => data_values = value,
            (DICTIONARY_VALUES, Seen::Integer(value)) => dictionary_values = value,
            (ENCODING | ENCODING_V2, Seen::Integer(encoding)) => {
                headers.has_counts |= COUNTED_ENCODINGS.contains(&encoding)
            }
            _ => {}
        };
        walk(&mut pages, STRUCT, ROOT, 0, &mut visit)?;
        if dictionary_values > uncompressed_bytes {
            return None;
        }
        pages = pages.get(usize::try_from(stored_bytes).ok()?..)?;

        let value_bytes = uncompressed_bytes / data_values.max(dictionary_values).max(1);
        headers.largest_value_bytes = headers.largest_value_bytes.max(value_bytes.unsigned_abs());
    }
    Some(headers)
}

/// Checks the counts at the start of each delta-encoded page. No count may exceed the number of
/// values in the page's header.
///
/// `DELTA_LENGTH_BYTE_ARRAY` has one such count, and `DELTA_BYTE_ARRAY` two. The crate allocates
/// memory for as many lengths as the count says: one wrong byte asks for 128 GiB, and the process
/// aborts.
fn check_counts(file: &Bytes, column: &ColumnChunkMetaData) -> Result<(), FileError> {
    let levels = [
        column.column_descr().max_rep_level(),
        column.column_descr().max_def_level(),
    ];
    let rows = usize::try_from(column.num_values()).unwrap_or(0);
    for page in SerializedPageReader::new(Arc::new(file.clone()), column, rows, None)? {
        skip_counts(&page?, levels).ok_or(FileError::ShortPage)?;
    }
    Ok(())
}

/// Skips the runs of lengths at the start of a page's values; `None` if a run is broken or too
/// long. `levels` has the column's highest repetition level and definition level.
fn skip_counts(page: &Page, levels: [i16; 2]) -> Option<()> {
    let mut values = &page.buffer()[..];
    let runs = match page.encoding() {
        Encoding::DELTA_LENGTH_BYTE_ARRAY => 1,
        Encoding::DELTA_BYTE_ARRAY => 2,
        _ => return Some(()),
    };
    if let Page::DataPageV2 {
        rep_levels_byte_len,
        def_levels_byte_len,
        ..
    } = page
    {
        values = values.get(*rep_levels_byte_len as usize + *def_levels_byte_len as usize..)?;
    } else {
        for _ in levels.iter().filter(|level| **level > 0) {
            let length = values.try_get_u32_le().ok()?;
            values = values.get(length as usize..)?;
        }
    }

    let max_count = page.num_values().min(MAX_PAGE_VALUES);
    for _ in 0..runs {
        skip_run(&mut values, max_count.into())?;
    }
    Some(())
}

/// Skips a run of at most `max` numbers in `DELTA_BINARY_PACKED`.
fn skip_run(run: &mut &[u8], max: u64) -> Option<()> {
    let block_values = varint(run)?;
    let miniblocks = varint(run)?;
    let count = varint(run)?;
    let _first = varint(run)?;
    let miniblock_values = block_values.checked_div(miniblocks)?;
    if miniblock_values == 0 || count > max {
        return None;
    }

    let mut left = count.saturating_sub(1);
    while left > 0 {
        let _least = varint(run)?;
        let (widths, rest) = run.split_at_checked(usize::try_from(miniblocks).ok()?)?;
        *run = rest;
        for width in widths {
            if left > 0 {
                let bytes = miniblock_values
                    .saturating_mul(u64::from(*width))
                    .div_ceil(8);
                // The padding of the last miniblock may be absent.
                *run = run.get(usize::try_from(bytes).ok()?..).unwrap_or_default();
                left = left.saturating_sub(miniblock_values);
            }
        }
    }
    Some(())
}

// The types of Thrift's compact protocol.
const STOP: u8 = 0;
const TRUE: u8 = 1;
const FALSE: u8 = 2;
const BYTE: u8 = 3;
const I16: u8 = 4;
const I32: u8 = 5;
const I64: u8 = 6;
const DOUBLE: u8 = 7;
const BINARY: u8 = 8;
const LIST: u8 = 9;
const SET: u8 = 10;
const STRUCT: u8 = 12;

/// Skips a value in Thrift's compact protocol, and calls `visit` for its structures and integers.
///
/// A list is rejected unless each element takes at least one byte, which guards against two faults
/// of the Parquet crate. `decode_metadata` allocates memory for all declared row groups: 192 GiB
/// for 2^31 of them, and the process aborts. `skip_till_depth` iterates over lists of unknown
/// fields: a few thousand lists of 2^31 booleans, which take no bytes, keep it busy for hours.
fn walk(
    rest: &mut &[u8],
    kind: u8,
    field: Field,
    depth: usize,
    visit: &mut Visitor<'_>,
) -> Option<()> {
    match kind {
        // A boolean has no payload, since its type tag encodes its value.
        TRUE | FALSE => {}
        BYTE => *rest = rest.get(1..)?,
        I16 | I32 | I64 => {
            let zigzag = varint(rest)?;
            let value = (zigzag >> 1) as i64 ^ -((zigzag & 1) as i64);
            visit(field, Seen::Integer(value));
        }
        DOUBLE => *rest = rest.get(8..)?,
        BINARY => {
            let length = varint(rest)?;
            *rest = rest.get(usize::try_from(length).ok()?..)?;
        }
        LIST | SET if depth < MAX_DEPTH => walk_list(rest, field, depth, visit)?,
        STRUCT if depth < MAX_DEPTH => walk_struct(rest, field, depth, visit)?,
        _ => return None,
    }
    Some(())
}

/// Skips a list. The upper half of its first byte is the length, or 15 if the length follows.
fn walk_list(rest: &mut &[u8], field: Field, depth: usize, visit: &mut Visitor<'_>) -> Option<()> {
    let header = *rest.split_off_first()?;
    let element_kind = header & 0x0f;
    if matches!(element_kind, I16 | I32 | I64) {
        visit(field, Seen::Integers(rest.len() + 1));
    }
    let length = match header >> 4 {
        15 => varint(rest)?,
        length => u64::from(length),
    };

    let elements_take_no_bytes = matches!(element_kind, STOP | TRUE | FALSE);
    if length > rest.len() as u64 || (length > 0 && elements_take_no_bytes) {
        return None;
    }
    for _ in 0..length {
        walk(rest, element_kind, field, depth + 1, visit)?;
    }
    Some(())
}

/// Skips a structure. The upper half of each field's first byte is the distance from the previous
/// field's id, or 0 if the id follows.
fn walk_struct(
    rest: &mut &[u8],
    field: Field,
    depth: usize,
    visit: &mut Visitor<'_>,
) -> Option<()> {
    visit(field, Seen::StartOfStructure);
    let mut child = Field {
        parent: field.id,
        id: 0,
    };
    loop {
        let header = *rest.split_off_first()?;
        let kind = header & 0x0f;
        if kind == STOP {
            return Some(());
        }
        child.id = match header >> 4 {
            0 => varint(rest)? >> 1,
            distance => child.id.wrapping_add(u64::from(distance)),
        };
        walk(rest, kind, child, depth + 1, visit)?;
    }
}

/// Reads a variable-length integer: seven bits per byte, the lowest first.
fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let length = bytes.iter().take(10).position(|byte| *byte < 0x80)? + 1;
    let number = bytes.split_off(..length)?;
    let mut value = 0;
    for byte in number.iter().rev() {
        value = value << 7 | u64::from(byte & 0x7f);
    }
    Some(value)
}
