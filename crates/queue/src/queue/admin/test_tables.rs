//! Distinguishes test tables, which a bench may empty, from real queues (`docs/decisions/0008`).

use futures::future::BoxFuture;

use crate::error::CoreError;
use crate::queue::producer_builder::DEFAULT_PRODUCER_ID;
use crate::queue::{Error, Queue};
use crate::table::access::is_for_test_messages;
use crate::table::identity::metadata_of_broken_log;
use crate::table::open::KnownTable;
use crate::table::ownership::is_deleted;
use crate::table::transaction::has_producer;

#[doc(hidden)]
impl Queue {
    /// Whether deleting the table is known to lose nothing but test messages.
    pub fn has_only_test_messages(&self) -> BoxFuture<'_, Result<bool, Error>> {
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
            if !is_for_test_messages(&table.metadata) {
                return Ok(false);
            }
            if table.snapshot.is_none() {
                // delta-rs's kernel can't read this table's transactions or files, so the table
                // property is the only evidence.
                return Ok(true);
            }
            let version = Some(table.version);
            Ok(!has_producer(&known.cached_lake, version, DEFAULT_PRODUCER_ID).await?)
        })
    }

    /// Whether `s3mq send`, or a library producer with the default id, has committed to the table.
    pub fn has_real_producer(&self) -> BoxFuture<'_, Result<bool, Error>> {
        Box::pin(async move {
            Ok(has_producer(&self.lake.with_log_cache(), None, DEFAULT_PRODUCER_ID).await?)
        })
    }
}
