//! Accepts connections and serves HTTP/1.1 on each. When the server stops, all connections are
//! closed within a grace period. A failed accept never ends the server. The connection of an idle
//! client is closed.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use http::header::{DATE, SERVER};
use http::{HeaderMap, HeaderValue, Request, StatusCode};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::Service;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::graceful::GracefulShutdown;
use percent_encoding::percent_decode_str;
use s3s::dto::StreamingBlob;
use s3s::service::S3Service;
use s3s::{Body, HttpError, HttpResponse};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::faults::{Link, Plan};
use super::idle_timeout;
use super::listener::{Listener, Stream};
use super::model::LatencyModel;
use super::objects::discard;
use super::refusal::Refusal;
use super::socket::Socket;

/// The server's name in the `Server` header.
const NAME: &str = concat!("s3mq/", env!("CARGO_PKG_VERSION"));

/// How long requests in flight may still take after the server was told to stop.
const GRACE: Duration = Duration::from_secs(1);

/// The pause after a failed accept. The usual cause, no free file descriptors, doesn't go away at
/// once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// The least time between two warnings about failed accepts.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Maximum size of a request's line and headers. S3 allows keys of 1 KiB and 2 KiB of user-defined
/// metadata.
const MAX_HEADER_BYTES: usize = 64 << 10;

/// Maximum size of a key, as in S3.
const MAX_KEY_BYTES: usize = 1024;

/// A function that sends a request to another store and returns its answer.
pub(super) type Forward =
    Arc<dyn Fn(Request<Body>) -> BoxFuture<'static, Result<HttpResponse, HttpError>> + Send + Sync>;

/// The store that answers the requests.
#[derive(Clone)]
pub(super) enum Backend {
    /// The embedded store.
    Own(S3Service),
    /// A proxy to another store.
    Proxy(Forward),
}

/// The request handler that all connections share: the backend, with the latency model and the
/// fault injection in front of it.
pub(super) struct Handler {
    pub(super) backend: Backend,
    pub(super) model: Option<Arc<LatencyModel>>,
    pub(super) faults: Option<Arc<Plan>>,
    /// How long a client may send nothing, or read nothing of an answer.
    pub(super) idle_timeout: Duration,
}

