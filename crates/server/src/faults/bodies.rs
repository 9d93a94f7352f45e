//! Wraps HTTP bodies to throttle, corrupt or truncate them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream;
use http::header::CONTENT_LENGTH;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Body as _, Frame};
use parking_lot::Mutex;
use s3s::{Body, HttpResponse, StdError};

use super::Link;
use s3mq_clock::monotonic_ns;

/// A bandwidth limit that several bodies share.
#[derive(Debug)]
pub(super) struct Bandwidth {
    bytes_per_second: u64,
    /// The monotonic time at which everything sent so far will have arrived.
    free_ns: Mutex<u64>,
}

/// Maximum size of the chunks in which a throttled body is sent.
const MAX_PIECE_BYTES: u64 = 64 << 10;

impl Bandwidth {
    pub(super) fn new(bytes_per_second: u64) -> Self {
        Self {
            bytes_per_second,
            free_ns: Mutex::new(0),
        }
    }

    /// The chunk size of a throttled body. A chunk takes about 50 ms to send, so that the body
    /// arrives steadily and not in bursts.
    fn piece_bytes(&self) -> usize {
        (self.bytes_per_second / 20).clamp(1, MAX_PIECE_BYTES) as usize
    }

    /// Queues `bytes` behind everything that was sent before, and returns the time until they have
    /// arrived.
    fn enqueue(&self, bytes: usize) -> Duration {
        let takes_ns = bytes as u128 * 1_000_000_000 / u128::from(self.bytes_per_second);
        let takes_ns = u64::try_from(takes_ns).unwrap_or(u64::MAX);
        let mut free_ns = self.free_ns.lock();
        let now_ns = monotonic_ns();
        *free_ns = now_ns.max(*free_ns).saturating_add(takes_ns);
        Duration::from_nanos(*free_ns - now_ns)
    }
}

/// Throttles a body to `bandwidth`.
pub(super) fn paced(body: Body, bandwidth: Arc<Bandwidth>) -> Body {
    if body.is_end_stream() {
        // Leave an empty body unwrapped, because a stream would make the request appear to have a
        // body.
        return body;
    }
    let paced = PacedBody {
        body,
        unsent: Bytes::new(),
        bandwidth,
    };
    let frames = stream::unfold(paced, |mut paced| async move {
        let frame = paced.next_frame().await?;
        Some((frame, paced))
    });
    Body::http_body_unsync(StreamBody::new(frames))
}

struct PacedBody {
    body: Body,
    /// The rest of the body's current frame.
    unsent: Bytes,
    bandwidth: Arc<Bandwidth>,
}

impl PacedBody {
    async fn next_frame(&mut self) -> Option<Result<Frame<Bytes>, StdError>> {
        while self.unsent.is_empty() {
            match self.body.frame().await?.map(Frame::into_data) {
                Ok(Ok(data)) => self.unsent = data,
                Ok(Err(trailers)) => return Some(Ok(trailers)),
                Err(error) => return Some(Err(error)),
            }
        }
        let piece_bytes = self.unsent.len().min(self.bandwidth.piece_bytes());
        let piece = self.unsent.split_to(piece_bytes);
        tokio::time::sleep(self.bandwidth.enqueue(piece_bytes)).await;
        Some(Ok(Frame::data(piece)))
    }
}

/// Truncates a body to its first `bytes`, and then breaks the connection.
pub(super) fn cut(body: Body, bytes: u64, link: Arc<Link>) -> Body {
    let cut = CutBody {
        body,
        bytes_left: bytes,
        link,
    };
    let frames = stream::unfold(cut, |mut cut| async move {
        let frame = cut.next_frame().await;
        Some((frame, cut))
    });
    Body::http_body_unsync(StreamBody::new(frames))
}

struct CutBody {
    body: Body,
    bytes_left: u64,
    link: Arc<Link>,
}

impl CutBody {
    async fn next_frame(&mut self) -> Result<Frame<Bytes>, StdError> {
        if self.bytes_left > 0
            && let Some(frame) = self.body.frame().await
        {
            let mut frame = frame?;
            if let Some(data) = frame.data_mut() {
                data.truncate(usize::try_from(self.bytes_left).unwrap_or(usize::MAX));
                self.bytes_left -= data.len() as u64;
            }
            return Ok(frame);
        }
        // Wait for the socket to flush, because breaking the connection discards buffered bytes.
        self.link.flushed.notified().await;
        Err(StdError::from("a fault rule breaks off"))
    }
}

/// The same body with the byte at `offset` inverted.
pub(super) fn corrupted(body: Body, offset: u64) -> Body {
    let mut passed = 0;
    Body::http_body_unsync(body.map_frame(move |frame| {
        frame.map_data(|data| {
            let span = passed..passed + data.len() as u64;
            passed = span.end;
            if !span.contains(&offset) {
                return data;
            }
            let mut data = data.to_vec();
            data[(offset - span.start) as usize] ^= 0xff;
            Bytes::from(data)
        })
    }))
}

/// The length of an answer's body, if it is known.
pub(crate) fn length(answer: &HttpResponse) -> Option<u64> {
    let announced = answer
        .headers()
        .get(CONTENT_LENGTH)
        .and_then(|length| length.to_str().ok()?.parse().ok());
    announced.or_else(|| answer.body().size_hint().exact())
}

/// Replaces an answer's body and keeps its `Content-Length`, so that the client expects the same
/// length.
pub(super) fn replace_body(answer: HttpResponse, other: impl FnOnce(Body) -> Body) -> HttpResponse {
    let length = length(&answer);
    let mut answer = answer.map(other);
    if let Some(length) = length {
        answer.headers_mut().insert(CONTENT_LENGTH, length.into());
    }
    answer
}
