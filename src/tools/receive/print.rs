//! Formats messages, writes them, and acknowledges them once their output has them safely.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::prelude::{BASE64_STANDARD, Engine};
use chrono::{DateTime, Datelike, SecondsFormat};
use serde::Serialize;

use super::output::Output;
use super::pipe::Pipe;
use crate::console::terminal::eprint_warning;
use s3mq_queue::rows::write_json;
use s3mq_queue::{DeadLetter, MessageBatch, Position, Receipt};

/// The buffer is written out once it holds this many bytes.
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

/// Whether a message's bytes are a raw payload or a row in JSON.
#[derive(Clone, Copy)]
enum Content {
    /// The value of the column `data`.
    Data,
    /// A whole row, converted to JSON.
    Row,
}

/// The object that `--format json` prints for a message. Other formats use only its key.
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

/// Writes messages to standard output. Writes block while a pipe is full, which gives backpressure.
pub(super) struct Printer {
    output: Output,
    /// Takes the place of `output` if the messages go to another program.
    pipe: Option<Pipe>,
    /// Whether the messages are a subscription's.
    acknowledges: bool,
    /// The messages that are in the output file, but may not be on disk yet.
    unsynced: Vec<Written>,
    /// Whole messages that are still to be written.
    buffer: Vec<u8>,
    format: Format,
    key_delimiter: Option<String>,
    line_feeds: LineFeeds,
}

/// The first messages of a batch, which are in the output.
struct Written {
    receipt: Receipt,
    count: usize,
}

/// What becomes of a message with a line feed, which a reader of lines takes for two.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum LineFeeds {
    Stop,
    Warn,
    Print,
}

impl Printer {
    pub(super) fn new(
        format: Format,
        key_delimiter: Option<String>,
        line_feeds: LineFeeds,
    ) -> io::Result<Self> {
        Ok(Self {
            output: Output::open()?,
            pipe: Pipe::of_stdout()?,
            acknowledges: false,
            unsynced: Vec::new(),
            buffer: Vec::new(),
            format,
            key_delimiter,
            line_feeds,
        })
    }

    /// Prepares for the messages of a subscription. In a file, they must not run into a message
    /// that an earlier process left incomplete.
    pub(super) fn resume(&mut self) -> io::Result<()> {
        self.acknowledges = true;
        match self.format {
            Format::Lines | Format::Json => self.output.end_torn_line(),
            Format::LengthPrefixed => self.output.refuse_torn_record(),
        }
    }

    /// See [`Pipe::is_within_message`].
    pub(super) fn is_within_message(&self) -> Arc<AtomicBool> {
        self.pipe
            .as_ref()
            .map(Pipe::is_within_message)
            .unwrap_or_default()
    }

    /// Writes the batch's messages. A file or a pipe may leave some for [`Self::acknowledge`].
    /// Returns the position of the message at which it has stopped for a line feed.
    pub(super) fn print(&mut self, mut batch: MessageBatch) -> io::Result<Option<Position>> {
        let mut receipt = batch.take_receipt();
        let count;
        if let Some(pipe) = &mut self.pipe {
            pipe.add_receipt(receipt);
            count = self.write_messages(&batch)?;
        } else {
            count = self.write_messages(&batch)?;
            if self.output.is_file() && receipt.is_open() {
                self.unsynced.push(Written { receipt, count });
            } else {
                receipt.ack_first(count);
            }
        }
        if count == batch.len() {
            return Ok(None);
        }
        Ok(batch.positions().nth(count))
    }

    pub(super) fn has_unacknowledged(&self) -> bool {
        !self.unsynced.is_empty() || self.pipe.as_ref().is_some_and(Pipe::has_unacknowledged)
    }

    /// Works towards the acknowledgement of all messages, at a pause or at the end. A slow reader
    /// needs several calls. Returns how long that reader has taken nothing.
    pub(super) fn acknowledge(&mut self) -> io::Result<Duration> {
        let Some(pipe) = &mut self.pipe else {
            self.sync()?;
            return Ok(Duration::ZERO);
        };
        pipe.wait_for_reader(&mut self.buffer)?;
        Ok(pipe.stalled_for())
    }

    /// Syncs the output file to disk, and acknowledges its messages.
    pub(super) fn sync(&mut self) -> io::Result<()> {
        // The receipts are taken first, so that a failed sync drops them. A later sync could
        // succeed even though their messages never reached the disk.
        let unsynced = std::mem::take(&mut self.unsynced);
        if !unsynced.is_empty() {
            self.output.sync()?;
        }
        for Written { mut receipt, count } in unsynced {
            receipt.ack_first(count);
        }
        Ok(())
    }

    /// Gives up the messages in the pipe after an error, so that they are delivered again.
    pub(super) fn abandon_pipe(&mut self) {
        self.pipe = None;
    }

