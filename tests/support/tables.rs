//! Commands on a `TestStore`, and what they leave in it.

use std::collections::BTreeMap;

use futures::TryStreamExt;
use object_store::ObjectStoreExt;
use object_store::path::Path;

use super::common::TestStore;
use super::common::streams::put;
use super::harness::{S3mq, s3mq};

/// Like `snapshot!`, for a test of `on_every_store!`. Both variants of the test share the snapshot.
#[macro_export]
macro_rules! snapshot_of_every_store {
    ($texts:expr) => {{
        let texts = $texts;
        insta::allow_duplicates!(snapshot!(texts));
    }};
}

/// `s3mq` with these arguments and the variables of a real store.
pub(crate) fn s3mq_on(store: &TestStore, arguments: &str) -> S3mq {
    let mut command = s3mq(arguments);
    for (name, value) in &store.environment() {
        command = command.env(name, value);
    }
    command
}

/// The ETags of all objects below a prefix, by key. The prefix's lock is left out if it has been
/// released.
pub(crate) async fn objects(store: &TestStore, prefix: &str) -> BTreeMap<String, Option<String>> {
    let listing = store.store.objects().list(Some(&Path::from(prefix)));
    let objects = listing.map_ok(|object| (object.location.to_string(), object.e_tag));
    let mut objects: BTreeMap<_, _> = objects.try_collect().await.unwrap();

    let lock_key = format!("{prefix}/.s3mq-bench.lock");
    if objects.contains_key(&lock_key) && is_released(store, &lock_key).await {
        objects.remove(&lock_key);
    }
    objects
}

/// Whether the lock with this key has no holder.
async fn is_released(store: &TestStore, lock_key: &str) -> bool {
    let path = Path::from(lock_key);
    let lock = store.store.objects().get(&path).await.unwrap();
    let body = lock.bytes().await.unwrap();
    String::from_utf8_lossy(&body).contains("\"holder\":null")
}

/// Stores an object at each key, as another user of the bucket might.
pub(crate) async fn put_all(store: &TestStore, keys: impl IntoIterator<Item = String>) {
    for key in keys {
        put(store, &Path::from(key), "somebody's").await;
    }
}
