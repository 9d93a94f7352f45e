//! Commands whose results depend on time, run on a paused clock.
//!
//! Here the harness's `s3mq` runs `program.rs`, which gives one command and its children a simulated world. Several
//! commands share a world through the module `world`.

// The harness looks into /proc.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, clippy::expect_used)]

#[macro_use]
#[path = "../support/mod.rs"]
mod support;

mod world;

const PROGRAM: &str = env!("CARGO_BIN_EXE_s3mq-simulated");
const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
