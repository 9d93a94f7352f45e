//! Leaves the `remove` actions of deleted files out of a checkpoint. Such an action only tells
//! VACUUM when it may delete the file. Later checkpoints of any writer build on this one, so they
//! lack these actions too.

use arrow_array::{Array, BooleanArray, RecordBatch};
use arrow_select::filter::filter_record_batch;
use delta_kernel::engine::arrow_data::EngineDataArrowExt;
use delta_kernel::{EngineData, KernelResult};

use crate::log::action_columns::{ActionColumn, Removal};

/// Whether the store no longer has a file, given its path in the log and its removal.
pub(crate) type IsDeleted = Box<dyn Fn(&str, Removal) -> bool + Send + Sync>;

/// Drops the `remove` actions of deleted files from a batch of actions.
pub(super) fn leave_out(
    actions: Box<dyn EngineData>,
    is_deleted: &IsDeleted,
) -> KernelResult<RecordBatch> {
    let mut actions = actions.try_into_record_batch()?;
    if let Some(kept) = kept_rows(&actions, is_deleted) {
        actions = filter_record_batch(&actions, &kept)?;
    }
    Ok(actions)
}

/// Says for each action whether it stays in the checkpoint; `None` if no action is a `remove`.
fn kept_rows(actions: &RecordBatch, is_deleted: &IsDeleted) -> Option<BooleanArray> {
    let removes = ActionColumn::find(actions, "remove")?;
    if removes.is_empty() {
        return None;
    }
    let paths = removes.strings("path")?;
    let times = removes.longs("deletionTimestamp")?;

    let mut is_kept = vec![true; actions.num_rows()];
    for row in removes.rows() {
        let removal = Removal {
            removed_ms: times.value(row),
            stored_by_ms: removes.stored_by_ms(row),
        };
        if times.is_valid(row) && is_deleted(paths.value(row), removal) {
            is_kept[row] = false;
        }
    }
    Some(is_kept.into())
}
