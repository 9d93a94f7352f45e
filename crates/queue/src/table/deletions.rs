//! Finds the last version in which another client has deleted rows, without reading the whole log.
//!
//! Checkpoints drop the `remove` actions of whole files after a week by default, although the log
//! may keep those files' entries for longer. So the search walks back through the log. Each step
//! skips a run of plain appends, and the commits of retention pass on what their round has found.

use super::open::OpenedTable;
use crate::error::CoreError;
use crate::log::lake::Lake;

/// The most entries that a search reads.
const MAX_STEPS_BACK: usize = 32;

/// The last version in which another client has deleted rows, as far as the entries from `oldest`
/// on tell. It may lie before `oldest`.
pub(crate) async fn last_deletion(
    lake: &Lake,
    oldest: u64,
    table: &OpenedTable,
) -> Result<Option<u64>, CoreError> {
    let mut appends_since = table.appends_since;
    for _ in 0..MAX_STEPS_BACK {
        // Version 0 removes nothing.
        if appends_since <= oldest.max(1) {
            break;
        }
        let version = appends_since - 1;
        let Some(entry) = lake.read_backlog_entry(version).await?.parse()? else {
            break;
        };
        if entry.removes_rows {
            return Ok(Some(version));
        }
        if !entry.is_foreign && !entry.removes.is_empty() {
            return Ok(entry.last_deletion);
        }
        appends_since = match entry.appends_since {
            Some(since) => since.min(version),
            None if entry.is_foreign => version,
            // A preload and releases before 0.1.8 leave no hint, and single steps wouldn't get far.
            None => break,
        };
    }
    Ok(None)
}
