//! Reads standard input on a dedicated thread, a few chunks ahead of the sender.

use std::collections::VecDeque;
use std::io::{self, PipeReader, PipeWriter, Read};
use std::os::fd::AsFd;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use s3mq_system::Stream;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::unsent::check_place_for_unsent;
use crate::base::input::{self, PayloadFormat};

/// The maximum number of bytes per read.
const CHUNK_BYTES: usize = 256 << 10;
/// How many chunks may be read ahead.
const CHUNKS_AHEAD: usize = 4;
/// How long the thread may take to notice that it is stopped. It stays in a read only if another
/// process has taken the input that it was woken for.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// The decoded chunks of standard input as they arrive.
pub(super) struct Input {
    chunks: mpsc::Receiver<io::Result<Bytes>>,
    /// Dropping this stops the thread.
    keeps_reading: Option<PipeWriter>,
    /// Whether the input is a regular file, which keeps what was read from it.
    pub is_file: bool,
    /// Whether the end of the input was received.
    pub has_ended: bool,
}

impl Input {
    /// Starts the thread that reads standard input.
    pub(super) fn start(format: PayloadFormat) -> io::Result<Self> {
        let stdin = Stream::input()?;
        let is_file = stdin.regular_file().is_some();
        if !is_file {
            check_place_for_unsent()?;
        }
        let (stop, keeps_reading) = io::pipe()?;
        let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
        let mut source = StoppableStream {
            stdin,
            stop,
            is_stopped: false,
        };
        tokio::task::spawn_blocking(move || {
            let result = forward_chunks(&mut source, format, &sender);
            if !source.is_stopped {
                let last_chunk = result.map(|()| Bytes::new());
                let _ = sender.blocking_send(last_chunk);
            }
        });
        Ok(Self {
            chunks,
            keeps_reading: Some(keeps_reading),
            is_file,
            has_ended: false,
        })
    }

    /// The next chunk. The last one is empty, or an error. After [`Self::stop`], `None` follows the
    /// chunks that were read ahead. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<io::Result<Bytes>> {
        let chunk = self.chunks.recv().await?;
        self.has_ended = chunk.as_ref().is_ok_and(Bytes::is_empty);
        Some(chunk)
    }

    /// Takes nothing more from standard input.
    pub(super) fn stop(&mut self) {
        self.keeps_reading = None;
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.keeps_reading.is_none()
    }

    /// Stops, and returns what was read ahead.
    pub(super) async fn drain(&mut self) -> Vec<u8> {
        self.stop();
        let mut read_ahead = Vec::new();
        while let Ok(Some(Ok(chunk))) = timeout(STOP_TIMEOUT, self.next()).await {
            read_ahead.extend_from_slice(&chunk);
        }
        read_ahead
    }
}

/// A stream that ends early when the other end of `stop` is closed. A plain read couldn't be called
/// off, and would take input that nobody sends.
struct StoppableStream {
    stdin: Stream,
    stop: PipeReader,
    is_stopped: bool,
}

impl Read for StoppableStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if !self.stdin.wait_for_input(self.stop.as_fd())? {
            self.is_stopped = true;
            return Ok(0);
        }
        self.stdin.read(buffer)
    }
}

/// Decodes `stdin` into the channel, until the input ends or the channel is closed.
fn forward_chunks(
    stdin: &mut StoppableStream,
    format: PayloadFormat,
    sender: &mpsc::Sender<io::Result<Bytes>>,
) -> io::Result<()> {
    let mut source = input::decoded(stdin, format)?;
    let mut used: VecDeque<Bytes> = VecDeque::new();
    loop {
        // A buffer is reused once the sender has dropped its chunk, since a new one must be zeroed.
        let mut buffer = match used.pop_front_if(|oldest| oldest.is_unique()) {
            Some(oldest) => BytesMut::from(oldest),
            None => BytesMut::zeroed(CHUNK_BYTES),
        };
        let count = source.read(&mut buffer)?;
        if count == 0 {
            return Ok(());
        }
        let buffer = buffer.freeze();
        let chunk = buffer.slice(..count);
        used.push_back(buffer);
        if sender.blocking_send(Ok(chunk)).is_err() {
            return Ok(());
        }
    }
}
