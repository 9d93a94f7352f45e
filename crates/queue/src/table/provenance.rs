//! Finds out whether s3mq made a directory, and which of its data files are ours. The evidence is the
//! directory's table, or the remains of one.

use std::collections::HashSet;

use futures::{StreamExt, TryStreamExt, stream};
use object_store::ObjectMeta;

use super::access::{is_created_by_s3mq, is_for_deltalake};
use super::identity::metadata_of_broken_log;
use super::key_forms::{OwnFiles, directory_of_deltalake_file};
use super::live_files::{TimedFile, fold_live_files};
use super::marker::Marker;
use super::objects::list;
use super::open::{metadata_of_checkpoint, open};
use crate::data::parquet_file::for_deltalake::{MAX_FOOTER_BYTES, has_our_footer};
use crate::error::CoreError;
use crate::log::entry::Entry;
use crate::log::lake::Lake;

/// An upper bound on the number of entries that a producer commits before it notices that its table
/// was deleted.
const MAX_STRAY_ENTRIES: usize = 10_000;

/// How many footers of data files are read at the same time.
const FOOTERS_AT_ONCE: usize = 16;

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
/// made the table for the deltalake client, and no other program has written such a file there.
pub(super) async fn own_files(lake: &Lake) -> Result<OwnFiles, CoreError> {
    let metadata = metadata_of_broken_log(lake).await?;
    if metadata
        .as_ref()
        .is_some_and(|table| !is_for_deltalake(table))
    {
        return Ok(OwnFiles::OfS3mq);
    }
    // A deletion that has begun has recorded its answer, since it removes the log.
    let marker = Marker::read(lake).await?;
    let has_deltalake_files = if metadata.is_none() || marker.is_deleting() {
        marker.is_for_deltalake()
    } else {
        !has_deltalake_files_of_others(lake).await?
    };
    if has_deltalake_files {
        Ok(OwnFiles::AlsoOfDeltalake)
    } else {
        Ok(OwnFiles::OfS3mq)
    }
}

/// Whether the directory has a file that is named by delta-rs, and isn't known to be ours.
///
/// The log shows our committed files by their tags. It can't show whose the other files are: a
/// killed producer of ours leaves some, but so does another program's OVERWRITE, which the log
/// forgets after a while. So the footers of those files decide.
async fn has_deltalake_files_of_others(lake: &Lake) -> Result<bool, CoreError> {
    let tagged = match tagged_files(lake).await {
        Err(error) if error.is_broken_table() => HashSet::new(),
        tagged => tagged?,
    };
    let mut unknown = Vec::new();
    let mut listing = list(lake, None);
    while let Some(object) = listing.next().await {
        let object = object.map_err(|error| lake.failed_list(&error))?;
        let key = lake.relative(&object.location);
        if directory_of_deltalake_file(&key) == Some("") && !tagged.contains(&key) {
            unknown.push(object);
        }
    }

    let mut answers = stream::iter(unknown)
        .map(|file| is_written_by_another_program(lake, file))
        .buffer_unordered(FOOTERS_AT_ONCE);
    while let Some(is_foreign) = answers.try_next().await? {
        if is_foreign {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The paths of the table's files that have the tags of our producers.
async fn tagged_files(lake: &Lake) -> Result<HashSet<String>, CoreError> {
    let version = open(lake).await?.version;
    let note = |paths: &mut HashSet<String>, file: TimedFile| {
        if file.add.origin.is_some() {
            paths.insert(file.add.path);
        }
    };
    fold_live_files(lake, version, note).await
}

async fn is_written_by_another_program(lake: &Lake, file: ObjectMeta) -> Result<bool, CoreError> {
    // A store refuses a range of an empty object.
    if file.size == 0 {
        return Ok(true);
    }
    let key = &file.location;
    match lake
        .read_end_of_file(key, file.size, MAX_FOOTER_BYTES)
        .await
    {
        Ok(Some(end)) => Ok(!has_our_footer(&end, file.size)),
        // One answer doesn't prove that a listed file is gone.
        Ok(None) => Ok(true),
        Err(error) => Err(lake.failed_file(key, &error)),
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
