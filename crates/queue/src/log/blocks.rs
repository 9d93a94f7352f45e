//! Lists a part of a long log. A block is the files whose versions differ only in their last four
//! digits.
//!
//! Once a listing has a second page, MinIO reads the metadata of all keys with the listing's
//! prefix, even if the client asks for no further page. So the prefix names a single block, and not
//! the log's directory.

use std::ops::RangeInclusive;

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::ObjectMeta;
use object_store::path::Path;
use s3mq_seam::scaled;

use super::LONG_LOG;
use super::file_names::{version_of_checkpoint, version_of_log_file};
use super::lake::Lake;

const VERSIONS_PER_BLOCK: u64 = 10_000;

type Listing = BoxStream<'static, object_store::Result<ObjectMeta>>;

/// Lists the files of a block, from `first_version` on.
fn list_block(lake: &Lake, block: u64, first_version: u64) -> Listing {
    let start = lake.key(&format!("_delta_log/{block:016}"));
    let after = key_before(lake, first_version);
    let begins_within = first_version > block * VERSIONS_PER_BLOCK;
    lake.store()
        .list_keys_starting_with(start, begins_within.then_some(&after))
}

/// A key that sorts just before the files of a version.
fn key_before(lake: &Lake, version: u64) -> Path {
    lake.prefix().join(&format!("_delta_log/{version:020}"))
}

/// Lists the files of these versions in order, and later ones of the last block. The store must be
/// able to list from an offset.
pub(crate) fn list_range(lake: &Lake, versions: RangeInclusive<u64>) -> Listing {
    let (first, last) = versions.into_inner();
    let lake = lake.clone();
    let blocks = stream::iter(first / VERSIONS_PER_BLOCK..=last / VERSIONS_PER_BLOCK);
    blocks
        .flat_map(move |block| list_block(&lake, block, first))
        .boxed()
}

/// Lists a log with these versions in order, for a caller that stops early. Files of earlier
/// versions are listed too.
pub(crate) async fn list_from_beginning(
    lake: &Lake,
    versions: RangeInclusive<u64>,
) -> object_store::Result<Listing> {
    let store = lake.store();
    let log = lake.prefix().child("_delta_log");
    let (oldest, latest) = versions.into_inner();
    if latest.saturating_sub(oldest) < scaled(LONG_LOG) || !store.lists_from_an_offset() {
        return Ok(store.objects().list(Some(log.path())));
    }

    // A frozen writer may have left an entry or a checkpoint in an earlier block.
    let first_block = oldest / VERSIONS_PER_BLOCK;
    if let Some(first_key) = store.first_key(&log).await?
        && let Some(version) = first_key.filename().and_then(version_of_log_file)
        && version / VERSIONS_PER_BLOCK == first_block
    {
        return Ok(list_range(lake, first_block * VERSIONS_PER_BLOCK..=latest));
    }
    Ok(store.objects().list(Some(log.path())))
}

/// The latest version up to `version` that has a checkpoint; `None` if the listings show none, or
/// if the store can't list a block.
pub(super) async fn checkpoint_up_to(
    lake: &Lake,
    version: u64,
) -> object_store::Result<Option<u64>> {
    if !lake.store().lists_from_an_offset() {
        return Ok(None);
    }
    for block in (0..=version / VERSIONS_PER_BLOCK).rev() {
        let files: Vec<_> = list_block(lake, block, 0).try_collect().await?;
        let latest = files
            .iter()
            .filter_map(|file| version_of_checkpoint(file.location.filename()?))
            .filter(|checkpoint| *checkpoint <= version)
            .max();
        if latest.is_some() || files.is_empty() {
            return Ok(latest);
        }
    }
    Ok(None)
}
