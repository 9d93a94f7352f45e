//! The queue through `Queue`, in the simulated world. The ignored variants of some tests run on
//! MinIO.
#![allow(clippy::unwrap_used, clippy::expect_used)]

#[macro_use]
#[path = "../common/mod.rs"]
mod common;
mod administration;
mod batches;
mod cancellation;
mod checkpoints;
mod faults;
mod front_door;
mod heavy;
mod layers;
mod leases;
mod old_queues;
mod queue;
mod reading;
mod retention;
mod rows;
mod short_jobs;
mod subscription;
mod support;
mod transactions;
