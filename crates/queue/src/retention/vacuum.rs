//! Deletes data files that are no longer needed by the table, by a remaining log entry or by a
//! reader of an earlier version.
//!
//! The `remove` actions of retention say when their files were stored, so a round can delete those
//! files by name. Only a listing finds the other files. A young table is listed in each round, and
//! an old table once a day.
//!
//! These files wait for the daily listing:
//!
//! - files that were never committed
//! - files that compaction wrote or replaced
//! - files of dead letters
//! - files that had left the table when Spark wrote a checkpoint, since Spark drops the tags of
//!   their `remove` actions
//! - files that another client, or a release up to 0.1.6, removed from the table
//! - all files, if `--deleted-file-retention` is 7 days or more

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use futures::{StreamExt, stream};
use object_store::path::Path;
use s3mq_seam::scaled;

use super::table_files::TableFiles;
use crate::error::CoreError;
use crate::log::LONG_LOG;
use crate::log::action_columns::Removal;
use crate::log::cleaned::{Vacuumed, last_vacuum, note_vacuum};
use crate::log::lake::Lake;
use crate::table::key_forms::is_data_file;
use crate::table::objects::{delete_all, list};

/// How often the data files of an old table are listed.
pub(super) const LISTING_INTERVAL: Duration = Duration::from_secs(86_400);

/// A queue counts as idle after this long without a commit.
const IDLE_MS: i64 = 60_000;

/// When each of our data files was stored, by its path within the table.
pub(super) type StoredFiles = HashMap<String, i64>;

/// Lists our data files.
pub(super) async fn list_files(lake: &Lake) -> Result<StoredFiles, CoreError> {
    // This offset skips the log, whose keys come before those of data files. The name of the data
    // files' own directory wouldn't do: SeaweedFS leaves out a directory that the offset names.
    let first = lake.prefix().join("_delta_log~");
    let mut listing = list(lake, Some(&first));
    let mut stored = StoredFiles::new();
    while let Some(object) = listing.next().await {
        let object = object.map_err(|error| lake.failed_list(&error))?;
        let path = lake.relative(&object.location);
        if is_data_file(&path) {
            stored.insert(path, object.last_modified.timestamp_millis());
        }
    }
    Ok(stored)
}

/// One round's deletion of data files. Times are Unix milliseconds of the store's clock.
#[derive(Debug)]
pub(super) struct Vacuum {
    /// `None` if this round goes by the `remove` actions.
    pub listing: Option<StoredFiles>,
    /// What the previous round has noted, if this round relies on that.
    previous: Option<Vacuumed>,
    /// Whether this round notes its work for the next round.
    writes_note: bool,
    began_ms: i64,
    grace_ms: i64,
}

impl Vacuum {
    /// Lists the data files of a table at `version`, if that is due. `grace` is how long an unused
    /// file is kept.
    pub(super) async fn begin(
        lake: &Lake,
        version: u64,
        grace: Duration,
    ) -> Result<Self, CoreError> {
        if version < scaled(LONG_LOG) {
            return Self::with_listing(lake, grace).await;
        }
        let mut vacuum = Self::new(lake, grace);
        // No file of the table can be deleted while the log has all of its entries.
        if lake.oldest_version().await? == Some(0) {
            return Ok(vacuum);
        }

        vacuum.writes_note = true;
        if let Some(previous) = last_vacuum(lake).await?
            && Duration::from_millis(vacuum.began_ms.abs_diff(previous.listed_ms))
                < LISTING_INTERVAL
        {
            vacuum.previous = Some(previous);
        } else {
            vacuum.listing = Some(list_files(lake).await?);
        }
        Ok(vacuum)
    }

    /// A vacuum that lists the data files in any case, and needs no room in the store.
    pub(super) async fn with_listing(lake: &Lake, grace: Duration) -> Result<Self, CoreError> {
        let mut vacuum = Self::new(lake, grace);
        vacuum.listing = Some(list_files(lake).await?);
        Ok(vacuum)
    }

