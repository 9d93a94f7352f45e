//! Checks a data file for contents that make the Parquet crate abort the process or run for hours
//! (seen with 59.3.2, the newest version that deltalake accepts). `catch_unwind` doesn't help
//! against that. The checks are for damaged files and those that a fuzzer finds, and trust the
//! types that a file gives its fields.

use std::slice;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use parquet::basic::Encoding;
use parquet::column::page::Page;
use parquet::errors::ParquetError;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use parquet::file::serialized_reader::SerializedPageReader;

/// The most levels of nested structures. The format has less than ten, and a schema not many more.
const MAX_DEPTH: usize = 64;
/// The most values in one page. Writers put some ten thousand into one.
const MAX_PAGE_VALUES: u32 = 1 << 27;

/// The field ids of the enclosing field and of the field itself.
type Path = [u64; 2];
type Visitor<'s> = dyn FnMut(Path, Seen) + 's;

const ROOT: Path = [0, 0];

// The fields of `FileMetaData` and `PageHeader` that are checked, from `parquet.thrift`.
const COLUMN_ENCODINGS: Path = [3, 2];
const REPETITION_HISTOGRAM: Path = [16, 2];
const DEFINITION_HISTOGRAM: Path = [16, 3];
const SCHEMA: Path = [0, 2];
const NUM_CHILDREN: Path = [2, 5];
const UNCOMPRESSED_PAGE_SIZE: Path = [0, 2];
const COMPRESSED_PAGE_SIZE: Path = [0, 3];
const DICTIONARY_VALUES: Path = [7, 1];
const ENCODING: Path = [5, 2];
const ENCODING_V2: Path = [8, 4];
const NUM_VALUES: Path = [5, 1];
const NUM_VALUES_V2: Path = [8, 1];

/// The ids of `DELTA_LENGTH_BYTE_ARRAY` and `DELTA_BYTE_ARRAY`, whose values begin with a count.
const COUNTED_ENCODINGS: [i64; 2] = [6, 7];

enum Seen {
    StartOfStructure,
    Integer(i64),
    /// The header of a list of integers, which lies this many bytes before the end.
    Integers(usize),
}

/// A file's footer, without its length and the magic bytes.
fn footer_of(file: &[u8]) -> Option<&[u8]> {
    let (before, length) = file.strip_suffix(b"PAR1")?.split_last_chunk()?;
    let length = u32::from_le_bytes(*length) as usize;
    let start = before.len().checked_sub(length)?;
    before.get(start..)
}

/// A copy of a file whose footer declares lists with another width of integers than the format has;
/// `None` for any other file. All widths are encoded alike, and only the Parquet crate insists on
/// the right one.
pub(super) fn with_usual_lists(file: &[u8]) -> Option<Bytes> {
    let mut repaired = None::<Vec<u8>>;
    let mut repair = |path: Path, seen: Seen| {
        let (left, kind) = match (path, seen) {
            (COLUMN_ENCODINGS, Seen::Integers(left)) => (left, I32),
            (REPETITION_HISTOGRAM | DEFINITION_HISTOGRAM, Seen::Integers(left)) => (left, I64),
            _ => return,
        };
        let at = file.len() - 8 - left;
        if file[at] & 0x0f != kind {
            repaired.get_or_insert_with(|| file.to_vec())[at] = file[at] & 0xf0 | kind;
        }
    };
    walk(&mut footer_of(file)?, STRUCT, ROOT, 0, &mut repair)?;
    repaired.map(Bytes::from)
}

/// Checks a file's footer. A file without one passes, since the Parquet crate reports that.
pub(super) fn check_footer(file: &[u8]) -> Result<(), String> {
    let Some(mut footer) = footer_of(file) else {
        return Ok(());
    };
    // The number of children of each schema element.
    let mut children = Vec::new();
    let mut see = |path: Path, value: Seen| match (path, value, children.last_mut()) {
        (SCHEMA, Seen::StartOfStructure, _) => children.push(0),
        (NUM_CHILDREN, Seen::Integer(count), Some(last)) => *last = count,
        _ => {}
    };
    walk(&mut footer, STRUCT, ROOT, 0, &mut see).ok_or("its footer is broken")?;
    let mut elements = children.iter();
    while elements.len() > 0 {
        if !is_tree(&mut elements, 0) {
            return Err("the schema in its footer is broken".to_owned());
        }
    }
    Ok(())
}

/// Whether the next element of a schema and those below it have no more children than there are
/// elements, in at most [`MAX_DEPTH`] levels.
///
/// `parquet_schema_from_array` allocates memory for all children that are announced (16 GiB for
/// 2^31 of them, where a smaller machine aborts) and calls itself for each (300,000 nested groups
/// overflow the stack).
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
/// Returns how many bytes a row takes in the pages with the largest values.
pub(super) fn check_pages(
    file: &Bytes,
    metadata: &ParquetMetaData,
    is_wanted: impl Fn(usize) -> bool,
) -> Result<u64, String> {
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
            let headers = check_headers(pages).ok_or("the header of a page is broken")?;
            if headers.has_counts {
                check_counts(file, column)?;
            }
            row_bytes = row_bytes.saturating_add(headers.largest_value_bytes);
        }
        largest_row_bytes = largest_row_bytes.max(row_bytes);
    }
    Ok(largest_row_bytes)
}

