//! The user's own messages, read from a file.

use std::io;
use std::path::Path;

use super::{RowsInfo, Sampling, footer_bytes};
pub use crate::input::PayloadFormat;
use crate::input::{self, Splitter};
use s3mq_queue::{Batch, DataCompression, DataEncoding, DataFormat};

/// The size of the chunks in which a file is fed to the record splitter.
const CHUNK_BYTES: usize = 1 << 20;

/// The records of a file, one after the other in one buffer.
#[derive(Debug)]
pub struct Records {
    content: Vec<u8>,
    /// The offset of each record, and the end of the last.
    starts: Vec<u32>,
}

impl Records {
    /// The largest file that is accepted, as each producer holds it in memory.
    pub(crate) const MAX_FILE_BYTES: u64 = 1 << 30;

    /// Reads a file whose records have at most `max_bytes`.
    ///
    /// # Errors
    /// When the file can't be read, is empty or too large, or has an invalid record.
    pub fn read(path: &Path, format: PayloadFormat, max_bytes: usize) -> io::Result<Self> {
        let content = input::read(path, format, Self::MAX_FILE_BYTES)?;
        Self::parse(content, format, max_bytes)
    }

    fn parse(mut content: Vec<u8>, format: PayloadFormat, max_bytes: usize) -> io::Result<Self> {
        if format == PayloadFormat::Lines
            && let Some(lines) = input::as_json_lines(&content)?
        {
            content = lines;
        }

        let mut splitter = Splitter::new(format, max_bytes);
        let mut starts = vec![0];
        let mut end = 0;
        let size = content.len();
        // The last chunk starts at `size`. It is empty, which tells the splitter of the file's end.
        for chunk_start in (0..size).step_by(CHUNK_BYTES).chain([size]) {
            let chunk_end = size.min(chunk_start + CHUNK_BYTES);
            let chunk = content[chunk_start..chunk_end].to_vec();
            // The records are compacted in place, so that a large file isn't held in memory twice.
            splitter.feed(&chunk, |record| {
                content[end..][..record.len()].copy_from_slice(record);
                end += record.len();
                starts.push(end as u32);
                Ok(())
            })?;
        }
        content.truncate(end);

        if starts.len() == 1 {
            return Err(input::invalid("it is empty"));
        }
        Ok(Self { content, starts })
    }

    /// The records of a file that has these `messages`, of which there must be at least one.
    pub(crate) fn of(messages: &[Vec<u8>]) -> Self {
        let mut content = Vec::new();
        let mut starts = vec![0];
        for message in messages {
            content.extend_from_slice(message);
            starts.push(content.len() as u32);
        }
        Self { content, starts }
    }

    /// Keeps only the first `count` records, and at least one.
    pub(crate) fn truncate(&mut self, count: usize) {
        let count = count.clamp(1, self.count());
        self.content.truncate(self.starts[count] as usize);
        self.starts.truncate(count + 1);
    }

    /// The number of records; at least one.
    pub fn count(&self) -> usize {
        self.starts.len() - 1
    }

    /// Measures the size of a data file of 1 MiB with zstd, as a fraction of its uncompressed size.
    /// Returns `None` if the records don't fill such a file, or can't be encoded.
    pub(crate) fn zstd_share(&self, rows: Option<&RowsInfo>) -> Option<f64> {
        const FILE_BYTES: usize = 1 << 20;
        if self.content.len() < FILE_BYTES {
            return None;
        }
        let sampling = Sampling {
            messages: (FILE_BYTES as f64 / self.mean_bytes()).ceil() as u64,
            producers: 1,
            overhead_bytes: footer_bytes(rows),
            max_batches: 31,
        };
        let mean_bytes = |compression| {
            let encode = |messages: &[&[u8]]| data_file_bytes(messages, rows, compression);
            sampling.mean_batch_bytes(self, encode).ok()
        };
        Some(mean_bytes(DataCompression::Zstd)? / mean_bytes(DataCompression::None)?)
    }

    /// The mean size of a record, in bytes.
    pub fn mean_bytes(&self) -> f64 {
        self.content.len() as f64 / self.count() as f64
    }

    /// The content of the schedule's message `number`, counted from 0. After the last record, the
    /// first one is sent again.
    #[inline(never)]
    pub(crate) fn message_at(&self, number: u64) -> &[u8] {
        let index = (number % self.count() as u64) as usize;
        let start = self.starts[index] as usize;
        let end = self.starts[index + 1] as usize;
        &self.content[start..end]
    }
}

/// The size of a data file with these messages, or why they can't be encoded.
fn data_file_bytes(
    messages: &[&[u8]],
    rows: Option<&RowsInfo>,
    compression: DataCompression,
) -> Result<u64, String> {
    let mut batch = rows.map_or_else(Batch::default, |rows| rows.table.batch());
    for (number, message) in (0..).zip(messages) {
        match rows {
            Some(rows) => batch
                .try_push(&rows.table.sample(message, number))
                .map_err(|error| error.to_string())?,
            None => batch.push(message),
        }
    }
    batch.file_bytes(DataFormat {
        encoding: DataEncoding::Plain,
        compression,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_sent_in_order_and_then_again() {
        let lines: String = (0..300_000)
            .map(|number| format!("{number:06}\r\n"))
            .collect();

        let records = Records::parse(lines.into(), PayloadFormat::Lines, 6).unwrap();

        assert_eq!(records.count(), 300_000);
        assert_eq!(records.mean_bytes(), 6.0);
        for number in 0..300_002 {
            assert_eq!(
                records.message_at(number),
                format!("{:06}", number % 300_000).as_bytes()
            );
        }
    }

    #[test]
    fn a_file_without_records_is_refused() {
        use PayloadFormat::{LengthPrefixed, Lines};
        for (file, format) in [
            ("", Lines),
            ("\r\n\n", Lines),
            ("[]", Lines),
            ("", LengthPrefixed),
        ] {
            assert_eq!(
                Records::parse(file.into(), format, 5)
                    .unwrap_err()
                    .to_string(),
                "it is empty"
            );
        }
    }
}
