//! Reads standard input on a dedicated thread, a few chunks ahead of the sender.

use std::collections::VecDeque;
use std::io::{self, Read};

use bytes::{Bytes, BytesMut};
use s3mq_system::Stream;
use tokio::sync::mpsc;

use crate::base::input::{self, PayloadFormat};

/// The maximum number of bytes per read.
const CHUNK_BYTES: usize = 256 << 10;
/// How many chunks may be read ahead.
const CHUNKS_AHEAD: usize = 4;

/// The decoded chunks of standard input as they arrive. The last one is empty, or an error.
pub(super) type Chunks = mpsc::Receiver<io::Result<Bytes>>;

/// Starts the thread that reads `stdin`.
pub(super) fn read_chunks(stdin: Stream, format: PayloadFormat) -> Chunks {
    let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
    tokio::task::spawn_blocking(move || {
        let result = forward_chunks(stdin, format, &sender);
        let last_chunk = result.map(|()| Bytes::new());
        let _ = sender.blocking_send(last_chunk);
    });
    chunks
}

/// Decodes `stdin` into the channel, until the input ends or the channel is closed.
fn forward_chunks(
    stdin: Stream,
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
