//! Distinguishes a table that got a new id from a table that was deleted and created again.
//! deltalake 0.25 generates a new id and creation time whenever it changes a schema. The log
//! continues in that case, and saved positions stay valid.

use super::access::FIRST_ID;
use super::open::{OpenedTable, protocol_and_metadata_at};
use crate::error::CoreError;
use crate::log::entries::Entries;
use crate::log::lake::Lake;

/// Whether a table has ever had a given id.
pub(crate) enum HadId {
    Yes,
    No,
    /// Too little of the log is left to tell. If `unchanged_since` is set, the table has had its
    /// current id since that version.
    Unknown {
        unchanged_since: Option<u64>,
    },
}

/// Looks for `id` in the history of `table`. The log's entries are read only if the id has changed
/// within them.
pub(crate) async fn had_id(lake: &Lake, table: &OpenedTable, id: &str) -> Result<HadId, CoreError> {
    let current_id = table.metadata.id.as_str();
    let first_id = table
        .metadata
        .configuration
        .get(FIRST_ID)
        .map(String::as_str);
    if id == current_id {
        return Ok(HadId::Yes);
    }
    if first_id == Some(current_id) {
        return Ok(HadId::No);
    }

    // This is the oldest version at which the table can still be opened.
    let since = match lake.oldest_version().await? {
        Some(0) => 0,
        _ => lake.oldest_checkpoint().await?.unwrap_or(table.version),
    };
    let mut is_log_complete = since == 0;
    let mut unchanged_since = None;
    match protocol_and_metadata_at(lake, since).await? {
        Some((_, oldest)) if oldest.id == id => return Ok(HadId::Yes),
        Some((_, oldest)) if oldest.id == current_id => unchanged_since = Some(since),
        _ => {
            let mut entries = Entries::new(lake, since..=table.version);
            while let Some(read) = entries.next().await? {
                let Some(entry) = read.parse()? else {
                    is_log_complete = false;
                    continue;
                };
                if entry.metadata.is_some_and(|metadata| metadata.id == id) {
                    return Ok(HadId::Yes);
                }
            }
        }
    }

    // The log doesn't have `id`. If the log is complete, that settles the question. The property
    // `FIRST_ID` is only a fallback, since a cloned table inherits it from the original table.
    if is_log_complete {
        Ok(HadId::No)
    } else if first_id == Some(id) {
        Ok(HadId::Yes)
    } else {
        Ok(HadId::Unknown { unchanged_since })
    }
}
