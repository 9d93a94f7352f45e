//! Bodies that are slow, corrupt or break off.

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

/// A limit in bytes per second that everything sent through it shares.
#[derive(Debug)]
pub(super) struct Bandwidth {
    bytes_per_second: u64,
    /// The monotonic time at which everything sent so far is through.
    free_ns: Mutex<u64>,
}

/// Maximum size of a piece.
const MAX_PIECE_BYTES: u64 = 64 << 10;

impl Bandwidth {
    pub(super) fn new(bytes_per_second: u64) -> Self {
        Self {
            bytes_per_second,
            free_ns: Mutex::new(0),
        }
    }

    /// The size of a piece: what is sent in 50 ms, so that a slow body arrives steadily and not in
    /// bursts.
    fn piece_bytes(&self) -> usize {
        (self.bytes_per_second / 20).clamp(1, MAX_PIECE_BYTES) as usize
    }

    /// Waits until `bytes` are through, after everything that was sent before them.
    async fn send(&self, bytes: usize) {
        let wait_ns = {
            let mut free_ns = self.free_ns.lock();
            let now_ns = monotonic_ns();
            let takes_ns =
                u128::from(bytes as u64) * 1_000_000_000 / u128::from(self.bytes_per_second);
            *free_ns = (*free_ns)
                .max(now_ns)
                .saturating_add(u64::try_from(takes_ns).unwrap_or(u64::MAX));
            *free_ns - now_ns
        };
        tokio::time::sleep(Duration::from_nanos(wait_ns)).await;
    }
}

/// The same body at the speed of `bandwidth`.
pub(super) fn paced(body: Body, bandwidth: Arc<Bandwidth>) -> Body {
    if body.is_end_stream() {
        // A request without a body must not get one.
        return body;
    }
    let pieces = stream::unfold(
        (body, Bytes::new(), bandwidth),
        |(mut body, mut left, bandwidth)| async move {
            while left.is_empty() {
                match body.frame().await?.map(Frame::into_data) {
                    Ok(Ok(data)) => left = data,
                    Ok(Err(trailers)) => return Some((Ok(trailers), (body, left, bandwidth))),
                    Err(error) => return Some((Err(error), (body, left, bandwidth))),
                }
            }
            let piece = left.split_to(left.len().min(bandwidth.piece_bytes()));
            bandwidth.send(piece.len()).await;
            Some((Ok(Frame::data(piece)), (body, left, bandwidth)))
        },
    );
    Body::http_body_unsync(StreamBody::new(pieces))
}

/// The first `bytes` of a body, after which the connection breaks.
pub(super) fn cut(body: Body, bytes: u64, link: Arc<Link>) -> Body {
    let pieces = stream::unfold((body, bytes, link), |(mut body, left, link)| async move {
        let frame = if left == 0 { None } else { body.frame().await };
        match frame {
            Some(Ok(frame)) => match frame.into_data() {
                Ok(mut data) => {
                    data.truncate(usize::try_from(left).unwrap_or(usize::MAX));
                    let left = left - data.len() as u64;
                    Some((Ok(Frame::data(data)), (body, left, link)))
                }
                Err(trailers) => Some((Ok(trailers), (body, left, link))),
            },
            Some(Err(error)) => Some((Err(error), (body, left, link))),
            None => {
                // Bytes that aren't flushed yet would be discarded with the connection.
                link.flushed.notified().await;
                Some((
                    Err(StdError::from("a fault rule breaks off")),
                    (body, left, link),
                ))
            }
        }
    });
    Body::http_body_unsync(StreamBody::new(pieces))
}

/// The same body with the byte at `offset` inverted.
pub(super) fn corrupted(body: Body, offset: u64) -> Body {
    let mut passed = 0;
    Body::http_body_unsync(body.map_frame(move |frame| {
        frame.map_data(|data| {
            let at = offset
                .checked_sub(passed)
                .filter(|at| *at < data.len() as u64);
            passed += data.len() as u64;
            let Some(at) = at else { return data };
            let mut data = data.to_vec();
            data[at as usize] ^= 0xff;
            Bytes::from(data)
        })
    }))
}

/// The length of an answer's body, if it is known.
pub(in super::super) fn length(answer: &HttpResponse) -> Option<u64> {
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
