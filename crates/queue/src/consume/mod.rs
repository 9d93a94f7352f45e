//! Consumers: they follow the log, and fetch and decode the data files that it adds.

mod beginning;
pub(crate) mod consumer;
pub(crate) mod dead_letter;
pub(crate) mod discovery;
mod fetch;
pub(crate) mod follower;
mod history;
mod inflight;
mod left_out;
pub(crate) mod position;
pub(crate) mod received;
mod sequences;
pub(crate) mod start_at;
pub(crate) mod tail;
