//! A proxy that puts faults in front of another store. Requests are streamed to the store
//! unchanged, with the `Host` header that the client signed; only hop-by-hop headers are removed. A
//! request is given up if the store stays idle for too long.

use std::error::Error;
use std::iter::successors;
use std::pin::pin;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use http::header::{
    CONNECTION, HeaderMap, HeaderName, PROXY_AUTHENTICATE, PROXY_AUTHORIZATION, TE, TRAILER,
    TRANSFER_ENCODING, UPGRADE,
};
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{Request, Response, StatusCode, Uri, Version};
use http_body_util::BodyExt;
use hyper::body::{Body as _, Incoming};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use parking_lot::Mutex;
use s3s::{Body, HttpResponse};
use tokio::time::{Instant, timeout_at};
use url::{Position, Url};

use super::idle_timeout;
use super::refusal::Refusal;

/// Where a proxy sends its requests: `http://host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upstream(Authority);

/// The error for an address that a proxy can't forward to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "must be http://host:port, without a path and without a user; if the store only speaks https, \
     start a TLS tunnel to it, such as stunnel in client mode, and give the tunnel's address"
)]
pub struct UpstreamError;

impl FromStr for Upstream {
    type Err = UpstreamError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let url = Url::parse(text).map_err(|_| UpstreamError)?;
        let is_plain =
            url.scheme() == "http" && url[Position::BeforePath..].trim_matches('/').is_empty();
        let has_user = url.authority().contains('@');
        let authority = url.authority().parse().map_err(|_| UpstreamError)?;
        if is_plain && !has_user {
            Ok(Self(authority))
        } else {
            Err(UpstreamError)
        }
    }
}

impl std::fmt::Display for Upstream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "http://{}", self.0)
    }
}

/// The timeout for connecting to the upstream.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Hop-by-hop headers (RFC 9110, 7.6.1). The `http` crate has no constants for `Keep-Alive` and
/// `Proxy-Connection`.
const HOP_BY_HOP: [HeaderName; 9] = [
    CONNECTION,
    HeaderName::from_static("keep-alive"),
    HeaderName::from_static("proxy-connection"),
    PROXY_AUTHENTICATE,
    PROXY_AUTHORIZATION,
    TE,
    TRAILER,
    TRANSFER_ENCODING,
    UPGRADE,
];

/// Why the store gave no answer. The text is for the log.
#[derive(Debug, thiserror::Error)]
enum NoAnswer {
    #[error("{0}")]
    Failed(String),
    #[error("nothing moved for {seconds} s")]
    Idle { seconds: f64 },
}

impl NoAnswer {
    /// The error response that the proxy sends to its client.
    fn refusal(&self) -> Refusal {
        match self {
            Self::Failed(_) => Refusal {
                status: StatusCode::BAD_GATEWAY,
                code: "BadGateway".to_owned(),
                message: "The store behind this proxy gave no answer.",
            },
            Self::Idle { .. } => Refusal {
                status: StatusCode::GATEWAY_TIMEOUT,
                code: "GatewayTimeout".to_owned(),
                message: "The store behind this proxy gave no answer in time.",
            },
        }
    }
}

/// Forwards requests to the upstream.
pub(super) struct Forwarder {
    upstream: Upstream,
    client: Client<HttpConnector, Body>,
    /// How long the upstream may go without reading from a request or sending some of its answer.
    idle_timeout: Duration,
}

impl Forwarder {
    pub(super) fn new(upstream: Upstream, idle_timeout: Duration) -> Self {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
        Self {
            upstream,
            client: Client::builder(TokioExecutor::new()).build(connector),
            idle_timeout,
        }
    }

    /// Forwards a request, and returns the upstream's response. Returns 502 if the upstream fails
    /// to respond, and 504 if it times out.
    pub(super) async fn forward(&self, request: Request<Body>) -> HttpResponse {
        let method = request.method().clone();
        match self.send(request).await {
            Ok(mut answer) => {
                remove_hop_by_hop(answer.headers_mut());
                *answer.version_mut() = Version::HTTP_11;
                answer.map(|body| idle_timeout::limited(body, self.idle_timeout))
            }
            Err(problem) => {
                tracing::warn!("no answer from {} to a {method}: {problem}", self.upstream);
                problem.refusal().answer(&method)
            }
        }
    }

