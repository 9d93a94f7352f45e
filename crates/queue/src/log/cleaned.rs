//! What is known of versions that retention has deleted. Before retention cuts the log, it writes a
//! note beside the table, which answers two questions of consumers:
//!
//! - Did retention make the cut? Then the older messages have expired. If another client made it,
//!   the table still has those messages.
//! - Which versions before the cut held no messages? A consumer that has every message may still be
//!   some versions behind, because of ends of streams, expiries and compactions.
//!
//! The note also saves listings. It says where the log probably begins, and which data files
//! retention has deleted. These don't get an object of their own, because earlier releases would
//! take a new key for somebody else's, and refuse to delete it.
//!
//! The note states facts that never change, so an outdated note hides no loss.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::action_columns::Removal;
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
    /// Releases up to 0.1.6 drop this field, so the round after theirs lists the data files.
    #[serde(skip_serializing_if = "Option::is_none")]
    vacuumed: Option<Vacuumed>,
}

/// How far retention has deleted data files. Times are Unix milliseconds of the store's clock.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Vacuumed {
    /// When all data files were last listed.
    pub listed_ms: i64,
    pub removed_before_ms: i64,
    pub stored_before_ms: i64,
}

impl Vacuumed {
    /// Whether the file with this removal was deleted.
    pub(crate) fn includes(self, removal: Removal) -> bool {
        let Some(stored_by_ms) = removal.stored_by_ms else {
            return false;
        };
        removal.removed_ms < self.removed_before_ms && stored_by_ms < self.stored_before_ms
    }
}

/// Where retention has cut a log, or is about to.
pub(super) struct Cut {
    pub table: String,
    /// The first version that stays, which is at least 1.
    pub version: u64,
}

/// The cut that the note names. It is only a hint: it may be outdated, or belong to another table.
pub(super) async fn noted_cut(lake: &Lake) -> Result<Option<Cut>, CoreError> {
    if let Some(bytes) = lake.poll_file(&lake.prefix().join(CLEANED)).await?
        && let Ok(note) = serde_json::from_slice::<Note>(&bytes)
    {
        return Ok(Some(Cut {
            table: note.table,
            version: note.without_messages.end().saturating_add(1),
        }));
    }
    Ok(None)
}

/// The note of the bound table, if it has one.
async fn read_note(lake: &Lake) -> Result<Option<Note>, CoreError> {
    if let Some(bytes) = lake.read_file_twice(&lake.prefix().join(CLEANED)).await?
        && let Ok(note) = serde_json::from_slice::<Note>(&bytes)
        && lake.table_id() == Some(note.table.as_str())
    {
        return Ok(Some(note));
    }
    Ok(None)
}

async fn write_note(lake: &Lake, note: &Note) -> Result<(), CoreError> {
    let body = serde_json::to_vec(note).unwrap_or_default();
    lake.write_file(CLEANED, body.into()).await
}

/// What [`note_vacuum`] has last noted.
pub(crate) async fn last_vacuum(lake: &Lake) -> Result<Option<Vacuumed>, CoreError> {
    Ok(read_note(lake).await?.and_then(|note| note.vacuumed))
}

/// Adds to the note how far data files are deleted. Does nothing before retention's first cut.
pub(crate) async fn note_vacuum(lake: &Lake, vacuumed: Vacuumed) -> Result<(), CoreError> {
    let Some(mut note) = read_note(lake).await? else {
        return Ok(());
    };
    note.vacuumed = Some(vacuumed);
    write_note(lake, &note).await
}

/// Whether these deleted versions are known to have held no message.
pub(crate) async fn held_no_message(
    lake: &Lake,
    gone: &RangeInclusive<u64>,
) -> Result<bool, CoreError> {
    let Some(note) = read_note(lake).await? else {
        return Ok(false);
    };
    let empty = note.without_messages;
    Ok(empty.contains(gone.start()) && empty.contains(gone.end()))
}

/// Whether all versions before `oldest` are known to have outlived the retention. Releases up to
/// 0.1.6 don't note every cut.
pub(crate) async fn has_expired_before(lake: &Lake, oldest: u64) -> Result<bool, CoreError> {
    let noted = read_note(lake).await?;
    Ok(noted.is_some_and(|note| oldest <= note.without_messages.end().saturating_add(1)))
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
        && !entry.concerns_consumers()
    {
        first = read.version;
    }

    let Some(table) = lake.table_id() else {
        return Ok(());
    };
    let earlier = read_note(lake).await?;
    // If none of these versions holds a message, they continue the range of the previous note.
    if first == oldest
        && let Some(earlier) = &earlier
        && earlier.without_messages.end() + 1 >= oldest
    {
        first = first.min(*earlier.without_messages.start());
    }

    let note = Note {
        table: table.to_owned(),
        without_messages: first..=cut - 1,
        vacuumed: earlier.and_then(|earlier| earlier.vacuumed),
    };
    write_note(lake, &note).await
}
