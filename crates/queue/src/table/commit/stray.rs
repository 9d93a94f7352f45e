//! Stray entries. No condition spans two objects, so the PUT of a frozen writer can reach the log
//! of a new table that has replaced the writer's table. The stray entry can't replace an entry
//! there, but it may lie beyond the end of that log, add files that were deleted, and set
//! transaction identifiers. Its writer repairs the log. If others may have read the entry, the
//! repair uses further commits: if the entry were deleted, its version could be committed again
//! behind their backs.

use std::collections::HashMap;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use s3mq_clock::BootInstant;
use s3mq_seam::random;
use serde_json::Value;

use super::{Committer, Fixed};
use crate::error::CoreError;
use crate::log::entry::{Entry, LiveFile, StoredFile, Txn, commit_of_expired, commit_of_nothing};
use crate::log::lake::Lake;
use crate::table::access::Access;
use crate::table::identity::has_table;
use crate::table::open::protocol_and_metadata_at;
use crate::table::ownership::{delete, is_made_by_s3mq};
use crate::table::transaction::{TxnProposal, last_transactions};

/// The longest gap that is filled. A stray entry that is further ahead is deleted before any reader
/// reaches it.
const MAX_FILLED: u64 = 1_000;

/// Makes the log in the place of `lake` whole again, if `entry` has strayed into it at this
/// version. `access` is what the entry's files need of a table.
pub(super) fn repair<'a>(
    lake: &'a Lake,
    access: &'a Access,
    version: u64,
    entry: &'a Bytes,
    files: &'a [StoredFile],
) -> BoxFuture<'a, ()> {
    // Boxed because of recursion: the repair makes commits too.
    Box::pin(async move {
        if let Err(error) = try_repair(lake, access, version, entry, files).await {
            tracing::warn!(
                "version {version} of {} may belong to the deleted table, and could not be repaired: {error}",
                lake.describe()
            );
        }
    })
}

async fn try_repair(
    lake: &Lake,
    access: &Access,
    version: u64,
    entry: &Bytes,
    files: &[StoredFile],
) -> Result<(), CoreError> {
    let (new, asked) = (
        Lake::new(lake.store(), lake.prefix().clone())?.bound(),
        BootInstant::now(),
    );
    if new.read_entry(version).await?.as_ref() != Some(entry) || !has_table(&new).await? {
        return Ok(());
    }
    let mut before = new
        .list_versions(version.checked_sub(MAX_FILLED + 1), MAX_FILLED as usize)
        .await?;
    before.retain(|listed| *listed < version);
    let tip = before
        .chunk_by(|a, b| a + 1 == *b)
        .next()
        .and_then(<[u64]>::last)
        .copied();
    let is_ours = is_made_by_s3mq(&new).await?;
    if (tip.is_none() || !is_ours) && new.read_entry(version - 1).await?.is_none() {
        return delete(&new, stream::iter([Ok(new.entry_key(version))]).boxed())
            .await
            .map(drop);
    }
    if !is_ours {
        return Err(CoreError::ForeignTable(new.describe()));
    }
    let tip = tip.unwrap_or(version - 1);
    if files.is_empty() || allows(&new, tip, access).await? {
        for file in files {
            if let Some((body, _)) = &file.upload {
                new.write_file(&file.path, body.clone()).await?;
            }
        }
    } else {
        // Files with other columns would give rows of nulls, or stop every reader.
        let adds = Entry::parse(entry)
            .map(|entry| entry.adds)
            .unwrap_or_default();
        let keys: Vec<_> = adds
            .iter()
            .map(|add| Ok(new.prefix().join(&add.path)))
            .collect();
        delete(&new, stream::iter(keys).boxed()).await?;
    }
    let first = new
        .read_entry(before.first().copied().unwrap_or(tip))
        .await?;
    if let Some(id) = first.and_then(|first| Entry::parse(&first).ok()?.table_id) {
        new.found_table(&id, false, tip)?;
    }
    let mut committer = Committer::after(new.clone(), tip, asked).with_access(Access::Maintain);
    while committer.tip() + 1 < version {
        let commit_id = random::id();
        let entry = commit_of_nothing(commit_id, new.store().now_ms());
        committer.commit(entry.into(), commit_id).await?;
    }
    undo(&new, version, entry).await
}

/// Whether the table allows `access` at a version, as far as is known.
async fn allows(lake: &Lake, version: u64, access: &Access) -> Result<bool, CoreError> {
    let table = protocol_and_metadata_at(lake, version).await?;
    Ok(table.is_none_or(|(protocol, metadata)| {
        access.check_entry(Some(&protocol), Some(&metadata)).is_ok()
    }))
}

/// Removes the files of the stray entry that are gone, and sets its transaction identifiers back: a
/// program would take them for its progress in this table.
async fn undo(lake: &Lake, version: u64, entry: &Bytes) -> Result<(), CoreError> {
    let asked = BootInstant::now();
    let actions: Vec<Value> = serde_json::Deserializer::from_slice(entry)
        .into_iter()
        .map_while(Result::ok)
        .collect();
    let mut gone = Vec::new();
    for add in actions.iter().map(|action| &action["add"]) {
        if let Some((path, size)) = add["path"].as_str().zip(add["size"].as_u64())
            && lake.head(&lake.prefix().join(path)).await?.is_none()
        {
            gone.push(LiveFile {
                path: path.to_owned(),
                size,
                committed_ms: 0,
                origin: None,
            });
        }
    }
    let app_ids: Vec<_> = actions
        .iter()
        .filter_map(|action| Some(action["txn"]["appId"].as_str()?.to_owned()))
        .collect();
    let before = last_transactions(lake, version - 1, app_ids.iter().cloned().collect()).await?;
    let as_before = |app_id: String| Txn {
        version: before.get(&app_id).copied().unwrap_or(Txn::UNSET),
        app_id,
    };
    let transactions: Vec<_> = app_ids.into_iter().map(as_before).collect();
    let commit_id = random::id();
    let entry = commit_of_expired(commit_id, lake.store().now_ms(), &Vec::from_iter(&gone)).into();
    let (inner, last) = (Fixed { commit_id, entry }, &mut HashMap::new());
    let mut proposal = TxnProposal {
        lake,
        inner,
        transactions: &transactions,
        last,
    };
    Committer::after(lake.clone(), version, asked)
        .with_access(Access::Maintain)
        .commit_proposal(&mut proposal)
        .await
        .map(drop)
}
