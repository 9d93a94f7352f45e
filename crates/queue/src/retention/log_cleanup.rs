//! Deletes old files of the log (Delta protocol, "Metadata Cleanup"): everything before the newest
//! checkpoint that isn't newer than the last old entry, the oldest first. The remaining log begins
//! with an entry that has a checkpoint, so that the table can be opened at every remaining version,
//! even after an interrupted cleanup.

use std::collections::BTreeSet;

use futures::{StreamExt, stream};
use object_store::ObjectMeta;
use object_store::path::Path;

use crate::error::CoreError;
use crate::log::cleaned::note_before;
use crate::log::file_names::{checkpoint_name, version_of_entry, version_of_log_file};
use crate::log::lake::Lake;
use crate::table::objects::{KEYS_A_DELETE, delete};

/// A longer gap in a listing is taken for a gap in the log, as after a late entry.
const MAX_UNLISTED: u64 = 1_000;

/// Deletes the files of the log that were written before `before_ms`, in Unix milliseconds, up to
/// the newest checkpoint among them. Returns how many files were deleted, and when the oldest
/// remaining entry was written.
pub(super) async fn clean(lake: &Lake, before_ms: i64) -> Result<(u64, Option<i64>), CoreError> {
    lake.store()
        .again_if_unsorted(|| clean_once(lake, before_ms))
        .await
}

async fn clean_once(lake: &Lake, before_ms: i64) -> Result<(u64, Option<i64>), CoreError> {
    let Some(mut oldest) = lake.oldest_version().await? else {
        return Ok((0, None));
    };
    let log = lake.prefix().child("_delta_log");
    let mut listing = lake.store().objects().list(Some(log.path()));
    // Files that were found and not deleted, with the version at the start of their names.
    let mut found: BTreeSet<(u64, Path)> = BTreeSet::new();
    let mut deleted = 0;
    let mut oldest_ms = None;
    let mut checkpoint = None;
    let mut next = oldest;
    let mut has_young = false;
    while let Some(object) = listing.next().await {
        let object = object.map_err(|error| {
            lake.failed(format!("LIST of the log of {}", lake.describe()), &error)
        })?;
        let place = lake.relative(&object.location);
        let name = place.strip_prefix("_delta_log/").unwrap_or_default();
        let Some(version) = version_of_log_file(name) else {
            continue;
        };
        if name == checkpoint_name(version) {
            checkpoint = Some(version);
        } else if version_of_entry(name).is_some() {
            let written_ms = object.last_modified.timestamp_millis();
            if version <= oldest {
                oldest_ms.get_or_insert(written_ms);
            }
            // The entry of a writer that was frozen may lie before the checkpoint with which the
            // log begins, and be younger than the rest.
            oldest_ms = oldest_ms.map(|oldest_ms: i64| oldest_ms.min(written_ms));
            has_young |= written_ms >= before_ms;
            if has_young {
                if checkpoint.is_some() {
                    break;
                }
                continue;
            }

            // An entry that the listing lacks would stay, with a gap after it.
            let unlisted = next.max(version.saturating_sub(MAX_UNLISTED))..version;
            found.extend(unlisted.map(|version| (version, lake.entry_key(version))));
            next = version + 1;
            // A checkpoint is listed before the entry of its version.
            if checkpoint == Some(version) {
                // A full store is cleaned all the same.
                lake.store()
                    .unless_full(note_before(lake, oldest, version))
                    .await
                    .transpose()?;
                let kept = found.split_off(&(version, Path::default()));
                let old = std::mem::replace(&mut found, kept);
                let old_keys = old.into_iter().map(|(_, key)| key).collect();
                deleted += delete_before(lake, &object, old_keys).await?;
                oldest = version;
                oldest_ms = Some(written_ms);
            }
        }
        found.insert((version, object.location));
    }
    Ok((deleted, oldest_ms))
}

/// Deletes these files in order, for as long as the log has the entry `kept` that was listed after
/// them. While this process is suspended, another table with the same keys may replace the table.
async fn delete_before(lake: &Lake, kept: &ObjectMeta, keys: Vec<Path>) -> Result<u64, CoreError> {
    // A HEAD gives the time only in whole seconds.
    let is_same =
        |now: ObjectMeta| now.last_modified.timestamp() <= kept.last_modified.timestamp() + 1;
    for keys in keys.chunks(KEYS_A_DELETE) {
        if !lake.head(&kept.location).await?.is_some_and(is_same) {
            return Err(lake.cannot(
                "maintain",
                "its log was deleted meanwhile; run it again".to_owned(),
            ));
        }
        delete(lake, stream::iter(keys.to_vec()).map(Ok).boxed()).await?;
    }
    Ok(keys.len() as u64)
}
