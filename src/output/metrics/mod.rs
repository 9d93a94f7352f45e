//! Serves metrics to Prometheus, either from the events that a role reports or from a [`Queue`].

mod role;

use std::convert::Infallible;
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
use crate::model::units::parse_address;
use s3mq_queue::{Queue, prometheus_text};

/// Starts to serve a role's metrics at this address. Must be called within a tokio runtime.
pub(crate) fn listen(address: SocketAddr) -> Result<(), String> {
    role::start_collecting();
    start(address, role::page)
}

/// The option of the commands that use a [`Queue`].
#[derive(Debug, clap::Args)]
pub(crate) struct MetricsArgs {
    /// Serve metrics to Prometheus at http://ADDRESS/metrics [default: none are served]
    #[arg(long, value_name = "ADDRESS", value_parser = parse_address)]
    metrics_listen: Option<SocketAddr>,
}

impl MetricsArgs {
    /// Starts to serve the metrics of all that `queue` opens, if that was asked for.
    pub(crate) fn serve(&self, queue: &Queue) -> Result<(), String> {
        let (Some(address), queue) = (self.metrics_listen, queue.clone()) else {
            return Ok(());
        };
        // Rendering the metrics once starts the counting of the backlog, ahead of the first scrape.
        prometheus_text([&queue]);
        start(address, move || prometheus_text([&queue]))
    }
}

fn start(
    address: SocketAddr,
    page: impl Fn() -> String + Clone + Send + 'static,
) -> Result<(), String> {
    let bind = || -> io::Result<_> {
        let listener = std::net::TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        TcpListener::from_std(listener)
    };
    let listener = bind().map_err(|error| format!("cannot serve metrics at {address}: {error}"))?;
    tokio::spawn(serve(listener, page));
    Ok(())
}

async fn serve(listener: TcpListener, page: impl Fn() -> String + Clone + Send + 'static) {
    let service = service_fn(move |request: Request<_>| {
        let text = if request.uri().path() == "/health" {
            "OK".to_owned()
        } else {
            page()
        };
        let mut response = Response::new(text);
        response.headers_mut().insert(
            CONTENT_TYPE,
            HeaderValue::from_static("text/plain; version=0.0.4"),
        );
        async { Ok::<_, Infallible>(response) }
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new());
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(tokio::spawn(
                http.serve_connection(TokioIo::new(stream), service.clone()),
            )),
            // Usually out of file descriptors, which doesn't pass at once.
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}
