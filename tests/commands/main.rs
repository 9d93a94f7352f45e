//! Real processes, judged by their exit codes, files, counts and texts, and never by how long they
//! took.
//!
//! Every test runs the built binary in a directory and an environment of its own. It waits for
//! events instead of sleeping.

// The harness looks into /proc.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, clippy::expect_used)]

#[macro_use]
#[path = "../support/mod.rs"]
mod support;

mod advice;
mod architecture;
mod assertions;
mod checkpoints;
mod client_answers;
mod clocks;
mod compare;
mod config_file;
mod containers;
mod corpus;
mod credentials;
mod decide;
mod deltalake_client;
mod endpoints;
mod faults;
mod fleet;
mod interruption;
mod library;
mod log_age;
mod maintain;
mod manual;
mod many;
mod merge;
mod messages;
mod metadata_service;
mod mistakes;
mod options;
mod oracle;
mod output;
mod pause;
mod pipes;
mod plan;
mod prefix;
mod real_queues;
mod released;
mod report;
mod roles;
mod rows;
mod schema;
mod secrets;
mod serve;
mod store_failures;
mod store_models;
mod stores;
mod subscriptions;
mod surroundings;
mod sweep;
mod tables;
mod terminal;
mod unsent;
mod usage;
mod user_files;
mod values;
mod variables;
mod verdicts;

const PROGRAM: &str = env!("CARGO_BIN_EXE_s3mq");
/// Whether a busy machine may hold a command up for so long that it warns of a stall.
const MAY_BE_STARVED: bool = true;
const ROOT: &str = env!("CARGO_MANIFEST_DIR");
