//! Helpers that look into a store which runs in the test's own process.

use futures::TryStreamExt;
use s3mq_queue::Queue;

use super::common::TestStore;

/// The sorted keys of all objects, without the locks of prefixes, which always stay.
pub(crate) async fn keys(store: &TestStore) -> Vec<String> {
    let listed = store
        .store
        .objects()
        .list(None)
        .map_ok(|object| object.location.to_string());
    let mut keys: Vec<_> = listed.try_collect().await.unwrap();
    keys.retain(|key| !key.ends_with("/.s3mq-bench.lock"));
    keys
}

/// Whether there is a data file whose key begins like this.
pub(crate) async fn has_data(store: &TestStore, prefix: &str) -> bool {
    keys(store)
        .await
        .iter()
        .any(|key| key.starts_with(prefix) && key.ends_with(".parquet"))
}

/// The queue at this path of the bucket.
pub(crate) fn queue(store: &TestStore, path: &str) -> Queue {
    Queue::at(&store.store, path.parse().unwrap()).unwrap()
}
