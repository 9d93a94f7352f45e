//! Consumers: they follow the log, and fetch and decode the data files that it adds.
//!
//! A consumer delivers in the order of the log, and reports what it can't deliver. It remembers
//! nothing across restarts: cursors, acknowledgements and redelivery are left to `subscription`.
//!
//! # The way of a message
//!
//! 1. `beginning` opens the table. For a start at the earliest message, `history` decides between
//!    a replay of the log and a snapshot.
//! 2. `tail` GETs the entry of the next version, and `discovery` says when. Notifications, polls,
//!    hedges and prefetches only shorten the wait. The log alone decides what is delivered.
//! 3. `follower` starts a `fetch` for each data file. Several files are fetched and decoded at
//!    once, within the limits on messages and bytes that `inflight` enforces. The store's `Window`
//!    decides the limit on bytes. Files reserve their share in order, because a later file could
//!    otherwise hold the room that an earlier file needs.
//! 4. `consumer` awaits the fetches in order, and hands out their batches.
//!
//! Bytes and rows take the same path, and positions count both alike. Rows that a deletion vector
//! marks are dropped before a position counts them.
//!
//! # Losses
//!
//! A data file that stays gone or damaged is lost: its messages are counted, and the rest is
//! delivered. The contents of a missing version are unknown, so the consumer ends with an error
//! that names the version. A listing may lack a key and a 404 may be wrong, so nothing is called
//! lost because of one such answer.

pub(crate) mod beginning;
pub(crate) mod consumer;
pub(crate) mod dead_letter;
pub(crate) mod discovery;
pub(crate) mod fetch;
pub(crate) mod follower;
mod history;
pub(crate) mod inflight;
mod left_out;
pub(crate) mod options;
pub(crate) mod position;
pub(crate) mod received;
pub(crate) mod schema;
mod sequences;
pub(crate) mod start_at;
pub(crate) mod tail;
