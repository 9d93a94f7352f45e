//! The tests that need real time, such as those of signals, frozen processes and a Kafka broker.
//!
//! A busy machine may fail them, so they run only by name: `cargo test-quick --test system`.

// The harness looks into /proc.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, clippy::expect_used)]

#[macro_use]
#[path = "../support/mod.rs"]
mod support;

mod credentials;
mod endpoints;
mod fleet;
mod frozen;
mod interruption;
#[cfg(feature = "kafka")]
mod kafka;
mod leases;
mod library;
mod messages;
mod output;
mod phases;
mod stalls;
mod store_failures;
mod stores;
mod surroundings;
mod tables;

const PROGRAM: &str = env!("CARGO_BIN_EXE_s3mq");
/// Whether a busy machine may hold a command up for so long that it warns of a stall.
const MAY_BE_STARVED: bool = false;
const ROOT: &str = env!("CARGO_MANIFEST_DIR");
