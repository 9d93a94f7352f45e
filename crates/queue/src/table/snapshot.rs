//! Builds the kernel's snapshot of a table. The quickest way is tried first, and each failure leads
//! to a way that assumes less. All functions block their thread.

use std::error::Error;

use delta_kernel::{Engine, Snapshot, SnapshotRef};
use s3mq_seam::block_on;

use crate::error::CoreError;
use crate::log::damage::newest_damaged_checkpoints;
use crate::log::file_names::{LAST_CHECKPOINT, checkpoint_name};
use crate::log::kernel::engine;
use crate::log::lake::Lake;
use crate::log::segment_engine::SegmentEngine;
use crate::storage::{Cause, RequestFailed, one_line};

/// A `CoreError` or a kernel error. The kernel may wrap a failed request in its own error type.
pub(crate) type AnyError = Box<dyn Error + Send + Sync>;

/// A table at one version.
pub(crate) struct TableSnapshot {
    pub kernel: SnapshotRef,
    /// All versions from this one to the snapshot's are plain appends.
    pub appends_since: u64,
}

/// Calls `read` with the table at a version, or at the latest one. If that fails in a way that
/// damage could explain, calls it once more with a snapshot that leaves out damaged checkpoints. So
/// `read` must be safe to repeat.
pub(crate) fn with_snapshot<T>(
    lake: &Lake,
    version: Option<u64>,
    read: &dyn Fn(TableSnapshot) -> Result<T, AnyError>,
) -> Result<T, AnyError> {
    let first_try = snapshot(lake, version).map_err(AnyError::from);
    match first_try.and_then(read) {
        Err(problem) if may_be_damage(&problem) => read(for_second_try(lake, version, problem)?),
        result => result,
    }
}

pub(super) fn may_be_damage(error: &AnyError) -> bool {
    match error.downcast_ref::<CoreError>() {
        Some(error) => matches!(
            error,
            CoreError::Request {
                cause: Cause::Other | Cause::Temporary,
                ..
            } | CoreError::Table { .. }
        ),
        None => !is_store_error(&**error) || RequestFailed::is_unreadable(&**error),
    }
}

/// Whether a request has failed although it was retried for the whole retry timeout.
fn has_used_its_retries(error: &AnyError) -> bool {
    matches!(
        error.downcast_ref::<CoreError>(),
        Some(CoreError::Request {
            cause: Cause::Temporary,
            ..
        })
    )
}

/// Builds the snapshot for a second try, after the first has failed with `problem`. Fails with
/// `problem` if a second try would only make the caller wait for another timeout.
fn for_second_try(
    lake: &Lake,
    version: Option<u64>,
    problem: AnyError,
) -> Result<TableSnapshot, AnyError> {
    let damaged = match block_on(newest_damaged_checkpoints(lake, version)) {
        Ok(damaged) => damaged,
        // The download of a checkpoint gives up early, so it hasn't used its retries.
        Err(_) if RequestFailed::is_unreadable(&*problem) => Vec::new(),
        Err(_) => return Err(problem),
    };
    if !damaged.is_empty() {
        return without_checkpoints(lake, version, &damaged, problem);
    }
    if has_used_its_retries(&problem) {
        return Err(problem);
    }
    // A download may work again, or another process may have written an intact checkpoint since the
    // first try.
    tracing::debug!(%problem, "no damaged checkpoint was found, so the table is read again");
    Ok(snapshot(lake, version)?)
}

/// Builds a snapshot from the last intact checkpoint. `damaged` has the versions of the checkpoints
/// after it, the newest first, and isn't empty.
fn without_checkpoints(
    lake: &Lake,
    version: Option<u64>,
    damaged: &[u64],
    problem: AnyError,
) -> Result<TableSnapshot, AnyError> {
    let is_unreadable = RequestFailed::is_unreadable(&*problem);
    let newest = lake.checkpoint_key(damaged[0]);
    let file = lake.describe_key(&newest);
    match build(lake, version, &engine_without(lake, damaged)) {
        Ok(snapshot) => {
            lake.warn_once(&format!(
                "the checkpoint {file} is damaged, so older files of the log are read until the \
                 next checkpoint"
            ));
            Ok(snapshot)
        }
        Err(error) if is_store_error(&error) => Err(error.into()),
        // Nothing replaces the checkpoint, so it gets the whole retry timeout.
        Err(_) if is_unreadable => match block_on(lake.read_file(&newest)) {
            Ok(_) => Ok(snapshot(lake, version)?),
            Err(_) => Err(problem),
        },
        Err(_) => Err(format!("the checkpoint {file} is damaged; restore it from a backup").into()),
    }
}

