//! The request timeout, which doesn't count the time in which a body is moving.
//!
//! Each byte of a body pays for the time that it would take on the slowest line that we support. An
//! attempt times out once it has run for the request timeout beyond what its bytes have paid for.
//!
//! The end of an upload can't be watched, since sockets and proxies buffer megabytes. So an upload
//! gets a *grace* on top, which follows from the speed of the upload before it, and then from its
//! own.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_LENGTH;
use hyper::body::{Body, Frame, SizeHint};
use object_store::client::{
    HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpResponseBody, HttpService,
};
use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep_until};

use crate::storage::connection::availability::Grace;
use crate::storage::connection::{ConnectionState, text};
use crate::storage::flow::bandwidth::{Direction, MIN_BYTES_PER_SECOND, is_large};

/// An upload is handed to its connection in pieces of this size.
const PIECE_BYTES: usize = 64 << 10;
/// Buffers take the first pieces of an upload within this time, even if the store is frozen.
const FILLING_BUFFERS: Duration = Duration::from_secs(1);

/// An extension of a request, which the HTTP client applies to the body. `object_store`'s own type
/// of body can't be watched. The test kit's client knows this type too.
pub(in crate::storage) type WatchBody =
    Arc<dyn Fn(HttpRequestBody) -> HttpResponseBody + Send + Sync>;

/// An extension of a request: whose request it is, and the grace of its upload.
#[derive(Clone, Default)]
pub(in crate::storage) struct Sender {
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
        let Sender { state, grace } = request.extensions_mut().remove().unwrap_or_default();
        let began = Instant::now();
        let attempt = Arc::new(Attempt {
            state,
            began,
            paid_until: began.into(),
            buffered: AtomicUsize::new(0),
            timeout: self.timeout,
            first_grace: grace.as_ref().map_or(Duration::ZERO, |grace| *grace.lock()),
            grace,
        });
        if request.body().content_length() > PIECE_BYTES {
            let attempt = attempt.clone();
            let watch = move |body| {
                HttpResponseBody::new(Upload {
                    body,
                    left: Bytes::new(),
                    carried: 0,
                    attempt: attempt.clone(),
                })
            };
            request
                .extensions_mut()
                .insert::<WatchBody>(Arc::new(watch));
        }
        let mut timer = Box::pin(sleep_until(attempt.deadline()));
        let answer = tokio::select! {
            biased;
            answer = self.client.execute(request) => answer?,
            error = std::future::poll_fn(|context| attempt.poll_timeout(&mut timer, context)) => return Err(error),
        };
        if answer.status().is_success() {
            // Only the answer shows that the buffers have drained.
            attempt.note_uploaded(attempt.buffered.load(Relaxed));
        }
        let length = text(answer.headers(), CONTENT_LENGTH).and_then(|length| length.parse().ok());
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

struct Attempt {
    state: Option<Arc<ConnectionState>>,
    began: Instant,
    /// The time up to which the body's bytes have paid. It is never in the future, so that a fast
    /// start doesn't pay for a dead connection.
    paid_until: Mutex<Instant>,
    /// The bytes of the upload that the buffers took at once.
    buffered: AtomicUsize,
    first_grace: Duration,
    grace: Option<Grace>,
    timeout: Duration,
}

impl Attempt {
    fn moved(&self, direction: Direction, bytes: usize) {
        // Large transfers share the line.
        let sharing = self
            .state
            .as_ref()
            .map_or(1, |state| state.bandwidth.transfers(direction).max(1));
        let paid = Duration::from_secs_f64(bytes as f64 / MIN_BYTES_PER_SECOND) * sharing;
        let mut paid_until = self.paid_until.lock();
        *paid_until = Instant::now().min(*paid_until + paid);
    }

    /// Counts bytes that have crossed the line towards its throughput.
    fn note_uploaded(&self, bytes: usize) {
        if bytes > 0
            && let Some(state) = &self.state
        {
            state.bandwidth.note_uploaded(bytes as u64);
        }
    }

    /// Notes that the store takes the upload, and allows for the buffers to drain at half the speed
    /// so far.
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
        const NEVER: Duration = Duration::from_secs(1 << 30);
        *self.paid_until.lock()
            + self.timeout.min(NEVER)
            + self
                .grace
                .as_ref()
                .map_or(Duration::ZERO, |grace| *grace.lock())
    }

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

struct Upload {
    body: HttpRequestBody,
    /// The rest of the body's current frame.
    left: Bytes,
    /// The bytes that the buffers took after they were full, as the line made room.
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

struct Download {
    body: HttpResponseBody,
    attempt: Arc<Attempt>,
    timer: Pin<Box<Sleep>>,
    /// The connection that counts this download, if it is large.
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
        if let Some(data) = frame
            .as_ref()
            .and_then(|frame| frame.as_ref().ok()?.data_ref())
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
