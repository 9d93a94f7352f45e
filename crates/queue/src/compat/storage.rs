//! Wrappers that give the fallible functions of `storage` their released error types.

use std::sync::Arc;
use std::time::Duration;

use object_store::path::Path;

use super::{LeaseError, StorageError};
use crate::lease::Lease;
use crate::queue::command::check_reporting;
use crate::storage::remedy::Wording;
use crate::storage::{self, Admin, Config, Needs, Prefix, RoundTrip, Settings, Store, Trip};

impl Store {
    /// Builds the clients. Sends nothing to the store, but may ask the AWS default chain for
    /// credentials. Fails if no credentials can be found, or if a client refuses the configuration.
    pub async fn connect(config: Config) -> Result<Self, StorageError> {
        Self::connect_with_wording(config, |_| None).await
    }

    /// Like `connect`, with a custom wording of remedies. The `s3mq` command uses it to name its
    /// flags in errors.
    #[doc(hidden)]
    pub async fn connect_with_wording(
        config: Config,
        wording: Wording,
    ) -> Result<Self, StorageError> {
        Ok(Self::connect_with(Settings { config, wording }, Arc::default(), None).await?)
    }
}

impl Admin {
    /// Lists one key below `prefix` to check that the store answers, accepts the credentials and
    /// has the bucket; the error says what to do. A HEAD of the bucket wouldn't do: its answer has
    /// no body that says what is wrong.
    pub async fn probe(&self, prefix: &Prefix) -> Result<(), StorageError> {
        Ok(self.diagnose(prefix).await?)
    }

    /// Creates the bucket, unless it exists and is ours. Fails if the store refuses.
    pub async fn create_bucket(&self) -> Result<(), StorageError> {
        Ok(self.ensure_bucket().await?)
    }
}

impl Lease {
    /// Takes the lease at `key` for `duration`. `holder` describes this process to other processes.
    /// If another process holds the lease, waits for it to expire, and fails if that process renews
    /// it.
    ///
    /// # Errors
    /// See [`LeaseError`]; never [`LeaseError::Superseded`].
    pub async fn acquire(
        store: &Store,
        key: Path,
        holder: &str,
        duration: Duration,
    ) -> Result<Self, LeaseError> {
        Ok(Self::take(store, key, holder, duration).await?)
    }
}

/// Checks that the store has the features that the queue needs, using test objects below `prefix`.
/// Calls `report` for each check that passes, and stops at the first failure. Returns whether the
/// bucket is versioned: deleted objects then stay as old versions behind delete markers.
pub async fn preflight(
    store: &Store,
    prefix: &Prefix,
    report: impl FnMut(&'static str),
) -> Result<bool, StorageError> {
    preflight_for(Needs::Delete, store, prefix, report).await
}

/// Like [`preflight`], but requires only the permissions in `needs`.
pub async fn preflight_for(
    needs: Needs,
    store: &Store,
    prefix: &Prefix,
    report: impl FnMut(&'static str),
) -> Result<bool, StorageError> {
    Ok(check_reporting(needs, store, prefix, report).await?)
}

/// Whether a PUT with `If-Match` creates a missing object, as on MinIO before September 2025. On
/// such a store, deleting an object doesn't fence its last writer. Fails if the test object can't
/// be deleted afterwards.
pub async fn if_match_creates(store: &Store, prefix: &Prefix) -> Result<bool, StorageError> {
    Ok(storage::if_match_creates_objects(store, prefix).await?)
}

/// Measures the latency of each kind of request that the queue sends, `count` times in sequence
/// over warm connections. Bodies have `body_bytes`, except that the conditional PUT sends one byte.
/// Deletes its test objects afterwards. Returns `None` if `stop` completes first. Fails if the
/// store refuses any of the requests.
pub async fn round_trips(
    store: &Store,
    prefix: &Prefix,
    count: usize,
    body_bytes: usize,
    stop: impl Future<Output = ()>,
) -> Result<Option<Vec<RoundTrip>>, StorageError> {
    let trips = [
        Trip::Put,
        Trip::ConditionalPut,
        Trip::Get,
        Trip::AbsentGet,
        Trip::List,
    ];
    round_trips_of(&trips, store, prefix, count, body_bytes, stop).await
}

/// Like [`round_trips`], but measures only the kinds of request in `trips`.
pub async fn round_trips_of(
    trips: &[Trip],
    store: &Store,
    prefix: &Prefix,
    count: usize,
    body_bytes: usize,
    stop: impl Future<Output = ()>,
) -> Result<Option<Vec<RoundTrip>>, StorageError> {
    Ok(storage::measure_round_trips(trips, store, prefix, count, body_bytes, stop).await?)
}