    /// Returns how many messages were written.
    fn write_messages(&mut self, batch: &MessageBatch) -> io::Result<usize> {
        let is_json = self.format == Format::Json;
        let commit_time = match batch.commit_time() {
            Some(time) if is_json => rfc3339(time),
            _ => None,
        };
        let keys_and_positions = batch.keys().zip(batch.positions()).enumerate();
        let envelopes = keys_and_positions.map(|(index, (key, position))| Envelope {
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

        let mut count = 0;
        if let Some(rows) = batch.rows() {
            // Convert one row at a time, since the JSON of all rows may be many times as large as
            // the batch.
            let mut json = Vec::new();
            for envelope in envelopes {
                json.clear();
                write_json(&rows, count, &mut json);
                if !self.push(&json, envelope, Content::Row)? {
                    break;
                }
                count += 1;
            }
        } else {
            for (message, envelope) in batch.data().zip(envelopes) {
                if !self.push(message, envelope, Content::Data)? {
                    break;
                }
                count += 1;
            }
        }
        self.flush()?;
        Ok(count)
    }

    /// Adds a message to the buffer, and writes the buffer out if it is full. Returns false if the
    /// printer stops before this message.
    #[inline]
    fn push(
        &mut self,
        message: &[u8],
        envelope: Envelope<'_>,
        content: Content,
    ) -> io::Result<bool> {
        let start = self.buffer.len();
        match (self.format, content) {
            (Format::Lines, _) => {
                if !self.push_line(envelope.key, message) {
                    return Ok(false);
                }
            }
            (Format::LengthPrefixed, _) => self.push_length_prefixed(envelope.key, message),
            (Format::Json, Content::Row) => self.push_json_row(&envelope, message)?,
            (Format::Json, Content::Data) => self.push_json_data(envelope, message)?,
        }
        if let Some(pipe) = &mut self.pipe {
            pipe.add_message(self.buffer.len() - start);
        }
        if self.buffer.len() >= WRITE_BYTES {
            self.flush()?;
        }
        Ok(true)
    }

    #[inline]
    fn push_line(&mut self, key: Option<&str>, message: &[u8]) -> bool {
        let pieces = record_pieces(key, self.key_delimiter.as_deref(), message);
        let has_line_feed = |piece: &&[u8]| memchr::memchr(b'\n', piece).is_some();
        if self.line_feeds != LineFeeds::Print && pieces.iter().any(has_line_feed) {
            if self.line_feeds == LineFeeds::Stop {
                return false;
            }
            self.line_feeds = LineFeeds::Print;
            eprint_warning(
                "a message has several lines; \
                 --format json or length-prefixed keeps messages apart",
            );
        }

        for piece in pieces {
            self.buffer.extend_from_slice(piece);
        }
        self.buffer.push(b'\n');
        true
    }

    #[inline]
    fn push_length_prefixed(&mut self, key: Option<&str>, message: &[u8]) {
        let pieces = record_pieces(key, self.key_delimiter.as_deref(), message);
        let length: usize = pieces.iter().map(|piece| piece.len()).sum();
        self.buffer.extend((length as u32).to_be_bytes());
        for piece in pieces {
            self.buffer.extend_from_slice(piece);
        }
    }

    fn push_json_row(&mut self, envelope: &Envelope<'_>, row: &[u8]) -> io::Result<()> {
        serde_json::to_writer(&mut self.buffer, envelope)?;
        // The row is already JSON, so splice it in before the envelope's closing brace.
        self.buffer.pop();
        self.buffer.extend_from_slice(br#","row":"#);
        self.buffer.extend_from_slice(row);
        self.buffer.extend_from_slice(b"}\n");
        Ok(())
    }

    fn push_json_data<'a>(&mut self, mut envelope: Envelope<'a>, data: &'a [u8]) -> io::Result<()> {
        match str::from_utf8(data) {
            Ok(text) => envelope.data = Some(text),
            Err(_) => envelope.data_base64 = Some(BASE64_STANDARD.encode(data)),
        }
        serde_json::to_writer(&mut self.buffer, &envelope)?;
        self.buffer.push(b'\n');
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        let written = match &mut self.pipe {
            Some(pipe) if self.acknowledges => return pipe.write_all_but_last(&mut self.buffer),
            Some(pipe) => pipe.write(&self.buffer),
            None => self.output.write(&self.buffer),
        };
        self.buffer.clear();
        written
    }
}

/// The byte strings that make up a printed record, in order. The key is printed only if there is a
/// delimiter.
#[inline]
fn record_pieces<'a>(
    key: Option<&'a str>,
    delimiter: Option<&'a str>,
    message: &'a [u8],
) -> [&'a [u8]; 3] {
    let Some(delimiter) = delimiter else {
        return [b"", b"", message];
    };
    let key = key.unwrap_or_default();
    [key.as_bytes(), delimiter.as_bytes(), message]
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
