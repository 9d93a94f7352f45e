//! The temporary objects of the checks: where they go, and how they are created and deleted.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt, future, stream};
use object_store::path::Path;
use object_store::{Error, ObjectStore, PutMode};
use s3mq_seam::random;

use crate::storage::{Prefix, Store, StoreError};

/// The directory below a prefix for the objects of the checks.
pub(crate) const PREFLIGHT: &str = ".s3mq-preflight";
/// The timeout for deleting the test objects after a stop, and for counting the remaining objects.
pub(super) const STOP_GRACE: Duration = Duration::from_secs(2);

/// A new directory for one run of a check, with a UUID as its name.
pub(super) fn scratch_directory(prefix: &Prefix) -> Prefix {
    prefix.child(PREFLIGHT).child(&random::id().to_string())
}

/// The keys `name-0`, `name-1` and so on in `directory`.
pub(super) fn numbered_keys(directory: &Prefix, name: &str, count: usize) -> Vec<Path> {
    (0..count)
        .map(|number| directory.join(&format!("{name}-{number}")))
        .collect()
}

/// Sends a PUT with `If-None-Match: *`.
pub(super) async fn create(
    objects: &dyn ObjectStore,
    key: &Path,
    body: String,
) -> object_store::Result<()> {
    let options = PutMode::Create.into();
    objects.put_opts(key, body.into(), options).await.map(drop)
}

/// Creates an object whose key nobody else uses. `AlreadyExists` counts as success, since it means
/// that an earlier attempt wrote the object and its response was lost.
pub(super) async fn create_own(
    objects: &dyn ObjectStore,
    key: &Path,
    body: String,
) -> object_store::Result<()> {
    match create(objects, key, body).await {
        Err(Error::AlreadyExists { .. }) => Ok(()),
        other => other,
    }
}

pub(super) async fn delete_all(store: &Store, keys: Vec<Path>) -> object_store::Result<()> {
    let keys = stream::iter(keys).map(Ok).boxed();
    let deleted = store.objects().delete_stream(keys);
    deleted.try_for_each(|_| future::ready(Ok(()))).await
}

/// Turns a failed deletion into an error that says how many objects are left.
pub(super) async fn check_cleanup(
    store: &Store,
    directory: &Prefix,
    deleted: object_store::Result<()>,
) -> Result<(), StoreError> {
    let Err(error) = deleted else { return Ok(()) };
    let left = what_is_left(store, directory).await;
    Err(store.request_error(&format!("DELETE ({left})"), &error))
}

/// Describes how many objects are left below `prefix`; without the number if listing them takes
/// longer than [`STOP_GRACE`].
pub(crate) async fn what_is_left(store: &Store, prefix: &Prefix) -> String {
    left_below(store, prefix)
        .await
        .unwrap_or_else(|| format!("no object is left below `{prefix}`"))
}

/// Like [`what_is_left`]; `None` if nothing is left.
pub(super) async fn left_below(store: &Store, prefix: &Prefix) -> Option<String> {
    let listing = store.objects().list(Some(prefix.path()));
    let count = listing.try_fold(0_u64, |count, _| future::ready(Ok(count + 1)));
    let objects = match tokio::time::timeout(STOP_GRACE, count).await {
        Ok(Ok(0)) => return None,
        Ok(Ok(1)) => "1 object is".to_owned(),
        Ok(Ok(count)) => format!("{count} objects are"),
        Ok(Err(_)) | Err(_) => "objects are".to_owned(),
    };
    Some(format!("{objects} left below `{prefix}`"))
}
