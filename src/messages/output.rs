//! Standard output as a place for messages. A regular file gets more care than a pipe: it outlasts
//! this process, and the next one appends to it.

use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;

use s3mq_system::Stream;

use crate::input::MAX_MESSAGE_BYTES;
use crate::output::console::warn;

pub(super) struct Output {
    stream: Stream,
    /// Standard output as a `File`, if it is a regular file.
    file: Option<File>,
}

impl Output {
    pub(super) fn open() -> io::Result<Self> {
        let stream = Stream::output()?;
        Ok(Self {
            file: stream.regular_file().map(File::try_clone).transpose()?,
            stream,
        })
    }

    /// Writes whole messages. If a file takes only some of the bytes, as on a full disk, they are
    /// taken back.
    pub(super) fn write(&mut self, messages: &[u8]) -> io::Result<()> {
        let before = self.file.as_ref().map(length).transpose()?;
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
            // Any other length means that another writer has appended to the file.
            if let Some((mut file, before)) = self.file.as_ref().zip(before)
                && written > 0
                && length(file).is_ok_and(|now| now == before + written as u64)
            {
                let _ = file
                    .set_len(before)
                    .and_then(|()| file.seek(SeekFrom::Start(before)));
            }
            return Err(error);
        }
        Ok(())
    }

    /// Whether [`Output::sync`] has anything to do.
    pub(super) fn is_file(&self) -> bool {
        self.file.is_some()
    }

    /// Returns once a file's messages are on its disk.
    pub(super) fn sync(&self) -> io::Result<()> {
        match self.file.as_ref().map_or(Ok(()), File::sync_data) {
            // Some file systems have nothing to sync to.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::InvalidInput | ErrorKind::Unsupported
                ) =>
            {
                Ok(())
            }
            synced => synced,
        }
    }

    /// Ends the file's last line if a crash has torn it, so that the next message gets a line of
    /// its own.
    pub(super) fn end_torn_line(&mut self) -> io::Result<()> {
        let Some((file, length)) = self.written_before() else {
            return Ok(());
        };
        let mut last = *b"\n";
        file.read_at(&mut last, length - 1)?;
        if last == *b"\n" {
            return Ok(());
        }
        warn(
            "the last line of the output file has no end, and may be an incomplete message; a line feed was added",
        );
        self.write(b"\n")
    }

    /// Fails if the file ends within a length-prefixed record. A reader would take a part of the
    /// next record for the missing bytes.
    pub(super) fn refuse_torn_record(&self) -> io::Result<()> {
        let Some((file, length)) = self.written_before() else {
            return Ok(());
        };
        let (mut records, mut whole, mut prefix) = (BufReader::new(file), 0, [0; 4]);
        records.rewind()?;
        while length - whole >= 4 {
            records.read_exact(&mut prefix)?;
            let bytes = u32::from_be_bytes(prefix);
            if u64::from(bytes) > length - whole - 4 {
                break;
            }
            records.seek_relative(bytes.into())?;
            whole += 4 + u64::from(bytes);
        }
        if whole == length {
            return Ok(());
        }
        // An impossible length means that the file has something else from there on, maybe whole
        // messages.
        let advice =
            match length - whole < 4 || u32::from_be_bytes(prefix) as usize <= MAX_MESSAGE_BYTES {
                true => {
                    format!(
                        "cut its last {} bytes off with `truncate -s {whole} FILE`, or use",
                        length - whole
                    )
                }
                false => "use".to_owned(),
            };
        Err(io::Error::other(format!(
            "the file doesn't end with a whole record; {advice} another file"
        )))
    }

    /// A file that isn't empty, opened for reading, and its length; `None` if it may not be read.
    fn written_before(&self) -> Option<(File, u64)> {
        let file = self.file.as_ref()?;
        let length = length(file).ok().filter(|length| *length > 0)?;
        let opened = s3mq_system::path_of(file).and_then(File::open).inspect_err(|error| {
            warn(&format!(
                "the output file can't be read ({error}); check that it ended with a whole message"
            ));
        });
        Some((opened.ok()?, length))
    }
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
