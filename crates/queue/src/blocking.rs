//! Moves CPU-bound work, such as encoding and decoding large batches, off the async runtime.

use s3mq_seam::spawn_blocking;
use tokio::task::JoinError;

/// Up to this many bytes, encoding or decoding takes less time than a switch to another thread and
/// back.
const QUICK_BYTES: usize = 64 << 10;

/// Runs `work`, which processes `bytes` bytes. Work on more than `QUICK_BYTES` moves to a thread
/// that may block.
pub(crate) async fn offload<T: Send + 'static>(
    bytes: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    if bytes <= QUICK_BYTES {
        return Ok(work());
    }
    spawn_blocking(work).await
}
