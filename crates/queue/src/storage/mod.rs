//! Access to the S3 store. One [`Config`] builds both clients: the [`object_store`] one that
//! carries the queue's traffic and the AWS SDK one that administers the bucket, so that both talk
//! to the same endpoint with the same credentials. They take nothing from the environment except
//! the variables that [`Config::resolve`] and [`UploadSettings`] name, and [`Credentials`].
//!
//! Every request of the queue, including those of delta-rs, is retried in one place, and each
//! attempt is counted. A request whose answer was lost is sent again, so the caller of a
//! conditional PUT has to find out whose object it met. A listing may lack a key, and a 404 may be
//! wrong: callers must not delete or give up anything because of one such answer.

mod admin;
mod answers;
mod checks;
mod client;
mod config;
mod connection;
mod credentials;
mod error;
mod flow;
mod notifications;
pub mod remedy;
mod retry;
mod window;

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use self::client::counting::{CountingInterceptor, CountingService};
use self::connection::ConnectionState;
use self::retry::RetryingStore;
use aws_sdk_s3::config::{
    BehaviorVersion, IdentityCache, Region, RequestChecksumCalculation,
    StalledStreamProtectionConfig,
};
use futures::future::BoxFuture;
use object_store::aws::{AmazonS3Builder, S3ConditionalPut};
use object_store::client::{HttpClient, HttpConnector};
use object_store::{ClientOptions, ObjectStore, RetryConfig};

pub use admin::Admin;
pub(crate) use answers::outcome::RequestFailed;
pub use answers::outcome::one_line;
#[doc(hidden)]
pub use checks::conditions::Conditions;
pub(crate) use checks::conditions::{check_conditions, if_match_creates_objects};
pub use checks::preflight::Needs;
pub(crate) use checks::preflight::PREFLIGHT;
pub(crate) use checks::preflight::{check_store, what_is_left};
#[cfg(test)]
pub(crate) use checks::races::races_on;
pub(crate) use checks::round_trips::measure_round_trips;
pub use checks::round_trips::{RoundTrip, Trip, advice_on_slow_gets};
pub(crate) use config::Settings;
pub use config::lake_path::{LakePath, Prefix};
pub use config::uploads::UploadSettings;
pub(crate) use config::variables::Variables;
pub use config::{Addressing, Backend, Config, ConfigError, Credentials, Overrides, Trust};
pub use connection::availability::{Availability, AvailableTime, Outage, StoreStalls};
pub(crate) use connection::freezes::{Freezes, LOOK_INTERVAL};
pub use connection::purpose::Purpose;
pub use connection::requests::{RequestBreakdown, RequestRow, Requests};
pub(crate) use connection::store_clock::MAX_SKEW_MS;
pub use connection::store_clock::StoreClock;
pub(crate) use error::{CHECK, Cause, StoreError};
pub(crate) use flow::bandwidth::Direction;
#[doc(hidden)]
pub use flow::bandwidth::Transferred;
pub(crate) use flow::hedge::Hedge;
pub(crate) use notifications::Created;
pub(crate) use retry::observed_reads::{ObservedReads, ReadObserver};
pub(crate) use retry::{Backoff, MAX_BACKOFF, counting_attempts, poll_options};
pub(crate) use window::{SLOW_TRANSFER, Window};

pub use crate::compat::StorageError;
pub use crate::compat::storage::{
    if_match_creates, preflight, preflight_for, round_trips, round_trips_of,
};

/// A connection to one bucket: the two clients, and the counts of their requests. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Store {
    config: Arc<Settings>,
    variables: Arc<Variables>,
    objects: Arc<dyn ObjectStore>,
    retrying: RetryingStore,
    admin: Admin,
    state: Arc<ConnectionState>,
    hedges: bool,
    listens: bool,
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
        // A simulated store sends simulated dates, but checks signatures by the machine's
        // clock.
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

