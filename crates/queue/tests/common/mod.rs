//! What the integration tests of the queue and of the `s3mq` command share: stores, tables and
//! Python. A test that needs MinIO or Python is `#[ignore]`d, and fails if it is run without.
#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    clippy::expect_used,
    missing_docs
)]

pub mod deletion_vectors;
pub mod foreign;
pub mod objects;
pub mod python;
pub mod retention;
pub mod rows;
pub mod streams;

use s3mq_queue::storage::{Backend, Config, Credentials, Overrides, Store};
use s3mq_server::{Faults, Server};
use uuid::Uuid;

/// The value of a variable that `just test-all` sets.
fn required(variable: &str, what: &str) -> std::ffi::OsString {
    std::env::var_os(variable)
        .unwrap_or_else(|| panic!("this test needs {what} ({variable}): run `just test-all`"))
}

/// Opens a new connection, which counts its own requests.
pub async fn connect(config: Config) -> Store {
    s3mq_queue::admin::s3::connect(config, |_| None)
        .await
        .unwrap()
}

/// A connection to a store. If the store is an embedded server, it runs until this is dropped.
pub struct TestStore {
    pub store: Store,
    pub server: Option<Server>,
}

impl TestStore {
    /// The embedded server, in memory. In a simulated world, it has no socket.
    pub async fn embedded() -> Self {
        Self::of(s3mq_server::Config::in_memory("s3mq")).await
    }

    /// The embedded server with these fault rules, which are in TOML.
    pub async fn injecting(rules: &str) -> Self {
        let faults = Faults::parse(rules).unwrap_or_else(|error| panic!("{error}\n{rules}"));
        let config = s3mq_server::Config {
            faults: Some(faults),
            ..s3mq_server::Config::in_memory("s3mq")
        };
        Self::of(config).await
    }

    /// The embedded server with this configuration, whose bucket is `s3mq`.
    pub async fn of(config: s3mq_server::Config) -> Self {
        Self::of_server(Server::start(config).await.unwrap()).await
    }

    /// A server that is running, whose bucket is `s3mq`.
    pub async fn of_server(server: Server) -> Self {
        let keys = server.credentials();
        let config = Config::of_server(
            &server.endpoint(),
            "s3mq",
            &keys.access_key,
            &keys.secret_key,
        )
        .unwrap();
        Self {
            store: connect(config).await,
            server: Some(server),
        }
    }

    /// The MinIO of `scripts/with-minio.sh`.
    pub async fn of_minio() -> Self {
        required("S3MQ_TEST_MINIO", "MinIO");
        let variable = |name: &str| std::env::var(name).ok();
        let config = Config::resolve(Backend::Minio, &Overrides::default(), variable).unwrap();
        Self {
            store: connect(config).await,
            server: None,
        }
    }

    /// The environment variables with which a program connects to the store.
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        let config = self.store.config();
        let Credentials::Static {
            access_key,
            secret_key,
        } = &config.credentials
        else {
            panic!("test stores have static keys")
        };
        let url = config.endpoint.as_ref().unwrap();
        let endpoint = url.as_str().trim_end_matches('/');
        vec![
            ("MINIO_S3_ENDPOINT", endpoint.to_owned()),
            ("MINIO_S3_BUCKET", config.bucket.clone()),
            ("MINIO_S3_ACCESS_KEY", access_key.clone()),
            ("MINIO_S3_SECRET_ACCESS_KEY", secret_key.clone()),
        ]
    }
}

/// A place in the bucket that nobody else uses.
pub fn fresh_path(name: &str) -> String {
    format!("tests/{name}-{}", Uuid::new_v4())
}

/// Writes each of these tests twice: `embedded::…` on a real server, and `minio::…`, which is
/// ignored. If the list begins with `simulated:`, the first variant is `simulated::…` and runs in
/// the simulated world.
///
/// Each test is an `async fn(&TestStore)` of the file. A test that needs more than a store has
/// `#[ignore = "needs …"]` before its name.
#[macro_export]
macro_rules! on_every_store {
    (simulated: $($(#[$ignore:meta])? $test:ident),+ $(,)?) => {
        mod simulated {
            $(#[s3mq_testkit::test]
            $(#[$ignore])?
            async fn $test() {
                super::$test(&super::TestStore::embedded().await).await
            })+
        }
        on_every_store!(@minio $($test),+);
    };
    ($($(#[$ignore:meta])? $test:ident),+ $(,)?) => {
        mod embedded {
            $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            $(#[$ignore])?
            async fn $test() {
                super::$test(&super::TestStore::embedded().await).await
            })+
        }
        on_every_store!(@minio $($test),+);
    };
    (@minio $($test:ident),+) => {
        mod minio {
            $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            #[ignore = "needs MinIO"]
            async fn $test() {
                super::$test(&super::TestStore::of_minio().await).await
            })+
        }
    };
}
