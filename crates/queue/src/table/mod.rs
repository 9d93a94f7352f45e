//! A table as a whole: creating, opening, committing to, checkpointing and deleting it.
//!
//! A queue is an ordinary Delta table without partitions and with log cleanup off. s3mq obeys a
//! table property only if the table's protocol has the feature that the property belongs to.
//!
//! - **Opening.** delta-rs's kernel opens the table from its last checkpoint. If that fails, an
//!   earlier checkpoint is used, or all log entries are read. `schema` decides whether the table
//!   has bytes or rows.
//! - **Committing.** A commit is one conditional PUT, and any answer but success is checked against
//!   the log.
//! - **Schemas only grow.** `add_columns` commits a new schema. If another change of the table is
//!   committed first, the producer opens the table again and derives the schema anew.
//! - **Deleted rows.** `deletion_vectors` fetches a vector's bytes and has the kernel decode them.
//!
//! Single log entries are left to `log`, retries of requests to `storage`, and the removal of old
//! messages to `retention`.

pub(crate) mod access;
pub(crate) mod add_columns;
pub(crate) mod append_once;
pub(crate) mod bench_lock;
pub(crate) mod checkpoint;
pub(crate) mod clean;
pub(crate) mod commit;
pub(crate) mod create;
pub(crate) mod deletion_vectors;
pub(crate) mod deletions;
pub(crate) mod earlier_ids;
pub(crate) mod identity;
pub(crate) mod key_forms;
pub(crate) mod last_checkpoint;
pub(crate) mod last_round;
pub(crate) mod live_files;
pub(crate) mod maintenance_lease;
pub(crate) mod marker;
pub(crate) mod nesting;
pub(crate) mod objects;
pub(crate) mod open;
pub(crate) mod open_to_append;
mod own_files;
pub(crate) mod ownership;
pub(crate) mod producer_lease;
pub(crate) mod proposal;
mod provenance;
pub(crate) mod reading;
pub(crate) mod replay;
pub(crate) mod schema;
mod snapshot;
pub(crate) mod summary;
pub(crate) mod totals;
pub(crate) mod transaction;
pub(crate) mod unsupported;
pub(crate) mod writing;

#[cfg(test)]
mod tests;
