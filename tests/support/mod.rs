//! What the tests of `commands`, `simulated` and `system` share. Each of them defines `PROGRAM` and `ROOT`.
#![allow(dead_code, reason = "no test program uses all of it")]

#[macro_use]
#[path = "../../crates/queue/tests/common/mod.rs"]
pub(crate) mod common;
pub(crate) mod gateway;
pub(crate) mod harness;
pub(crate) mod processes;
#[macro_use]
pub(crate) mod snapshots;
pub(crate) mod store;
