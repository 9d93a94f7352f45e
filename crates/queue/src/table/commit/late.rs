//! Handles *late* entries. A writer that was suspended for longer than the log's retention may PUT
//! a version that was already deleted, and the store accepts it. Such an entry isn't part of the
//! table. Its writer deletes it again, and until then other writers must not mistake it for the end
//! of the log. Nor may a consumer mistake it for the version that was deleted.
//!
//! A consumer that had stopped at such a version recognizes the late entry, and reports the deleted
//! versions as lost. A running consumer checks for that only after a pause of more than 5 s and two
//! poll intervals.

use std::time::Duration;

use crate::error::CoreError;
use crate::log::MIN_RETENTION;
use crate::log::cleaned::has_expired_before;
use crate::log::lake::Lake;
use crate::table::last_checkpoint::last_checkpoint;
use crate::table::objects::delete_one;

/// If a writer pauses for less than this, retention can't have deleted any entry that was committed
/// meanwhile. It is only half of the shortest retention, since the clocks of the store's nodes may
/// differ.
pub(crate) const LONG_PAUSE: Duration = Duration::from_secs(MIN_RETENTION.as_secs() / 2);

/// Whether retention has cleaned the log up to a checkpoint after `version`. If so, any entry that
/// `version` has now isn't part of the table.
pub(crate) async fn is_cleaned(lake: &Lake, version: u64) -> Result<bool, CoreError> {
    // Check `_last_checkpoint` first, since that GET usually makes the LIST below unnecessary.
    if last_checkpoint(lake).await? <= Some(version) {
        return Ok(false);
    }
    let Some(oldest) = oldest_checkpoint_if_after(lake, version).await? else {
        return Ok(false);
    };

    // A cleaned log has no version 0, unless a suspended writer has written it after the cleanup.
    if lake.read_entry(0).await?.is_none() {
        return Ok(true);
    }
    was_written_long_after(lake, 0, oldest).await
}

/// Deletes our entry of `version` if it was written after retention had cleaned that version away.
/// Otherwise consumers would start at the entry, and then find a gap. Returns whether the entry was
/// late.
pub(crate) async fn take_back_if_late(lake: &Lake, version: u64) -> Result<bool, CoreError> {
    if let Some(oldest) = oldest_checkpoint_if_after(lake, version).await?
        && was_written_long_after(lake, version, oldest).await?
    {
        delete_one(lake, lake.entry_key(version)).await?;
        return Ok(true);
    }
    Ok(false)
}

/// Returns `version`, whose entry a consumer has just found. If that entry is late, returns the
/// version at which the log really begins.
pub(crate) async fn skip_if_late(lake: &Lake, version: u64) -> Result<u64, CoreError> {
    // Retention's note usually makes the LIST below unnecessary.
    if !has_expired_before(lake, version + 1).await? {
        return Ok(version);
    }
    let Some(oldest) = oldest_checkpoint_if_after(lake, version).await? else {
        return Ok(version);
    };
    // An entry that is gone by now may have been taken back by its writer.
    let is_late = was_written_long_after(lake, version, oldest).await?
        || lake.read_entry(version).await?.is_none();
    Ok(if is_late { oldest } else { version })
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
