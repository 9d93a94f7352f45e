//! Producers: batches become data files, and data files become commits.
//!
//! A producer commits its messages once and in order. Each run of a producer is an *epoch*, whose
//! messages have consecutive sequence numbers, so that a consumer can see any loss.
//!
//! # The path of a message
//!
//! 1. `batcher` closes batches at the times that `cadence` sets, for the bench and the library
//!    alike. A batch holds either bytes or rows of one schema, and both take the same path.
//! 2. `producer` numbers the messages, and hands the batch to its `pipeline`.
//! 3. `upload` stores the batch as one data file, within the limits of `inflight`. Batches are
//!    uploaded while an earlier commit is in flight.
//! 4. All files whose uploads finish in that time share the next commit. With `group_commit`, one
//!    producer commits the files of all producers.
//! 5. `checkpointer` makes checkpoints in the background.
//!
//! A commit is one conditional PUT. `table::commit` sends it, reads the log to find out what
//! happened if the PUT doesn't report success, and takes turns with other writers.
//!
//! # The end of a stream
//!
//! The last commit of an epoch has only a `commitInfo`, which says how many messages the epoch had.
//! A producer that continues after an outage commits the end of the failed epoch before it starts
//! the next epoch. After that, the failed epoch can commit nothing more (`fence`).

pub(crate) mod batcher;
pub(crate) mod cadence;
pub(crate) mod checkpointer;
pub(crate) mod fence;
mod first_commit;
#[cfg(test)]
mod fixtures;
pub(crate) mod group_commit;
mod inflight;
pub(crate) mod notice;
pub(crate) mod options;
pub(crate) mod patience;
mod pipeline;
pub(crate) mod preload;
pub(crate) mod producer;
pub(crate) mod progress;
pub(crate) mod shared_batch;
pub(crate) mod transactions;
mod upload;
