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

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use s3mq_seam::scaled;

use super::listing::Listing;
use super::table_files::{Problem, TableFiles};
use crate::blocking::offload;
use crate::error::CoreError;
use crate::log::LONG_LOG;
use crate::log::action_columns::Removal;
use crate::log::cleaned::{Vacuumed, last_vacuum, note_vacuum};
use crate::log::lake::Lake;
use crate::table::key_forms::is_data_file;
use crate::table::objects::delete_all;

/// How often the data files of an old table are listed.
pub(super) const LISTING_INTERVAL: Duration = Duration::from_secs(86_400);

/// A queue counts as idle after this long without a commit.
const IDLE_MS: i64 = 60_000;

/// One round's deletion of data files. Times are Unix milliseconds of the store's clock.
#[derive(Debug)]
pub(super) struct Vacuum {
    /// `None` if this round goes by the `remove` actions.
    pub listing: Option<Listing>,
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
            vacuum.listing = Some(Listing::read(lake).await?);
        }
        Ok(vacuum)
    }

    /// A vacuum that lists the data files in any case, and needs no room in the store.
    pub(super) async fn with_listing(lake: &Lake, grace: Duration) -> Result<Self, CoreError> {
        let mut vacuum = Self::new(lake, grace);
        vacuum.listing = Some(Listing::read(lake).await?);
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
            Some(listing) => listing.stored_ms(path).is_none(),
            None => self.previous.is_some_and(|done| done.includes(removal)),
        }
    }

    fn is_in_grace(&self, removal: Removal) -> bool {
        removal.removed_ms >= self.began_ms - self.grace_ms
    }

    /// Whether the log needs a newer entry than that of `newest_entry_ms`, so that a file can ever
    /// be deleted. [`Self::delete_unused`] waits until the log's oldest entry is a grace period
    /// younger than the file, and an idle queue gets no such entry by itself.
    pub(super) async fn needs_newer_entry(
        self: &Arc<Self>,
        lake: &Lake,
        files: &TableFiles,
        newest_entry_ms: i64,
    ) -> Result<bool, CoreError> {
        if self.began_ms - newest_entry_ms < IDLE_MS {
            return Ok(false);
        }
        // An entry that is written now helps the files that were stored in this time.
        let helped = newest_entry_ms - self.grace_ms..self.began_ms - self.grace_ms;
        self.search(lake, files, move |vacuum, files| {
            vacuum.has_file_stored_in(files, &helped)
        })
        .await
    }

    fn has_file_stored_in(
        &self,
        files: &TableFiles,
        times_ms: &Range<i64>,
    ) -> Result<bool, Problem> {
        if let Some(listing) = &self.listing {
            return Ok(listing.has_file_stored_in(times_ms));
        }
        let mut has_file = false;
        files.visit_live(|_, committed_ms| has_file |= times_ms.contains(&committed_ms))?;
        files.visit_removed(|_, removal| {
            has_file |= removal
                .stored_by_ms
                .is_some_and(|ms| times_ms.contains(&ms));
        })?;
        Ok(has_file)
    }

    /// Runs work that goes through all files. It may take many seconds, during which the runtime
    /// has to renew the lease and to serve the producer.
    async fn search<T: Send + 'static>(
        self: &Arc<Self>,
        lake: &Lake,
        files: &TableFiles,
        work: impl FnOnce(&Self, &TableFiles) -> Result<T, Problem> + Send + 'static,
    ) -> Result<T, CoreError> {
        let bytes = files.bytes() + self.listing.as_ref().map_or(0, Listing::bytes);
        let vacuum = self.clone();
        let shared_files = files.clone();
        let found = offload(bytes, move || work(&vacuum, &shared_files)).await?;
        found.map_err(|problem| files.unreadable(lake, problem))
    }

    /// Deletes the unused files, and returns their number. A file is unused if all of this holds:
    ///
    /// - It isn't in the table, and didn't leave the table within the grace period.
    /// - It was stored more than the grace period before `oldest_ms`, the time of the log's oldest
    ///   entry. A file is committed within that period or never, so no remaining entry adds it.
    pub(super) async fn delete_unused(
        self: &Arc<Self>,
        lake: &Lake,
        files: &TableFiles,
        oldest_ms: i64,
    ) -> Result<u64, CoreError> {
        let stored_before_ms = oldest_ms - self.grace_ms;
        let unused = self
            .search(lake, files, move |vacuum, files| {
                vacuum.unused_paths(files, stored_before_ms)
            })
            .await?;
        let prefix = lake.prefix().clone();
        let keys = stream::iter(unused).map(move |path| Ok(prefix.join(&path)));
        let deleted = delete_all(lake, keys.boxed()).await?;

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

    /// The paths of the files that [`Self::delete_unused`] deletes.
    fn unused_paths(
        &self,
        files: &TableFiles,
        stored_before_ms: i64,
    ) -> Result<Vec<String>, Problem> {
        let old_paths = match &self.listing {
            Some(listing) => listing.paths_stored_before(stored_before_ms).collect(),
            None => self.removed_paths_stored_before(files, stored_before_ms)?,
        };
        if old_paths.is_empty() {
            return Ok(Vec::new());
        }

        let mut unused: HashMap<_, _> = old_paths.iter().map(|path| (name(path), path)).collect();
        files.visit_live(|path, _| {
            unused.remove(name(path));
        })?;
        files.visit_removed(|path, removal| {
            if self.is_in_grace(removal) {
                unused.remove(name(path));
            }
        })?;

        // The paths are sorted, so that the requests don't depend on the order of a hash map.
        let mut paths: Vec<_> = unused.into_values().cloned().collect();
        paths.sort_unstable();
        Ok(paths)
    }

    /// Takes the place of a listing: the removed files that were surely stored before this time,
    /// whose grace period is over, and that aren't deleted yet.
    fn removed_paths_stored_before(
        &self,
        files: &TableFiles,
        before_ms: i64,
    ) -> Result<Vec<String>, Problem> {
        let mut paths = Vec::new();
        files.visit_removed(|path, removal| {
            if removal.stored_by_ms.is_some_and(|ms| ms < before_ms)
                && !self.is_in_grace(removal)
                && is_data_file(path)
                && !self.is_deleted(path, removal)
            {
                paths.push(path.to_owned());
            }
        })?;
        Ok(paths)
    }
}

/// Files are compared by name, since the log may have a file's whole URI. The name is unique, and
/// has no characters that are encoded there.
fn name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}
