//! Reads standard input on a dedicated thread, a few chunks ahead of the sender.

use std::io::{self, Read};

use s3mq_system::Stream;
use tokio::sync::mpsc;

use crate::input::{self, PayloadFormat};

/// The maximum number of bytes per read.
const CHUNK_BYTES: usize = 128 << 10;
/// How many chunks may be read ahead.
const CHUNKS_AHEAD: usize = 8;

/// The decoded chunks of standard input as they arrive. The last one is empty, or an error.
pub(super) type Chunks = mpsc::Receiver<io::Result<Vec<u8>>>;

/// Starts the thread that reads `stdin`.
pub(super) fn read_chunks(stdin: Stream, format: PayloadFormat) -> Chunks {
    let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
    tokio::task::spawn_blocking(move || {
        let result = forward_chunks(stdin, format, &sender);
        let last_chunk = result.map(|()| Vec::new());
        let _ = sender.blocking_send(last_chunk);
    });
    chunks
}

/// Decodes `stdin` into the channel, until the input ends or the channel is closed.
fn forward_chunks(
    stdin: Stream,
    format: PayloadFormat,
    sender: &mpsc::Sender<io::Result<Vec<u8>>>,
) -> io::Result<()> {
    let mut source = input::decoded(stdin, format)?;
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        let count = source.read(&mut buffer)?;
        if count == 0 {
            return Ok(());
        }
        let chunk = buffer[..count].to_vec();
        if sender.blocking_send(Ok(chunk)).is_err() {
            return Ok(());
        }
    }
}
