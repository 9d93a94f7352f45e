//! Tables that other programs write, read or share with s3mq.
#![allow(clippy::unwrap_used, clippy::expect_used)]

#[macro_use]
#[path = "../../crates/queue/tests/common/mod.rs"]
mod common;
mod other_clients;
mod ownership;
mod reading;
mod rows;
mod snippets;
mod unmarked;
