//! Finds the files that a copy needs. Those that the log names are requested by name, since a
//! listing may have gaps among the commits that are made during it.

use std::collections::BTreeMap;

use futures::TryStreamExt;
use object_store::ObjectMeta;
use object_store::path::Path;

use super::source::Source;
use crate::error::CoreError;
use crate::log::entries::ReadEntry;
use crate::log::entry::split_uri;
use crate::log::file_names::{version_of_entry, version_of_log_file, versions_of_compaction};
use crate::log::lake::Lake;
use crate::table::key_forms::is_foreign;
use crate::table::live_files::{TimedFile, fold_live_files};
use crate::table::objects;

/// A file that is copied if the store has it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Wanted {
    /// 0 if it is unknown.
    pub size: u64,
    /// Whether it is a data file of the newest version. Any other file may be gone for good reason.
    pub is_live: bool,
    /// Whether the log names it as a data file.
    pub is_data: bool,
}

#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// Data files, and whatever else other clients keep in the table's folder.
    pub files: BTreeMap<Path, Wanted>,
    /// Checkpoints, and the other files of the log that aren't entries.
    pub checkpoints: BTreeMap<Path, Wanted>,
    /// What is wrong with the entries that were noted.
    pub damage: Vec<String>,
}

impl Inventory {
    /// Begins with the files of the newest version, and those that only a listing shows.
    pub(super) async fn begin(source: &Source) -> Result<Self, CoreError> {
        let lake = &source.lake;
        let mut inventory = Self::default();
        let oldest_checkpoint = lake.checkpoint_key(*source.versions.start());
        inventory.checkpoints.entry(oldest_checkpoint).or_default();

        let mut listing = objects::list(lake, None);
        let failed = |error| lake.failed_list(&error);
        while let Some(object) = listing.try_next().await.map_err(failed)? {
            inventory.note_listed(source, object);
        }

        let note = |live: &mut Vec<_>, file: TimedFile| live.push((file.add.path, file.add.size));
        for (path, size) in fold_live_files(lake, *source.versions.end(), note).await? {
            let wanted = inventory.data_file(lake, &path)?;
            wanted.size = size;
            wanted.is_live = true;
        }
        Ok(inventory)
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
        if is_foreign(&relative) {
            self.files.insert(object.location, wanted);
        } else if let Some(name) = relative.strip_prefix("_delta_log/")
            && version_of_entry(name).is_none()
            && let Some(version) = last_version_in(name)
            && version <= *source.versions.end()
        {
            self.checkpoints.insert(object.location, wanted);
        }
    }

    /// Adds the files that an entry adds or removes, since a consumer may still have to read them.
    pub(super) fn note_entry(&mut self, lake: &Lake, read: &ReadEntry) -> Result<(), CoreError> {
        let Some(entry) = read.parse()? else {
            return Ok(());
        };
        if entry.missing_adds > 0 {
            let version = read.version;
            self.damage
                .push(format!("the log entry {version} has lost a line"));
        }
        for add in &entry.adds {
            self.data_file(lake, &add.path)?.size = add.size;
        }
        for path in &entry.removes {
            self.data_file(lake, path)?;
        }
        Ok(())
    }

    fn data_file(&mut self, lake: &Lake, path: &str) -> Result<&mut Wanted, CoreError> {
        let wanted = self.files.entry(key_in_table(lake, path)?).or_default();
        wanted.is_data = true;
        Ok(wanted)
    }
}

/// The newest version that a file of the log covers.
fn last_version_in(name: &str) -> Option<u64> {
    match versions_of_compaction(name) {
        Some((_, last)) => Some(last),
        None => version_of_log_file(name),
    }
}

/// The key of a data file. Fails if the copy's log would still point to the original.
fn key_in_table(lake: &Lake, path: &str) -> Result<Path, CoreError> {
    if split_uri(path).is_none()
        && let Ok(key) = lake.data_key(path)
        && !lake.relative(&key).is_empty()
    {
        return Ok(key);
    }
    let problem = format!(
        "its log names the data file {path}, which isn't a path within the table; copy the table \
         with the client that made it"
    );
    Err(lake.cannot("back up", problem))
}
