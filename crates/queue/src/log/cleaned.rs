//! What is known of versions that retention has deleted. Before retention cuts the log, it writes a
//! note beside the table, which answers two questions of consumers:
//!
//! - Did retention make the cut? Then the older messages have expired. If another client made it,
//!   the table still has those messages.
//! - Which versions before the cut held no messages? A consumer that has every message may still be
//!   some versions behind, because of ends of streams, expiries and compactions.
//!
//! The note states facts that never change, so an outdated note hides no loss.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::entries::Entries;
use super::lake::Lake;
use crate::error::CoreError;

pub(crate) const CLEANED: &str = "_s3mq/cleaned.json";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Note {
    table: String,
    /// The range ends with the last deleted version, even if it is empty.
    without_messages: RangeInclusive<u64>,
}

/// The versions without messages that the note names; `None` if the bound table has no note.
async fn read_note(lake: &Lake) -> Result<Option<RangeInclusive<u64>>, CoreError> {
    if let Some(bytes) = lake.read_file_twice(&lake.prefix().join(CLEANED)).await?
        && let Ok(note) = serde_json::from_slice::<Note>(&bytes)
        && lake.table_id() == Some(note.table.as_str())
    {
        return Ok(Some(note.without_messages));
    }
    Ok(None)
}

/// Whether these deleted versions are known to have held no message.
pub(crate) async fn held_no_message(
    lake: &Lake,
    gone: &RangeInclusive<u64>,
) -> Result<bool, CoreError> {
    let Some(empty) = read_note(lake).await? else {
        return Ok(false);
    };
    Ok(empty.contains(gone.start()) && empty.contains(gone.end()))
}

/// Whether all versions before `oldest` are known to have outlived the retention. Releases up to
/// 0.1.6 don't note every cut.
pub(crate) async fn has_expired_before(lake: &Lake, oldest: u64) -> Result<bool, CoreError> {
    let noted = read_note(lake).await?;
    Ok(noted.is_some_and(|versions| oldest <= versions.end().saturating_add(1)))
}

/// Notes which versions right before `cut` hold no message. Call this before deleting the versions
/// from `oldest` to `cut`.
pub(crate) async fn note_before(lake: &Lake, oldest: u64, cut: u64) -> Result<(), CoreError> {
    if cut <= oldest {
        return Ok(());
    }

    let mut first = cut;
    let mut entries = Entries::new(lake, (oldest..cut).rev());
    while let Some(read) = entries.next().await?
        && let Ok(Some(entry)) = read.parse()
        && entry.adds.is_empty()
        && !entry.removes_rows
    {
        first = read.version;
    }

    let Some(table) = lake.table_id() else {
        return Ok(());
    };
    // If none of these versions holds a message, they continue the range of the previous note.
    if first == oldest
        && let Some(earlier) = read_note(lake).await?
        && earlier.end() + 1 >= oldest
    {
        first = first.min(*earlier.start());
    }

    let note = Note {
        table: table.to_owned(),
        without_messages: first..=cut - 1,
    };
    let body = serde_json::to_vec(&note).unwrap_or_default();
    lake.write_file(CLEANED, body.into()).await
}
