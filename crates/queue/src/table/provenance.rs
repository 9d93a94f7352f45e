//! Finds out whether s3mq made a directory, and which of its data files are ours. The evidence is the
//! directory's table, or the remains of one.

use super::access::{is_created_by_s3mq, is_for_deltalake};
use super::identity::metadata_of_broken_log;
use super::key_forms::{OwnFiles, directory_of_deltalake_file};
use super::live_files::has_untagged_or_removed_file;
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

/// Which data files are ours in the directory of `lake`. Those of delta-rs are ours only if s3mq
/// made the table for the deltalake client, and its log shows that no other program has added
/// such a file.
pub(super) async fn own_files(lake: &Lake) -> Result<OwnFiles, CoreError> {
    let metadata = metadata_of_broken_log(lake).await?;
    if metadata
        .as_ref()
        .is_some_and(|table| !is_for_deltalake(table))
    {
        return Ok(OwnFiles::OfS3mq);
    }
    // A deletion that has begun may have removed the entries which show another program's files.
    let marker = Marker::read(lake).await?;
    let has_deltalake_files = if metadata.is_none() || marker.is_deleting() {
        marker.is_for_deltalake()
    } else {
        !may_have_deltalake_files_of_others(lake).await?
    };
    if has_deltalake_files {
        Ok(OwnFiles::AlsoOfDeltalake)
    } else {
        Ok(OwnFiles::OfS3mq)
    }
}

/// Whether another program on delta-rs may have written to the table. Our producers tag each file,
/// and never remove one.
async fn may_have_deltalake_files_of_others(lake: &Lake) -> Result<bool, CoreError> {
    let is_deltalake_file = |path: &str| directory_of_deltalake_file(path).is_some();
    let searched = match open(lake).await {
        Ok(opened) => has_untagged_or_removed_file(lake, opened.version, is_deltalake_file).await,
        Err(error) => Err(error),
    };
    match searched {
        // The missing part of a broken log may have added any file.
        Err(error) if error.is_broken_table() => Ok(true),
        searched => searched,
    }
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
