//! A producer and a consumer on the ordinary calls of the deltalake library, so that a bench can
//! measure that library beside our own client (`docs/decisions/0020`).
//!
//! They have no hedges, notifications, pipeline or group commit. They share the
//! store's connection with our client, and so its credentials and its counters. Their
//! commits have our tags and stamps, so either client's consumer can measure the other's producer.
//!
//! The library starts threads of its own, so this client can't run in a simulation.

mod checkpoints;
mod consumer;
mod data_file;
mod producer;
mod store;
mod table;
mod uploader;
mod writer;

use std::error::Error;

pub use self::consumer::DeltalakeConsumer;
pub use self::producer::DeltalakeProducer;
use crate::error::CoreError;
use crate::log::lake::Lake;
pub use deltalake_core::crate_version as deltalake_version;

/// The most bytes of messages in one commit, which is the size of the library's own largest files.
/// A batch grows beyond 8 MiB only while it waits for the previous commit. The library has no
/// pipeline, so it could otherwise never send more than that in the time of a commit.
pub const DELTALAKE_MAX_BATCH_BYTES: usize = 100 << 20;

/// The error for a failed call of the library. `what` says what the call was for.
fn failed_call(lake: &Lake, what: &str, error: &(dyn Error + 'static)) -> CoreError {
    let what = format!("deltalake's {what} of {}", lake.describe());
    // The library passes some errors on as text alone, so they don't show an outage.
    let outage = lake.store().availability().outage();
    if outage >= lake.store().config().stall_timeout {
        return lake.stalled(what, outage);
    }
    lake.failed(what, error)
}
