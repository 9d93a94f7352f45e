//! The user's own messages, read from a file.

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::record_keys::RecordKeys;
use super::{RowsInfo, Sampling, footer_bytes};
pub(crate) use crate::base::input::PayloadFormat;
use crate::base::input::{self, MAX_MESSAGE_BYTES, Splitter};
use crate::base::units::grouped;
use s3mq_queue::measure::{Batch, DataFormat};
use s3mq_queue::{DataCompression, DataEncoding};

/// The size of the chunks in which a file is fed to the record splitter.
const CHUNK_BYTES: usize = 1 << 20;

/// The records of a file, one after the other in one buffer.
#[derive(Debug)]
pub(crate) struct Records {
    content: Vec<u8>,
    /// The offset of each record, and the end of the last.
    starts: Vec<u32>,
    /// The keys that `--key` has taken from the records.
    pub(crate) keys: Option<Arc<RecordKeys>>,
}

impl Records {
    /// The largest file that is accepted, as each producer holds it in memory.
    pub(crate) const MAX_FILE_BYTES: u64 = 1 << 30;

    /// Reads a file, and takes the keys from the records' `key_field`.
    ///
    /// # Errors
    /// When the file can't be read, is empty or too large, or has an invalid record.
    pub(crate) fn read(
        path: &Path,
        format: PayloadFormat,
        key_field: Option<&str>,
    ) -> io::Result<Self> {
        let content = input::read(path, format, Self::MAX_FILE_BYTES)?;
        Self::parse(content, format, key_field)
    }