/// An engine that sees neither `_last_checkpoint` nor the checkpoints of these versions.
fn engine_without(lake: &Lake, checkpoints: &[u64]) -> impl Engine {
    let mut names = vec![LAST_CHECKPOINT.to_owned()];
    names.extend(checkpoints.iter().copied().map(checkpoint_name));
    engine(&lake.hiding(names))
}

/// Builds a snapshot. If `_last_checkpoint` names a checkpoint that is missing or incomplete, the
/// log is listed for another one.
fn snapshot(lake: &Lake, version: Option<u64>) -> delta_kernel::Result<TableSnapshot> {
    let problem = match from_last_checkpoint(lake, version) {
        Err(problem) if !is_store_error(&problem) => problem,
        built => return built,
    };
    match build(lake, version, &engine_without(lake, &[])) {
        Ok(snapshot) => {
            let place = lake.describe();
            let problem = one_line(&problem);
            lake.warn_once(&format!(
                "{place}: {problem}; the log was listed without `_last_checkpoint` instead"
            ));
            Ok(snapshot)
        }
        Err(error) if is_store_error(&error) => Err(error),
        Err(_) => Err(problem),
    }
}

/// Whether the kernel failed because of a request, and not because of the table's contents.
pub(super) fn is_store_error(error: &(dyn Error + 'static)) -> bool {
    RequestFailed::among_causes(error).is_some()
}

/// Builds a snapshot without a listing if the log is long. If that fails, as it does at a gap, the
/// log is listed after all.
fn from_last_checkpoint(lake: &Lake, version: Option<u64>) -> delta_kernel::Result<TableSnapshot> {
    let segment_engine = SegmentEngine::new(lake, version);
    let mut snapshot = match build(lake, version, &segment_engine) {
        Err(error) if segment_engine.has_skipped_listing() => {
            tracing::debug!(%error, "the table doesn't open without a listing");
            return build(lake, version, &engine(lake));
        }
        built => built?,
    };

    if let Some(scan) = segment_engine.scan()
        && let Some(believed_id) = &scan.table_id
    {
        if believed_id != snapshot.kernel.table_configuration().metadata().id() {
            tracing::debug!("entries of another table may have hidden a change");
            return build(lake, version, &engine(lake));
        }
        snapshot.appends_since = scan.appends_since;
    }
    Ok(snapshot)
}

fn build(
    lake: &Lake,
    version: Option<u64>,
    engine: &dyn Engine,
) -> delta_kernel::Result<TableSnapshot> {
    let mut builder = Snapshot::builder_for(lake.log().root_url());
    if let Some(version) = version {
        builder = builder.at_version(version);
    }
    let kernel = builder.build(engine)?;
    Ok(TableSnapshot {
        appends_since: kernel.version() + 1,
        kernel,
    })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::time::Duration;

    use s3mq_seam::spawn_blocking;
    use s3mq_testkit::S3;
    use tokio::time::sleep;

    use super::*;
    use crate::table::create::{NewTable, create};

    struct FailedRead {
        tries: u32,
        error: String,
    }

    /// Reads a new table with a function that fails after a minute, as if it had met damage.
    async fn failing_read(store: S3) -> FailedRead {
        let server = store.start().await;
        let lake = Lake::on_server(&server, "table").await;
        create(&lake, NewTable::Bytes(&[])).await.unwrap();

        let reading = spawn_blocking(move || {
            let tries = Cell::new(0);
            let result: Result<(), _> = with_snapshot(&lake, None, &|_| {
                tries.set(tries.get() + 1);
                block_on(sleep(Duration::from_secs(60)));
                Err("a file can't be decoded".into())
            });
            FailedRead {
                tries: tries.get(),
                error: result.unwrap_err().to_string(),
            }
        });
        reading.await.unwrap()
    }

    #[s3mq_testkit::test]
    async fn a_read_is_tried_twice_although_no_checkpoint_is_damaged() {
        let read = failing_read(S3::default()).await;

        assert_eq!(read.tries, 2);
        assert_eq!(read.error, "a file can't be decoded");
    }

    #[s3mq_testkit::test]
    async fn a_read_fails_with_its_own_error_if_the_search_for_damage_fails() {
        let failing_lists = "method = ['LIST']\nafter = 30\naction = 'status'\nstatus = 500";

        let read = failing_read(S3::default().rule(failing_lists)).await;

        assert_eq!(read.tries, 1);
        assert_eq!(read.error, "a file can't be decoded");
    }
}