    fn new(lake: &Lake, grace: Duration) -> Self {
        Self {
            listing: None,
            previous: None,
            writes_note: false,
            began_ms: lake.store().now_ms(),
            grace_ms: grace.as_millis() as i64,
        }
    }

    /// Whether a file of ours that has left the table was deleted before this round. A listing may
    /// lack a key, so the answer is always `false` during the grace period, in which the file's
    /// `remove` is what protects it.
    pub(super) fn is_deleted(&self, path: &str, removal: Removal) -> bool {
        if self.is_in_grace(removal) || !is_data_file(path) {
            return false;
        }
        match &self.listing {
            Some(listing) => !listing.contains_key(path),
            None => self.previous.is_some_and(|done| done.includes(removal)),
        }
    }

    fn is_in_grace(&self, removal: Removal) -> bool {
        removal.removed_ms >= self.began_ms - self.grace_ms
    }

    /// Whether the log needs a newer entry than that of `newest_entry_ms`, so that a file can ever
    /// be deleted. [`Self::delete_unused`] waits until the log's oldest entry is a grace period
    /// younger than the file, and an idle queue gets no such entry by itself.
    pub(super) fn needs_newer_entry(&self, files: &TableFiles, newest_entry_ms: i64) -> bool {
        if self.began_ms - newest_entry_ms < IDLE_MS {
            return false;
        }
        // An entry that is written now helps the files that were stored in this time.
        let helped = newest_entry_ms - self.grace_ms..self.began_ms - self.grace_ms;
        if let Some(listing) = &self.listing {
            return listing.values().any(|stored_ms| helped.contains(stored_ms));
        }
        let live = files.live.iter().map(|file| file.committed_ms);
        let removed = files
            .removed
            .iter()
            .filter_map(|file| file.removal.stored_by_ms);
        live.chain(removed)
            .any(|stored_ms| helped.contains(&stored_ms))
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
        let stored_before_ms = oldest_ms - self.grace_ms;
        let mut unused = self.unused_keys(lake, &files, stored_before_ms);
        // The keys are sorted, so that the requests don't depend on the order of a hash map.
        unused.sort_unstable();
        let deleted = delete_all(lake, stream::iter(unused).map(Ok).boxed()).await?;

        if self.writes_note && (deleted > 0 || self.listing.is_some()) {
            let vacuumed = Vacuumed {
                listed_ms: self.previous.map_or(self.began_ms, |done| done.listed_ms),
                removed_before_ms: self.began_ms - self.grace_ms,
                stored_before_ms,
            };
            note_vacuum(lake, vacuumed).await?;
        }
        Ok(deleted)
    }

    /// The keys that [`Self::delete_unused`] deletes, in any order.
    fn unused_keys(&self, lake: &Lake, files: &TableFiles, stored_before_ms: i64) -> Vec<Path> {
        let mut used: HashSet<_> = files.live.iter().map(|file| name(&file.path)).collect();
        for file in &files.removed {
            if self.is_in_grace(file.removal) {
                used.insert(name(&file.path));
            }
        }

        let stored = match &self.listing {
            Some(listing) => listing,
            None => &self.removed_and_stored(files),
        };
        let mut unused = Vec::new();
        for (path, stored_ms) in stored {
            if *stored_ms < stored_before_ms && !used.contains(&name(path)) {
                unused.push(lake.prefix().join(path));
            }
        }
        unused
    }

    /// Takes the place of a listing: the removed files whose grace period is over and that aren't
    /// deleted yet, each with the latest time at which it may have been stored.
    fn removed_and_stored(&self, files: &TableFiles) -> StoredFiles {
        let mut stored = StoredFiles::new();
        for file in &files.removed {
            if let Some(stored_by_ms) = file.removal.stored_by_ms
                && !self.is_in_grace(file.removal)
                && is_data_file(&file.path)
                && !self.is_deleted(&file.path, file.removal)
            {
                stored.insert(file.path.clone(), stored_by_ms);
            }
        }
        stored
    }
}

/// Files are compared by name, since the log may have a file's whole URI. The name is unique, and
/// has no characters that are encoded there.
fn name(path: &str) -> Option<&str> {
    path.rsplit('/').next()
}
