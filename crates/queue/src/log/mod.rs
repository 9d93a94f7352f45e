//! The objects of a table: their keys, the format of log entries, and the requests that read and
//! write them.

pub(crate) mod announcement;
pub(crate) mod backlog;
pub(crate) mod cleaned;
pub(crate) mod data_files;
pub(crate) mod entries;
pub(crate) mod entry;
pub(crate) mod file_names;
pub(crate) mod hints;
mod kept_log;
pub(crate) mod kernel;
pub(crate) mod lake;
pub(crate) mod ranges;
pub(crate) mod requests;
pub(crate) mod subscription_keys;

use std::time::Duration;

/// Retention keeps a log entry for at least this long, and writers rely on it.
pub(crate) const MIN_RETENTION: Duration = Duration::from_secs(10);
/// The shortest retention of a data file that isn't in the table, such as one that waits for its
/// commit.
pub(crate) const MIN_DELETED_FILE_RETENTION: Duration = Duration::from_secs(600);
