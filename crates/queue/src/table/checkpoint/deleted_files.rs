//! Leaves the `remove` actions of deleted files out of a checkpoint. Such an action only tells
//! VACUUM when it may delete the file. Later checkpoints of any writer build on this one, so they
//! lack these actions too.

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Array, BooleanArray, RecordBatch};
use arrow_select::filter::filter_record_batch;
use delta_kernel::engine::arrow_data::EngineDataArrowExt;
use delta_kernel::{DeltaResult, EngineData};

/// Whether the store no longer has a file, given its path in the log and when it left the table, in
/// Unix milliseconds.
pub(crate) type IsDeleted = Box<dyn Fn(&str, i64) -> bool + Send + Sync>;

pub(super) fn leave_out(
    actions: Box<dyn EngineData>,
    is_deleted: &IsDeleted,
) -> DeltaResult<RecordBatch> {
    let mut actions = actions.try_into_record_batch()?;
    if let Some(kept) = kept_rows(&actions, is_deleted) {
        actions = filter_record_batch(&actions, &kept)?;
    }
    Ok(actions)
}

/// `None` if no action is a `remove`.
fn kept_rows(actions: &RecordBatch, is_deleted: &IsDeleted) -> Option<BooleanArray> {
    let removes = actions
        .column_by_name("remove")
        .filter(|removes| removes.null_count() < removes.len())?
        .as_struct_opt()?;
    let paths = removes.column_by_name("path")?.as_string_opt::<i32>()?;
    let times = removes
        .column_by_name("deletionTimestamp")?
        .as_primitive_opt::<Int64Type>()?;
    let is_kept = |row| {
        removes.is_null(row)
            || times.is_null(row)
            || !is_deleted(paths.value(row), times.value(row))
    };
    Some((0..removes.len()).map(is_kept).collect::<Vec<_>>().into())
}
