//! Serves metrics to Prometheus, either from the events that a role reports or from a [`Queue`].

mod role;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;

pub(crate) use self::role::{observe, set_backlog, watch_transport};
use crate::base::units::parse_address;
use s3mq_queue::{Queue, prometheus_text};

/// The pause after a failure to accept a connection. The usual cause is a lack of file descriptors,
/// which an immediate retry would only meet again.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The address for the metrics can't be bound.
#[derive(Debug, thiserror::Error)]
#[error("cannot serve metrics at {address}: {cause}")]
pub(crate) struct ListenError {
    address: SocketAddr,
    cause: io::Error,
}

/// Starts to serve a role's metrics at this address. Must be called within a tokio runtime.
pub(crate) fn listen(address: SocketAddr) -> Result<(), ListenError> {
    role::start_collecting();
    spawn_server(address, role::page)
}

/// The option of the commands that use a [`Queue`].
#[derive(Debug, clap::Args)]
pub(crate) struct MetricsArgs {
    /// Serve metrics to Prometheus at http://ADDRESS/metrics [default: none are served]
    #[arg(long, value_name = "ADDRESS", value_parser = parse_address)]
    metrics_listen: Option<SocketAddr>,
}

impl MetricsArgs {
    pub(crate) fn is_given(&self) -> bool {
        self.metrics_listen.is_some()
    }

    /// Starts to serve the metrics of all clients that `queue` opens, if an address was given.
    pub(crate) fn serve(&self, queue: &Queue) -> Result<(), ListenError> {
        let Some(address) = self.metrics_listen else {
            return Ok(());
        };
        let queue = queue.clone();
        // Rendering the metrics once starts the counting of the backlog, ahead of the first scrape.
        prometheus_text([&queue]);
        spawn_server(address, move || prometheus_text([&queue]))
    }
}

fn spawn_server(
    address: SocketAddr,
    page: impl Fn() -> String + Clone + Send + 'static,
) -> Result<(), ListenError> {
    let listener = bind(address).map_err(|cause| ListenError { address, cause })?;
    s3mq_seam::spawn(serve(listener, page));
    Ok(())
}

fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let listener = std::net::TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    TcpListener::from_std(listener)
}

async fn serve(listener: TcpListener, page: impl Fn() -> String + Clone + Send + 'static) {
    let service = service_fn(move |request: Request<_>| {
        let response = respond(request.uri().path(), &page);
        async { Ok::<_, !>(response) }
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new());

    loop {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            continue;
        };
        let connection = http.serve_connection(TokioIo::new(stream), service.clone());
        s3mq_seam::spawn(connection);
    }
}

/// Answers `/health` with `OK`, and every other path with the page of metrics.
fn respond(path: &str, page: impl Fn() -> String) -> Response<String> {
    let text = if path == "/health" {
        "OK".to_owned()
    } else {
        page()
    };
    let mut response = Response::new(text);
    let content_type = HeaderValue::from_static("text/plain; version=0.0.4");
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}
