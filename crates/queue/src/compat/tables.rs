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

/// Makes the checkpoint of an existing version. It uses a dedicated thread, runtime and
/// connections, which are shut down afterwards. The table must be writable by a producer.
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

/// Deletes s3mq's objects in the directory of `lake`, which must not be in use. Any other objects
/// are kept and reported in the result. If s3mq didn't make the directory, fails with
/// [`QueueError::Foreign`] and deletes nothing.
pub async fn empty_directory(lake: &Lake) -> Result<Option<Foreign>, QueueError> {
    Ok(clean::empty_directory(&lake.inner).await?)
}

/// Like [`empty_directory`], for tables that may still be in use. Producers and consumers notice
/// the deletion within seconds and stop. The objects that they write meanwhile are deleted too.
/// Fails if a producer or consumer doesn't stop.
pub async fn delete_tables(tables: &[Lake]) -> Result<(), QueueError> {
    let tables: Vec<_> = tables.iter().map(|lake| lake.inner.clone()).collect();
    Ok(clean::delete_tables(&tables).await?)
}

/// Marks the directory of `lake` as made by s3mq. A directory without a table needs this before
/// anything else is written there. Fails if the store fails.
pub async fn mark_directory(lake: &Lake) -> Result<(), QueueError> {
    Ok(marker::mark_directory(&lake.inner).await?)
}

/// Checks that the `directories` below the prefix of `lake` are safe to empty. Everything below the
/// prefix must have been made by s3mq. And no s3mq table may be nested in one of the directories or
/// enclose it, except a table at the prefix itself. Fails with [`QueueError::Foreign`] otherwise.
pub async fn refuse_foreign(lake: &Lake, directories: &[String]) -> Result<(), QueueError> {
    Ok(ownership::refuse_foreign(&lake.inner, directories).await?)
}

/// The objects below a prefix, divided into s3mq's tables and all others.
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

/// Returns a sentence that says how many objects are left in the directory of `lake`. The sentence
/// omits the number if the listing is slow.
pub async fn what_is_left(lake: &Lake) -> String {
    storage::what_is_left(lake.store(), lake.inner.prefix()).await
}

/// Locks the prefix of `lake` against other benches, until the lease is released. `holder`
/// describes this process to them. If another bench holds the lease, waits for it to expire, and
/// fails if that bench renews it.
pub async fn lock_prefix(lake: &Lake, holder: &str) -> Result<Lease, QueueError> {
    Ok(bench_lock::lock_prefix(&lake.inner, holder).await?)
}

/// Keeps benches from using anything below the prefix of `lake`. Takes every existing lock on an
/// enclosing or nested prefix. With `whole`, also locks the prefix itself, even if it has no lock
/// yet. Waits until the locks of killed benches expire. Fails if a running bench holds a lock.
pub async fn lock_out_benches(
    lake: &Lake,
    whole: bool,
    holder: &str,
) -> Result<Vec<Lease>, QueueError> {
    Ok(bench_lock::lock_out_benches(&lake.inner, whole, holder).await?)
}
