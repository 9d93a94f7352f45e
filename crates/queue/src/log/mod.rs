//! The objects of a table: their keys, the format of log entries, and the requests that read and
//! write them.
//!
//! A [`lake::Lake`] is the place of a table, and [`requests`] has the requests for it. An entry is
//! written by one conditional PUT, so a version has at most one winner. This module only reports
//! the store's answer. Finding out who has won is left to `table`, and the decision that a message
//! is lost is left to `consume`.
//!
//! # Absence proves nothing
//!
//! A listing may lack a key, and a 404 may be wrong. Where an absence decides something, the object
//! is requested again. A new table may also reuse the path of a deleted one, so a `Lake` can be
//! bound to a table's id.
//!
//! # Following the log
//!
//! A consumer GETs the entry of the next version. Three modules shorten its wait, but the log alone
//! decides what is delivered:
//!
//! - [`hints`] follows the store's notifications. If a poll finds a commit before its notification
//!   arrives, notifications aren't relied on until three in a row have arrived in time.
//! - [`data_files`] derives the UUID in `part-UUID.parquet` from the epoch and the first sequence
//!   number, so a consumer can predict a file's name and fetch the file early.
//! - [`backlog`] reads ahead the versions that are known to exist. When the store throttles, fewer
//!   of these GETs are sent at once. That limit doesn't apply to the GETs that open a table.
//!
//! # Long logs
//!
//! A LIST makes MinIO read all names of the log. So [`oldest`] and [`segment`] find the log's two
//! ends by GETs, and [`blocks`] lists only a part of it (`docs/decisions/0016`). The end of an
//! idle log still takes one LIST.
//!
//! # What s3mq adds to a Delta log
//!
//! - The last commit of a producer epoch has only a `commitInfo`, which says how many messages the
//!   epoch had.
//! - A commit that expires messages has `s3mq.expired` in its `commitInfo`, so that consumers pass
//!   over it.
//! - A `commitInfo` has `s3mq.appendsSince`, so that opening the table can skip the entries before
//!   it ([`appends`]).
//! - A `remove` has the tag `s3mq.storedByMs`, so that retention can delete its file by name.
//! - `_s3mq/cleaned.json` ([`cleaned`]) names the deleted versions that held no messages, so that a
//!   consumer doesn't report them as lost. It also shows that retention has cut the log, and not
//!   another client.

pub(crate) mod action_columns;
pub(crate) mod announcement;
pub(crate) mod appends;
pub(crate) mod backlog;
pub(crate) mod blocks;
mod cache;
pub(crate) mod cleaned;
pub(crate) mod damage;
pub(crate) mod data_files;
pub(crate) mod entries;
pub(crate) mod entry;
pub(crate) mod file_names;
pub(crate) mod hints;
pub(crate) mod kernel;
mod kernel_store;
pub(crate) mod lake;
mod oldest;
pub(crate) mod ranges;
pub(crate) mod requests;
mod segment;
pub(crate) mod segment_engine;
pub(crate) mod subscription_keys;

use std::time::Duration;

/// Retention keeps a log entry for at least this long, and writers rely on it.
pub(crate) const MIN_RETENTION: Duration = Duration::from_secs(10);
/// The shortest retention of a data file that isn't in the table, such as one that waits for its
/// commit.
pub(crate) const MIN_DELETED_FILE_RETENTION: Duration = Duration::from_secs(600);

/// From this many versions on, listings are avoided. For a shorter log, a LIST is quicker and
/// cheaper than the GETs that would replace it.
pub(crate) const LONG_LOG: u64 = 10_000;

/// How long an optional GET may take: a prefetch, or one that replaces a listing. A store may refuse
/// one corrupt object for ever, which must not keep the table from opening.
const SHORTCUT_TIMEOUT: Duration = Duration::from_secs(10);
