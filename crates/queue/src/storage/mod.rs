//! Access to the S3 store.
//!
//! A [`Store`] has two clients: [`object_store`] carries the queue's traffic, and the AWS SDK
//! administers the bucket. Both are built from one [`Config`], so that they talk to the same
//! endpoint with the same credentials. They take nothing from the environment except the variables
//! that [`Config::resolve`] and [`UploadSettings`] name, and [`Credentials`].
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
mod connect;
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

use object_store::ObjectStore;

use self::connection::ConnectionState;
use self::retry::RetryingStore;

pub use admin::Admin;
pub(crate) use answers::outcome::RequestFailed;
pub use answers::outcome::one_line;
#[doc(hidden)]
pub use checks::conditions::Conditions;
pub(crate) use checks::conditions::{check_conditions, if_match_creates_objects};
pub use checks::preflight::Needs;
pub(crate) use checks::preflight::{check_bucket, check_objects};
pub(crate) use checks::races::Losers;
#[cfg(test)]
pub(crate) use checks::races::{IfMatch, RaceOutcome, races_on};
pub(crate) use checks::round_trips::measure_round_trips;
pub use checks::round_trips::{RoundTrip, Trip, advice_on_slow_gets};
pub(crate) use checks::scratch::{PREFLIGHT, what_is_left};
pub(crate) use client::payload_hash::{PayloadHash, PayloadHasher};
pub(crate) use config::Settings;
pub use config::lake_path::{LakePath, Prefix};
pub use config::uploads::UploadSettings;
pub(crate) use config::user_text;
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
pub(crate) use flow::hedge::{Hedge, RequestCopy};
pub(crate) use notifications::Created;
pub(crate) use retry::observed_reads::{ObservedReads, ReadObserver};
pub(crate) use retry::{
    Backoff, GiveUp, MAX_BACKOFF, RangeBuffer, counting_attempts, poll_options,
};
#[doc(hidden)]
pub use window::allow_wide_windows;
pub(crate) use window::{KeptBeside, SLOW_TRANSFER, Window};

/// A connection to one bucket: the two clients, and the counts of their requests. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Store {
    config: Arc<Settings>,
    variables: Arc<Variables>,
    objects: Arc<dyn ObjectStore>,
    retrying: RetryingStore,
    admin: Admin,
    state: Arc<ConnectionState>,
    /// Whether slow requests are hedged.
    hedges: bool,
    /// Whether the store is asked for notifications.
    listens: bool,
}

impl Store {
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

    /// The same store, except that objects with these file names are neither found nor listed.
    pub(crate) fn hiding(&self, names: Vec<String>) -> Self {
        let objects = RetryingStore {
            hidden: names.into(),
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

    /// How this connection's errors word a remedy.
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
        let failed = RequestFailed::among_causes(error)?;
        StoreError::from_answer(&self.config, &failed.outcome)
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

    /// `None` if uploads need no hash.
    pub(crate) fn payload_hasher(&self) -> Option<PayloadHasher> {
        self.retrying.hasher.clone()
    }

    /// The processor time that hashing the uploads has taken.
    #[doc(hidden)]
    pub fn hashing_time(&self) -> Duration {
        self.payload_hasher()
            .map_or(Duration::ZERO, |hasher| hasher.spent())
    }

    /// Whether the store calls KMS for each object that is written or read, as SSE-KMS does without
    /// a bucket key. The store's answers to PUTs show this, even for a bucket's default encryption.
    /// Until an answer has shown it, the [`UploadSettings`] decide.
    pub fn calls_kms(&self) -> bool {
        // Directory buckets always have a bucket key.
        if self.config.is_directory_bucket() {
            return false;
        }
        if let Some(&calls_kms) = self.state.calls_kms.get() {
            return calls_kms;
        }
        UploadSettings::of(&self.variables).is_ok_and(|uploads| uploads.calls_kms())
    }

    /// The difference between the store's clock and this host's, estimated from the answers so far.
    pub fn clock(&self) -> Option<StoreClock> {
        self.state.clock.lock().estimate()
    }

    /// The store's time in Unix milliseconds, to within a second.
    pub(crate) fn now_ms(&self) -> i64 {
        self.state.date.lock().now_us().div_euclid(1_000)
    }

    /// How long ago an object was written, by the store's own dates. Returns `None` if the store
    /// doesn't date the object or its answers, or if the object's date is in the future.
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
        let is_downloading = Arc::strong_count(&self.state.downloads) > 1;
        is_downloading || self.availability().outage() > Duration::from_millis(500)
    }

    /// Whether the store lists objects sorted by key, as far as is known; not all stores do.
    /// Listings of [`Store::objects`] are always sorted: if the store doesn't sort them, they are
    /// read to the end first.
    pub fn lists_in_order(&self) -> bool {
        !self.state.is_unsorted.load(Relaxed)
    }

    /// Whether the store has sent the code `NoSuchKey`. Until then, a listing confirms each 404.
    pub(crate) fn sends_no_such_key(&self) -> bool {
        self.state.sends_no_such_key.load(Relaxed)
    }

    /// Whether GETs of ranges work, as far as is known.
    pub(crate) fn serves_ranges(&self) -> bool {
        !self.state.lacks_ranges.load(Relaxed)
    }

    pub(crate) fn note_no_ranges(&self) {
        let was_known = self.state.lacks_ranges.swap(true, Relaxed);
        if !was_known {
            tracing::warn!(
                "the store has failed the ranged GETs of a file that it serves whole; large files \
                 are now fetched in one piece, which is slower; check its gateway"
            );
        }
    }

    /// Whether a listing can begin at any key without reading the earlier keys, as far as is known.
    pub(crate) fn lists_from_an_offset(&self) -> bool {
        self.lists_in_order() && !self.state.lacks_start_after.load(Relaxed)
    }

    /// Copies what another connection has learned about the same store: whether its listings are
    /// sorted, which ETags it takes, and how it encrypts.
    pub fn learn_from(&self, other: &Self) {
        if other.state.takes_bare_etags.load(Relaxed) {
            self.state.takes_bare_etags.store(true, Relaxed);
        }
        if !other.lists_in_order() {
            self.state.is_unsorted.store(true, Relaxed);
        }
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

    /// Runs work of delta-rs's kernel, which goes on even if some of its requests fail. Fails with
    /// the length of the outage once any request of this connection has reached the stall timeout.
    /// The time in which the kernel only computes is no outage.
    pub(crate) async fn unless_stalled<T>(
        &self,
        work: impl Future<Output = T>,
    ) -> Result<T, Duration> {
        let mut last_stall = self.state.last_stall.subscribe();
        let done = tokio::select! {
            biased;
            done = work => done,
            _ = last_stall.changed() => return Err(*last_stall.borrow()),
        };
        if last_stall.has_changed().unwrap_or(false) {
            // The last request failed because of the outage, but the kernel doesn't always pass
            // that error on.
            return Err(*last_stall.borrow());
        }
        Ok(done)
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
        if done.is_err() && full.has_changed().unwrap_or(false) {
            return None;
        }
        Some(done)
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

    /// The totals of the large uploads and of the large downloads, in this order.
    #[doc(hidden)]
    pub fn transfers(&self) -> [Transferred; 2] {
        self.state.bandwidth.totals()
    }

    /// The attempts so far, by the kind of object that they concern.
    pub fn request_breakdown(&self) -> RequestBreakdown {
        self.state.requests.lock().clone()
    }
}
