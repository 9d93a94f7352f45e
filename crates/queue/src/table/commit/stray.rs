//! Stray entries. A PUT can't be made conditional on another object, so the PUT of a frozen writer
//! can reach the log of a new table that has replaced the writer's table. The stray entry can't
//! replace an entry there, but it may lie beyond the end of that log, add files that were deleted,
//! and set transaction identifiers.
//!
//! The entry's writer repairs the log. If others may have read the entry, the repair uses further
//! commits. Deleting the entry would let its version be committed again, and those readers would
//! never notice.
//!
//! - If the entry is more than [`MAX_FILLED`] versions beyond the log's end, the writer deletes it.
//! - Otherwise the writer fills any gap before the entry. It stores its own data files again if
//!   they fit the new schema, and removes the entry's other files from the table. It also sets the
//!   entry's transaction identifiers back.

use std::collections::HashMap;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use s3mq_clock::BootInstant;
use s3mq_seam::random;
use serde_json::Value;

use super::Committer;
use crate::error::CoreError;
use crate::log::entry::{Entry, LiveFile, StoredFile, Txn, commit_of_expired, commit_of_nothing};
use crate::log::lake::{Creator, Lake};
use crate::table::access::Access;
use crate::table::identity::has_table;
use crate::table::objects::{delete, delete_one};
use crate::table::open::protocol_and_metadata_at;
use crate::table::proposal::Fixed;
use crate::table::provenance::is_made_by_s3mq;
use crate::table::transaction::{TxnProposal, last_transactions};

/// The longest gap that is filled. A stray entry that is further ahead is deleted before any reader
/// reaches it.
const MAX_FILLED: u64 = 1_000;

/// Repairs the log of the table that has replaced `lake`'s table, if `entry` was written to it at
/// `version`. The writer's `files` are stored again only if the new table allows `access`.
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
                "version {version} of {} may belong to the deleted table, \
                 and could not be repaired: {error}",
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
    let new_lake = Lake::new(lake.store(), lake.prefix().clone())?.bound_to_one_table();
    let requested_at = BootInstant::now();
    if new_lake.read_entry(version).await?.as_ref() != Some(entry) || !has_table(&new_lake).await? {
        return Ok(());
    }

    let mut before = new_lake
        .list_versions(version.checked_sub(MAX_FILLED + 1), MAX_FILLED as usize)
        .await?;
    before.retain(|listed| *listed < version);
    let tip = last_before_gap(&before);
    let is_ours = is_made_by_s3mq(&new_lake).await?;
    if (tip.is_none() || !is_ours) && new_lake.read_entry(version - 1).await?.is_none() {
        return delete_one(&new_lake, new_lake.entry_key(version)).await;
    }
    if !is_ours {
        return Err(CoreError::ForeignTable(new_lake.describe()));
    }

    let tip = tip.unwrap_or(version - 1);
    if files.is_empty() || allows(&new_lake, tip, access).await? {
        store_again(&new_lake, files).await?;
    } else {
        // Files with other columns would give rows of nulls, or stop every reader.
        delete_added_files(&new_lake, entry).await?;
    }

    // Bind the lake to the new table, so that the commits of the repair name that table.
    let first_listed = before.first().copied().unwrap_or(tip);
    if let Some(bytes) = new_lake.read_entry(first_listed).await?
        && let Ok(first_entry) = Entry::parse(&bytes)
        && let Some(id) = first_entry.table_id
    {
        new_lake.found_table(&id, Creator::Unknown, tip)?;
    }

    // Empty commits fill the gap before the stray entry.
    let mut committer =
        Committer::after(new_lake.clone(), tip, requested_at).with_access(Access::Maintain);
    while committer.tip() + 1 < version {
        let commit_id = random::id();
        let entry = commit_of_nothing(commit_id, new_lake.store().now_ms());
        committer.commit(entry.into(), commit_id).await?;
    }
    undo(&new_lake, version, entry).await
}

/// Stores this writer's own files again, since they may have been deleted with the old table.
async fn store_again(lake: &Lake, files: &[StoredFile]) -> Result<(), CoreError> {
    for file in files {
        if let Some(upload) = &file.upload {
            lake.write_file(&file.path, upload.body.clone()).await?;
        }
    }
    Ok(())
}

/// The last of the consecutive versions that `versions` begins with.
fn last_before_gap(versions: &[u64]) -> Option<u64> {
    let consecutive = versions.chunk_by(|a, b| a + 1 == *b).next()?;
    consecutive.last().copied()
}

/// Deletes the data files that `entry` adds.
async fn delete_added_files(lake: &Lake, entry: &Bytes) -> Result<(), CoreError> {
    let adds = Entry::parse(entry)
        .map(|entry| entry.adds)
        .unwrap_or_default();
    let keys: Vec<_> = adds
        .iter()
        .map(|add| Ok(lake.prefix().join(&add.path)))
        .collect();
    delete(lake, stream::iter(keys).boxed()).await?;
    Ok(())
}

/// The data files that `actions` add and the store doesn't have.
async fn missing_files(lake: &Lake, actions: &[Value]) -> Result<Vec<LiveFile>, CoreError> {
    let mut gone = Vec::new();
    for add in actions.iter().map(|action| &action["add"]) {
        if let Some(path) = add["path"].as_str()
            && let Some(size) = add["size"].as_u64()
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
    Ok(gone)
}

/// Whether the table allows `access` at a version, as far as is known.
async fn allows(lake: &Lake, version: u64, access: &Access) -> Result<bool, CoreError> {
    let Some((protocol, metadata)) = protocol_and_metadata_at(lake, version).await? else {
        return Ok(true);
    };
    Ok(access.check_entry(Some(&protocol), Some(&metadata)).is_ok())
}

/// Removes the stray entry's missing files from the table, and sets its transaction identifiers
/// back. A program would mistake those identifiers for its progress in the new table.
async fn undo(lake: &Lake, version: u64, entry: &Bytes) -> Result<(), CoreError> {
    let requested_at = BootInstant::now();
    let actions: Vec<Value> = serde_json::Deserializer::from_slice(entry)
        .into_iter()
        .map_while(Result::ok)
        .collect();
    let gone = missing_files(lake, &actions).await?;

    let transactions = transactions_before(lake, version, &actions).await?;

    let gone: Vec<_> = gone.iter().collect();
    let commit_id = random::id();
    let now_ms = lake.store().now_ms();
    let entry = commit_of_expired(commit_id, now_ms, now_ms, &gone).into();
    let mut proposal = TxnProposal {
        lake,
        inner: Fixed { commit_id, entry },
        transactions: &transactions,
        last: &mut HashMap::new(),
    };
    Committer::after(lake.clone(), version, requested_at)
        .with_access(Access::Maintain)
        .commit_proposal(&mut proposal)
        .await?;
    Ok(())
}

/// The values that the transaction identifiers in `actions` had before `version`.
async fn transactions_before(
    lake: &Lake,
    version: u64,
    actions: &[Value],
) -> Result<Vec<Txn>, CoreError> {
    let mut app_ids = Vec::new();
    for action in actions {
        if let Some(app_id) = action["txn"]["appId"].as_str() {
            app_ids.push(app_id.to_owned());
        }
    }
    let earlier = last_transactions(lake, version - 1, app_ids.iter().cloned().collect()).await?;

    let mut transactions = Vec::new();
    for app_id in app_ids {
        let version = earlier.get(&app_id).copied().unwrap_or(Txn::UNSET);
        transactions.push(Txn { version, app_id });
    }
    Ok(transactions)
}
