//! Reads user input from files and pipes. Text gives the same result however it was saved: with a
//! byte order mark, as UTF-16, with Windows line endings or compressed with gzip. Other well-known
//! formats are refused with an error that names the format.

mod csv;
mod cut_rows;
mod decode;
mod json;
mod line_shapes;
mod rereadable;
mod split;

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

pub(crate) use csv::split_quoted_field;
pub(crate) use decode::decoded;
pub(crate) use json::as_json_lines;
pub(crate) use line_shapes::LineDoubt;
pub(crate) use rereadable::Rereadable;
pub(crate) use split::PayloadFormat;
pub(crate) use split::Splitter;

/// The maximum size of a message. A message is stored in a single data file, and both the producer
/// and the consumer hold several copies of that file in memory.
pub(crate) const MAX_MESSAGE_BYTES: usize = 32 << 20;

/// The largest file of settings.
const MAX_TEXT_BYTES: u64 = 16 << 20;

/// The largest record or result in JSON. Their size doesn't grow with the length of a run.
const MAX_RESULT_BYTES: u64 = 256 << 20;

/// The largest interval log or timeline. These get a few hundred bytes for each second of a run.
const MAX_LOG_BYTES: u64 = 2 << 30;

/// Reads and decodes a whole file or pipe of at most `max_bytes`.
pub(crate) fn read(path: &Path, format: PayloadFormat, max_bytes: u64) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let size = file.metadata()?.len();
    if size > max_bytes {
        return Err(too_large(max_bytes));
    }

    // The size of a pipe or of compressed content is only known once it is read.
    let mut content = Vec::new();
    content.try_reserve_exact(size as usize)?;
    decoded(file, format)?
        .take(max_bytes + 1)
        .read_to_end(&mut content)?;
    if content.len() as u64 > max_bytes {
        return Err(too_large(max_bytes));
    }
    Ok(content)
}

pub(crate) fn too_large(max_bytes: u64) -> io::Error {
    invalid(format!(
        "it is larger than {} MiB, the limit for such a file",
        max_bytes >> 20
    ))
}

/// Reads a file of settings.
pub(crate) fn read_text(path: &Path) -> io::Result<String> {
    let content = read(path, PayloadFormat::Lines, MAX_TEXT_BYTES)?;
    String::from_utf8(content).map_err(|error| {
        let line = line_at(error.as_bytes(), error.utf8_error().valid_up_to());
        invalid(format!("line {line} is not UTF-8; save the file as UTF-8"))
    })
}

/// Reads a result file, which an editor or a shell may have saved in another encoding.
pub(crate) fn read_result(path: &Path) -> io::Result<Vec<u8>> {
    read(path, PayloadFormat::Lines, MAX_RESULT_BYTES)
}

/// Like [`read_result`], for a file that grows during a run.
pub(crate) fn read_log(path: &Path) -> io::Result<Vec<u8>> {
    read(path, PayloadFormat::Lines, MAX_LOG_BYTES)
}

/// The number of the line that has the byte at `offset`, counted from 1.
pub(crate) fn line_at(text: &[u8], offset: usize) -> usize {
    let bytes_before = text.iter().take(offset);
    let line_feeds = bytes_before.filter(|byte| **byte == b'\n').count();
    line_feeds + 1
}

/// The error for content that can't be used.
pub(crate) fn invalid(problem: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem.into())
}
