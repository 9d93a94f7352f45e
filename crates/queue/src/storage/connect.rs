//! Builds a [`Store`] with its two clients.

use std::sync::Arc;

use aws_sdk_s3::config::{
    BehaviorVersion, IdentityCache, Region, RequestChecksumCalculation,
    StalledStreamProtectionConfig,
};
use futures::future::BoxFuture;
use object_store::aws::{AmazonS3, AmazonS3Builder, S3ConditionalPut};
use object_store::client::{HttpClient, HttpConnector};
use object_store::{ClientOptions, RetryConfig};

use super::client::counting::{CountingInterceptor, CountingService};
use super::client::express::SessionSigner;
use super::client::http::HttpClients;
use super::client::payload_hash::{PayloadHasher, PayloadSigner};
use super::connection::ConnectionState;
use super::retry::RetryingStore;
use super::{
    Admin, Config, ObservedReads, Settings, Store, StoreError, UploadSettings, Variables,
    credentials, one_line,
};

impl Store {
    /// Builds the clients with the library's wording of remedies.
    #[cfg(test)]
    pub(crate) async fn connect(config: super::Config) -> Result<Self, StoreError> {
        let wording = |_| None;
        Self::connect_with(Settings { config, wording }, Arc::default(), None).await
    }

    /// Another connection to the same store, on which `reads` limits and observes the GETs of the
    /// queue's client.
    pub(crate) async fn connect_observed(&self, reads: ObservedReads) -> Result<Self, StoreError> {
        let config = Settings::clone(&self.config);
        Self::connect_with(config, self.variables.clone(), Some(reads)).await
    }

    pub(crate) fn connect_with(
        config: Settings,
        variables: Arc<Variables>,
        reads: Option<ObservedReads>,
    ) -> BoxFuture<'static, Result<Self, StoreError>> {
        Box::pin(Self::build_clients(config, variables, reads))
    }

    async fn build_clients(
        config: Settings,
        variables: Arc<Variables>,
        reads: Option<ObservedReads>,
    ) -> Result<Self, StoreError> {
        let state = Arc::new(ConnectionState::default());
        let keys = credentials::Keys::find(&config, variables.clone()).await?;
        let http = HttpClients::new(&config)?;
        let uploads = UploadSettings::of(&variables).map_err(StoreError::other)?;

        let mut layered = add_http_layers(&config, http.for_queue, &keys, &state);
        let mut hasher = None;
        if uploads.has_checksum() || !config.unsigned_payload() {
            hasher = Some(PayloadHasher::default());
            layered = HttpClient::new(PayloadSigner {
                inner: layered,
                config: config.config.clone(),
                credentials: Arc::new(keys.clone()),
                sends_checksum: uploads.has_checksum(),
            });
        }
        let objects = queue_client(&config, layered, &keys, uploads)?;
        let client = sdk_client(&config, http.for_sdk, keys, &state);

        let config = Arc::new(config);
        let objects = Arc::new(objects);
        let objects = RetryingStore {
            pages: objects.clone(),
            inner: objects,
            state: state.clone(),
            config: config.clone(),
            reads,
            hasher,
            hidden: Arc::default(),
            has_succeeded: Arc::default(),
        };
        Ok(Self {
            admin: Admin {
                client,
                config: config.clone(),
                objects: objects.clone(),
            },
            retrying: objects.clone(),
            objects: Arc::new(objects),
            config,
            variables,
            state,
            hedges: true,
            listens: true,
        })
    }
}

/// Makes an HTTP client count its requests and, for a directory bucket, sign them with a session.
fn add_http_layers(
    config: &Settings,
    inner: HttpClient,
    keys: &credentials::Keys,
    state: &Arc<ConnectionState>,
) -> HttpClient {
    let counting = HttpClient::new(CountingService {
        inner,
        state: state.clone(),
        wording: config.wording,
        stall_timeout: config.stall_timeout,
    });
    if !config.is_directory_bucket() {
        return counting;
    }
    state.note_no_start_after();
    SessionSigner::around(counting, config.config.clone(), Arc::new(keys.clone()))
}

/// Builds the client that carries the queue's traffic.
fn queue_client(
    config: &Config,
    http_client: HttpClient,
    keys: &credentials::Keys,
    uploads: UploadSettings,
) -> Result<AmazonS3, StoreError> {
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(&config.bucket)
        .with_region(&config.region)
        .with_virtual_hosted_style_request(!config.path_style())
        .with_credentials(Arc::new(keys.clone()))
        .with_skip_signature(config.is_directory_bucket())
        .with_conditional_put(S3ConditionalPut::ETagMatch)
        // `PayloadSigner` signs the bodies that need it.
        .with_unsigned_payload(true)
        // The client's own retries are off, because `RetryingStore` retries.
        .with_retry(RetryConfig {
            max_retries: 0,
            ..RetryConfig::default()
        })
        .with_allow_http(config.plain_http())
        .with_http_connector(PrebuiltConnector(http_client));
    if let Some(endpoint) = config.bucket_endpoint() {
        builder = builder.with_endpoint(endpoint);
    }
    uploads
        .apply(builder)
        .and_then(AmazonS3Builder::build)
        .map_err(|error| StoreError::other(one_line(&error)))
}

/// Hands `object_store` an HTTP client that is already built.
#[derive(Debug)]
struct PrebuiltConnector(HttpClient);

impl HttpConnector for PrebuiltConnector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(self.0.clone())
    }
}

/// Builds the client that administers the bucket.
fn sdk_client(
    config: &Config,
    http_client: aws_sdk_s3::config::SharedHttpClient,
    keys: credentials::Keys,
    state: &Arc<ConnectionState>,
) -> aws_sdk_s3::Client {
    let timeouts = aws_sdk_s3::config::timeout::TimeoutConfig::builder()
        .connect_timeout(config.connect_timeout())
        .operation_attempt_timeout(config.request_timeout)
        .operation_timeout(config.retry_timeout);
    let mut builder = aws_sdk_s3::config::Builder::new()
        .behavior_version(BehaviorVersion::latest())
        .region(Region::new(config.region.clone()))
        .http_client(http_client)
        .credentials_provider(keys)
        .identity_cache(IdentityCache::no_cache())
        .force_path_style(config.path_style())
        // Some S3-compatible servers don't know the checksums the SDK adds by default.
        .request_checksum_calculation(RequestChecksumCalculation::WhenRequired)
        .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
        // Don't correct for clock skew in a simulation. The simulated store reports simulated
        // dates, but checks signatures against the machine's real clock.
        .disable_clock_skew_correction(s3mq_seam::is_simulated().then_some(true))
        .timeout_config(timeouts.build())
        .interceptor(CountingInterceptor(state.clone()));
    if let Some(endpoint) = &config.endpoint {
        let endpoint = endpoint.as_str().trim_end_matches('/');
        // The SDK appends the bucket to a path without adding a slash.
        builder = builder.endpoint_url(format!("{endpoint}/"));
    }
    aws_sdk_s3::Client::from_conf(builder.build())
}
