//! The queue through its public interface, in the simulated world. The ignored variants of some
//! tests run on MinIO.
#![allow(clippy::unwrap_used, clippy::expect_used)]

#[macro_use]
#[path = "../common/mod.rs"]
mod common;
mod cancellation;
mod faults;
mod front_door;
mod heavy;
mod layers;
mod lease;
mod queue;
mod reading;
mod released_errors;
mod retention;
mod rows;
mod subscription;
mod transactions;
