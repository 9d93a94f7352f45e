//! Limits the number of sockets in the whole process. All stores with the same host and settings
//! share one [`Pool`].
//!
//! A pool keeps a few connections for steady traffic, whose requests never wait. Further requests
//! are a *burst*, as when a backlog is read. Each of them needs one of the permits that the whole
//! process shares, and their connections are closed soon afterwards.
//!
//! delta-rs's kernel and cancelled calls leave futures that nobody polls. If such a future held a
//! permit, it would block other requests. So each request of a burst runs in a spawned task, which
//! reads the whole response.
//!
//! Each pool also has reserved permits, so that it makes progress when a hanging host or a blocked
//! runtime holds all shared permits. The reserved permits are divided into [`lane`]s, so that a
//! commit or a lease never waits behind data files.

use std::sync::{Arc, LazyLock, Weak};
use std::time::Duration;

use async_trait::async_trait;
use futures::stream;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use object_store::client::{
    HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody, HttpService,
};
use parking_lot::Mutex;
use tokio::runtime::{self, Handle};
use tokio::sync::Semaphore;
use tokio::task::{JoinSet, spawn_blocking};

use super::http_settings::build;
use super::transfer::timed;
use crate::storage::config::{Config, Trust};
use crate::storage::connection::purpose::Target;
use crate::storage::error::StoreError;
use crate::storage::flow::throttle::share_of_open_files;

/// The idle timeout of connections that were opened for a burst.
const BURST_IDLE: Duration = Duration::from_secs(2);
/// The number of burst permits that are reserved for each lane of each pool.
const RESERVED: usize = 4;
const LANES: usize = 6;

/// The permits for bursts that all pools of the process share.
static BURST_PERMITS: LazyLock<Arc<Semaphore>> =
    LazyLock::new(|| Arc::new(Semaphore::new(max_burst_connections())));
/// The permits for notification streams. A listener that gets no permit polls instead.
pub(in crate::storage) static STREAM_PERMITS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(share_of_open_files(8).clamp(2, 1024)));

static POOLS: Mutex<Vec<(Key, Weak<Pool>)>> = Mutex::new(Vec::new());
/// Keeps the connections of the latest burst open between its requests. The connections of any
/// other burst are closed with its last request.
static LATEST_BURST: Mutex<Option<Arc<HttpClient>>> = Mutex::new(None);

fn max_burst_connections() -> usize {
    share_of_open_files(4).clamp(2, 1024)
}

/// The index of a request's lane. Data files, the log and all else (such as leases) each have one
/// lane for reads and one for writes.
fn lane(request: &HttpRequest) -> usize {
    let path = request.uri().path();
    let objects = match Target::new(path, None) {
        Target::DataFile => 0,
        _ if path.contains("/_delta_log/") => 1,
        _ => 2,
    };
    let is_read = request.method().is_safe();
    2 * objects + usize::from(is_read)
}

/// Identifies a pool. Stores with equal keys share their connections.
#[derive(PartialEq)]
struct Key {
    /// A connection works only while the runtime that opened it is running.
    runtime: Option<runtime::Id>,
    endpoint: Option<String>,
    /// The bucket, if it is part of the host's name.
    bucket: Option<String>,
    region: String,
    trust: Trust,
    request_timeout: Duration,
}

/// The connections to one host.
#[derive(Debug)]
pub(in crate::storage) struct Pool {
    config: Config,
    steady: HttpClient,
    steady_permits: Arc<Semaphore>,
    burst: tokio::sync::Mutex<Weak<HttpClient>>,
    /// The permits for bursts that this pool shares with the other pools.
    shared_permits: Arc<Semaphore>,
    reserved: [Semaphore; LANES],
}

impl Pool {
    /// The pool for a store with this configuration.
    pub(in crate::storage) fn shared(config: &Config) -> Result<Arc<Self>, StoreError> {
        let key = Key {
            runtime: Handle::try_current().ok().map(|runtime| runtime.id()),
            endpoint: config.bucket_endpoint(),
            bucket: (!config.path_style()).then(|| config.bucket.clone()),
            region: config.region.clone(),
            trust: config.trust.clone(),
            request_timeout: config.request_timeout,
        };
        let mut pools = POOLS.lock();
        pools.retain(|(_, pool)| pool.strong_count() > 0);
        for (known_key, pool) in pools.iter() {
            if *known_key == key
                && let Some(pool) = pool.upgrade()
            {
                return Ok(pool);
            }
        }

        let steady_connections = share_of_open_files(16).clamp(4, 32);
        let pool = Self::new(config, steady_connections, BURST_PERMITS.clone())?;
        let pool = Arc::new(pool);
        pools.push((key, Arc::downgrade(&pool)));
        Ok(pool)
    }

