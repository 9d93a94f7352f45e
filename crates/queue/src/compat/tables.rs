//! Checkpoints, retention, locks, and deleting tables.

use super::{Lake, QueueError};
use crate::error::Foreign;
use crate::lease::Lease;
use crate::retention::{self, Maintained, RetentionOptions};
use crate::storage::{self, Requests};
use crate::table::checkpoint::{self, CheckpointOptions};
use crate::table::{bench_lock, clean, marker, ownership};

/// The result of making a checkpoint: the requests that were sent, and the error if it failed.
pub type CheckpointAnswer = (Requests, Result<(), QueueError>);

/// Makes the checkpoint of an existing version, on a thread, a runtime and connections of its own,
/// which end with it. The table must be one that a producer would write to.
pub async fn make_checkpoint(
    lake: &Lake,
    version: u64,
    options: CheckpointOptions,
) -> CheckpointAnswer {
    let (requests, made) = checkpoint::make_checkpoint(&lake.inner, version, options).await;
    (requests, made.map_err(QueueError::from))
}

/// Does one round of retention on a table that s3mq created. Its memory use grows with the number
/// of the table's data files: 150 MB were measured with 100,000.
///
/// # Errors
/// If the store fails, the table isn't one of ours or is append-only, another process maintains it,
/// or another writer removed files from it meanwhile. What was done by then isn't undone.
pub async fn maintain(lake: &Lake, options: &RetentionOptions) -> Result<Maintained, QueueError> {
    Ok(retention::maintain(&lake.inner, options).await?)
}

/// Deletes what s3mq made in the directory of `lake`, which nobody may be using, and returns the
/// other objects there, which it leaves. If s3mq didn't make the directory, fails with
/// [`QueueError::Foreign`] and deletes nothing.
pub async fn empty_directory(lake: &Lake) -> Result<Option<Foreign>, QueueError> {
    Ok(clean::empty_directory(&lake.inner).await?)
}

/// Like [`empty_directory`] for tables that producers and consumers may still be using. They notice
/// within seconds and stop; this also deletes what they write until then. Fails if one of them
/// doesn't stop.
pub async fn delete_tables(tables: &[Lake]) -> Result<(), QueueError> {
    let tables: Vec<_> = tables.iter().map(|lake| lake.inner.clone()).collect();
    Ok(clean::delete_tables(&tables).await?)
}

/// Marks the directory of `lake` as made by s3mq. A directory without a table needs this before
/// anything else is written there. Fails if the store fails.
pub async fn mark_directory(lake: &Lake) -> Result<(), QueueError> {
    Ok(marker::mark_directory(&lake.inner).await?)
}

/// Checks that everything below the prefix of `lake` was made by s3mq, and that the `directories`
/// in it, which will be emptied, have no tables of ours below or around them, except at the prefix
/// itself. Fails with [`QueueError::Foreign`] otherwise.
pub async fn refuse_foreign(lake: &Lake, directories: &[String]) -> Result<(), QueueError> {
    Ok(ownership::refuse_foreign(&lake.inner, directories).await?)
}

/// What s3mq made below a prefix.
#[derive(Clone, Debug, Default)]
pub struct Owned {
    /// Each directory that has a table or the remains of one, and the number of objects in it.
    pub tables: Vec<(Lake, u64)>,
    /// All other objects.
    pub foreign: Option<Foreign>,
}

/// Finds what s3mq made in the directory of `lake` and, if `nested`, in the directories below it.
/// Fails with [`QueueError::Foreign`] if there are too many other objects to look through.
pub async fn find_owned(lake: &Lake, nested: bool) -> Result<Owned, QueueError> {
    let ownership::Owned { tables, foreign } = ownership::find_owned(&lake.inner, nested).await?;
    let tables = tables
        .into_iter()
        .map(|(inner, objects)| (Lake::wrap(inner), objects));
    Ok(Owned {
        tables: tables.collect(),
        foreign,
    })
}

/// Returns a sentence that says how many objects are left in the directory of `lake`, without the
/// number if the store doesn't list them soon.
pub async fn what_is_left(lake: &Lake) -> String {
    storage::what_is_left(lake.store(), lake.inner.prefix()).await
}

/// Keeps other benches from using the prefix of `lake` until the lease is released; `holder` is
/// shown to them. If another bench holds the lease, waits for it to run out, and fails if that
/// bench renews it.
pub async fn lock_prefix(lake: &Lake, holder: &str) -> Result<Lease, QueueError> {
    Ok(bench_lock::lock_prefix(&lake.inner, holder).await?)
}

/// Keeps benches from using anything below the prefix of `lake`. Takes every lock that exists on a
/// prefix above or below it and, if `whole`, the lock of the prefix itself in any case. Waits until
/// the locks of killed benches run out. Fails if a running bench holds one.
pub async fn lock_out_benches(
    lake: &Lake,
    whole: bool,
    holder: &str,
) -> Result<Vec<Lease>, QueueError> {
    Ok(bench_lock::lock_out_benches(&lake.inner, whole, holder).await?)
}