    /// Points a client's request at the upstream.
    fn readdress(&self, request: &mut Request<Body>) -> Result<(), NoAnswer> {
        let path = request.uri().path_and_query().cloned();
        let uri = Uri::builder()
            .scheme(Scheme::HTTP)
            .authority(self.upstream.0.clone())
            .path_and_query(path.unwrap_or_else(|| PathAndQuery::from_static("/")));
        *request.uri_mut() = uri
            .build()
            .map_err(|error| NoAnswer::Failed(error.to_string()))?;
        *request.version_mut() = Version::HTTP_11;
        remove_hop_by_hop(request.headers_mut());
        Ok(())
    }

    /// Sends a request to the upstream. The idle timeout starts anew with each frame of its body.
    async fn send(&self, mut request: Request<Body>) -> Result<Response<Incoming>, NoAnswer> {
        self.readdress(&mut request)?;
        let last_progress = Arc::new(Mutex::new(Instant::now()));
        if !request.body().is_end_stream() {
            request = request.map(|body| track_progress(body, last_progress.clone()));
        }

        let mut answer = pin!(self.client.request(request));
        loop {
            let end = *last_progress.lock() + self.idle_timeout;
            match timeout_at(end, &mut answer).await {
                Ok(answer) => return answer.map_err(|error| NoAnswer::Failed(chain(&error))),
                // More of the request body was sent during the wait, so wait again until the new
                // deadline.
                Err(_) if *last_progress.lock() + self.idle_timeout > end => {}
                Err(_) => {
                    let seconds = self.idle_timeout.as_secs_f64();
                    return Err(NoAnswer::Idle { seconds });
                }
            }
        }
    }
}

/// Wraps a body so that reading a frame sets `last_progress` to the current time.
fn track_progress(body: Body, last_progress: Arc<Mutex<Instant>>) -> Body {
    Body::http_body_unsync(body.map_frame(move |frame| {
        *last_progress.lock() = Instant::now();
        frame
    }))
}

/// Removes the hop-by-hop headers, and those that `Connection` names.
fn remove_hop_by_hop(headers: &mut HeaderMap) {
    let named: Vec<HeaderName> = headers
        .get_all(CONNECTION)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .filter_map(|name| name.trim().parse().ok())
        .collect();
    for name in named.iter().chain(&HOP_BY_HOP) {
        headers.remove(name);
    }
}

/// Formats an error with its chain of sources, since hyper's top-level message says little.
fn chain(error: &dyn Error) -> String {
    let errors = successors(Some(error), |error| (*error).source());
    errors
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(": ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upstream_is_a_plain_http_address() {
        for right in [
            "http://127.0.0.1:9000",
            "http://localhost:9000/",
            "http://[::1]:9000",
            "http://store",
        ] {
            let upstream: Upstream = right.parse().unwrap();
            assert_eq!(upstream.to_string(), right.trim_end_matches('/'));
        }
        for wrong in [
            "",
            "127.0.0.1:9000",
            "https://127.0.0.1:9000",
            "http://",
            "http://store/path",
            "http://store/?a=b",
            "http://user@store",
            "ftp://store",
            "http://store:port",
        ] {
            assert!(wrong.parse::<Upstream>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn strips_hop_by_hop_headers() {
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("connection", "close, X-Mine"),
            ("keep-alive", "timeout=5"),
            ("x-mine", "1"),
            ("transfer-encoding", "chunked"),
            ("host", "store"),
            ("if-none-match", "*"),
        ] {
            headers.insert(HeaderName::from_static(name), value.parse().unwrap());
        }
        remove_hop_by_hop(&mut headers);
        let mut left: Vec<_> = headers.keys().map(HeaderName::as_str).collect();
        left.sort_unstable();
        assert_eq!(left, ["host", "if-none-match"]);
    }
}
