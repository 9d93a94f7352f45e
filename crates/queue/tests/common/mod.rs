//! What the integration tests share: the stores they run on, and Python. A test that needs MinIO or
//! Python is `#[ignore]`d, and fails if it is run without.
#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    clippy::expect_used,
    missing_docs
)]

pub mod deletion_vectors;
pub mod foreign;
pub mod python;
pub mod retention;
pub mod rows;
pub mod streams;

use s3mq_queue::storage::{Backend, Config, Overrides, Store};
use s3mq_server::Server;
use uuid::Uuid;

/// The value of a variable that `just test-all` sets.
fn required(variable: &str, what: &str) -> std::ffi::OsString {
    std::env::var_os(variable)
        .unwrap_or_else(|| panic!("this test needs {what} ({variable}): run `just test-all`"))
}

/// A store to test on, for as long as it lives.
pub struct TestStore {
    pub store: Store,
    pub server: Option<Server>,
}

impl TestStore {
    /// The embedded server, in memory. In a simulated world, it has no socket.
    pub async fn embedded() -> Self {
        Self::of(s3mq_server::Config::in_memory("s3mq")).await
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
            store: Store::connect(config).await.unwrap(),
            server: Some(server),
        }
    }

    /// The MinIO of `scripts/with-minio.sh`.
    pub async fn of_minio() -> Self {
        required("S3MQ_TEST_MINIO", "MinIO");
        let config = Config::resolve(Backend::Minio, &Overrides::default(), |name| {
            std::env::var(name).ok()
        })
        .unwrap();
        Self {
            store: Store::connect(config).await.unwrap(),
            server: None,
        }
    }

    /// The variables that reach the store.
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        let config = self.store.config();
        let s3mq_queue::storage::Credentials::Static {
            access_key,
            secret_key,
        } = &config.credentials
        else {
            panic!("test stores have static keys")
        };
        vec![
            (
                "MINIO_S3_ENDPOINT",
                config
                    .endpoint
                    .as_ref()
                    .unwrap()
                    .as_str()
                    .trim_end_matches('/')
                    .to_owned(),
            ),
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
