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
use tokio::time::{sleep, timeout};

use crate::world::state;

const FIRST_PORT: u16 = 10_000;
/// What a connection buffers in each direction before its writer has to wait.
const BUFFER_BYTES: usize = 64 << 10;

pub(crate) struct Network {
    /// The servers, from `FIRST_PORT` on.
    servers: RefCell<Vec<Arc<dyn HttpService>>>,
    listeners: RefCell<BTreeMap<SocketAddr, mpsc::UnboundedSender<DuplexStream>>>,
    round_trip: Cell<Duration>,
}

impl Default for Network {
    fn default() -> Self {
        // Without any delay, a client that asks in a loop would keep the clock from moving.
        Self {
            servers: RefCell::default(),
            listeners: RefCell::default(),
            round_trip: Duration::from_millis(1).into(),
        }
    }
}

/// Sets the time that the network adds to each request from now on. It is a millisecond at first.
pub fn set_round_trip(time: Duration) {
    state().network.round_trip.set(time);
}

/// Gives a service an address.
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
    let address = serve(Arc::new(Listener));
    state()
        .network
        .listeners
        .borrow_mut()
        .insert(address, connect);
    (address, accept)
}

/// Opens a connection; `None` if nobody listens at the address.
pub fn connect(address: SocketAddr) -> Option<DuplexStream> {
    let (ours, theirs) = duplex(BUFFER_BYTES);
    state()
        .network
        .listeners
        .borrow()
        .get(&address)?
        .send(theirs)
        .ok()
        .map(|()| ours)
}

/// An HTTP client of this network. The timeout limits the wait for each piece of an answer.
pub fn client(timeout: Duration) -> HttpClient {
    HttpClient::new(Client(timeout))
}

#[derive(Debug)]
struct Client(Duration);

#[async_trait]
impl HttpService for Client {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let limit = self.0;
        let timed_out =
            |_| HttpError::new(HttpErrorKind::Timeout, io::Error::from(ErrorKind::TimedOut));
        let (head, body) = timeout(limit, send(request))
            .await
            .map_err(timed_out)??
            .into_parts();
        let frames = stream::try_unfold(body, move |mut body| async move {
            let frame = timeout(limit, body.frame())
                .await
                .map_err(timed_out)?
                .transpose()?;
            Ok(frame.map(|frame| (frame, body)))
        });
        Ok(HttpResponse::from_parts(
            head,
            HttpResponseBody::new(StreamBody::new(frames)),
        ))
    }
}

async fn send(request: HttpRequest) -> Result<HttpResponse, HttpError> {
    let index = request
        .uri()
        .port_u16()
        .and_then(|port| port.checked_sub(FIRST_PORT));
    let server = index.and_then(|index| {
        state()
            .network
            .servers
            .borrow()
            .get(usize::from(index))
            .cloned()
    });
    let round_trip = state().network.round_trip.get();
    sleep(round_trip).await;
    server.ok_or_else(refused)?.call(request).await
}

fn refused() -> HttpError {
    HttpError::new(
        HttpErrorKind::Connect,
        io::Error::from(ErrorKind::ConnectionRefused),
    )
}

/// The extension by which the queue watches the body of a request.
type WatchBody = Arc<dyn Fn(HttpRequestBody) -> HttpResponseBody + Send + Sync>;

/// Opens a connection to a server for each request.
#[derive(Debug)]
struct Listener;

#[async_trait]
impl HttpService for Listener {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let broken = |error| HttpError::new(HttpErrorKind::Interrupted, error);
        let uri = request.uri().clone();
        let stream =
            connect((Ipv4Addr::LOCALHOST, uri.port_u16().unwrap()).into()).ok_or_else(refused)?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(broken)?;
        tokio::spawn(connection);
        request
            .headers_mut()
            .insert(HOST, uri.authority().unwrap().as_str().parse().unwrap());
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
