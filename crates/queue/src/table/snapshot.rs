//! Builds the kernel's snapshot of a table. The quickest way is tried first, and each failure leads
//! to a way that assumes less. All functions block their thread.

use std::error::Error;

use delta_kernel::{DeltaResult, Engine, Snapshot, SnapshotRef};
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
        Err(problem) if may_be_damage(&problem) => {
            read(without_damaged_checkpoints(lake, version, problem)?)
        }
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

fn has_used_its_retries(error: &AnyError) -> bool {
    matches!(
        error.downcast_ref::<CoreError>(),
        Some(CoreError::Request {
            cause: Cause::Temporary,
            ..
        })
    )
}

/// Builds a snapshot from the last intact checkpoint, after a first try has failed with `problem`.
fn without_damaged_checkpoints(
    lake: &Lake,
    version: Option<u64>,
    problem: AnyError,
) -> Result<TableSnapshot, AnyError> {
    let is_unreadable = RequestFailed::is_unreadable(&*problem);
    let damaged = match block_on(newest_damaged_checkpoints(lake, version)) {
        Ok(damaged) => damaged,
        Err(_) if is_unreadable => Vec::new(),
        Err(_) => return Err(problem),
    };
    let Some(&newest) = damaged.first() else {
        if has_used_its_retries(&problem) {
            return Err(problem);
        }
        // A download may work again, or another process may have written an intact checkpoint since
        // the first try.
        tracing::debug!(%problem, "no checkpoint is damaged, so the table is read again");
        return Ok(snapshot(lake, version)?);
    };
    let file = lake.describe_key(&lake.checkpoint_key(newest));
    match build(lake, version, &engine_without(lake, &damaged)) {
        Ok(snapshot) => {
            tracing::warn!(
                "the checkpoint {file} is damaged, so older files of the log are read until the \
                 next checkpoint"
            );
            Ok(snapshot)
        }
        Err(error) if is_store_error(&error) => Err(error.into()),
        // Nothing replaces the checkpoint, so it gets the whole retry timeout.
        Err(_) if is_unreadable => match block_on(lake.read_file(&lake.checkpoint_key(newest))) {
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
fn snapshot(lake: &Lake, version: Option<u64>) -> DeltaResult<TableSnapshot> {
    let problem = match from_last_checkpoint(lake, version) {
        Err(problem) if !is_store_error(&problem) => problem,
        built => return built,
    };
    match build(lake, version, &engine_without(lake, &[])) {
        Ok(snapshot) => {
            let place = lake.describe();
            let problem = one_line(&problem);
            tracing::warn!(
                "{place}: {problem}; the log was listed without `_last_checkpoint` instead"
            );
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
fn from_last_checkpoint(lake: &Lake, version: Option<u64>) -> DeltaResult<TableSnapshot> {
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

fn build(lake: &Lake, version: Option<u64>, engine: &dyn Engine) -> DeltaResult<TableSnapshot> {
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