impl Store {
    /// Another connection to the same store, on which `reads` limits and observes the GETs of the
    /// queue's client.
    pub(crate) async fn connect_observed(&self, reads: ObservedReads) -> Result<Self, StoreError> {
        Self::connect_with(
            Settings::clone(&self.config),
            self.variables.clone(),
            Some(reads),
        )
        .await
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
        let (inner, of_sdk) = client::http::clients(&config)?;
        let mut client = HttpClient::new(CountingService {
            inner,
            state: state.clone(),
            wording: config.wording,
            stall_timeout: config.stall_timeout,
        });
        if config.is_directory_bucket() {
            client = client::express::SessionSigner::around(
                client,
                config.config.clone(),
                Arc::new(keys.clone()),
            );
            state.note_no_start_after();
        }
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(&config.bucket)
            .with_region(&config.region)
            .with_virtual_hosted_style_request(!config.path_style())
            .with_credentials(Arc::new(keys.clone()))
            .with_skip_signature(config.is_directory_bucket())
            .with_conditional_put(S3ConditionalPut::ETagMatch)
            .with_unsigned_payload(config.unsigned_payload())
            // The client's own retries are off: `retry` does them.
            .with_retry(RetryConfig {
                max_retries: 0,
                ..RetryConfig::default()
            })
            .with_allow_http(config.plain_http())
            .with_http_connector(PrebuiltConnector(client));
        if let Some(endpoint) = config.bucket_endpoint() {
            builder = builder.with_endpoint(endpoint);
        }
        let uploads = UploadSettings::of(&variables).map_err(StoreError::other)?;
        let objects = uploads
            .apply(builder)
            .and_then(AmazonS3Builder::build)
            .map_err(|error| StoreError::other(one_line(&error)))?;

        let client = sdk_client(&config, of_sdk, keys, &state);

        let config = Arc::new(config);
        let objects = Arc::new(objects);
        let objects = RetryingStore {
            pages: objects.clone(),
            inner: objects,
            state: state.clone(),
            config: config.clone(),
            reads,
            hidden: None,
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

    /// Sets whether slow GETs and slow PUTs of data files are sent a second time. They are by
    /// default.
    #[must_use]
    pub fn with_hedging(self, hedges: bool) -> Self {
        Self { hedges, ..self }
    }

    pub(crate) fn without_notifications(&self) -> Self {
        Self {
            listens: false,
            ..self.clone()
        }
    }

    /// The same store, except that objects with this file name are reported as not found.
    pub(crate) fn hiding(&self, name: &'static str) -> Self {
        let objects = RetryingStore {
            hidden: Some(name),
            ..self.retrying.clone()
        };
        Self {
            objects: Arc::new(objects),
            ..self.clone()
        }
    }

    /// The configuration both clients were built from.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// The words that this connection's errors have for a remedy.
    pub(crate) fn words(&self, remedy: remedy::Remedy) -> &'static str {
        self.config.words(remedy)
    }

    /// The error for a failed request; `what` describes the request.
    pub(crate) fn request_error(&self, what: &str, error: &object_store::Error) -> StoreError {
        StoreError::from_request(&self.config, what, error)
    }

    /// The error for a failed request whose cause is known and won't go away by itself.
    pub(crate) fn diagnosis(
        &self,
        error: &(dyn std::error::Error + 'static),
    ) -> Option<StoreError> {
        StoreError::from_answer(&self.config, &RequestFailed::among_causes(error)?.outcome)
    }

    /// The client that carries the queue's traffic; its paths are keys of the bucket.
    pub fn objects(&self) -> &Arc<dyn ObjectStore> {
        &self.objects
    }

    /// The size of an object as the store lists it; `None` if the object isn't listed.
    pub(crate) async fn listed_size(
        &self,
        key: &object_store::path::Path,
    ) -> object_store::Result<Option<u64>> {
        self.retrying.listed_size(key).await
    }

    /// Bucket administration.
    pub fn admin(&self) -> &Admin {
        &self.admin
    }

    /// The `Server` header of the store's answers; `None` until an answer has had one.
    pub fn server(&self) -> Option<String> {
        self.state.server.get().cloned()
    }

    /// Whether the store calls KMS for each object that is written or read, as SSE-KMS does without
    /// a bucket key. The store's answers to PUTs show this, even for a bucket's default encryption.
    /// Until an answer does, the [`UploadSettings`] decide.
    pub fn calls_kms(&self) -> bool {
        let is_asked_for =
            || UploadSettings::of(&self.variables).is_ok_and(|uploads| uploads.calls_kms());
        // Directory buckets always have a bucket key.
        !self.config.is_directory_bucket()
            && self
                .state
                .calls_kms
                .get()
                .copied()
                .unwrap_or_else(is_asked_for)
    }

    /// The difference between the store's clock and this host's, estimated from the answers so far.
    pub fn clock(&self) -> Option<StoreClock> {
        self.state.clock.lock().estimate()
    }

    /// The store's time in Unix milliseconds, to within a second.
    pub(crate) fn now_ms(&self) -> i64 {
        self.state.date.lock().now_us().div_euclid(1_000)
    }

    /// How long ago an object was written, by the store's own dates; `None` if one is missing or
    /// they are out of order.
    pub(crate) fn age_of(&self, object: &object_store::ObjectMeta) -> Option<Duration> {
        // `object_store` gives 1970 for an answer without `Last-Modified`.
        let written_ms = object.last_modified.timestamp_millis();
        if written_ms <= 0 || self.clock().is_none() {
            return None;
        }
        let age_ms = self.now_ms() - written_ms;
        age_ms.try_into().ok().map(Duration::from_millis)
    }

    /// The outages of the store so far.
    pub fn availability(&self) -> &Availability {
        &self.state.availability
    }

    /// Whether messages may be held up in the store: a file is being downloaded, or requests have
    /// had no answer for half a second.
    pub fn is_awaited(&self) -> bool {
        Arc::strong_count(&self.state.downloads) > 1
            || self.availability().outage() > Duration::from_millis(500)
    }

    /// Whether the store lists objects sorted by key, as far as is known; not all stores do.
    /// Listings of [`Store::objects`] are always sorted: if the store doesn't sort them, they are
    /// read to the end first.
    pub fn lists_in_order(&self) -> bool {
        !self.state.is_unsorted.load(Relaxed)
    }

    /// Whether GETs of ranges work, as far as is known.
    pub(crate) fn serves_ranges(&self) -> bool {
        !self.state.lacks_ranges.load(Relaxed)
    }

    pub(crate) fn note_no_ranges(&self) {
        if !self.state.lacks_ranges.swap(true, Relaxed) {
            tracing::warn!(
                "the store has failed the ranged GETs of a file that it serves whole; large files \
                 are now fetched in one piece, which is slower; check its gateway"
            );
        }
    }

    /// Whether a listing can begin at any key without reading those before, as far as is known.
    pub(crate) fn lists_from_an_offset(&self) -> bool {
        self.lists_in_order() && !self.state.lacks_start_after.load(Relaxed)
    }

    /// Copies what another connection has learned about the same store: whether its listings are
    /// sorted, which ETags it takes, and how it encrypts.
    pub fn learn_from(&self, other: &Self) {
        self.state
            .takes_bare_etags
            .fetch_or(other.state.takes_bare_etags.load(Relaxed), Relaxed);
        self.state
            .is_unsorted
            .fetch_or(!other.lists_in_order(), Relaxed);
        if let Some(&calls_kms) = other.state.calls_kms.get() {
            let _ = self.state.calls_kms.set(calls_kms);
        }
    }

    /// Runs `work`, which lists objects. Runs it a second time if it failed and the store turned
    /// out to list unsorted meanwhile: the objects that `work` had already received can't be sorted
    /// any more.
    pub(crate) async fn again_if_unsorted<T, E, F>(&self, work: impl Fn() -> F) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        let was_in_order = self.lists_in_order();
        match work().await {
            Err(_) if was_in_order && !self.lists_in_order() => work().await,
            done => done,
        }
    }

    /// Runs requests of delta-rs's kernel, which goes on even if some of them fail. Fails with the
    /// length of the outage if the store answers nothing for the stall timeout.
    pub(crate) async fn unless_stalled<T>(
        &self,
        what: impl Fn() -> String,
        requests: impl Future<Output = T>,
    ) -> Result<T, Duration> {
        let availability = self.availability();
        let timeout = self.config.stall_timeout;
        let _waiting = availability.begin_request();
        tokio::select! {
            biased;
            done = requests => match availability.outage() {
                // The last request failed because of the outage, but the kernel doesn't always pass
                // that error on.
                outage if outage >= timeout => Err(outage),
                _ => Ok(done),
            },
            outage = retry::stall(availability, timeout, what) => Err(outage),
        }
    }

    /// Runs `writes`; returns `None` as soon as the store refuses a write for lack of room.
    pub(crate) async fn unless_full<T, E>(
        &self,
        writes: impl Future<Output = Result<T, E>>,
    ) -> Option<Result<T, E>> {
        let mut full = self.state.full.subscribe();
        let done = tokio::select! {
            biased;
            done = writes => done,
            _ = full.changed() => return None,
        };
        (done.is_ok() || !full.has_changed().unwrap_or(false)).then_some(done)
    }

    /// Notes that another connection has found the store full.
    pub(crate) fn note_full(&self) {
        self.state.full.send_replace(());
    }

    /// Starts a stopwatch that leaves out outages of the store, up to the stall timeout.
    pub fn available_time(&self) -> AvailableTime<'_> {
        AvailableTime::begin(self.availability(), self.config.stall_timeout)
    }

    /// What has been sent so far by both clients, each attempt counted.
    pub fn requests(&self) -> Requests {
        self.state.requests.lock().all.clone()
    }

    /// The large uploads and the large downloads.
    #[doc(hidden)]
    pub fn transfers(&self) -> [Transferred; 2] {
        self.state.bandwidth.totals()
    }

    /// The attempts so far, by the kind of object that they concern.
    pub fn request_breakdown(&self) -> RequestBreakdown {
        self.state.requests.lock().clone()
    }
}
