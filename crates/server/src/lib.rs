//! An embedded S3 server on a loopback port: enough of S3 to carry a Delta Lake table. The `s3s`
//! crate does the protocol. `README.md` of this crate says what it guarantees and what it leaves
//! out.

mod blob;
mod budget;
mod connections;
mod credentials;
mod directory;
mod error;
mod faults;
mod files;
mod idle_timeout;
mod listener;
mod listing;
mod model;
mod multipart;
mod objects;
mod proxy;
mod refusal;
mod service;
mod socket;
mod store;
#[cfg(test)]
mod tests;
mod toml_file;

pub use credentials::Credentials;
pub use error::ServerError;
pub use faults::{FaultCount, Faults, FaultsError};
pub use model::{Model, ModelError};
pub use proxy::{Upstream, UpstreamError};
pub use toml_file::read_toml;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use s3mq_seam::spawn_blocking;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use budget::Budget;
use connections::{Backend, Forward, Handler};
use faults::Plan;
use files::Files;
use listener::Listener;
use model::LatencyModel;
use proxy::Forwarder;
use store::{Recovered, Store};

/// The settings of an embedded server or a proxy.
#[derive(Debug, Clone)]
pub struct Config {
    /// Address to listen on; port 0 picks any free port.
    pub listen: SocketAddr,
    /// Directory of the objects, created if absent; `None` keeps them in memory.
    pub data_dir: Option<PathBuf>,
    /// Buckets that exist once the server has started.
    pub buckets: Vec<String>,
    /// If set, the server is a proxy that forwards requests to this store. A proxy keeps no
    /// objects, buckets or credentials, and should have no `model`.
    pub upstream: Option<Upstream>,
    /// The only key pair that the server accepts; `None` generates a random one.
    pub credentials: Option<Credentials>,
    /// A model that imitates the request latencies of another store.
    pub model: Option<Model>,
    /// The faults that are injected.
    pub faults: Option<Faults>,
    /// Limits on the size of objects, on memory and on idle connections.
    pub limits: Limits,
}

/// Limits for clients, so that none can fill the memory or hold a connection for ever.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Maximum size of an object, and of all parts of an upload together, in bytes. A larger body
    /// is refused, and never buffered beyond this size.
    pub max_object_bytes: u64,
    /// Maximum of all memory that is held for clients, in bytes: objects without a
    /// [`Config::data_dir`], bodies being received, unfinished uploads, and the index. A write
    /// beyond it is answered 400 `InsufficientStorage`.
    pub max_memory_bytes: u64,
    /// A connection is closed if its client sends nothing, or reads nothing of an answer, for this
    /// long. That applies both within a request and between two requests.
    pub idle_timeout: Duration,
}

impl Default for Limits {
    /// Allows objects of up to 1 GiB, and three quarters of the process's memory limit. The idle
    /// timeout is two minutes, which is longer than clients keep idle connections in their pools.
    fn default() -> Self {
        let memory = s3mq_limits::memory_bytes().unwrap_or(u64::MAX);
        Self {
            max_object_bytes: 1 << 30,
            max_memory_bytes: memory - memory / 4,
            idle_timeout: Duration::from_secs(120),
        }
    }
}

impl Config {
    /// A server on a free loopback port, in memory, with one bucket and random credentials, without
    /// a model and faults.
    pub fn in_memory(bucket: &str) -> Self {
        Self {
            listen: (Ipv4Addr::LOCALHOST, 0).into(),
            data_dir: None,
            buckets: vec![bucket.to_owned()],
            upstream: None,
            credentials: None,
            model: None,
            faults: None,
            limits: Limits::default(),
        }
    }

    /// A proxy on a free loopback port, without faults.
    pub fn proxy(upstream: Upstream) -> Self {
        Self {
            upstream: Some(upstream),
            buckets: Vec::new(),
            ..Self::in_memory("")
        }
    }
}

/// A running server or proxy. Dropping it also stops it, but doesn't wait until it has stopped.
#[derive(Debug)]
pub struct Server {
    address: SocketAddr,
    credentials: Credentials,
    faults: Option<Arc<Plan>>,
    model: Option<Arc<LatencyModel>>,
    stop: oneshot::Sender<()>,
    accepting: JoinHandle<()>,
}

