//! Tests of the server in memory and on disk, through real HTTP, with the AWS SDK and
//! `object_store` as clients. Tests that depend on time are in `simulated`, or use `stopped_clock`
//! if they need real sockets.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod access;
mod conditions;
mod faults;
mod keys;
mod lifecycle;
mod limits;
mod listing;
mod multipart;
mod objects;
mod proxy;
mod races;
mod simulated;
mod stopped_clock;

use std::path::Path;
use std::sync::Arc;

use aws_sdk_s3::Client;
use aws_sdk_s3::config::retry::RetryConfig;
use aws_sdk_s3::config::timeout::TimeoutConfig;
use aws_sdk_s3::config::{
    BehaviorVersion, IdentityCache, Region, RequestChecksumCalculation, ResponseChecksumValidation,
    StalledStreamProtectionConfig,
};
use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use bytes::Bytes;
use object_store::ClientOptions;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use tempfile::TempDir;

use super::budget::Budget;
use super::{Config, Credentials, Server};

const BUCKET: &str = "bucket";

/// Whether a request's signature covers its body.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Payload {
    Signed,
    Unsigned,
}

/// A server with a bucket, and clients of it.
struct TestServer {
    server: Server,
    sdk: Client,
    dir: Option<TempDir>,
}

impl TestServer {
    /// Starts a server, with a client that doesn't retry.
    async fn start(config: Config) -> Self {
        let server = Server::start(config).await.unwrap();
        Self {
            sdk: without_retries(&sdk(&server, server.credentials())),
            server,
            dir: None,
        }
    }

    async fn in_memory() -> Self {
        let server = Server::start(config(None)).await.unwrap();
        Self {
            sdk: sdk(&server, server.credentials()),
            server,
            dir: None,
        }
    }

    async fn on_disk() -> Self {
        Self::in_dir(TempDir::new().unwrap()).await
    }

    async fn in_dir(dir: TempDir) -> Self {
        // Use a subdirectory, so that a test sees whether anything lands beside it.
        let server = Server::start(config(Some(&dir.path().join("data"))))
            .await
            .unwrap();
        Self {
            sdk: sdk(&server, server.credentials()),
            server,
            dir: Some(dir),
        }
    }

    /// Ends the server and starts another one on the same directory.
    async fn restart(self) -> Self {
        self.server.shutdown().await;
        Self::in_dir(self.dir.unwrap()).await
    }

    fn object_store(&self, payload: Payload) -> AmazonS3 {
        object_store_at(&self.server.endpoint(), self.server.credentials(), payload)
    }

    async fn put(&self, key: &str, body: impl Into<Bytes>) -> String {
        let body = body.into().into();
        let put = self
            .sdk
            .put_object()
            .bucket(BUCKET)
            .key(key)
            .body(body)
            .send()
            .await
            .unwrap();
        put.e_tag.unwrap()
    }

    async fn get(&self, key: &str) -> Option<Bytes> {
        match self.sdk.get_object().bucket(BUCKET).key(key).send().await {
            Ok(answer) => Some(answer.body.collect().await.unwrap().into_bytes()),
            Err(error) => {
                assert_eq!(refusal(&error), (404, "NoSuchKey"));
                None
            }
        }
    }
}

fn unlimited() -> Arc<Budget> {
    Budget::new(u64::MAX)
}

fn config(data_dir: Option<&Path>) -> Config {
    Config {
        data_dir: data_dir.map(Path::to_owned),
        ..Config::in_memory(BUCKET)
    }
}

/// Options without timeouts, which a busy machine could exceed.
fn client_options() -> ClientOptions {
    ClientOptions::new()
        .with_allow_http(true)
        .with_timeout_disabled()
        .with_connect_timeout_disabled()
}

fn object_store_at(endpoint: &str, credentials: &Credentials, payload: Payload) -> AmazonS3 {
    AmazonS3Builder::new()
        .with_endpoint(endpoint)
        .with_bucket_name(BUCKET)
        .with_region("us-east-1")
        .with_access_key_id(&credentials.access_key)
        .with_secret_access_key(&credentials.secret_key)
        .with_unsigned_payload(payload == Payload::Unsigned)
        .with_client_options(client_options())
        .build()
        .unwrap()
}

fn sdk(server: &Server, credentials: &Credentials) -> Client {
    sdk_at(&server.endpoint(), credentials)
}

/// A client without timeouts. Within a simulation, it uses the simulated network.
fn sdk_at(endpoint: &str, credentials: &Credentials) -> Client {
    let credentials = aws_sdk_s3::config::Credentials::new(
        &credentials.access_key,
        &credentials.secret_key,
        None,
        None,
        "test",
    );
    let mut config = aws_sdk_s3::config::Builder::new()
        .behavior_version(BehaviorVersion::latest())
        .region(Region::new("us-east-1"))
        .endpoint_url(endpoint)
        .credentials_provider(credentials)
        .force_path_style(true)
        .request_checksum_calculation(RequestChecksumCalculation::WhenRequired)
        .response_checksum_validation(ResponseChecksumValidation::WhenRequired)
        .timeout_config(TimeoutConfig::disabled())
        .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
        // The cache has a timeout for loading credentials.
        .identity_cache(IdentityCache::no_cache());
    if s3mq_seam::is_simulated() {
        config = simulated::on_the_network(config);
    }
    Client::from_conf(config.build())
}

fn without_retries(client: &Client) -> Client {
    Client::from_conf(
        client
            .config()
            .to_builder()
            .retry_config(RetryConfig::disabled())
            .build(),
    )
}

/// The status and code a server refused with.
fn refusal<E: ProvideErrorMetadata>(error: &SdkError<E>) -> (u16, &str) {
    let status = error
        .raw_response()
        .expect("the server answered")
        .status()
        .as_u16();
    (status, error.code().unwrap_or_default())
}

/// Runs each test against a server in memory and a server on disk.
macro_rules! on_both_stores {
    ($($test:ident),* $(,)?) => {
        mod in_memory {
            $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $test() {
                super::$test(&crate::tests::TestServer::in_memory().await).await;
            })*
        }
        mod on_disk {
            $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $test() {
                super::$test(&crate::tests::TestServer::on_disk().await).await;
            })*
        }
    };
}
use on_both_stores;