    fn parse(
        mut content: Vec<u8>,
        format: PayloadFormat,
        key_field: Option<&str>,
    ) -> io::Result<Self> {
        let mut splitter = Splitter::new(format, MAX_MESSAGE_BYTES);
        if format == PayloadFormat::Lines
            && let Some(lines) = input::as_json_lines(&content)?
        {
            content = lines;
            splitter.count_records_instead_of_lines();
        }

        let mut keys = RecordKeys::default();
        let mut starts = vec![0];
        let mut end = 0;
        let mut is_header = format == PayloadFormat::Csv;
        let size = content.len();
        // The last chunk starts at `size`. It is empty, which tells the splitter of the file's end.
        for chunk_start in (0..size).step_by(CHUNK_BYTES).chain([size]) {
            let chunk_end = size.min(chunk_start + CHUNK_BYTES);
            let chunk = content[chunk_start..chunk_end].to_vec();
            // The records are compacted in place, so that a large file isn't held in memory twice.
            splitter.feed(&chunk, |record| {
                if format != PayloadFormat::LengthPrefixed && is_empty_row(record) {
                    return Ok(());
                }
                if is_header {
                    is_header = false;
                    return Ok(());
                }
                if let Some(field) = key_field {
                    keys.push(record, field)?;
                }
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
        if let Some(field) = key_field
            && keys.absent() == starts.len() - 1
        {
            return Err(input::invalid(format!(
                "no record has a value in the field `{field}`; give --key another field"
            )));
        }
        Ok(Self {
            content,
            starts,
            keys: key_field.map(|_| Arc::new(keys)),
        })
    }

    /// The records of a file that has these `messages`, of which there must be at least one.
    pub(crate) fn of(messages: &[Vec<u8>]) -> Self {
        let mut content = Vec::new();
        let mut starts = vec![0];
        for message in messages {
            content.extend_from_slice(message);
            starts.push(content.len() as u32);
        }
        Self {
            content,
            starts,
            keys: None,
        }
    }

    /// Keeps only the first `count` records, and at least one.
    pub(crate) fn truncate(&mut self, count: usize) {
        let count = count.clamp(1, self.count());
        self.content.truncate(self.starts[count] as usize);
        self.starts.truncate(count + 1);
    }

    /// The number of records; at least one.
    pub(crate) fn count(&self) -> usize {
        self.starts.len() - 1
    }

    /// Warns of a file that was probably meant to give other messages or keys.
    pub(crate) fn warning(&self) -> Option<String> {
        if self.count() == 1 {
            return Some(format!(
                "--payload-file has only one message, of {} bytes; if it should have several, put \
                 each on a line of its own",
                grouped(self.content.len() as u64)
            ));
        }
        if self.message_at(0).starts_with(br#"[{""#) {
            let warning = "--payload-file has a JSON array on each line, and each whole array is one \
                           message; to send the elements, join the arrays with `jq -c '.[]'`";
            return Some(warning.to_owned());
        }
        let absent = self.keys.as_ref()?.absent();
        (2 * absent > self.count()).then(|| {
            format!(
                "{} of the {} records of --payload-file have no key; check the field of --key",
                grouped(absent as u64),
                grouped(self.count() as u64)
            )
        })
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
            let encode = |numbers: &[u64]| data_file_bytes(self, numbers, rows, compression);
            sampling.mean_batch_bytes(self, encode).ok()
        };
        Some(mean_bytes(DataCompression::Zstd)? / mean_bytes(DataCompression::None)?)
    }

    /// The mean size of a record, in bytes.
    pub(crate) fn mean_bytes(&self) -> f64 {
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

/// Whether a line has only empty cells, as a spreadsheet writes them below its data: `,,,`.
fn is_empty_row(line: &[u8]) -> bool {
    let is_separator = |byte: &u8| matches!(byte, b',' | b';' | b'\t');
    let is_padding = |byte: &u8| matches!(byte, b'"' | b' ');
    line.iter()
        .all(|byte| is_separator(byte) || is_padding(byte))
        && line.iter().any(is_separator)
}

/// The size of a data file with the records of these `numbers`, or why they can't be encoded.
fn data_file_bytes(
    records: &Records,
    numbers: &[u64],
    rows: Option<&RowsInfo>,
    compression: DataCompression,
) -> Result<u64, String> {
    let mut batch = rows.map_or_else(Batch::default, |rows| rows.table.batch());
    for (index, &number) in (0..).zip(numbers) {
        let message = records.message_at(number);
        match rows {
            Some(rows) => batch
                .try_push(&rows.table.sample(message, index))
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

        let records = Records::parse(lines.into(), PayloadFormat::Lines, None).unwrap();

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
    fn the_header_of_a_csv_file_is_no_record() {
        let export = "id,note\r\n1,\"two\nlines\"\r\n2,plain\r\n";

        let records = Records::parse(export.into(), PayloadFormat::Csv, None).unwrap();

        assert_eq!(records.count(), 2);
        assert_eq!(records.message_at(0), b"1,\"two\nlines\"");
        assert_eq!(records.message_at(1), b"2,plain");
    }

    #[test]
    fn a_key_is_the_text_of_its_field() {
        let lines = r#"{"k":"a\u00e9"}
                       {"x":{"k":1},"y":NaN,"k":12345678901234567890123}
                       {"k":null}
                       {"K":1}"#;

        let records = Records::parse(lines.into(), PayloadFormat::Lines, Some("k")).unwrap();

        let keys = records.keys.unwrap();
        let texts = [0, 1, 2, 3, 4].map(|number| keys.key_at(number));
        let long = Some("12345678901234567890123");
        assert_eq!(texts, [Some("aé"), long, None, None, Some("aé")]);
        assert_eq!(keys.stats().count, 2);
    }

    #[test]
    fn the_empty_rows_of_a_spreadsheet_are_no_records() {
        let export = ",,\r\nid,a,b\r\n1,,\r\n,,\r\n;;\r\n\"\",\"\",\"\"\r\n";

        let rows = Records::parse(export.into(), PayloadFormat::Csv, None).unwrap();
        let lines = Records::parse(export.into(), PayloadFormat::Lines, None).unwrap();

        assert_eq!(rows.count(), 1);
        assert_eq!(rows.message_at(0), b"1,,");
        assert!(rows.warning().unwrap().contains("one message, of 3 bytes"));
        assert_eq!(lines.count(), 2);
        assert_eq!(lines.warning(), None);
    }

    #[test]
    fn a_file_that_mostly_lacks_its_keys_gets_a_warning() {
        let lines = "{\"k\":1}\n{\"K\":1}\n{\"K\":2}\n";

        let records = Records::parse(lines.into(), PayloadFormat::Lines, Some("k")).unwrap();

        assert!(records.warning().unwrap().starts_with("2 of the 3 records"));
    }

    #[test]
    fn a_record_that_can_give_no_key_is_named() {
        for (file, words) in [
            ("{\"k\":1}\n\n{\"k\":[1]}", "line 3 gives no --key"),
            ("[\n{\"k\":1},\n7\n]", "record 2 gives no --key"),
            ("k,v", "line 1 gives no --key"),
            ("{\"K\":1}", "no record has a value in the field `k`"),
        ] {
            let error = Records::parse(file.into(), PayloadFormat::Lines, Some("k")).unwrap_err();

            assert!(error.to_string().starts_with(words), "{error}");
        }
    }

    #[test]
    fn a_file_without_records_is_refused() {
        use PayloadFormat::{Csv, LengthPrefixed, Lines};
        for (file, format) in [
            ("id,n\n", Csv),
            ("", Lines),
            ("\r\n\n", Lines),
            ("[]", Lines),
            ("", LengthPrefixed),
        ] {
            assert_eq!(
                Records::parse(file.into(), format, None)
                    .unwrap_err()
                    .to_string(),
                "it is empty"
            );
        }
    }
}
