//! Stray entries. No condition spans two objects, so the PUT of a frozen writer can reach the log of a new table that has
//! taken the place of its own. It can't replace an entry there, but it may lie beyond the end of that log, and add files
//! that were deleted. Its writer mends both, by writing wherever others may have read the entry: if it were deleted, its
//! version could be committed again behind their backs.

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use tokio::time::Instant;

use super::Committer;
use crate::error::QueueError;
use crate::log::entry::{Entry, StoredFile, commit_of_nothing};
use crate::log::lake::Lake;
use crate::random;
use crate::table::identity::has_table;
use crate::table::ownership::delete;

/// The longest gap that is filled. Nobody comes to an entry that is further away before it is deleted.
const MAX_FILLED: u64 = 1_000;

/// Makes the log in the place of `lake` whole again, if `entry` has strayed into it at this version.
pub(super) fn mend<'a>(
    lake: &'a Lake,
    version: u64,
    entry: &'a Bytes,
    files: &'a [StoredFile],
) -> BoxFuture<'a, ()> {
    // Boxed, since mending commits in turn.
    Box::pin(async move {
        if let Err(error) = try_to_mend(lake, version, entry, files).await {
            tracing::warn!(
                "version {version} of {} may be of the table that was deleted: {error}",
                lake.describe()
            );
        }
    })
}

async fn try_to_mend(
    lake: &Lake,
    version: u64,
    entry: &Bytes,
    files: &[StoredFile],
) -> Result<(), QueueError> {
    let (new, asked) = (Lake::new(lake.store(), lake.prefix().clone())?.bound(), Instant::now());
    if new.read_entry(version).await?.as_ref() != Some(entry) || !has_table(&new).await? {
        return Ok(());
    }
    let mut before = new.list_versions(version.checked_sub(MAX_FILLED + 1), MAX_FILLED as usize).await?;
    before.retain(|listed| *listed < version);
    let tip = match before.chunk_by(|a, b| a + 1 == *b).next().and_then(<[u64]>::last) {
        Some(&tip) => tip,
        None if new.read_entry(version - 1).await?.is_some() => version - 1,
        None => return delete(&new, stream::iter([Ok(new.entry_key(version))]).boxed()).await.map(drop),
    };
    for file in files {
        if let Some((body, _)) = &file.upload {
            new.write_file(&file.path, body.clone()).await?;
        }
    }
    let first = new.read_entry(before.first().copied().unwrap_or(tip)).await?;
    if let Some(id) = first.and_then(|first| Entry::parse(&first).ok()?.table_id) {
        new.found_table(&id, false, tip)?;
    }
    let mut committer = Committer::after(new.clone(), tip, asked);
    while committer.tip() + 1 < version {
        let commit_id = random::id();
        let entry = commit_of_nothing(commit_id, new.store().now_ms());
        committer.commit(entry.into(), commit_id).await?;
    }
    Ok(())
}
