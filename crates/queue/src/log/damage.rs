//! Finds damage in a log: checkpoints that can't be decoded, and missing entries.

use std::ops::RangeInclusive;

use bytes::Bytes;
use futures::StreamExt;
use rangemap::RangeInclusiveSet;

use super::action_columns::read_checkpoint;
use super::blocks::list_range;
use super::entries::Entries;
use super::file_names::version_of_entry;
use super::lake::Lake;
use crate::blocking::offload;
use crate::error::CoreError;
use crate::storage::GiveUp;

/// An older checkpoint can replace one that is corrupt in the store, so its GET gives up early.
pub(super) const CHECKPOINT_READS: GiveUp = GiveUp::AfterFailedReads(5);

/// The result of downloading a checkpoint that is a single file.
pub(crate) enum CheckpointFile {
    Whole(Bytes),
    Missing,
    Unreadable,
}

/// Whether a version has a checkpoint in a single file that can't be decoded, or that the store
/// always fails to read.
pub(crate) async fn is_checkpoint_damaged(lake: &Lake, version: u64) -> Result<bool, CoreError> {
    let mut read = lake.try_read_checkpoint(version).await?;
    if matches!(read, CheckpointFile::Unreadable) {
        // An outage fails other downloads too, so this GET waits for its end.
        lake.read_file(&lake.entry_key(version)).await?;
        read = lake.try_read_checkpoint(version).await?;
    }
    match read {
        CheckpointFile::Whole(file) => {
            Ok(offload(file.len(), move || !can_be_decoded(file)).await?)
        }
        CheckpointFile::Missing => Ok(false),
        CheckpointFile::Unreadable => Ok(true),
    }
}

fn can_be_decoded(checkpoint: Bytes) -> bool {
    let columns = ["add", "remove", "txn", "metaData", "protocol"];
    match read_checkpoint(checkpoint, &columns) {
        Ok(mut batches) => batches.all(|batch| batch.is_ok()),
        Err(_) => false,
    }
}

/// The damaged checkpoints after the last intact one, the newest first. Only the checkpoints up to
/// `version` count, if it is given.
pub(crate) async fn newest_damaged_checkpoints(
    lake: &Lake,
    version: Option<u64>,
) -> Result<Vec<u64>, CoreError> {
    let mut damaged = Vec::new();
    for checkpoint in lake.list_checkpoints(None).await?.into_iter().rev() {
        if version.is_some_and(|version| checkpoint > version) {
            continue;
        }
        if !is_checkpoint_damaged(lake, checkpoint).await? {
            break;
        }
        damaged.push(checkpoint);
    }
    Ok(damaged)
}

/// Fails with [`CoreError::Gap`] if one of these versions has no entry, although the log begins
/// before it. The version after them must exist.
pub(crate) async fn refuse_gap(
    lake: &Lake,
    versions: RangeInclusive<u64>,
) -> Result<(), CoreError> {
    if versions.is_empty() {
        return Ok(());
    }
    let mut listed = RangeInclusiveSet::new();
    if lake.store().lists_from_an_offset() {
        let mut listing = list_range(lake, versions.clone());
        while let Some(object) = listing.next().await {
            let object = object.map_err(|error| lake.failed_log_list(&error))?;
            if let Some(version) = object.location.filename().and_then(version_of_entry) {
                listed.insert(version..=version);
            }
        }
    }

    // A listing may lack keys, so GETs decide.
    let unlisted: Vec<u64> = listed.gaps(&versions).flatten().collect();
    let mut entries = Entries::new(lake, unlisted);
    let mut missing = RangeInclusiveSet::new();
    while let Some(read) = entries.next().await? {
        if read.bytes.is_none() {
            missing.insert(read.version..=read.version);
        }
    }
    let Some(last_gap) = missing.last() else {
        return Ok(());
    };
    if lake
        .oldest_version()
        .await?
        .is_none_or(|oldest| oldest > *last_gap.end())
    {
        return Ok(());
    }
    Err(CoreError::Gap {
        missing: last_gap.clone(),
        next: last_gap.end() + 1,
    })
}
