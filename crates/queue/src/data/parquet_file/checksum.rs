//! The checksum of our data files: the CRC-32 of all other bytes of the file, as eight hexadecimal
//! digits in the footer's metadata. Parquet's page checksums aren't used. The Parquet crate doesn't
//! write them, and they wouldn't cover the footer or the page headers.

use std::ops::Range;

use bytes::Bytes;
use crc32fast::Hasher;
use parquet::arrow::ArrowWriter;
use parquet::file::metadata::{FileMetaData, KeyValue};

use super::{FileError, without_spare_room};

const KEY: &str = "s3mq.crc32";
const DIGITS: usize = 8;

/// Finishes a file, and stores its checksum in the footer. The writer's `created_by` must be
/// [`super::CREATED_BY`].
pub(crate) fn finish(writer: ArrowWriter<Vec<u8>>) -> parquet::errors::Result<Bytes> {
    let (mut writer, _) = writer.into_serialized_writer()?;
    writer.append_key_value_metadata(placeholder());
    let mut file = writer.into_inner()?;
    fill_in(Hasher::new(), &mut file);
    Ok(without_spare_room(file))
}

/// The footer's entry for the checksum, which must be its last one.
pub(super) fn placeholder() -> KeyValue {
    KeyValue::new(KEY.to_owned(), "0".repeat(DIGITS))
}

/// Replaces the [`placeholder`] in the `end` of a file. `crc` has hashed the bytes before it.
pub(super) fn fill_in(crc: Hasher, end: &mut [u8]) {
    if let Some((place, checksum)) = calculate(crc, end) {
        end[place].copy_from_slice(checksum.as_bytes());
    }
}

/// Fails if a file with this footer has a checksum that doesn't match.
pub(super) fn verify(file: &[u8], footer: &FileMetaData) -> Result<(), FileError> {
    // Check only the files that s3mq wrote. Other writers, such as pyarrow, copy the outdated
    // checksum when they rewrite a file.
    let is_ours = footer
        .created_by()
        .is_some_and(|creator| creator.starts_with("s3mq "));
    let mut pairs = footer.key_value_metadata().into_iter().flatten();
    let has_checksum = is_ours && pairs.any(|pair| pair.key == KEY);
    if !has_checksum {
        return Ok(());
    }

    match calculate(Hasher::new(), file) {
        Some((place, checksum)) if file[place.clone()] == *checksum.as_bytes() => Ok(()),
        _ => Err(FileError::WrongChecksum),
    }
}

/// Returns the byte range of the stored checksum in a file's `end`, and the checksum of all other
/// bytes.
fn calculate(mut crc: Hasher, end: &[u8]) -> Option<(Range<usize>, String)> {
    // Search from the end. User data may contain the same text, but never after the metadata.
    let key_start = end
        .windows(KEY.len())
        .rposition(|bytes| bytes == KEY.as_bytes())?;
    // Two bytes lie between the key and the value: the value's Thrift field header, and its length.
    let start = key_start + KEY.len() + 2;

    crc.update(end.get(..start)?);
    crc.update(end.get(start + DIGITS..)?);
    Some((start..start + DIGITS, format!("{:08x}", crc.finalize())))
}
