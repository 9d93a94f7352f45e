//! The options of a single round of retention.

use std::time::Duration;

use super::{Error, Queue, check_duration};
use crate::error::CoreError;
use crate::retention::{Maintained, RetentionOptions};

/// The options of one round of retention, which does what `s3mq maintain` does.
///
/// ```no_run
/// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
/// use std::time::Duration;
///
/// let week = Duration::from_secs(7 * 86_400);
/// let round = queue.maintenance(week).compact(true).run().await?;
/// println!("{} data files have expired", round.expired_files);
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct MaintenanceBuilder {
    queue: Queue,
    options: RetentionOptions,
}

impl MaintenanceBuilder {
    pub(super) fn new(queue: Queue, retention: Duration) -> Self {
        Self {
            queue,
            options: RetentionOptions::new(retention),
        }
    }

    /// Whether the round keeps messages that a subscription hasn't acknowledged, however old they
    /// are. It does by default, and [`Maintained::held_back`] names those subscriptions.
    pub fn keep_unacknowledged(mut self, keep_unacknowledged: bool) -> Self {
        self.options.keep_unacknowledged = keep_unacknowledged;
        self
    }

    /// Also merges small data files, a thousand into one, so that queries stay fast.
    pub fn compact(mut self, compact: bool) -> Self {
        self.options.compact = compact;
        self
    }

    /// How long a data file is kept after it has left the table, for readers of earlier versions; a
    /// day by default.
    pub fn deleted_file_retention(mut self, retention: Duration) -> Self {
        self.options.deleted_file_retention = retention;
        self
    }

    /// Removes the append-only property from a table that has it. By default such a table is
    /// refused.
    pub fn clear_append_only(mut self, clear_append_only: bool) -> Self {
        self.options.clear_append_only = clear_append_only;
        self
    }

    /// Runs the round, after any backup that is running. Fails if s3mq didn't create the table, or
    /// another process is maintaining it. What was done before a failure isn't undone.
    pub async fn run(self) -> Result<Maintained, Error> {
        let options = &self.options;
        check_duration(
            "retention",
            options.retention,
            RetentionOptions::MIN_RETENTION,
        )?;
        check_duration(
            "deleted_file_retention",
            options.deleted_file_retention,
            RetentionOptions::MIN_DELETED_FILE_RETENTION,
        )?;
        if self.queue.table_id().await?.is_none() {
            return Err(CoreError::NoTable(self.queue.url()).into());
        }
        self.queue.maintain(options).await
    }
}
