//! Deletes data files that are no longer needed by the table, by a remaining log entry or by a
//! reader of an earlier version. That includes files of killed producers, which were never
//! committed.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use futures::{StreamExt, stream};
use object_store::path::Path;

use super::table_files::TableFiles;
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::table::key_forms::is_data_file;
use crate::table::objects::{delete_all, list};

/// Our data files in the store, by one listing.
#[derive(Debug)]
pub(super) struct StoredFiles {
    /// When each file was stored, by its path within the table. Times are Unix milliseconds of the
    /// store's clock.
    written_ms: HashMap<String, i64>,
    listed_ms: i64,
    grace_ms: i64,
}

impl StoredFiles {
    /// Lists the data files. `grace` is how long an unused file is kept.
    pub(super) async fn list(lake: &Lake, grace: Duration) -> Result<Self, CoreError> {
        let listed_ms = lake.store().now_ms();
        // This offset skips the log, whose keys come before those of data files. The name of the
        // data files' own directory wouldn't do: SeaweedFS leaves out a directory that the offset
        // names.
        let first = lake.prefix().join("_delta_log~");
        let mut listing = list(lake, Some(&first));
        let mut written_ms = HashMap::new();
        while let Some(object) = listing.next().await {
            let object = object.map_err(|error| lake.failed_list(&error))?;
            let path = lake.relative(&object.location);
            if is_data_file(&path) {
                written_ms.insert(path, object.last_modified.timestamp_millis());
            }
        }
        Ok(Self {
            written_ms,
            listed_ms,
            grace_ms: grace.as_millis() as i64,
        })
    }

    /// Whether a file of ours that left the table at `removed_ms` has been deleted. A listing may
    /// lack a key, so the answer is always `false` during the grace period, in which the file's
    /// `remove` is what protects it.
    pub(super) fn is_deleted(&self, path: &str, removed_ms: i64) -> bool {
        !self.is_in_grace(removed_ms) && is_data_file(path) && !self.written_ms.contains_key(path)
    }

    /// When a file was stored; `None` if the listing lacks it.
    pub(super) fn written_ms(&self, path: &str) -> Option<i64> {
        self.written_ms.get(path).copied()
    }

    fn is_in_grace(&self, removed_ms: i64) -> bool {
        removed_ms >= self.listed_ms - self.grace_ms
    }

    /// Deletes the unused files, and returns their number. A file is unused if all of this holds:
    ///
    /// - It isn't in the table, and didn't leave the table within the grace period.
    /// - It was stored more than the grace period before `oldest_ms`, the time of the log's oldest
    ///   entry. A file is committed within that period or never, so no remaining entry adds it.
    pub(super) async fn delete_unused(
        &self,
        lake: &Lake,
        files: TableFiles,
        oldest_ms: i64,
    ) -> Result<u64, CoreError> {
        let mut unused = self.unused_keys(lake, &files, oldest_ms);
        // The keys are sorted, so that the requests don't depend on the order of a hash map.
        unused.sort_unstable();
        delete_all(lake, stream::iter(unused).map(Ok).boxed()).await
    }

    /// The keys that [`Self::delete_unused`] deletes, in any order.
    fn unused_keys(&self, lake: &Lake, files: &TableFiles, oldest_ms: i64) -> Vec<Path> {
        let mut used: HashSet<_> = files.live.iter().map(|file| name(&file.path)).collect();
        for file in &files.removed {
            if self.is_in_grace(file.removed_ms) {
                used.insert(name(&file.path));
            }
        }

        let mut unused = Vec::new();
        for (path, written_ms) in &self.written_ms {
            let is_old = *written_ms < oldest_ms - self.grace_ms;
            if is_old && !used.contains(&name(path)) {
                unused.push(lake.prefix().join(path));
            }
        }
        unused
    }
}

/// Files are compared by name, since the log may have a file's whole URI. The name is unique, and
/// has no characters that are encoded there.
fn name(path: &str) -> Option<&str> {
    path.rsplit('/').next()
}