/// Serves until `stopped` receives a value or its sender is dropped. All connections end with the
/// returned future, even if it is cancelled.
pub(super) async fn serve(
    mut listener: Listener,
    handler: Handler,
    mut stopped: oneshot::Receiver<()>,
) {
    let injected: Arc<str> = handler.injected().into();
    let handler = Arc::new(handler);
    let graceful = GracefulShutdown::new();
    let mut connections = JoinSet::new();
    let mut warned_at: Option<Instant> = None;
    loop {
        tokio::select! {
            biased;
            _ = &mut stopped => break,
            // Removes connections that have ended, so that the set doesn't grow for ever.
            Some(_) = connections.join_next() => {}
            accepted = listener.accept() => match accepted {
                Ok(stream) => {
                    let connection = connect(stream, handler.clone(), Arc::clone(&injected));
                    let connection = graceful.watch(connection);
                    connections.spawn(async move {
                        // Clients may disconnect at any time, so this is not worth a warning.
                        if let Err(error) = connection.await {
                            tracing::trace!("connection ended: {error}");
                        }
                    });
                }
                Err(error) => {
                    if warned_at.is_none_or(|at| at.elapsed() > WARNING_INTERVAL) {
                        tracing::warn!(
                            "cannot accept a connection: {error}; \
                             is the limit of open files too low (ulimit -n)?"
                        );
                        warned_at = Some(Instant::now());
                    }
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
    drop(listener);
    let drained = tokio::time::timeout(GRACE, graceful.shutdown()).await;
    if drained.is_err() {
        tracing::debug!(
            "ending {} connections that are still busy",
            connections.len()
        );
    }
    connections.shutdown().await;
}

/// Sets up HTTP/1.1 on an accepted connection.
fn connect(
    stream: Box<dyn Stream>,
    handler: Arc<Handler>,
    injected: Arc<str>,
) -> http1::Connection<TokioIo<Socket>, ConnectionService> {
    let link = handler.faults.as_ref().map(|_| Arc::<Link>::default());
    let socket = Socket::new(stream, handler.idle_timeout, link.clone());
    let idle_timeout = handler.idle_timeout;
    let service = ConnectionService {
        handler,
        injected,
        link,
    };
    http1::Builder::new()
        .max_header_size(MAX_HEADER_BYTES)
        .timer(TokioTimer::new())
        .header_read_timeout(idle_timeout)
        .serve_connection(TokioIo::new(socket), service)
}

/// Appends the note `injected` to the `Server` header, as in `s3mq/0.1.0 (modelled: s3-express)`. A
/// proxy appends it to the upstream store's header.
fn set_server_header(headers: &mut HeaderMap, injected: &str) {
    let server = headers
        .get(SERVER)
        .map_or(NAME.as_bytes(), HeaderValue::as_bytes);
    if let Ok(name) = HeaderValue::try_from([server, injected.as_bytes()].concat()) {
        headers.insert(SERVER, name);
    }
}

/// Sets a response's `Date` header, unless a proxy's upstream store has set it. Clients compare it
/// with the modification times of objects, so both must come from the same clock. The header that
/// hyper would add ignores a simulated clock.
fn set_date_header(headers: &mut HeaderMap) {
    if let Ok(now) = HeaderValue::try_from(httpdate::fmt_http_date(crate::blob::now())) {
        headers.entry(DATE).or_insert(now);
    }
}

#[derive(Clone)]
struct ConnectionService {
    handler: Arc<Handler>,
    /// The suffix of the `Server` header.
    injected: Arc<str>,
    /// The state that the fault rules share with this connection's socket; `None` without faults.
    link: Option<Arc<Link>>,
}

impl Service<Request<Incoming>> for ConnectionService {
    type Response = HttpResponse;
    type Error = HttpError;
    type Future = BoxFuture<'static, Result<HttpResponse, HttpError>>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        let Self {
            handler,
            injected,
            link,
        } = self.clone();
        Box::pin(async move {
            let request = request.map(|body| idle_timeout::limited(body, handler.idle_timeout));
            let mut response = match (&handler.faults, link) {
                (Some(faults), Some(link)) => {
                    faults
                        .intercept(request, link, |request| handler.answer(request))
                        .await?
                }
                _ => handler.answer(request).await?,
            };
            set_server_header(response.headers_mut(), &injected);
            set_date_header(response.headers_mut());
            Ok(response)
        })
    }
}

/// The length of the request's key after decoding.
fn key_bytes(request: &Request<Body>) -> usize {
    let below_the_bucket = request.uri().path().splitn(3, '/').nth(2);
    percent_decode_str(below_the_bucket.unwrap_or_default()).count()
}

/// Refuses a key that is too long, as S3 does. This isn't left to the `s3s` crate, which would log
/// an error and leave the body unread.
async fn refuse_key(request: Request<Body>, bytes: usize) -> HttpResponse {
    let method = request.method().clone();
    tracing::warn!(
        "refused a {method} of a key of {bytes} bytes; a key has at most {MAX_KEY_BYTES}"
    );
    let too_long = Refusal {
        status: StatusCode::BAD_REQUEST,
        code: "KeyTooLongError".to_owned(),
        message: "A key has at most 1024 bytes.",
    };
    discard(StreamingBlob::from(request.into_body())).await;
    too_long.answer(&method)
}

impl Backend {
    /// Answers a request, bypassing the latency model and the fault rules.
    async fn answer(&self, request: Request<Body>) -> Result<HttpResponse, HttpError> {
        match self {
            Self::Own(s3) => {
                let bytes = key_bytes(&request);
                if bytes > MAX_KEY_BYTES {
                    return Ok(refuse_key(request, bytes).await);
                }
                s3.call(request).await
            }
            Self::Proxy(forward) => forward(request).await,
        }
    }
}

impl Handler {
    /// Describes the latency model and the fault injection, as a suffix for the `Server` header;
    /// empty if neither is in use.
    fn injected(&self) -> String {
        let mut notes = Vec::new();
        if let Some(model) = &self.model {
            notes.push(format!("modelled: {}", model.name()));
        }
        if self.faults.is_some() {
            notes.push("faults injected".to_owned());
        }
        if notes.is_empty() {
            String::new()
        } else {
            format!(" ({})", notes.join("; "))
        }
    }

    /// Answers a request through the latency model, but bypasses the fault rules.
    async fn answer(&self, request: Request<Body>) -> Result<HttpResponse, HttpError> {
        let answer = |request| self.backend.answer(request);
        match &self.model {
            Some(model) => model.intercept(request, answer).await,
            None => answer(request).await,
        }
    }
}
