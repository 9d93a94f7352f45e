//! The separate steps of connecting to a store and checking it. [`Queue::open`](crate::Queue::open)
//! combines them.

use std::sync::Arc;

use tokio::sync::mpsc;

use crate::error::CoreError;
use crate::queue::Error;
use crate::storage::remedy::Wording;
use crate::storage::{self, Config, Needs, Prefix, RoundTrip, Settings, Store, StoreError, Trip};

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
    report: impl FnMut(&'static str),
) -> Result<bool, Error> {
    check_reporting(needs, store, prefix, report)
        .await
        .map_err(store_error)
}

/// The first step of [`check_store`], which fails if the bucket can't be reached.
pub async fn check_bucket(store: &Store, prefix: &Prefix) -> Result<(), Error> {
    storage::check_bucket(store, prefix)
        .await
        .map_err(store_error)
}

/// The second step of [`check_store`], which writes test objects.
pub async fn check_objects(needs: Needs, store: &Store, prefix: &Prefix) -> Result<bool, Error> {
    storage::check_objects(needs, store, prefix, Box::new(|_| {}))
        .await
        .map_err(store_error)
}

pub(crate) async fn check_reporting(
    needs: Needs,
    store: &Store,
    prefix: &Prefix,
    mut report: impl FnMut(&'static str),
) -> Result<bool, StoreError> {
    storage::check_bucket(store, prefix).await?;
    report("the store answers, the credentials work, the bucket is there");

    // The passed checks reach `report` through a channel, since `report` need not be `Send`.
    let (sender, mut passed) = mpsc::unbounded_channel();
    let checks = storage::check_objects(
        needs,
        store,
        prefix,
        Box::new(move |check| _ = sender.send(check)),
    );
    let reports = async {
        while let Some(check) = passed.recv().await {
            report(check);
        }
    };
    let (is_versioned, ()) = futures::future::join(checks, reports).await;
    is_versioned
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
