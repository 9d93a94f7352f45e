//! Finds out who made a directory, from its table or from the remains of one.

use super::access::{is_created_by_s3mq, is_for_deltalake};
use super::marker::Marker;
use super::open::{metadata_of_checkpoint, open};
use crate::error::CoreError;
use crate::log::entry::{Entry, Metadata};
use crate::log::lake::Lake;

/// An upper bound on the number of entries that a producer commits before it notices that its table
/// was deleted.
const MAX_STRAY_ENTRIES: usize = 10_000;

/// Who made a directory. That decides which of its objects s3mq may delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Maker {
    S3mq,
    /// s3mq made the directory for the deltalake client, whose data files have the library's names.
    S3mqForDeltalake,
    Other,
}

impl Maker {
    /// Who made the table in the directory of `lake`. If there is no table, the directory is ours
    /// if it has our marker, or if s3mq wrote all that is left of a log.
    pub(super) async fn of(lake: &Lake) -> Result<Self, CoreError> {
        if let Some(entry) = lake.read_entry(0).await? {
            let metadata = Entry::parse(&entry).ok().and_then(|entry| entry.metadata);
            return Ok(metadata.as_ref().map_or(Self::Other, Self::of_table));
        }
        // If the log was cleaned, its last checkpoint has the `metaData`.
        match open(lake).await {
            Ok(opened) => return Ok(Self::of_table(&opened.metadata)),
            Err(error) if error.is_broken_table() => {}
            Err(error) => return Err(error),
        }
        // The table can't be opened, perhaps because a stray entry has left a gap after the
        // checkpoint. So read the checkpoint directly.
        if let Some(metadata) = metadata_of_checkpoint(lake).await?
            && is_created_by_s3mq(&metadata)
        {
            return Ok(Self::of_table(&metadata));
        }
        let maker = Marker::read(lake).await?.maker();
        if maker == Self::Other && has_only_stray_entries(lake).await? {
            return Ok(Self::S3mq);
        }
        Ok(maker)
    }

    fn of_table(metadata: &Metadata) -> Self {
        if is_for_deltalake(metadata) {
            Self::S3mqForDeltalake
        } else if is_created_by_s3mq(metadata) {
            Self::S3mq
        } else {
            Self::Other
        }
    }
}

/// Whether s3mq made the directory of `lake`, for either client.
pub(super) async fn is_made_by_s3mq(lake: &Lake) -> Result<bool, CoreError> {
    Ok(Maker::of(lake).await? != Maker::Other)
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
