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
    store
        .environment()
        .iter()
        .fold(s3mq(arguments), |command, (name, value)| {
            command.env(name, value)
        })
}

/// Everything below a prefix, with what tells one body from another. A lock that was given back is
/// left out.
pub(crate) async fn objects(store: &TestStore, prefix: &str) -> BTreeMap<String, Option<String>> {
    let listing = store.store.objects().list(Some(&Path::from(prefix)));
    let objects = listing.map_ok(|object| (object.location.to_string(), object.e_tag));
    let mut objects: BTreeMap<_, _> = objects.try_collect().await.unwrap();
    let lock = format!("{prefix}/.s3mq-bench.lock");
    if objects.contains_key(&lock) {
        let holder = store
            .store
            .objects()
            .get(&Path::from(lock.as_str()))
            .await
            .unwrap()
            .bytes()
            .await
            .unwrap();
        if holder.windows(13).any(|bytes| bytes == b"\"holder\":null") {
            objects.remove(&lock);
        }
    }
    objects
}

pub(crate) async fn put_all(store: &TestStore, keys: impl IntoIterator<Item = String>) {
    for key in keys {
        put(store, &Path::from(key), "somebody's").await;
    }
}
