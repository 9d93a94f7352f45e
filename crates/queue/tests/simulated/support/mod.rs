//! Helpers for the tests that drive a [`Queue`].
//!
//! They send and receive with the documented calls where those show what a test asserts. Sequence
//! numbers, ends of streams and counts of commits need the hidden calls of `s3mq_queue::measure`.

mod receiving;
mod sending;

use std::num::NonZeroU16;
use std::time::Duration;

use s3mq_queue::admin::{CheckpointOptions, Problem};
use s3mq_queue::measure::PreloadOptions;
use s3mq_queue::storage::Store;
use s3mq_queue::{Error, ErrorKind, Queue};
use tokio::time::{sleep, timeout};

pub(crate) use self::receiving::*;
pub(crate) use self::sending::*;
pub(crate) use crate::common::objects::*;
use crate::common::{TestStore, connect, fresh_path};

/// A queue without a table yet, at a new path that contains `name`.
pub(crate) fn new_queue(store: &TestStore, name: &str) -> Queue {
    queue_at(&store.store, &fresh_path(name))
}

/// The queue at `path`. It skips the preflight, whose requests would use up injected faults.
pub(crate) fn queue_at(store: &Store, path: &str) -> Queue {
    Queue::at(store, path.parse().unwrap()).unwrap()
}

/// The same queue without hedges, which would add to a test's counts of requests and data files.
pub(crate) fn unhedged(queue: &Queue) -> Queue {
    let store = queue.store().clone().with_hedging(false);
    queue_at(&store, &prefix(queue))
}

/// The same queue over a new connection, which counts its own requests.
pub(crate) async fn reconnected(queue: &Queue) -> Queue {
    let store = connect(queue.store().config().clone()).await;
    queue_at(&store, &prefix(queue))
}

/// Creates a table with these columns as another writer would, and returns its queue.
pub(crate) async fn foreign_queue(
    store: &TestStore,
    name: &str,
    columns: &[(&str, &str)],
) -> Queue {
    let queue = new_queue(store, name);
    let first_entry = table(PLAIN_PROTOCOL, columns, "[]", "{}");
    put(store, &entry(&queue, 0), &first_entry).await;
    queue
}

/// The protocol of a table whose readers and writers both need this feature.
pub(crate) fn protocol_with(feature: &str) -> String {
    let protocol = serde_json::json!({
        "minReaderVersion": 3,
        "minWriterVersion": 7,
        "readerFeatures": [feature],
        "writerFeatures": [feature],
    });
    protocol.to_string()
}

/// Makes the checkpoint of an existing version.
pub(crate) async fn checkpoint(queue: &Queue, version: u64) {
    checkpoint_with(queue, version, CheckpointOptions::default()).await;
}

pub(crate) async fn checkpoint_with(queue: &Queue, version: u64, options: CheckpointOptions) {
    let (_requests, result) = queue.make_checkpoint(version, options).await;
    result.unwrap();
}

pub(crate) fn preload_options(versions: u64, checkpoint_interval: u64) -> PreloadOptions {
    PreloadOptions {
        producers: NonZeroU16::MIN,
        group_commit: false,
        versions,
        checkpoint_interval,
        columns: Vec::new(),
        append_to_existing: false,
        anchor: s3mq_clock::Anchor::now(),
    }
}

/// Adds versions of one message each. The messages are the numbers from 0.
pub(crate) async fn fill(queue: &Queue, versions: u64, checkpoint_interval: u64) {
    let options = preload_options(versions, checkpoint_interval);
    let mut messages = (0_u64..).map(|number| number.to_string().into_bytes());
    queue
        .preload(options, || messages.next(), drop)
        .await
        .unwrap();
}

/// Awaits `work`, and panics if it takes longer than [`DEADLINE`].
pub(crate) async fn in_time<T>(work: impl Future<Output = T>) -> T {
    timeout(DEADLINE, work).await.expect("the deadline passed")
}

/// Waits until `condition` holds, and panics if that takes longer than [`DEADLINE`].
pub(crate) async fn until(condition: impl Fn() -> bool) {
    in_time(async {
        while !condition() {
            sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
}

/// Asserts that the error has this kind, and that its text contains `phrase`.
#[track_caller]
pub(crate) fn assert_error(error: &Error, kind: ErrorKind, phrase: &str) {
    assert_eq!(error.kind(), kind, "{error}");
    assert!(error.to_string().contains(phrase), "no {phrase:?}: {error}");
}

/// Whether the store has answered nothing for the stall timeout.
pub(crate) fn is_stall(error: &Error) -> bool {
    error.problem() == Problem::Stalled
}