    fn new(
        config: &Config,
        steady_connections: usize,
        shared_permits: Arc<Semaphore>,
    ) -> Result<Self, StoreError> {
        let builder = reqwest::Client::builder().pool_max_idle_per_host(steady_connections);
        let steady = build(config, builder)?;
        Ok(Self {
            config: config.clone(),
            steady: timed(steady, config.request_timeout),
            steady_permits: Arc::new(Semaphore::new(steady_connections)),
            burst: Default::default(),
            shared_permits,
            reserved: [RESERVED; LANES].map(Semaphore::new),
        })
    }

    pub(in crate::storage) fn client(self: Arc<Self>) -> HttpClient {
        HttpClient::new(Pooled(self))
    }

    async fn send_in_burst(
        self: Arc<Self>,
        request: HttpRequest,
    ) -> Result<HttpResponse, HttpError> {
        let client = self.burst_client().await?;
        let reserved = &self.reserved[lane(&request)];
        let _permit = tokio::select! {
            biased;
            permit = self.shared_permits.acquire() => permit,
            permit = reserved.acquire() => permit,
        };
        let (head, body) = client.execute(request).await?.into_parts();
        // If the body breaks off, the caller gets the error when it reads the body, as it does
        // outside a burst.
        let body = stream::iter([body.bytes().await.map(Frame::data)]);
        Ok(HttpResponse::from_parts(
            head,
            HttpResponseBody::new(StreamBody::new(body)),
        ))
    }

    /// The client of the current burst. A new burst gets a new client.
    async fn burst_client(&self) -> Result<Arc<HttpClient>, HttpError> {
        let mut known = self.burst.lock().await;
        let client = match known.upgrade() {
            Some(client) => client,
            None => Arc::new(self.build_burst_client().await?),
        };
        *known = Arc::downgrade(&client);
        *LATEST_BURST.lock() = Some(client.clone());
        Ok(client)
    }

    async fn build_burst_client(&self) -> Result<HttpClient, HttpError> {
        let config = self.config.clone();
        // The permits don't bound the idle connections, so limit those separately. If a connection
        // becomes free while a request opens another, the request takes the free connection and
        // leaves the new one idle.
        let builder = reqwest::Client::builder()
            .pool_idle_timeout(BURST_IDLE)
            .pool_max_idle_per_host(max_burst_connections());
        // Build on a blocking thread, since reading the system's certificates takes many
        // milliseconds.
        let built = spawn_blocking(move || build(&config, builder)).await;
        let client = built.map_err(unsent)?.map_err(unsent)?;
        Ok(timed(client, self.config.request_timeout))
    }
}

fn unsent(error: impl std::error::Error + Send + Sync + 'static) -> HttpError {
    HttpError::new(HttpErrorKind::Request, error)
}

#[derive(Debug)]
struct Pooled(Arc<Pool>);

