//! Finds the files that a copy needs. Those that the log names are requested by name, since a
//! listing may have gaps among the commits that are made during it.

use std::collections::{BTreeMap, BTreeSet};

use futures::TryStreamExt;
use object_store::ObjectMeta;
use object_store::path::Path;

use super::source::Source;
use crate::error::CoreError;
use crate::log::entries::ReadEntry;
use crate::log::entry::{DeletionVector, split_uri};
use crate::log::file_names::{version_of_entry, version_of_log_file, versions_of_compaction};
use crate::log::lake::Lake;
use crate::table::deletion_vectors::key_of_vector;
use crate::table::key_forms::{is_data_file, is_foreign};
use crate::table::live_files::{TimedFile, fold_live_files};
use crate::table::objects;

/// A file that is copied if the store has it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Wanted {
    /// 0 if it is unknown.
    pub size: u64,
    /// Whether the newest version needs it. Any other file may be gone for good reason.
    pub is_live: bool,
    /// Whether the log names it as a data file.
    pub is_data: bool,
}

#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// Data files, and whatever else is in the table's folder. See [`Self::take_files`].
    files: BTreeMap<Path, Wanted>,
    /// Whether the log is too damaged to tell which data files it needs.
    needs_all_files: bool,
    /// Checkpoints, and the other files of the log that aren't entries.
    pub checkpoints: BTreeMap<Path, Wanted>,
    /// What is wrong with the entries that were noted. A fault counts once, however often the log
    /// repeats it.
    pub damage: BTreeSet<String>,
}

impl Inventory {
    /// Begins with the files of the newest version, and those that only a listing shows.
    pub(super) async fn begin(source: &Source) -> Result<Self, CoreError> {
        let lake = &source.lake;
        let mut inventory = Self::default();
        inventory.note_checkpoint(lake, *source.versions.start());

        let mut listing = objects::list(lake, None);
        let failed = |error| lake.failed_list(&error);
        while let Some(object) = listing.try_next().await.map_err(failed)? {
            inventory.note_listed(source, object);
        }

        let note = |live: &mut Vec<_>, file: TimedFile| {
            live.push((file.add.path, file.add.size, file.add.deletion_vector));
        };
        let live = match fold_live_files(lake, *source.versions.end(), note).await {
            Ok(live) => live,
            Err(error) if error.is_broken_table() => {
                inventory.damage.insert(error.to_string());
                inventory.needs_all_files = true;
                return Ok(inventory);
            }
            Err(error) => return Err(error),
        };
        for (path, size, vector) in live {
            if let Some(wanted) = inventory.data_file(lake, &path) {
                wanted.size = size;
                wanted.is_live = true;
            }
            if let Some(vector) = vector {
                inventory.note_live_vector(lake, &path, &vector);
            }
        }
        Ok(inventory)
    }

    pub(super) fn note_checkpoint(&mut self, lake: &Lake, version: u64) {
        self.checkpoints
            .entry(lake.checkpoint_key(version))
            .or_default();
    }

    fn note_listed(&mut self, source: &Source, object: ObjectMeta) {
        // An empty object stands for a folder, and would be in its way in a directory.
        if object.size == 0 {
            return;
        }
        let relative = source.lake.relative(&object.location);
        let wanted = Wanted {
            size: object.size,
            ..Wanted::default()
        };
        // Only the listing has the size of a data file that no entry but a removal names.
        if is_foreign(&relative) || is_data_file(&relative) {
            self.files.insert(object.location, wanted);
        } else if let Some(name) = relative.strip_prefix("_delta_log/")
            && version_of_entry(name).is_none()
            && let Some(version) = last_version_in(name)
            && version <= *source.versions.end()
        {
            self.checkpoints.insert(object.location, wanted);
        }
    }

    fn note_live_vector(&mut self, lake: &Lake, path: &str, vector: &DeletionVector) {
        match key_of_vector(lake, vector) {
            Ok(Some(key)) => self.files.entry(key).or_default().is_live = true,
            Ok(None) => {}
            Err(problem) => {
                let fault = format!("the deletion vector of {path} can't be copied: {problem}");
                self.damage.insert(fault);
            }
        }
    }

    /// Adds the files that an entry adds or removes, since a consumer may still have to read them.
    pub(super) fn note_entry(&mut self, lake: &Lake, read: &ReadEntry) {
        let entry = match read.parse() {
            Ok(Some(entry)) => entry,
            Ok(None) => return,
            Err(error) => {
                self.damage.insert(error.to_string());
                self.needs_all_files = true;
                return;
            }
        };
        if entry.missing_adds > 0 {
            let version = read.version;
            self.damage
                .insert(format!("the log entry {version} has lost a line"));
        }
        for add in &entry.adds {
            if let Some(wanted) = self.data_file(lake, &add.path) {
                wanted.size = add.size;
            }
        }
        for path in &entry.removes {
            self.data_file(lake, path);
        }
    }

    /// The files to copy. A data file of ours that the log doesn't name was never committed, or
    /// belongs to a later version.
    pub(super) fn take_files(&mut self, lake: &Lake) -> BTreeMap<Path, Wanted> {
        let mut files = std::mem::take(&mut self.files);
        if !self.needs_all_files {
            files.retain(|key, wanted| wanted.is_data || !is_data_file(&lake.relative(key)));
        }
        files
    }

    /// Returns `None` if the copy's log would still point to the original.
    fn data_file(&mut self, lake: &Lake, path: &str) -> Option<&mut Wanted> {
        let Some(key) = key_in_table(lake, path) else {
            let fault = format!("the data file {path} isn't named by a path within the table");
            self.damage.insert(fault);
            return None;
        };
        let wanted = self.files.entry(key).or_default();
        wanted.is_data = true;
        Some(wanted)
    }
}

/// The newest version that a file of the log covers.
fn last_version_in(name: &str) -> Option<u64> {
    match versions_of_compaction(name) {
        Some((_, last)) => Some(last),
        None => version_of_log_file(name),
    }
}

fn key_in_table(lake: &Lake, path: &str) -> Option<Path> {
    let key = lake.data_key(path).ok()?;
    let is_within = split_uri(path).is_none() && !lake.relative(&key).is_empty();
    is_within.then_some(key)
}
