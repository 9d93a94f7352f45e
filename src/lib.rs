//! The benchmark of a Delta Lake table on S3 as a message queue. The queue itself is the crate
//! `s3mq-queue`, and the embedded store is the crate `s3mq-server`. ARCHITECTURE.md describes how
//! they are put together.
//!
//! This crate has no API. Its hidden items serve the binary, the tests and the fuzz targets.

mod base;
#[doc(hidden)]
pub mod cli;
mod console;
mod cost;
#[cfg(test)]
mod fixtures;
#[doc(hidden)]
pub mod fuzz;
mod judge;
mod report;
mod results;
mod run;
mod spec;
mod tools;
mod transport;

#[doc(hidden)]
pub use base::system::machine::Machine;

// Linked only for the features that it asks of other crates.
use s3mq_features as _;