/// What the page headers of a column say.
#[derive(Default)]
struct Headers {
    /// Whether any page has values that begin with a count.
    has_counts: bool,
    /// The highest mean size of a value in any page, dictionaries included.
    largest_value_bytes: u64,
}

/// Reads the page headers of a column; `None` if a header is broken.
///
/// For a dictionary, the crate allocates memory for as many values as its header announces: 8 GiB
/// for 2^31 of them.
fn check_headers(mut pages: &[u8]) -> Option<Headers> {
    let mut headers = Headers::default();
    while !pages.is_empty() {
        let mut uncompressed_bytes = 0;
        let mut stored_bytes = 0;
        let mut data_values = 0;
        let mut dictionary_values = 0;
        let mut see = |path: Path, value: Seen| match (path, value) {
            (UNCOMPRESSED_PAGE_SIZE, Seen::Integer(value)) => uncompressed_bytes = value,
            (COMPRESSED_PAGE_SIZE, Seen::Integer(value)) => stored_bytes = value,
            (NUM_VALUES | NUM_VALUES_V2, Seen::Integer(value)) => data_values = value,
            (DICTIONARY_VALUES, Seen::Integer(value)) => dictionary_values = value,
            (ENCODING | ENCODING_V2, Seen::Integer(encoding)) => {
                headers.has_counts |= COUNTED_ENCODINGS.contains(&encoding)
            }
            _ => {}
        };
        walk(&mut pages, STRUCT, ROOT, 0, &mut see)?;
        if dictionary_values > uncompressed_bytes {
            return None;
        }
        pages = pages.get(usize::try_from(stored_bytes).ok()?..)?;

        let value_bytes = uncompressed_bytes / data_values.max(dictionary_values).max(1);
        headers.largest_value_bytes = headers.largest_value_bytes.max(value_bytes.unsigned_abs());
    }
    Some(headers)
}

/// Checks that the values of no page begin with a count that is higher than the page's number of
/// values.
///
/// `DELTA_LENGTH_BYTE_ARRAY` has one such count, and `DELTA_BYTE_ARRAY` two. The crate allocates
/// memory for as many lengths as the count says: one wrong byte asks for 128 GiB, and the process
/// aborts.
fn check_counts(file: &Bytes, column: &ColumnChunkMetaData) -> Result<(), String> {
    let levels = [
        column.column_descr().max_rep_level(),
        column.column_descr().max_def_level(),
    ];
    let rows = usize::try_from(column.num_values()).unwrap_or(0);
    let to_text = |error: ParquetError| error.to_string();
    for page in
        SerializedPageReader::new(Arc::new(file.clone()), column, rows, None).map_err(to_text)?
    {
        skip_counts(&page.map_err(to_text)?, levels)
            .ok_or("a page has fewer values than it declares")?;
    }
    Ok(())
}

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
    (0..runs).try_for_each(|_| skip_run(&mut values, page.num_values().min(MAX_PAGE_VALUES).into()))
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

/// Skips a value in Thrift's compact protocol, and calls `see` for its structures and integers.
///
/// Each element of a list must take at least one byte. `decode_metadata` allocates memory for as
/// many row groups as are announced: 192 GiB for 2^31 of them, and the process aborts.
/// `skip_till_depth` iterates over lists of unknown fields: a few thousand lists of 2^31 booleans,
/// which take no bytes, keep it busy for hours.
fn walk(rest: &mut &[u8], kind: u8, path: Path, depth: usize, see: &mut Visitor<'_>) -> Option<()> {
    match kind {
        // A boolean's value is in its type.
        TRUE | FALSE => {}
        BYTE => *rest = rest.get(1..)?,
        I16 | I32 | I64 => {
            let value = varint(rest)?;
            see(
                path,
                Seen::Integer((value >> 1) as i64 ^ -((value & 1) as i64)),
            );
        }
        DOUBLE => *rest = rest.get(8..)?,
        BINARY => {
            let length = varint(rest)?;
            *rest = rest.get(usize::try_from(length).ok()?..)?;
        }
        LIST | SET if depth < MAX_DEPTH => {
            let header = *rest.split_off_first()?;
            if matches!(header & 0x0f, I16 | I32 | I64) {
                see(path, Seen::Integers(rest.len() + 1));
            }
            let length = if header < 0xf0 {
                u64::from(header >> 4)
            } else {
                varint(rest)?
            };
            if length > rest.len() as u64 || (length > 0 && header & 0x0f <= FALSE) {
                return None;
            }
            for _ in 0..length {
                walk(rest, header & 0x0f, path, depth + 1, see)?;
            }
        }
        STRUCT if depth < MAX_DEPTH => {
            see(path, Seen::StartOfStructure);
            let mut number = 0_u64;
            loop {
                let header = *rest.split_off_first()?;
                if header & 0x0f == STOP {
                    break;
                }
                number = if header < 0x10 {
                    varint(rest)? >> 1
                } else {
                    number.wrapping_add(u64::from(header >> 4))
                };
                walk(rest, header & 0x0f, [path[1], number], depth + 1, see)?;
            }
        }
        _ => return None,
    }
    Some(())
}

/// Reads a variable-length integer: seven bits per byte, the lowest first.
fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let length = bytes.iter().take(10).position(|byte| *byte < 0x80)? + 1;
    let number = bytes.split_off(..length)?;
    Some(
        number
            .iter()
            .rev()
            .fold(0, |value, byte| value << 7 | u64::from(byte & 0x7f)),
    )
}