impl Server {
    /// Starts a server, which accepts connections when this returns. A proxy doesn't contact its
    /// upstream store until a client sends a request.
    pub async fn start(config: Config) -> Result<Self, ServerError> {
        let idle_timeout = config.limits.idle_timeout;
        let forward = config
            .upstream
            .clone()
            .map(|upstream| forward_to(upstream, idle_timeout));
        Self::start_in_front_of(config, forward).await
    }

    /// Like `start`, but passes requests to the callback `forward` instead of `config.upstream`.
    /// The test kit uses this to put faults and latency models in front of its simulated store.
    #[doc(hidden)]
    pub async fn start_in_front_of(
        config: Config,
        forward: Option<Forward>,
    ) -> Result<Self, ServerError> {
        for name in &config.buckets {
            if !s3s::path::check_bucket_name(name) {
                return Err(ServerError::InvalidBucket(name.clone()));
            }
        }

        let (listener, address) = Listener::bind(config.listen).await?;
        let credentials = config.credentials.unwrap_or_else(Credentials::random);
        let limits = config.limits;
        let backend = match forward {
            Some(forward) => Backend::Proxy(forward),
            None => {
                let budget = Budget::new(limits.max_memory_bytes);
                let data_dir = config.data_dir;
                let buckets = config.buckets;
                // Opening a data directory reads the header of every object in it.
                let opened = spawn_blocking(move || open_store(data_dir, &buckets, budget)).await;
                let store = opened.map_err(|error| ServerError::Start(error.to_string()))??;
                Backend::Own(service::build(
                    store,
                    credentials.clone(),
                    limits.max_object_bytes,
                ))
            }
        };
        let faults = config.faults.map(Plan::new).map(Arc::new);
        let model = config.model.map(LatencyModel::new).map(Arc::new);
        let (stop, stopped) = oneshot::channel();
        let handler = Handler {
            backend,
            model: model.clone(),
            faults: faults.clone(),
            idle_timeout: limits.idle_timeout,
        };
        let accepting = tokio::spawn(connections::serve(listener, handler, stopped));
        Ok(Self {
            address,
            credentials,
            faults,
            model,
            stop,
            accepting,
        })
    }

    /// The URL for a client on this host.
    pub fn endpoint(&self) -> String {
        // Replace `0.0.0.0` and `::` with the loopback address, because some operating systems
        // can't connect to them.
        let ip = match self.address.ip() {
            IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
            ip => ip,
        };
        format!("http://{}", SocketAddr::new(ip, self.address.port()))
    }

    /// The key pair that the server accepts. A proxy doesn't use it, since the upstream store
    /// authenticates the requests.
    pub fn credentials(&self) -> &Credentials {
        &self.credentials
    }

    /// How often each fault rule matched and fired so far, in the order of the file.
    pub fn fault_counts(&self) -> Vec<FaultCount> {
        self.faults
            .as_ref()
            .map(|faults| faults.counts())
            .unwrap_or_default()
    }

    /// How often a request has found its key locked; 0 unless the model locks keys.
    pub fn lock_collisions(&self) -> u64 {
        self.model
            .as_deref()
            .map_or(0, LatencyModel::lock_collisions)
    }

    /// Stops accepting connections, gives requests in flight a second to finish, and ends.
    pub async fn shutdown(self) {
        drop(self.stop);
        if let Err(panic) = self.accepting.await {
            tracing::error!("the embedded S3 server ended abnormally: {panic}");
        }
    }
}

/// Makes the function with which a proxy forwards requests.
fn forward_to(upstream: Upstream, idle_timeout: Duration) -> Forward {
    let forwarder = Arc::new(Forwarder::new(upstream, idle_timeout));
    Arc::new(move |request| {
        let forwarder = forwarder.clone();
        Box::pin(async move { Ok(forwarder.forward(request).await) })
    })
}

/// Opens the store, and creates the `buckets` that don't exist yet.
fn open_store(
    data_dir: Option<PathBuf>,
    buckets: &[String],
    budget: Arc<Budget>,
) -> Result<Store, ServerError> {
    let store = match data_dir {
        Some(data_dir) => {
            let (files, recovered) = Files::open(data_dir)?;
            Store::new(Some(files), recovered, budget)
        }
        None => Store::new(None, Recovered::default(), budget),
    };

    for name in buckets {
        if store.bucket(name).is_ok() {
            continue;
        }
        if let Err(error) = store.create_bucket(name) {
            let reason = error.message().unwrap_or("no reason given").to_owned();
            return Err(ServerError::CreateBucket(name.clone(), reason));
        }
    }
    Ok(store)
}
