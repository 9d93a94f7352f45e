//! Distinguishes test tables, which a bench may empty, from real queues (`docs/decisions/0008`).

use futures::future::BoxFuture;

use crate::consume::consumer::Consumer;
use crate::consume::follower::{FileSelection, LogEvent};
use crate::consume::options::{ConsumerOptions, Start};
use crate::consume::received::Received;
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::queue::producer_builder::DEFAULT_PRODUCER_ID;
use crate::queue::{Error, Queue};
use crate::storage::MAX_SKEW_MS;
use crate::table::access::is_for_test_messages;
use crate::table::identity::metadata_of_broken_log;
use crate::table::open::{KnownTable, OpenedTable};
use crate::table::ownership::is_deleted;
use crate::table::reading::Reading;
use crate::table::transaction::has_producer;

/// Reads the due time at the start of a test message, in Unix microseconds.
type ReadStamp = fn(&[u8]) -> Option<i64>;

#[doc(hidden)]
impl Queue {
    /// Whether deleting the table is known to lose nothing but test messages.
    pub fn has_only_test_messages(
        &self,
        read_stamp: ReadStamp,
    ) -> BoxFuture<'_, Result<bool, Error>> {
        Box::pin(async move {
            let lake = &self.lake;
            let known = match KnownTable::open(lake).await {
                Ok(Some(known)) => known,
                Ok(None) => return Ok(true),
                // A broken log may still belong to a test table, since a killed preload leaves
                // gaps.
                Err(error)
                    if error.is_broken_table()
                        || matches!(error, CoreError::Unsupported { .. }) =>
                {
                    let metadata = metadata_of_broken_log(lake).await?;
                    return Ok(metadata.as_ref().is_some_and(is_for_test_messages)
                        || is_deleted(lake).await?);
                }
                Err(error) => return Err(error.into()),
            };

            let table = known.opened;
            if table.snapshot.is_none() {
                // delta-rs's kernel can't read this table's transactions or files, so the table
                // property is the only evidence.
                return Ok(is_for_test_messages(&table.metadata));
            }
            if has_producer(&known.cached_lake, Some(table.version), DEFAULT_PRODUCER_ID).await? {
                return Ok(false);
            }
            if is_for_test_messages(&table.metadata) {
                return Ok(true);
            }
            Ok(has_only_due_times(lake, &table, read_stamp).await?)
        })
    }

    /// Whether `s3mq send`, or a library producer with the default id, has committed to the table.
    pub fn has_real_producer(&self) -> BoxFuture<'_, Result<bool, Error>> {
        Box::pin(async move {
            Ok(has_producer(&self.lake.with_log_cache(), None, DEFAULT_PRODUCER_ID).await?)
        })
    }
}

/// Recognizes the tables of benches before 0.1.5, which set no table property. Such a table has
/// messages, and each has a due time between the table's creation and the message's commit.
async fn has_only_due_times(
    lake: &Lake,
    table: &OpenedTable,
    read_stamp: ReadStamp,
) -> Result<bool, CoreError> {
    let Some(created_ms) = table.metadata.created_time else {
        return Ok(false);
    };
    let options = ConsumerOptions {
        start: Start::Version(table.version),
        from_snapshot: true,
        reading: Reading::ANY,
        ..ConsumerOptions::default()
    };
    let snapshot = FileSelection {
        on_entry: Box::new(|_, _| {}),
        wants: Box::new(|_| true),
        wants_all: false,
    };
    let mut consumer = Consumer::open_for(lake, options, snapshot, None).await?;
    let mut has_messages = false;
    loop {
        let batch = match consumer.follow().await? {
            LogEvent::Received(Received::Batch(batch)) => batch,
            LogEvent::Received(Received::End(_)) | LogEvent::Nothing => continue,
            LogEvent::Received(Received::Lost(_)) => return Ok(false),
            LogEvent::Version(_) | LogEvent::Skipped { .. } => return Ok(has_messages),
        };
        let committed_ms = batch.committed_ms.unwrap_or_else(|| lake.store().now_ms());
        let life_ms =
            created_ms.saturating_sub(MAX_SKEW_MS)..committed_ms.saturating_add(MAX_SKEW_MS);
        let is_within_life = |due_us: &i64| life_ms.contains(&(due_us / 1_000));
        let with_due_time = match batch.part(0..batch.len()).due_us() {
            Some(column) => column.flatten().filter(is_within_life).count(),
            None => batch
                .messages()
                .filter_map(read_stamp)
                .filter(is_within_life)
                .count(),
        };
        if with_due_time < batch.len() || batch.nulls > 0 {
            return Ok(false);
        }
        has_messages = true;
    }
}
