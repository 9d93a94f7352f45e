//! A network without sockets. A port stands for a server, and a connection is a pipe in memory that
//! carries HTTP/1.1.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::stream;
use http::header::HOST;
use http_body_util::{BodyExt, StreamBody};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use object_store::client::{
    HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpResponseBody, HttpService,
};
use tokio::io::{DuplexStream, duplex};
use tokio::sync::mpsc;
use tokio::time::error::Elapsed;
use tokio::time::{sleep, timeout};

use crate::process::Uplink;
use crate::world::state;

const FIRST_PORT: u16 = 10_000;
/// How many bytes a connection buffers in each direction before it applies backpressure.
const BUFFER_BYTES: usize = 64 << 10;

pub(crate) struct Network {
    /// The servers. A server's port is `FIRST_PORT` plus its index.
    servers: RefCell<Vec<Arc<dyn HttpService>>>,
    listeners: RefCell<BTreeMap<SocketAddr, mpsc::UnboundedSender<DuplexStream>>>,
    round_trip: Cell<Duration>,
}

impl Default for Network {
    fn default() -> Self {
        // The round trip isn't zero, because a client that polls in a loop would then keep the
        // paused clock from advancing.
        Self {
            servers: RefCell::default(),
            listeners: RefCell::default(),
            round_trip: Duration::from_millis(1).into(),
        }
    }
}

/// Sets the network's round-trip time for all later requests. The default is one millisecond.
pub fn set_round_trip(time: Duration) {
    state().network.round_trip.set(time);
}

/// Registers a service on the next free simulated port, and returns its address.
pub(crate) fn serve(service: Arc<dyn HttpService>) -> SocketAddr {
    let state = state();
    let mut servers = state.network.servers.borrow_mut();
    let port = FIRST_PORT + u16::try_from(servers.len()).unwrap();
    servers.push(service);
    (Ipv4Addr::LOCALHOST, port).into()
}

/// Returns the address of a new server, and the connections that clients open to it.
pub fn listen() -> (SocketAddr, mpsc::UnboundedReceiver<DuplexStream>) {
    let (connect, accept) = mpsc::unbounded_channel();
    let address = serve(Arc::new(PipeClient));
    state()
        .network
        .listeners
        .borrow_mut()
        .insert(address, connect);
    (address, accept)
}

/// Opens a connection; `None` if nobody listens at the address.
pub fn connect(address: SocketAddr) -> Option<DuplexStream> {
    let (client_end, server_end) = duplex(BUFFER_BYTES);
    let state = state();
    let listeners = state.network.listeners.borrow();
    listeners.get(&address)?.send(server_end).ok()?;
    Some(client_end)
}

/// An HTTP client for the simulated network. `timeout` is a read timeout, which applies to a
/// response's headers and to each frame of its body.
pub fn client(timeout: Duration) -> HttpClient {
    let uplink = Uplink::current();
    HttpClient::new(Client { timeout, uplink })
}

#[derive(Debug)]
struct Client {
    timeout: Duration,
    /// The uplink of the process that made this client.
    uplink: Option<Uplink>,
}

#[async_trait]
impl HttpService for Client {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if let Some(uplink) = &self.uplink {
            uplink.ready().await;
        }
        let limit = self.timeout;
        let answer = timeout(limit, send(request)).await.map_err(timed_out)??;
        Ok(answer.map(|body| with_frame_timeout(body, limit)))
    }
}

/// Makes a body fail if any of its frames takes longer than `limit` to arrive.
fn with_frame_timeout(body: HttpResponseBody, limit: Duration) -> HttpResponseBody {
    let frames = stream::try_unfold(body, move |mut body| async move {
        match timeout(limit, body.frame()).await.map_err(timed_out)? {
            Some(frame) => Ok(Some((frame?, body))),
            None => Ok(None),
        }
    });
    HttpResponseBody::new(StreamBody::new(frames))
}

/// Waits for a round trip, and then hands the request to its server.
async fn send(request: HttpRequest) -> Result<HttpResponse, HttpError> {
    let server = request.uri().port_u16().and_then(server_at);
    let round_trip = state().network.round_trip.get();
    sleep(round_trip).await;
    server.ok_or_else(refused)?.call(request).await
}

fn server_at(port: u16) -> Option<Arc<dyn HttpService>> {
    let index = usize::from(port.checked_sub(FIRST_PORT)?);
    state().network.servers.borrow().get(index).cloned()
}

fn timed_out(_: Elapsed) -> HttpError {
    HttpError::new(HttpErrorKind::Timeout, io::Error::from(ErrorKind::TimedOut))
}

fn refused() -> HttpError {
    HttpError::new(
        HttpErrorKind::Connect,
        io::Error::from(ErrorKind::ConnectionRefused),
    )
}

/// A request extension: the callback with which the queue wraps a request's body to track the
/// upload's progress.
type WatchBody = Arc<dyn Fn(HttpRequestBody) -> HttpResponseBody + Send + Sync>;

/// Sends requests to a server that has called [`listen`], each through a new connection.
#[derive(Debug)]
struct PipeClient;

#[async_trait]
impl HttpService for PipeClient {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let broken = |error| HttpError::new(HttpErrorKind::Interrupted, error);
        let uri = request.uri().clone();
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, uri.port_u16().unwrap()));
        let stream = connect(address).ok_or_else(refused)?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(broken)?;
        tokio::spawn(connection);

        // HTTP/1.1 has the host in a header, and only the path and the query in the request line.
        let host = uri.authority().unwrap().as_str().parse().unwrap();
        request.headers_mut().insert(HOST, host);
        *request.uri_mut() = uri.path_and_query().unwrap().clone().into();

        let watch = request
            .extensions_mut()
            .remove::<WatchBody>()
            .unwrap_or_else(|| Arc::new(HttpResponseBody::new));
        let request = request.map(&*watch);

        let answer = sender.send_request(request).await.map_err(broken)?;
        Ok(answer.map(|body| HttpResponseBody::new(body.map_err(broken))))
    }
}
