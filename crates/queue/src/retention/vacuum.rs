//! Deletes data files that are no longer needed by the table, by a remaining log entry or by a reader of an earlier
//! version. That includes files of killed producers, which were never committed.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, future};

use super::table_files::TableFiles;
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::table::key_forms::is_data_file;
use crate::table::objects::{delete_all, list};

/// Deletes our data files that aren't in the table, didn't leave it within `grace`, and were stored more than `grace`
/// before the log's oldest entry. That entry was written at `oldest_ms` of the store's clock. A file is stored before the
/// entry that adds it is written, so no remaining entry adds one of these. Returns how many were deleted.
pub(super) async fn delete_unused(
    lake: &Lake,
    files: TableFiles,
    oldest_ms: i64,
    grace: Duration,
) -> Result<u64, CoreError> {
    let grace_ms = grace.as_millis() as i64;
    let removed_ms = lake.store().now_ms() - grace_ms;
    let removed = files.removed.iter().filter(|(_, when_ms)| *when_ms >= removed_ms).map(|(path, _)| path);
    let used = files.live.iter().map(|file| &file.path).chain(removed);
    // Files are looked up by a hash of their name. Each name is unique, and has no characters that are encoded in the log.
    let hashes = RandomState::new();
    let hash = move |path: &str| hashes.hash_one(path.rsplit('/').next());
    let used: HashSet<u64> = used.map(|path| hash(path)).collect();
    drop(files);
    let before_ms = oldest_ms - grace_ms;
    // This offset skips the log, whose keys come before those of data files. The name of the data files' own directory
    // wouldn't do: SeaweedFS leaves out a directory that the offset names.
    let first = lake.prefix().join("_delta_log~");
    let place = lake.clone();
    let unused = list(lake, Some(&first)).try_filter_map(move |object| {
        let key = place.relative(&object.location);
        let is_old = object.last_modified.timestamp_millis() < before_ms;
        let is_unused = is_old && is_data_file(&key) && !used.contains(&hash(&key));
        future::ready(Ok(is_unused.then_some(object.location)))
    });
    delete_all(lake, unused.boxed()).await
}