#[async_trait]
impl HttpService for Pooled {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let Ok(permit) = self.0.steady_permits.clone().try_acquire_owned() else {
            // Dropping the set cancels the request.
            let mut task = JoinSet::new();
            task.spawn(self.0.clone().send_in_burst(request));
            let ended = task
                .join_next()
                .await
                .unwrap_or_else(|| unreachable!("the set has a task"));
            return ended.map_err(unsent)?;
        };
        // The connection is in use for as long as the body lives. This closure changes no error: it
        // only makes the body own the permit.
        let hold_permit = move |error| {
            let _ = &permit;
            error
        };
        let answer = self.0.steady.execute(request).await?;
        Ok(answer.map(|body| HttpResponseBody::new(body.map_err(hold_permit))))
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::future::join_all;
    use object_store::client::HttpRequestBody;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};
    use tokio::sync::watch;

    use super::*;

    const FILE: &str = "q/held.parquet";

    /// A server that holds its answers back for keys with `held` in them, while `answers` is false.
    struct Server {
        config: Config,
        answers: watch::Sender<bool>,
        /// How many requests for such keys have arrived.
        held: watch::Sender<usize>,
        sockets: watch::Sender<usize>,
    }

    impl Server {
        async fn start(answers: bool) -> Arc<Self> {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let endpoint = format!("http://{}", listener.local_addr().unwrap());
            let config = Config::of_server(&endpoint, "s3mq", "key", "secret").unwrap();
            let server = Arc::new(Self {
                config,
                answers: watch::Sender::new(answers),
                held: watch::Sender::new(0),
                sockets: watch::Sender::new(0),
            });
            let serving = server.clone();
            tokio::spawn(async move {
                while let Ok((socket, _)) = listener.accept().await {
                    serving.sockets.send_modify(|open| *open += 1);
                    tokio::spawn(serving.clone().serve(socket));
                }
            });
            server
        }

        /// Answers the requests of one connection until it is closed.
        async fn serve(self: Arc<Self>, mut socket: TcpStream) {
            let mut request = [0; 1024];
            while let Ok(length @ 1..) = socket.read(&mut request).await {
                if String::from_utf8_lossy(&request[..length]).contains("held") {
                    self.held.send_modify(|held| *held += 1);
                    let mut answers = self.answers.subscribe();
                    answers.wait_for(|answers| *answers).await.unwrap();
                }
                let _ = socket
                    .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
                    .await;
            }
            self.sockets.send_modify(|open| *open -= 1);
        }

        fn client(&self, permits: &Arc<Semaphore>) -> HttpClient {
            Arc::new(Pool::new(&self.config, 2, permits.clone()).unwrap()).client()
        }

        async fn send(&self, client: &HttpClient, method: &str, key: &str) {
            let request = http::Request::builder()
                .method(method)
                .uri(format!("{}/{key}", self.config.bucket_url()));
            let answer = client
                .execute(request.body(HttpRequestBody::empty()).unwrap())
                .await
                .unwrap();
            assert_eq!(answer.into_body().bytes().await.unwrap(), "ok");
        }
    }

    async fn until(count: &watch::Sender<usize>, holds: impl Fn(usize) -> bool) {
        let mut count = count.subscribe();
        let waited = tokio::time::timeout(
            Duration::from_secs(60),
            count.wait_for(|count| holds(*count)),
        );
        waited.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn a_burst_is_bounded_holds_up_no_write_and_no_other_host_and_leaves_few_sockets() {
        let hanging = Server::start(false).await;
        let other = Server::start(true).await;
        let permits = Arc::new(Semaphore::new(10));
        let client = hanging.client(&permits);
        let of_other = other.client(&permits);
        let burst = join_all((0..100).map(|_| hanging.send(&client, "GET", FILE)));
        let meanwhile = async {
            until(&hanging.held, |held| held >= 2 + 10 + RESERVED).await;
            hanging.send(&client, "PUT", "q/part.parquet").await;
            join_all((0..50).map(|_| other.send(&of_other, "GET", FILE))).await;
            assert_eq!(*hanging.held.borrow(), 2 + 10 + RESERVED);
            hanging.answers.send_replace(true);
        };
        tokio::join!(burst, meanwhile);
        until(&hanging.sockets, |open| open <= 2).await;
    }

    #[tokio::test]
    async fn leases_and_commits_pass_data_files_that_hang() {
        let server = Server::start(false).await;
        let client = server.client(&Arc::new(Semaphore::new(10)));
        let many = |method, key| join_all([(); 50].map(|()| server.send(&client, method, key)));
        let passes = async |key, lanes| {
            until(&server.held, |held| held >= 2 + 10 + lanes * RESERVED).await;
            tokio::join!(many("GET", key), many("PUT", key));
            assert_eq!(*server.held.borrow(), 2 + 10 + lanes * RESERVED);
        };
        let meanwhile = async {
            passes("q/_delta_log/00000000000000000007.json", 2).await;
            // A lease's request also overtakes entries that are read ahead.
            tokio::join!(many("GET", "q/_delta_log/held.json"), async {
                passes("q/_s3mq/subscriptions/a/cursor.json", 3).await;
                passes("any/lease", 3).await;
                server.answers.send_replace(true);
            });
        };
        tokio::join!(many("GET", FILE), many("PUT", FILE), meanwhile);
    }

    #[tokio::test]
    async fn requests_that_are_not_polled_hold_up_no_others() {
        let server = Server::start(true).await;
        let client = server.client(&Arc::new(Semaphore::new(1)));
        let mut left: Vec<_> = (0..20)
            .map(|_| Box::pin(server.send(&client, "GET", FILE)))
            .collect();
        assert!(
            left.iter_mut()
                .all(|request| request.now_or_never().is_none())
        );
        server.send(&client, "GET", FILE).await;
    }

    #[tokio::test]
    async fn stores_of_one_host_share_a_pool() {
        let pool = |endpoint, bucket| {
            Pool::shared(&Config::of_server(endpoint, bucket, "key", "secret").unwrap()).unwrap()
        };
        let first = pool("http://127.0.0.1:1", "orders");
        assert!(Arc::ptr_eq(&first, &pool("http://127.0.0.1:1", "payments")));
        assert!(!Arc::ptr_eq(&first, &pool("http://127.0.0.1:2", "orders")));
    }
}
