//! The formats in which messages are printed.

use std::io;
use std::time::{SystemTime, UNIX_EPOCH};

use base64::prelude::{BASE64_STANDARD, Engine};
use chrono::{DateTime, Datelike, SecondsFormat};
use serde::Serialize;

use super::output::Output;
use crate::output::console::warn;
use s3mq_queue::rows::write_json;
use s3mq_queue::{DeadLetter, MessageBatch, Position};

/// Messages are written once they have this many bytes.
const WRITE_BYTES: usize = 128 << 10;

/// How messages are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Format {
    /// Each message is followed by a line feed
    Lines,
    /// Each message is preceded by its length in four bytes, big-endian
    #[value(alias = "length_prefixed")]
    LengthPrefixed,
    /// One object per line, with position, commit_time, key, data (data_base64 if it is not UTF-8)
    /// or row, and dead_letter for a dead letter
    Json,
}

#[derive(Serialize)]
struct Envelope<'a> {
    position: Position,
    commit_time: Option<&'a str>,
    key: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dead_letter: Option<DeadLetter>,
}

/// Formats a time in UTC and always with milliseconds, so that times sort as text. `None` beyond
/// the years 1970 to 9999.
fn rfc3339(time: SystemTime) -> Option<String> {
    let ms = time.duration_since(UNIX_EPOCH).ok()?.as_millis();
    let time = DateTime::from_timestamp_millis(ms.try_into().ok()?)?;
    if time.year() > 9999 {
        return None;
    }
    Some(time.to_rfc3339_opts(SecondsFormat::Millis, true))
}

/// Writes messages to standard output. It blocks while the reader is behind.
pub(super) struct Printer {
    pub(super) output: Output,
    /// Whole messages that are still to be written.
    buffer: Vec<u8>,
    format: Format,
    key_delimiter: Option<String>,
    has_warned: bool,
}

impl Printer {
    pub(super) fn new(format: Format, key_delimiter: Option<String>) -> io::Result<Self> {
        Ok(Self {
            output: Output::open()?,
            buffer: Vec::new(),
            format,
            key_delimiter,
            has_warned: false,
        })
    }

    /// Makes sure that new messages don't merge with one that an earlier process left incomplete.
    pub(super) fn resume(&mut self) -> io::Result<()> {
        match self.format {
            Format::Lines | Format::Json => self.output.end_torn_line(),
            Format::LengthPrefixed => self.output.refuse_torn_record(),
        }
    }

    /// Returns once the operating system has taken all of the messages.
    pub(super) fn print(&mut self, batch: &MessageBatch) -> io::Result<()> {
        let commit_time = batch
            .commit_time()
            .filter(|_| self.format == Format::Json)
            .and_then(rfc3339);
        let is_json = self.format == Format::Json;
        let envelopes =
            batch
                .keys()
                .zip(batch.positions())
                .enumerate()
                .map(|(index, (key, position))| Envelope {
                    position,
                    commit_time: commit_time.as_deref(),
                    key,
                    data: None,
                    data_base64: None,
                    dead_letter: if is_json {
                        batch.dead_letter(index)
                    } else {
                        None
                    },
                });
        let Some(rows) = batch.rows() else {
            batch
                .data()
                .zip(envelopes)
                .try_for_each(|(message, envelope)| self.push(message, envelope, false))?;
            return self.flush();
        };
        // Convert one row at a time, since the JSON of all rows may be many times as large as the
        // batch.
        let mut json = Vec::new();
        for (row, envelope) in envelopes.enumerate() {
            json.clear();
            write_json(&rows, row, &mut json);
            self.push(&json, envelope, true)?;
        }
        self.flush()
    }

    #[inline]
    fn push(&mut self, message: &[u8], envelope: Envelope<'_>, is_row: bool) -> io::Result<()> {
        let (head, delimiter) = match &self.key_delimiter {
            Some(delimiter) => (envelope.key.unwrap_or_default(), delimiter.as_str()),
            None => ("", ""),
        };
        let pieces = [head.as_bytes(), delimiter.as_bytes(), message];
        match self.format {
            Format::Lines => {
                if !self.has_warned
                    && pieces
                        .iter()
                        .any(|piece| memchr::memchr(b'\n', piece).is_some())
                {
                    self.has_warned = true;
                    warn(
                        "a message has several lines; --format json or length-prefixed keeps messages apart",
                    );
                }
                pieces
                    .iter()
                    .for_each(|piece| self.buffer.extend_from_slice(piece));
                self.buffer.push(b'\n');
            }
            Format::LengthPrefixed => {
                let length: usize = pieces.iter().map(|piece| piece.len()).sum();
                self.buffer.extend((length as u32).to_be_bytes());
                pieces
                    .iter()
                    .for_each(|piece| self.buffer.extend_from_slice(piece));
            }
            Format::Json if is_row => {
                serde_json::to_writer(&mut self.buffer, &envelope)?;
                // The row is JSON already, and goes before the closing brace.
                self.buffer.pop();
                [br#","row":"#, message, b"}\n"]
                    .iter()
                    .for_each(|piece| self.buffer.extend_from_slice(piece));
            }
            Format::Json => {
                let data = str::from_utf8(message).ok();
                let data_base64 = data.is_none().then(|| BASE64_STANDARD.encode(message));
                serde_json::to_writer(
                    &mut self.buffer,
                    &Envelope {
                        data,
                        data_base64,
                        ..envelope
                    },
                )?;
                self.buffer.push(b'\n');
            }
        }
        if self.buffer.len() >= WRITE_BYTES {
            self.flush()
        } else {
            Ok(())
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        let written = self.output.write(&self.buffer);
        self.buffer.clear();
        written
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_one_width() {
        let at = |ms| rfc3339(UNIX_EPOCH + std::time::Duration::from_millis(ms));
        assert_eq!(at(1_767_323_045_060).unwrap(), "2026-01-02T03:04:05.060Z");
        assert_eq!(at(253_402_300_799_999).unwrap(), "9999-12-31T23:59:59.999Z");
        assert_eq!(at(253_402_300_800_000), None);
        assert_eq!(at(1 << 60), None);
    }
}
