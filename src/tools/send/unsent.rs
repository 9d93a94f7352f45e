//! Saves the messages that a failed `send` has taken from a pipe, since nobody else has them.

use std::io::{self, BufWriter, Write};
use std::path::PathBuf;

use s3mq_queue::admin::Unconfirmed;

use super::SendOptions;
use super::bad_messages::InputMessage;
use crate::base::input::PayloadFormat;

/// Input that was read but not given to the producer, in the input's format.
pub(super) struct Unsent<'a> {
    options: &'a SendOptions,
    pub(super) bytes: Vec<u8>,
}

/// The messages of a chunk. Those that are still unsent when this is dropped go to [`Unsent`], so
/// that neither an error nor a cancelled call loses them.
pub(super) struct ChunkMessages<'a, 'options> {
    pub(super) all: &'a [InputMessage<'a>],
    /// The indexes of the messages that are neither sent nor saved as rejected, in order.
    pub(super) unsent: Vec<usize>,
    left_over: &'a mut Unsent<'options>,
}

impl ChunkMessages<'_, '_> {
    pub(super) fn unsent_before(&self, end: usize) -> &[usize] {
        let count = self.unsent.partition_point(|index| *index < end);
        &self.unsent[..count]
    }
}

impl Drop for ChunkMessages<'_, '_> {
    fn drop(&mut self) {
        let Unsent { options, bytes } = &mut *self.left_over;
        for &index in &self.unsent {
            let message = &self.all[index];
            push_record(options, message.key.as_deref(), message.data, bytes);
        }
    }
}

impl<'options> Unsent<'options> {
    pub(super) fn new(options: &'options SendOptions) -> Self {
        Self {
            options,
            bytes: Vec::new(),
        }
    }

    pub(super) fn track<'a>(
        &'a mut self,
        all: &'a [InputMessage<'a>],
    ) -> ChunkMessages<'a, 'options> {
        ChunkMessages {
            all,
            unsent: (0..all.len()).collect(),
            left_over: self,
        }
    }

    /// Writes the producer's unconfirmed messages and then these to a new temporary file, which only
    /// the user can read. Returns its path, or `None` if there are no messages.
    pub(super) fn save(self, unconfirmed: Unconfirmed) -> io::Result<Option<PathBuf>> {
        if unconfirmed.is_empty() && self.bytes.trim_ascii().is_empty() {
            return Ok(None);
        }
        let file = tempfile::Builder::new().prefix("s3mq-unsent-").tempfile()?;
        let mut output = BufWriter::new(file.as_file());
        let mut record = Vec::new();
        unconfirmed.for_each(|key, data| {
            record.clear();
            push_record(self.options, key, data, &mut record);
            output.write_all(&record)
        })?;
        output.write_all(&self.bytes)?;
        output.into_inner()?.sync_all()?;
        let (_, path) = file.keep()?;
        Ok(Some(path))
    }
}

/// Fails if [`Unsent::save`] couldn't create its file. Before a pipe is read, that loses nothing.
pub(super) fn check_place_for_unsent() -> io::Result<()> {
    if let Err(error) = tempfile::tempfile() {
        return Err(io::Error::other(format!(
            "cannot create a file in {} ({}), where a failure would save the unsent messages; set \
             TMPDIR to a writable directory",
            std::env::temp_dir().display(),
            error.kind()
        )));
    }
    Ok(())
}

/// Appends a message as a record that `send` reads as the same message, given the same options.
fn push_record(options: &SendOptions, key: Option<&str>, data: &[u8], output: &mut Vec<u8>) {
    let mut prefix = String::new();
    if let (Some(key), Some(delimiter)) = (key, &options.key_delimiter) {
        let needs_quotes = key.contains(delimiter) || key.contains(['"', '\n', '\r']);
        if options.format == PayloadFormat::Csv && needs_quotes {
            prefix = format!("\"{}\"{delimiter}", key.replace('"', "\"\""));
        } else {
            prefix = format!("{key}{delimiter}");
        }
    }

    let is_binary = options.format == PayloadFormat::LengthPrefixed;
    if is_binary {
        let length = (prefix.len() + data.len()) as u32;
        output.extend_from_slice(&length.to_be_bytes());
    }
    output.extend_from_slice(prefix.as_bytes());
    output.extend_from_slice(data);
    if !is_binary {
        // A message's own CR must not be taken for a part of the line ending.
        if data.ends_with(b"\r") {
            output.push(b'\r');
        }
        output.push(b'\n');
    }
}
