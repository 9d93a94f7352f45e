//! A gateway between a command and its store. It records each request's head, answers or forwards
//! the request, and may change the answer. This module also has a TLS proxy.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs::default_provider;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// The authority that signed the certificate of [`tls_proxy`], as a PEM file.
pub(crate) const AUTHORITY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tls/ca.pem");

/// A gateway on a port of its own, for as long as the tests run.
pub(crate) struct Gateway {
    address: SocketAddr,
    heads: Arc<Mutex<Vec<String>>>,
}

/// The gateway's own answer to a request with this head, if it has one.
type Answer = dyn Fn(&str) -> Option<String> + Send + Sync;
/// Changes the store's answer to a request with this head. An empty result breaks the connection
/// off.
type Change = dyn Fn(&str, Vec<u8>) -> Vec<u8> + Send + Sync;

impl Gateway {
    /// A gateway in front of `store` (`http://HOST:PORT`), which forwards the requests that
    /// `answer` doesn't answer.
    pub(crate) fn before(
        store: &str,
        answer: impl Fn(&str) -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        Self::start(store, Arc::new(answer), Arc::new(|_, answer| answer))
    }

    /// A gateway in front of `store` that changes the store's answers.
    pub(crate) fn changing(
        store: &str,
        change: impl Fn(&str, Vec<u8>) -> Vec<u8> + Send + Sync + 'static,
    ) -> Self {
        Self::start(store, Arc::new(|_| None), Arc::new(change))
    }

    fn start(store: &str, answer: Arc<Answer>, change: Arc<Change>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let heads = Arc::new(Mutex::new(Vec::new()));
        let handler = Handler {
            store_address: store.trim_start_matches("http://").to_owned(),
            answer,
            change,
            heads: heads.clone(),
        };

        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let handler = handler.clone();
                std::thread::spawn(move || handler.serve(client));
            }
        });
        Self { address, heads }
    }

    /// A gateway that answers everything by itself.
    pub(crate) fn alone(answer: impl Fn(&str) -> String + Send + Sync + 'static) -> Self {
        Self::before("", move |head| Some(answer(head)))
    }

    pub(crate) fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    /// The heads of all requests so far, in order.
    pub(crate) fn heads(&self) -> Vec<String> {
        self.heads.lock().unwrap().clone()
    }
}

/// An HTTP answer. `status` is a code with its phrase, such as `200 OK`. `headers` has further
/// header lines, each with its line break.
pub(crate) fn answer(status: &str, headers: &str, body: &str) -> String {
    format!(
        "HTTP/1.1 {status}\r\nContent-Length: {}\r\n{headers}Connection: close\r\n\r\n{body}",
        body.len()
    )
}

/// An HTTP answer with an error in S3's XML format.
pub(crate) fn refusal(status: &str, code: &str, message: &str) -> String {
    let body = format!(
        "<?xml version=\"1.0\"?><Error><Code>{code}</Code><Message>{message}</Message></Error>"
    );
    answer(status, "Content-Type: application/xml\r\n", &body)
}

/// Serves the connections of a gateway.
#[derive(Clone)]
struct Handler {
    store_address: String,
    answer: Arc<Answer>,
    change: Arc<Change>,
    heads: Arc<Mutex<Vec<String>>>,
}

impl Handler {
    /// Answers one request, and closes the connection. Returns `None` if a connection breaks.
    fn serve(&self, mut client: TcpStream) -> Option<()> {
        let request = Request::read(&mut client)?;
        self.heads.lock().unwrap().push(request.head.clone());
        let answer = match (self.answer)(&request.head) {
            Some(own_answer) => own_answer.into_bytes(),
            None => self.forward(&request)?,
        };
        client.write_all(&answer).ok()
    }

