//! Tells a table that got a new id from a table that was deleted and created again. deltalake 0.25 draws a new id, and a new
//! time of creation, whenever it changes a schema; the log goes on, and saved positions stay valid.

use super::access::FIRST_ID;
use super::open::{Opened, protocol_and_metadata_at};
use crate::error::CoreError;
use crate::log::entries::Entries;
use crate::log::lake::Lake;

/// Whether a table has ever had an id.
pub(crate) enum HadId {
    Yes,
    No,
    /// Not in this version or later. The log no longer tells what was before.
    NotSince(u64),
}

/// Looks for `id` in the history of `table`. The log's entries are read only if the id has changed within them.
pub(crate) async fn had_id(lake: &Lake, table: &Opened, id: &str) -> Result<HadId, CoreError> {
    let (current, first) =
        (table.metadata.id.as_str(), table.metadata.configuration.get(FIRST_ID).map(String::as_str));
    if id == current {
        return Ok(HadId::Yes);
    }
    if first == Some(current) {
        return Ok(HadId::No);
    }
    let mut since = match lake.oldest_version().await? {
        Some(0) => 0,
        _ => lake.oldest_checkpoint().await?.unwrap_or(table.version),
    };
    match protocol_and_metadata_at(lake, since).await? {
        Some((_, oldest)) if oldest.id == id => return Ok(HadId::Yes),
        Some((_, oldest)) if oldest.id == current => {}
        oldest => {
            let mut entries = Entries::new(lake, since..=table.version);
            if oldest.is_none() && since > 0 {
                since = table.version + 1;
            }
            while let Some(read) = entries.next().await? {
                match read.parse()?.map(|entry| entry.metadata) {
                    Some(Some(metadata)) if metadata.id == id => return Ok(HadId::Yes),
                    Some(_) => {}
                    None => since = table.version + 1,
                }
            }
        }
    }
    // The log goes before the property, which a clone of the table would also have.
    Ok(match since {
        0 => HadId::No,
        _ if first == Some(id) => HadId::Yes,
        _ => HadId::NotSince(since),
    })
}
