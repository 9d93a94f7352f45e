//! The tests that need real time, such as those of signals, frozen processes and a Kafka broker.
//!
//! A busy machine may fail them, so they run only by name: `just test-system`.

// The harness looks into /proc.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, clippy::expect_used)]

#[macro_use]
#[path = "../support/mod.rs"]
mod support;

#[cfg(feature = "kafka")]
mod kafka;

const PROGRAM: &str = env!("CARGO_BIN_EXE_s3mq");
const ROOT: &str = env!("CARGO_MANIFEST_DIR");
