//! The frozen API: each entry point still works, and fails with its released error.
//!
//! The frozen API shares its core with `Queue`, so the other suites test the queue's behaviour. A
//! test of behaviour belongs here only if `Queue` can't express it, as with transactions, bare
//! leases and cumulative acknowledgements.

mod administration;
mod errors;
mod lease;
mod rows;
mod streams;
mod subscriptions;
mod transactions;

use s3mq_queue::{CheckpointOptions, Lake, Queue, make_checkpoint};

use crate::common::objects::prefix;

/// The location of a queue's table, on the same connection.
fn lake_of(queue: &Queue) -> Lake {
    Lake::new(queue.store(), prefix(queue).parse().unwrap()).unwrap()
}

async fn checkpoint(lake: &Lake, version: u64) {
    let (requests, result) = make_checkpoint(lake, version, CheckpointOptions::default()).await;
    result.unwrap();
    assert!(requests.total() > 0);
}
