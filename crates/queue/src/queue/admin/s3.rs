//! The separate steps of connecting to a store and checking it. [`Queue::open`](crate::Queue::open)
//! combines them.

use std::sync::Arc;

use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, TryFutureExt, future};
use tokio::sync::mpsc;

use crate::error::CoreError;
use crate::queue::Error;
pub use crate::queue::preflight::SharedPreflight;
pub use crate::storage::allow_wide_windows;
use crate::storage::remedy::Wording;
use crate::storage::{
    self, Config, Losers, Needs, Prefix, RoundTrip, Settings, Store, StoreError, Trip,
};

/// How text from a user is read, and repeated in messages.
pub mod user_text {
    pub use crate::storage::user_text::{
        ends_with_secret_name, parse_switch, path_warning, printable, redact_address,
        redact_refused, redact_secrets, trim_file_marks,
    };
}

fn store_error(error: StoreError) -> Error {
    CoreError::from(error).into()
}

/// Builds the clients of a store, without sending a request. `wording` phrases the advice in error
/// messages.
pub async fn connect(config: Config, wording: Wording) -> Result<Store, Error> {
    Store::connect_with(Settings { config, wording }, Arc::default(), None)
        .await
        .map_err(store_error)
}

/// Creates the bucket, unless it exists and is ours.
pub async fn ensure_bucket(store: &Store) -> Result<(), Error> {
    store.admin().ensure_bucket().await.map_err(store_error)
}

/// Runs the preflight checks, and calls `report` for each check that passes. Returns whether the
/// bucket is versioned.
pub async fn check_store(
    needs: Needs,
    store: &Store,
    prefix: &Prefix,
    mut report: impl FnMut(&'static str),
) -> Result<bool, Error> {
    storage::check_bucket(store, prefix)
        .await
        .map_err(store_error)?;
    report("the store answers, the credentials work, the bucket is there");

    // The passed checks reach `report` through a channel, since `report` need not be `Send`.
    let (sender, mut passed) = mpsc::unbounded_channel();
    let checks = async {
        let bucket = future::ok(()).boxed();
        let report = Box::new(move |check| _ = sender.send(check));
        let preflight =
            storage::check_objects(needs, Losers::Retry, store, prefix, bucket, report).await?;
        preflight.cleanup.await?;
        Ok(preflight.is_versioned)
    };
    let reports = async {
        while let Some(check) = passed.recv().await {
            report(check);
        }
    };
    let (is_versioned, ()) = future::join(checks, reports).await;
    is_versioned.map_err(store_error)
}

/// A store that has passed the preflight, and still has its test objects.
#[derive(Clone, Debug)]
pub struct CheckedStore {
    /// Whether the bucket was seen to be versioned.
    pub is_versioned: bool,
    /// Deletes the test objects.
    pub cleanup: Shared<BoxFuture<'static, Result<(), Error>>>,
}

/// Like [`check_store`], for a short job that does its work during the cleanup.
pub async fn check_before_cleanup(
    needs: Needs,
    store: &Store,
    prefix: &Prefix,
) -> Result<CheckedStore, Error> {
    let bucket = storage::check_bucket(store, prefix).boxed();
    let checks = storage::check_objects(
        needs,
        Losers::GiveUp,
        store,
        prefix,
        bucket,
        Box::new(|_| {}),
    );
    let passed = checks.await.map_err(store_error)?;
    Ok(CheckedStore {
        is_versioned: passed.is_versioned,
        cleanup: passed.cleanup.map_err(store_error).boxed().shared(),
    })
}

/// Tests the store's conditional PUTs by racing them against each other many times. Returns `None`
/// if `stop` completes first.
pub async fn check_conditions(
    store: &Store,
    prefix: &Prefix,
    stop: impl Future<Output = ()> + Send,
) -> Result<Option<storage::Conditions>, Error> {
    storage::check_conditions(store, prefix, Box::pin(stop))
        .await
        .map_err(store_error)
}

/// Checks whether a PUT with `If-Match` creates an object that isn't there.
pub async fn check_if_match(store: &Store, prefix: &Prefix) -> Result<bool, Error> {
    storage::if_match_creates_objects(store, prefix)
        .await
        .map_err(store_error)
}

/// Measures the latency of each request in `trips`, `count` times. Returns `None` if `stop`
/// completes first.
pub async fn measure_round_trips(
    trips: &[Trip],
    store: &Store,
    prefix: &Prefix,
    count: usize,
    body_bytes: usize,
    stop: impl Future<Output = ()>,
) -> Result<Option<Vec<RoundTrip>>, Error> {
    storage::measure_round_trips(trips, store, prefix, count, body_bytes, stop)
        .await
        .map_err(store_error)
}
