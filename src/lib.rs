//! The benchmark of a Delta Lake table on S3 as a message queue. The queue itself is the crate
//! `s3mq-queue`, and the embedded store is the crate `s3mq-server`. ARCHITECTURE.md describes how
//! they are put together.

mod analysis;
mod bench;
pub mod cli;
mod compat;
mod cost;
pub mod exit;
mod files;
#[cfg(test)]
mod fixtures;
#[doc(hidden)]
pub mod fuzz;
mod input;
mod launch;
pub mod measure;
mod messages;
mod metrics;
mod model;
mod output;
mod process;
mod profile;
mod roles;
mod system;
mod terminal;
mod transport;

#[doc(hidden)]
pub use compat::names::{queue, storage};
pub use compat::{config, consumer, events, producer, report};
pub use model::units;
pub use system::machine;
pub use tokio_util::sync::CancellationToken;
