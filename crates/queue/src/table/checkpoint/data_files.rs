//! Counts the data files that a checkpoint must have, independently of the kernel that writes it.
//! The count begins with the files of the previous checkpoint, and follows what later entries add
//! and remove.
//!
//! If a checkpoint lacks a data file, no reader sees that file any more. So this count is compared
//! with the kernel's before the checkpoint is stored.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::ops::RangeInclusive;

use delta_kernel::log_segment::LogSegment;
use object_store::path::Path;
use parking_lot::Mutex;
use serde::Deserialize;

use crate::error::CoreError;
use crate::log::action_columns::{paths, read_checkpoint};
use crate::log::file_names::{version_of_entry, versions_of_compaction};
use crate::log::lake::Lake;
use crate::storage::{Cause, ReadObserver};

/// The addition or removal of a data file, which is identified by a hash of its path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change {
    Add(u64),
    Remove(u64),
}

/// The changes in one file of the log.
#[derive(Debug)]
struct LogFile {
    /// The last version that the file covers. It differs from the first only for a log compaction,
    /// which combines several entries.
    last_version: u64,
    changes: Vec<Change>,
}

/// The kernel hasn't read the entry of this version, so its changes are unknown.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("version {0} was not read")]
pub(super) struct UnreadVersion(u64);

/// Records the changes in the log entries that the kernel reads.
#[derive(Debug, Default)]
pub(super) struct EntriesRead {
    /// The files of the log, by their first versions.
    log_files: Mutex<BTreeMap<u64, LogFile>>,
    hashes: RandomState,
}

#[derive(Deserialize)]
struct Line {
    add: Option<FileAction>,
    remove: Option<FileAction>,
}

#[derive(Deserialize)]
struct FileAction {
    path: String,
}

impl EntriesRead {
    /// The number of data files of the table at `version`: those of the checkpoint `before`,
    /// changed by all entries after it. Fails if one of these entries wasn't read.
    pub(super) fn data_files(&self, before: &Base, version: u64) -> Result<usize, UnreadVersion> {
        let log_files = self.log_files.lock();
        let mut is_live = HashMap::new();
        let mut next = before.version.map_or(0, |version| version + 1);
        while next <= version {
            let log_file = log_files.get(&next).ok_or(UnreadVersion(next))?;
            for change in &log_file.changes {
                match change {
                    Change::Add(file) => is_live.insert(*file, true),
                    Change::Remove(file) => is_live.insert(*file, false),
                };
            }
            next = log_file.last_version + 1;
        }

        let files_before = before.files.iter();
        let unchanged = files_before.filter(|file| !is_live.contains_key(file));
        let added = is_live.values().filter(|is_live| **is_live);
        Ok(unchanged.count() + added.count())
    }

    /// Records the changes in a file of the log that covers these versions.
    fn note(&self, versions: RangeInclusive<u64>, entry: &[u8]) {
        let lines = entry
            .split(|&byte| byte == b'\n')
            .filter(|line| !line.trim_ascii().is_empty());
        let mut changes = Vec::new();
        for line in lines.filter_map(|line| serde_json::from_slice::<Line>(line).ok()) {
            if let Some(file) = line.remove {
                changes.push(Change::Remove(self.hash(&file.path)));
            }
            if let Some(file) = line.add {
                changes.push(Change::Add(self.hash(&file.path)));
            }
        }

        // If an entry and a log compaction begin with the same version, keep the file that covers
        // more versions.
        let (first_version, last_version) = versions.into_inner();
        let mut log_files = self.log_files.lock();
        let known = log_files.get(&first_version);
        if known.is_none_or(|known| known.last_version < last_version) {
            log_files.insert(
                first_version,
                LogFile {
                    last_version,
                    changes,
                },
            );
        }
    }

    fn hash(&self, path: &str) -> u64 {
        self.hashes.hash_one(path)
    }
}

