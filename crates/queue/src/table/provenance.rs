//! Finds out whether s3mq made a directory. The evidence is the directory's table, or the remains of
//! one.

use super::access::is_created_by_s3mq;
use super::marker::Marker;
use super::open::{metadata_of_checkpoint, open};
use crate::error::CoreError;
use crate::log::entry::Entry;
use crate::log::lake::Lake;

/// An upper bound on the number of entries that a producer commits before it notices that its table
/// was deleted.
const MAX_STRAY_ENTRIES: usize = 10_000;

/// Whether s3mq made the table in the directory of `lake`. If there is no table, the directory is
/// ours if it has our marker, or if s3mq wrote all that is left of a log.
pub(super) async fn is_made_by_s3mq(lake: &Lake) -> Result<bool, CoreError> {
    if let Some(entry) = lake.read_entry(0).await? {
        let metadata = Entry::parse(&entry).ok().and_then(|entry| entry.metadata);
        return Ok(metadata.is_some_and(|metadata| is_created_by_s3mq(&metadata)));
    }
    // If the log was cleaned, its last checkpoint has the `metaData`.
    match open(lake).await {
        Ok(opened) => return Ok(is_created_by_s3mq(&opened.metadata)),
        Err(error) if error.is_broken_table() => {}
        Err(error) => return Err(error),
    }
    // The table can't be opened, perhaps because a stray entry has left a gap after the checkpoint.
    // So read the checkpoint directly.
    if let Some(metadata) = metadata_of_checkpoint(lake).await?
        && is_created_by_s3mq(&metadata)
    {
        return Ok(true);
    }
    let marker = Marker::read(lake).await?;
    Ok(marker.is_created_by_s3mq() || has_only_stray_entries(lake).await?)
}

/// Whether the log has a few commits of ours and nothing else. A producer leaves such a log if it
/// ends before it notices that its table was deleted.
async fn has_only_stray_entries(lake: &Lake) -> Result<bool, CoreError> {
    let versions = lake.list_versions(None, MAX_STRAY_ENTRIES + 1).await?;
    if !(1..=MAX_STRAY_ENTRIES).contains(&versions.len())
        || !lake.list_checkpoints(None).await?.is_empty()
    {
        return Ok(false);
    }
    for version in versions {
        let entry = lake
            .read_entry(version)
            .await?
            .and_then(|entry| Entry::parse(&entry).ok());
        if entry.is_none_or(|entry| entry.table_id.is_none()) {
            return Ok(false);
        }
    }
    Ok(true)
}
