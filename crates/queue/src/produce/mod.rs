//! Producers: batches become data files, and data files become commits.

pub(crate) mod batcher;
pub(crate) mod cadence;
pub(crate) mod checkpointer;
pub(crate) mod fence;
mod group_commit;
mod inflight;
pub(crate) mod notice;
pub(crate) mod patience;
pub(crate) mod preload;
pub(crate) mod producer;
pub(crate) mod transactional_producer;
mod upload;
