//! Enforces the request timeout, and extends it while a body is being transferred.
//!
//! Each byte of a body postpones the deadline by the time that the byte would take on the slowest
//! network that we support. So a stuck transfer times out, and a slow transfer doesn't.
//!
//! The progress of an upload's last bytes can't be observed, since sockets and proxies buffer
//! megabytes. So an upload gets extra time, its *grace*. The grace is estimated at first from the
//! speed of the previous upload, and later from the upload's own speed.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use object_store::client::{
    HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpResponseBody, HttpService,
};
use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep_until};

use crate::storage::connection::availability::Grace;
use crate::storage::connection::{ConnectionState, content_length};
use crate::storage::flow::bandwidth::{Direction, MIN_BYTES_PER_SECOND, is_large};

/// An upload is handed to its connection in pieces of this size.
const PIECE_BYTES: usize = 64 << 10;
/// Bytes that are sent within this time of an upload's start are assumed to sit in network buffers,
/// which accept them even if the store is frozen.
const FILLING_BUFFERS: Duration = Duration::from_secs(1);

/// A request extension with a callback that wraps the body to report upload progress. The HTTP
/// client calls it, since `object_store`'s own body type can't report progress. The test kit's
/// client uses this type too.
pub(in crate::storage) type WatchBody =
    Arc<dyn Fn(HttpRequestBody) -> HttpResponseBody + Send + Sync>;

/// A request extension with the state of the sending connection, and the upload's grace period.
#[derive(Clone, Default)]
pub(in crate::storage) struct RequestContext {
    pub(in crate::storage) state: Option<Arc<ConnectionState>>,
    pub(in crate::storage) grace: Option<Grace>,
}

/// Gives each request of a client the request timeout.
pub(in crate::storage) fn timed(client: HttpClient, timeout: Duration) -> HttpClient {
    HttpClient::new(Timed { client, timeout })
}

#[derive(Debug)]
struct Timed {
    client: HttpClient,
    timeout: Duration,
}

#[async_trait::async_trait]
impl HttpService for Timed {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let context = request.extensions_mut().remove().unwrap_or_default();
        let attempt = Arc::new(Attempt::begin(context, self.timeout));
        if request.body().content_length() > PIECE_BYTES {
            let watch = watch_upload(attempt.clone());
            request.extensions_mut().insert(watch);
        }

        let mut timer = Box::pin(sleep_until(attempt.deadline()));
        let timeout = std::future::poll_fn(|context| attempt.poll_timeout(&mut timer, context));
        let answer = tokio::select! {
            biased;
            answer = self.client.execute(request) => answer?,
            error = timeout => return Err(error),
        };
        if answer.status().is_success() {
            // Count the buffered bytes as uploaded now, since only the response proves that they
            // have reached the store.
            attempt.note_uploaded(attempt.buffered.load(Relaxed));
        }

        let length = content_length(answer.headers());
        let is_large_download = answer.status().is_success() && length.is_some_and(is_large);
        let state = if is_large_download {
            attempt.state.clone()
        } else {
            None
        };
        if let Some(state) = &state {
            state.bandwidth.begin(Direction::Down);
        }
        Ok(answer.map(|body| {
            HttpResponseBody::new(Download {
                body,
                attempt,
                timer,
                state,
            })
        }))
    }
}

/// Makes an upload report its progress to `attempt`.
fn watch_upload(attempt: Arc<Attempt>) -> WatchBody {
    Arc::new(move |body| {
        HttpResponseBody::new(Upload {
            body,
            left: Bytes::new(),
            carried: 0,
            attempt: attempt.clone(),
        })
    })
}

/// The progress and the deadline of one attempt.
struct Attempt {
    state: Option<Arc<ConnectionState>>,
    began: Instant,
    /// The start of the timeout, which moves forward as bytes are transferred. It is never in the
    /// future, so that a fast start doesn't prolong the wait for a connection that dies later.
    timeout_from: Mutex<Instant>,
    /// The number of bytes that were sent during `FILLING_BUFFERS`, as an estimate of the size of
    /// the network's buffers.
    buffered: AtomicUsize,
    /// The upload's initial grace period, which is also its minimum.
    first_grace: Duration,
    grace: Option<Grace>,
    timeout: Duration,
}

impl Attempt {
    fn begin(context: RequestContext, timeout: Duration) -> Self {
        let RequestContext { state, grace } = context;
        let began = Instant::now();
        Self {
            state,
            began,
            timeout_from: Mutex::new(began),
            buffered: AtomicUsize::new(0),
            timeout,
            first_grace: grace.as_ref().map_or(Duration::ZERO, |grace| *grace.lock()),
            grace,
        }
    }

