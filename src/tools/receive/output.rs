//! Writes messages to standard output. Unlike a pipe, a regular file is synced and checked for
//! incomplete messages, because it outlasts this process and the next process appends to it.

use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;

use s3mq_system::Stream;

use crate::base::input::MAX_MESSAGE_BYTES;
use crate::console::terminal::eprint_warning;

/// The size of the length that precedes a length-prefixed record.
const PREFIX_BYTES: u64 = 4;

pub(super) struct Output {
    stream: Stream,
    /// Standard output as a `File`, if it is a regular file.
    file: Option<File>,
}

impl Output {
    pub(super) fn open() -> io::Result<Self> {
        let stream = Stream::output()?;
        let file = stream.regular_file().map(File::try_clone).transpose()?;
        Ok(Self { stream, file })
    }

    /// Writes whole messages. If a write to a file fails partway, as on a full disk, the file is
    /// truncated to its previous length.
    pub(super) fn write(&mut self, messages: &[u8]) -> io::Result<()> {
        let length_before = self.file.as_ref().map(length).transpose()?;
        let mut written = 0;
        while written < messages.len() {
            let error = match self.stream.write(&messages[written..]) {
                Ok(0) => ErrorKind::WriteZero.into(),
                Ok(count) => {
                    written += count;
                    continue;
                }
                Err(error) => error,
            };
            if let Some(file) = &self.file
                && let Some(length_before) = length_before
                && written > 0
            {
                // Ignore a failure to truncate, since the write's error is more useful to the user.
                let _ = undo_partial_write(file, length_before, written as u64);
            }
            return Err(error);
        }
        Ok(())
    }

    /// Whether standard output is a regular file. Otherwise [`Output::sync`] does nothing.
    pub(super) fn is_file(&self) -> bool {
        self.file.is_some()
    }

    /// Syncs the written messages to disk, if standard output is a regular file.
    pub(super) fn sync(&self) -> io::Result<()> {
        let Some(file) = &self.file else {
            return Ok(());
        };
        let Err(error) = file.sync_data() else {
            return Ok(());
        };
        match error.kind() {
            // Some file systems don't support syncing.
            ErrorKind::InvalidInput | ErrorKind::Unsupported => Ok(()),
            _ => Err(error),
        }
    }

    /// Appends a line feed if a crash left the file's last line incomplete, so that the next
    /// message starts on a new line.
    pub(super) fn end_torn_line(&mut self) -> io::Result<()> {
        let Some(EarlierOutput { file, length }) = self.earlier_output() else {
            return Ok(());
        };
        let mut last_byte = *b"\n";
        file.read_at(&mut last_byte, length - 1)?;
        if last_byte == *b"\n" {
            return Ok(());
        }
        eprint_warning(
            "the last line of the output file has no end, and may be an incomplete message; \
             a line feed was added",
        );
        self.write(b"\n")
    }

    /// Fails if the file ends in the middle of a length-prefixed record. If we appended to such a
    /// file, a reader would mistake our first bytes for the rest of that record.
    pub(super) fn refuse_torn_record(&self) -> io::Result<()> {
        let Some(EarlierOutput { file, length }) = self.earlier_output() else {
            return Ok(());
        };

        let mut records = BufReader::new(file);
        records.rewind()?;
        let mut intact_bytes = 0;
        while length - intact_bytes >= PREFIX_BYTES {
            let mut prefix = [0; PREFIX_BYTES as usize];
            records.read_exact(&mut prefix)?;
            let record_bytes = u32::from_be_bytes(prefix);
            let record_end = intact_bytes + PREFIX_BYTES + u64::from(record_bytes);
            if record_end > length {
                // A length above the maximum means that the rest of the file is in another format.
                // The rest may hold whole messages, so the user isn't advised to cut it off.
                if record_bytes as usize > MAX_MESSAGE_BYTES {
                    return Err(torn_record_error("use another file"));
                }
                break;
            }
            records.seek_relative(record_bytes.into())?;
            intact_bytes = record_end;
        }

        let torn_bytes = length - intact_bytes;
        if torn_bytes == 0 {
            return Ok(());
        }
        Err(torn_record_error(&format!(
            "cut its last {torn_bytes} bytes off with `truncate -s {intact_bytes} FILE`, \
             or use another file"
        )))
    }

    /// Opens the output file for reading. Returns `None` if the output isn't a regular file, is
    /// empty or can't be read.
    fn earlier_output(&self) -> Option<EarlierOutput> {
        let file = self.file.as_ref()?;
        let length = length(file).ok()?;
        if length == 0 {
            return None;
        }
        match s3mq_system::path_of(file).and_then(File::open) {
            Ok(file) => Some(EarlierOutput { file, length }),
            Err(error) => {
                eprint_warning(&format!(
                    "the output file can't be read ({error}); \
                     check that it ended with a whole message"
                ));
                None
            }
        }
    }
}

/// An output file that earlier processes have written to, opened for reading.
struct EarlierOutput {
    file: File,
    length: u64,
}

/// Cuts the `written` bytes of a failed write off the end of `file`.
fn undo_partial_write(mut file: &File, length_before: u64, written: u64) -> io::Result<()> {
    // Truncate only if the length is as expected. Otherwise another process has appended to the
    // file, and its data would be lost.
    if length(file)? == length_before + written {
        file.set_len(length_before)?;
        file.seek(SeekFrom::Start(length_before))?;
    }
    Ok(())
}

fn torn_record_error(advice: &str) -> io::Error {
    io::Error::other(format!(
        "the file doesn't end with a whole record; {advice}"
    ))
}

fn length(file: &File) -> io::Result<u64> {
    Ok(file.metadata()?.len())
}

/// Whether the reader of a pipe or a socket has closed it.
pub(super) fn has_reader_left(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::BrokenPipe | ErrorKind::ConnectionReset
    )
}