/// The data files of the previous checkpoint, on which the kernel builds the new one.
#[derive(Debug, Default)]
pub(super) struct Base {
    /// The checkpoint's version; `None` if there is no checkpoint and the log is read from its
    /// beginning.
    version: Option<u64>,
    /// The hashes of the files, each once. A set would take up to three times the memory.
    files: Vec<u64>,
}

impl Base {
    /// Reads the parts of the checkpoint in `segment`, and the sidecars that they name.
    pub(super) async fn read(
        entries: &EntriesRead,
        lake: &Lake,
        segment: &LogSegment,
    ) -> Result<Self, CoreError> {
        let log = lake.prefix().child("_delta_log");
        let mut unread_parts = Vec::new();
        if segment.checkpoint_version.is_some() {
            for part in &segment.listed.checkpoint_parts {
                unread_parts.push(log.join(&part.filename));
            }
        }

        let mut files = Vec::new();
        while let Some(part) = unread_parts.pop() {
            let Some(bytes) = lake.read_file(&part).await? else {
                return Err(unreadable(&part, "it isn't there"));
            };
            let batches = read_checkpoint(bytes, &["add.path", "sidecar.path"])
                .map_err(|error| unreadable(&part, error))?;
            for batch in batches {
                let batch = batch.map_err(|error| unreadable(&part, error))?;
                for (_, path) in paths(&batch, "add") {
                    files.push(entries.hash(path));
                }
                for (_, name) in paths(&batch, "sidecar") {
                    unread_parts.push(log.child("_sidecars").join(name));
                }
            }
        }
        files.sort_unstable();
        files.dedup();
        Ok(Self {
            version: segment.checkpoint_version,
            files,
        })
    }
}

/// The error for a part of a checkpoint that can't be read.
fn unreadable(part: &Path, problem: impl ToString) -> CoreError {
    CoreError::Request {
        what: format!("reading {part}"),
        detail: problem.to_string(),
        cause: Cause::Other,
    }
}

/// The versions that a log entry or a log compaction covers; `None` for any other file.
fn versions_in(name: &str) -> Option<RangeInclusive<u64>> {
    if let Some(version) = version_of_entry(name) {
        return Some(version..=version);
    }
    let (first, last) = versions_of_compaction(name)?;
    Some(first..=last)
}

impl ReadObserver for EntriesRead {
    /// Returns `true` for a log entry, so that its body is kept. The kernel reads each entry twice:
    /// once for the protocol and the schema, and once for the files.
    fn read(&self, location: &Path, body: &[u8]) -> bool {
        let Some(versions) = location.filename().and_then(versions_in) else {
            return false;
        };
        self.note(versions, body);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_those_of_the_checkpoint_and_of_the_entries_after_it() {
        let entries = EntriesRead::default();
        let add = |path: &str| format!("{{\"add\":{{\"path\":\"{path}\",\"size\":1}}}}\n");
        let remove = |path: &str| format!("{{\"remove\":{{\"path\":\"{path}\"}}}}\n");
        entries.note(0..=0, b"{\"metaData\":{\"id\":\"x\"}}\n{\"protocol\":{}}");
        entries.note(1..=1, (add("a") + &add("b")).as_bytes());
        // Removes a file that was never there, and adds a removed file again.
        entries.note(
            2..=2,
            (remove("a") + &remove("never") + &add("c")).as_bytes(),
        );
        entries.note(3..=3, add("a").as_bytes());
        let count = |base: &Base, version| entries.data_files(base, version);

        let counts = [0, 1, 2, 3].map(|version| count(&Base::default(), version).unwrap());
        assert_eq!(counts, [0, 2, 2, 3]);

        let files = ["b", "old"].map(|path| entries.hash(path)).into();
        let base = Base {
            version: Some(1),
            files,
        };
        let counts = [1, 2, 3].map(|version| count(&base, version).unwrap());
        assert_eq!(counts, [2, 3, 4]);

        let error = count(&base, 4).unwrap_err();
        assert!(error.to_string().contains("version 4"), "{error}");

        // Entries 2 to 6, put together.
        entries.note(2..=6, add("d").as_bytes());
        assert_eq!(count(&base, 6), Ok(3));
    }
}
