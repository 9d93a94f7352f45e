//! Gives the fuzz targets access to the private code that parses bytes from outside. This module is
//! not part of the API.

use std::fmt::Debug;

use bytes::Bytes;

use crate::data::columns::Layout;
use crate::data::parquet_file::{self, Chunk, FileError};
use crate::log::entry::{Entry, StoredFile, commit_of_end, commit_of_files};
use crate::table::access::Access;

/// Decodes a data file completely and returns its number of messages.
pub fn decode(file: Bytes) -> Result<usize, String> {
    count_messages(file).map_err(|error| error.to_string())
}

fn count_messages(file: Bytes) -> Result<usize, FileError> {
    const PART_BYTES: usize = 64 << 20;
    let mut decoder =
        parquet_file::open(file, None, &Layout::OURS.without_keys())?.decoder(0, PART_BYTES);
    let mut messages = 0;
    loop {
        let part = decoder.next_part()?;
        messages += part.chunks.iter().map(Chunk::len).sum::<usize>();
        if part.is_last {
            return Ok(messages);
        }
    }
}

/// A log entry, parsed as a consumer parses it.
#[derive(Debug)]
pub struct LogEntry(Entry);

impl LogEntry {
    /// Parses an entry.
    pub fn parse(bytes: &[u8]) -> Result<Self, String> {
        Entry::parse(bytes)
            .map(Self)
            .map_err(|error| error.to_string())
    }

    /// The paths of the data files that the entry adds.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.0.adds.iter().map(|add| add.path.as_str())
    }

    /// The fields that s3mq's producers set in their commits.
    pub fn commit(&self) -> impl PartialEq + Debug {
        let Entry {
            commit_id,
            commit_sent_us,
            end,
            adds,
            ..
        } = &self.0;
        (
            commit_id,
            commit_sent_us,
            end.map(|end| (end.by, end.count)),
            adds,
        )
    }

    /// Whether a table with the entry's protocol and schema may be read, and whether it may be
    /// written to.
    pub fn check(&self) -> [Result<(), String>; 2] {
        [Access::Read, Access::Write].map(|access| {
            access
                .check_entry(self.0.protocol.as_ref(), self.0.metadata.as_ref())
                .map_err(|error| error.to_string())
        })
    }

    /// The entry as s3mq would write it; `None` if s3mq makes no such commits.
    pub fn written_again(&self) -> Option<Vec<u8>> {
        let Entry {
            commit_id,
            commit_sent_us,
            end,
            adds,
            ..
        } = &self.0;
        if let Some(end) = end {
            if !adds.is_empty() || commit_sent_us.is_some() {
                return None;
            }
            return Some(commit_of_end((*commit_id)?, *end, 0));
        }

        let by = adds.first()?.origin?.by;
        let mut files = Vec::new();
        for add in adds {
            // s3mq never writes a percent-encoded path, since its file names need no encoding.
            if add.path.contains('%') {
                return None;
            }
            let origin = add.origin?;
            if origin.by != by || add.rows != Some(origin.rows) {
                return None;
            }
            files.push(StoredFile {
                path: add.path.clone(),
                size: add.size,
                data_bytes: 0,
                upload: None,
                stats: None,
                origin,
                stamps: add.stamps.clone()?,
            });
        }
        Some(commit_of_files((*commit_id)?, (*commit_sent_us)?, &files))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_all_pages_of_a_file() {
        for messages in [1_000, 100_000] {
            let batch = (0..messages).map(|_| "1724403133.066217").collect();
            assert_eq!(
                decode(
                    parquet_file::encode(batch, 0, 0, Default::default(), &Default::default())
                        .unwrap()
                        .body
                        .into()
                ),
                Ok(messages)
            );
        }
    }
}
