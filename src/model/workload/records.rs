//! The user's own messages, read from a file.

use std::io;
use std::path::Path;

use super::RowTable;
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

    /// The number of records; at least one.
    pub fn count(&self) -> usize {
        self.starts.len() - 1
    }

    /// Measures the size of a data file with zstd, as a fraction of its uncompressed size. The
    /// sample is the first MiB of records; `None` if there are fewer.
    pub(crate) fn zstd_share(&self, rows: Option<&RowTable>) -> Option<f64> {
        const SAMPLE_BYTES: u32 = 1 << 20;
        let count = self
            .starts
            .iter()
            .position(|&start| start >= SAMPLE_BYTES)?;
        let compressed_bytes = self.data_file_bytes(count, rows, DataCompression::Zstd)?;
        let plain_bytes = self.data_file_bytes(count, rows, DataCompression::None)?;
        Some(compressed_bytes as f64 / plain_bytes as f64)
    }

    /// The size of a data file with the first `count` records; `None` if they can't be encoded.
    fn data_file_bytes(
        &self,
        count: usize,
        rows: Option<&RowTable>,
        compression: DataCompression,
    ) -> Option<u64> {
        let mut batch = rows.map_or_else(Batch::default, RowTable::batch);
        for number in 0..count as u64 {
            match rows {
                Some(table) => batch.try_push(&table.sample(self, number)).ok()?,
                None => batch.push(self.message_at(number)),
            }
        }
        let format = DataFormat {
            encoding: DataEncoding::Plain,
            compression,
        };
        batch.file_bytes(format).ok()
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
