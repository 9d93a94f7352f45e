//! Commands whose results depend on time, run on a paused clock.
//!
//! Here the harness's `s3mq` runs `program.rs`, which gives one command and its children a
//! simulated world. Several commands share a world through the module `world`.

// The harness looks into /proc.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, clippy::expect_used)]

#[macro_use]
#[path = "../support/mod.rs"]
mod support;

mod assertions;
mod backup;
mod bench;
mod bills;
mod catching_up;
mod certainty;
mod checkpoints;
mod clocks;
mod commits;
mod compare;
mod config_file;
mod credentials;
mod decide;
mod directories;
mod error_rates;
mod faults;
mod fit;
mod fleet;
mod generated;
mod groups;
mod interruption;
mod intervals;
mod log_age;
mod maintain;
mod many;
mod mistakes;
mod oracle;
mod outdated;
mod overload;
mod pause;
mod prefix;
mod record;
mod released;
mod report;
mod roles;
mod rows;
mod stages;
mod stalls;
mod store_failures;
mod store_models;
mod stores;
mod subscriptions;
mod supervision;
mod sweep;
mod tables;
mod vary;
mod verdicts;
mod world;

const PROGRAM: &str = env!("CARGO_BIN_EXE_s3mq-simulated");
/// Whether a busy machine may hold a command up for so long that it warns of a stall.
const MAY_BE_STARVED: bool = false;
const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