    /// Sends a request to the store, and returns the changed answer. The store is asked to close
    /// the connection, so that its answer ends where the stream ends.
    fn forward(&self, request: &Request) -> Option<Vec<u8>> {
        let first_line_bytes = request.head.find("\r\n")? + 2;
        let (first_line, rest) = request.bytes.split_at(first_line_bytes);
        let mut upstream = TcpStream::connect(&self.store_address).ok()?;
        upstream.write_all(first_line).ok()?;
        upstream.write_all(b"Connection: close\r\n").ok()?;
        upstream.write_all(rest).ok()?;

        let mut answer = Vec::new();
        upstream.read_to_end(&mut answer).ok()?;
        Some((self.change)(&request.head, answer))
    }
}

struct Request {
    head: String,
    /// The head and the body, as they arrived.
    bytes: Vec<u8>,
}

impl Request {
    /// Reads a whole request. Returns `None` if the connection ends first.
    fn read(client: &mut TcpStream) -> Option<Self> {
        let mut bytes = Vec::new();
        let head_bytes = loop {
            read_more(client, &mut bytes)?;
            if let Some(end) = bytes.windows(4).position(|window| window == b"\r\n\r\n") {
                break end + 4;
            }
        };
        let head = String::from_utf8_lossy(&bytes[..head_bytes]).into_owned();

        let body_bytes = head.lines().find_map(content_length).unwrap_or(0);
        while bytes.len() < head_bytes + body_bytes {
            read_more(client, &mut bytes)?;
        }
        Some(Self { head, bytes })
    }
}

/// Appends the next bytes of a connection to `bytes`. Returns `None` if the connection has ended.
fn read_more(client: &mut TcpStream, bytes: &mut Vec<u8>) -> Option<()> {
    let mut buffer = [0; 16 << 10];
    let count = client.read(&mut buffer).ok()?;
    if count == 0 {
        return None;
    }
    bytes.extend_from_slice(&buffer[..count]);
    Some(())
}

/// The value of a header line, if the header is `Content-Length`.
fn content_length(line: &str) -> Option<usize> {
    let line = line.to_lowercase();
    let value = line.strip_prefix("content-length:")?;
    value.trim().parse().ok()
}

/// Starts a TLS proxy on loopback in front of `store` (`http://HOST:PORT`), and returns its
/// endpoint. The certificate is for `localhost` and 127.0.0.1.
pub(crate) fn tls_proxy(store: &str) -> String {
    tls_proxy_on("127.0.0.1", store)
}

/// Like `tls_proxy`, on another address.
pub(crate) fn tls_proxy_on(address: &str, store: &str) -> String {
    let acceptor = tls_acceptor();
    let listener = TcpListener::bind((address, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    listener.set_nonblocking(true).unwrap();

    let store_address = store.trim_start_matches("http://").to_owned();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(proxy_tls(listener, acceptor, store_address));
    });
    format!("https://{address}")
}

/// The server's side of TLS, with the certificate in `tests/tls`.
fn tls_acceptor() -> TlsAcceptor {
    let pem = |name: &str| format!("{}/tests/tls/{name}", env!("CARGO_MANIFEST_DIR"));
    let chain = CertificateDer::pem_file_iter(pem("server.pem"))
        .unwrap()
        .map(Result::unwrap)
        .collect();
    let key = PrivateKeyDer::from_pem_file(pem("server.key")).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .unwrap();
    TlsAcceptor::from(Arc::new(config))
}

/// Accepts TLS connections, and connects each of them to the store without TLS.
async fn proxy_tls(listener: TcpListener, acceptor: TlsAcceptor, store_address: String) {
    let listener = tokio::net::TcpListener::from_std(listener).unwrap();
    while let Ok((client, _)) = listener.accept().await {
        let acceptor = acceptor.clone();
        let store_address = store_address.clone();
        tokio::spawn(async move {
            let mut client = acceptor.accept(client).await?;
            let mut upstream = tokio::net::TcpStream::connect(store_address).await?;
            tokio::io::copy_bidirectional(&mut client, &mut upstream).await
        });
    }
}