    /// Postpones the deadline because `bytes` of the body have moved.
    fn moved(&self, direction: Direction, bytes: usize) {
        // With n large transfers sharing the bandwidth, each may be n times slower.
        let sharing = self
            .state
            .as_ref()
            .map_or(1, |state| state.bandwidth.transfers(direction).max(1));
        let allowance = Duration::from_secs_f64(bytes as f64 / MIN_BYTES_PER_SECOND) * sharing;
        let mut timeout_from = self.timeout_from.lock();
        *timeout_from = Instant::now().min(*timeout_from + allowance);
    }

    /// Counts bytes that have reached the store towards the throughput of all uploads.
    fn note_uploaded(&self, bytes: usize) {
        if bytes > 0
            && let Some(state) = &self.state
        {
            state.bandwidth.note_uploaded(bytes as u64);
        }
    }

    /// Records that the store is receiving the upload. Sets the grace period to the time needed to
    /// send the buffered bytes at half the speed measured so far.
    fn note_speed(&self, carried: usize, buffered: usize) {
        let (Some(state), Some(grace)) = (&self.state, &self.grace) else {
            return;
        };
        state.availability.answered();
        let speed = carried as f64 / self.began.elapsed().as_secs_f64();
        let draining = if speed < MIN_BYTES_PER_SECOND {
            0.0
        } else {
            2.0 * buffered as f64 / speed
        };
        *grace.lock() = Duration::from_secs_f64(draining).max(self.first_grace);
    }

    fn deadline(&self) -> Instant {
        // A longer timeout could overflow the `Instant`.
        const NEVER: Duration = Duration::from_secs(1 << 30);
        let timeout_from = *self.timeout_from.lock();
        let grace = match &self.grace {
            Some(grace) => *grace.lock(),
            None => Duration::ZERO,
        };
        timeout_from + self.timeout.min(NEVER) + grace
    }

    /// Becomes ready at the deadline. If the deadline has moved when `timer` fires, sets it again.
    fn poll_timeout(
        &self,
        timer: &mut Pin<Box<Sleep>>,
        context: &mut Context<'_>,
    ) -> Poll<HttpError> {
        loop {
            ready!(timer.as_mut().poll(context));
            if self.deadline() <= timer.deadline() {
                return Poll::Ready(HttpError::new(
                    HttpErrorKind::Timeout,
                    io::Error::from(io::ErrorKind::TimedOut),
                ));
            }
            timer.as_mut().reset(self.deadline());
        }
    }
}

type Polled = Poll<Option<Result<Frame<Bytes>, HttpError>>>;

/// A request's body, which reports its progress.
struct Upload {
    body: HttpRequestBody,
    /// The rest of the body's current frame.
    left: Bytes,
    /// The number of bytes that were sent after the network's buffers had filled. The same number
    /// must have left the buffers and reached the store.
    carried: usize,
    attempt: Arc<Attempt>,
}

impl Body for Upload {
    type Data = Bytes;
    type Error = HttpError;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled {
        let Self {
            body,
            left,
            attempt,
            carried,
        } = self.get_mut();
        while left.is_empty() {
            let Some(frame) = ready!(Pin::new(&mut *body).poll_frame(context)) else {
                return Poll::Ready(None);
            };
            *left = frame?.into_data().unwrap_or_default();
        }
        let piece = left.split_to(left.len().min(PIECE_BYTES));
        attempt.moved(Direction::Up, piece.len());
        if attempt.began.elapsed() <= FILLING_BUFFERS {
            attempt.buffered.fetch_add(piece.len(), Relaxed);
        } else {
            *carried += piece.len();
            attempt.note_uploaded(piece.len());
            attempt.note_speed(*carried, attempt.buffered.load(Relaxed));
        }
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.body.size_hint().lower() + self.left.len() as u64)
    }
}

/// An answer's body, which reports its progress and fails at the deadline.
struct Download {
    body: HttpResponseBody,
    attempt: Arc<Attempt>,
    timer: Pin<Box<Sleep>>,
    /// The connection state in which this download's bandwidth is recorded; `None` for a small
    /// download.
    state: Option<Arc<ConnectionState>>,
}

impl Body for Download {
    type Data = Bytes;
    type Error = HttpError;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled {
        let Self {
            body,
            attempt,
            timer,
            state,
        } = self.get_mut();
        let Poll::Ready(frame) = Pin::new(body).poll_frame(context) else {
            return attempt
                .poll_timeout(timer, context)
                .map(|error| Some(Err(error)));
        };
        if let Some(Ok(frame)) = &frame
            && let Some(data) = frame.data_ref()
        {
            attempt.moved(Direction::Down, data.len());
            if let Some(state) = state {
                state.bandwidth.carried(Direction::Down, data.len() as u64);
                state.availability.answered();
            }
        }
        Poll::Ready(frame)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        if let Some(state) = &self.state {
            state.bandwidth.end(Direction::Down);
        }
    }
}
