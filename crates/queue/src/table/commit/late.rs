//! Late entries. A writer that was frozen for longer than the log is kept may PUT a version that
//! retention has deleted, and the store accepts it. Such an entry is no part of the table. Its
//! writer deletes it again, and until then no other writer may mistake it for the end of the log.

use std::time::Duration;

use crate::error::CoreError;
use crate::log::MIN_RETENTION;
use crate::log::lake::Lake;
use crate::table::last_checkpoint::last_checkpoint;
use crate::table::objects::delete_one;

/// If a writer pauses for less than this, retention can't have deleted any entry that was committed
/// meanwhile. It is only half of the shortest retention, since the clocks of the store's nodes may
/// differ.
pub(super) const LONG_PAUSE: Duration = Duration::from_secs(MIN_RETENTION.as_secs() / 2);

/// Whether a version lies before the checkpoint that a cleaned log begins with, whether it has an
/// entry or not.
pub(crate) async fn is_cleaned(lake: &Lake, version: u64) -> Result<bool, CoreError> {
    // This GET usually saves the LIST.
    if last_checkpoint(lake).await? <= Some(version) {
        return Ok(false);
    }
    let Some(oldest) = oldest_checkpoint_if_after(lake, version).await? else {
        return Ok(false);
    };

    // A cleaned log has no entry of version 0, unless that entry is late itself.
    if lake.read_entry(0).await?.is_none() {
        return Ok(true);
    }
    was_written_long_after(lake, 0, oldest).await
}

/// Deletes an entry of ours if it is late. Consumers would begin with it and meet a gap.
pub(crate) async fn take_back_if_late(lake: &Lake, version: u64) -> Result<(), CoreError> {
    if let Some(oldest) = oldest_checkpoint_if_after(lake, version).await?
        && was_written_long_after(lake, version, oldest).await?
    {
        delete_one(lake, lake.entry_key(version)).await?;
    }
    Ok(())
}

/// The version of the log's oldest checkpoint, if that comes after `version`.
async fn oldest_checkpoint_if_after(lake: &Lake, version: u64) -> Result<Option<u64>, CoreError> {
    let oldest = lake.oldest_checkpoint().await?;
    Ok(oldest.filter(|oldest| *oldest > version))
}

/// Whether the entry of `version` was written well after that of `other`.
async fn was_written_long_after(lake: &Lake, version: u64, other: u64) -> Result<bool, CoreError> {
    let written_ms = lake.written_ms(&lake.entry_key(version)).await?;
    let other_ms = lake.written_ms(&lake.entry_key(other)).await?;
    match (written_ms, other_ms) {
        (Some(written_ms), Some(other_ms)) => {
            Ok(written_ms > other_ms + LONG_PAUSE.as_millis() as i64)
        }
        _ => Ok(false),
    }
}
