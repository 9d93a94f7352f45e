//! Tells a table that got a new id from a table that was deleted and created again. deltalake 0.25
//! draws a new id, and a new time of creation, whenever it changes a schema; the log goes on, and
//! saved positions stay valid.

use super::access::FIRST_ID;
use super::open::{Opened, protocol_and_metadata_at};
use crate::error::CoreError;
use crate::log::entries::Entries;
use crate::log::lake::Lake;

/// Whether a table has ever had an id.
pub(crate) enum HadId {
    Yes,
    No,
    /// The log no longer tells. The table has had its current id from the version `unchanged_since`
    /// on, if that is known.
    Unknown {
        unchanged_since: Option<u64>,
    },
}

/// Looks for `id` in the history of `table`. The log's entries are read only if the id has changed
/// within them.
pub(crate) async fn had_id(lake: &Lake, table: &Opened, id: &str) -> Result<HadId, CoreError> {
    let current = table.metadata.id.as_str();
    let first = table
        .metadata
        .configuration
        .get(FIRST_ID)
        .map(String::as_str);
    if id == current {
        return Ok(HadId::Yes);
    }
    if first == Some(current) {
        return Ok(HadId::No);
    }

    let since = match lake.oldest_version().await? {
        Some(0) => 0,
        _ => lake.oldest_checkpoint().await?.unwrap_or(table.version),
    };
    let mut is_complete = since == 0;
    let mut unchanged_since = None;
    match protocol_and_metadata_at(lake, since).await? {
        Some((_, oldest)) if oldest.id == id => return Ok(HadId::Yes),
        Some((_, oldest)) if oldest.id == current => unchanged_since = Some(since),
        _ => {
            let mut entries = Entries::new(lake, since..=table.version);
            while let Some(read) = entries.next().await? {
                match read.parse()?.map(|entry| entry.metadata) {
                    Some(Some(metadata)) if metadata.id == id => return Ok(HadId::Yes),
                    Some(_) => {}
                    None => is_complete = false,
                }
            }
        }
    }

    // A complete log overrules the property, since a clone of a table copies its properties.
    if is_complete {
        Ok(HadId::No)
    } else if first == Some(id) {
        Ok(HadId::Yes)
    } else {
        Ok(HadId::Unknown { unchanged_since })
    }
}
