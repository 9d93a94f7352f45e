//! The queue through its public interface.
#![allow(clippy::unwrap_used, clippy::expect_used)]

#[macro_use]
#[path = "../common/mod.rs"]
mod common;
mod cancellation;
mod faults;
mod front_door;
mod layers;
mod lease;
mod queue;
mod released_errors;
mod retention;
mod subscription;
mod transactions;
