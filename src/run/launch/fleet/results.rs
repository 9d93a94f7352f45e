//! Uploads a fleet's result files to the bucket, and downloads them again for a report.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path as Key;

use super::run::{RESULTS, RunPrefix, key_in, part_name, unwritable};
use crate::base::exit::Failure;
use crate::results::files::ownership::{PICTURE, REPORT, RateFile, SEARCH, SUMMARY, is_ours};
use crate::results::files::prepare_file;
use crate::results::record::{CommandKind, Record, RunState};
use s3mq_queue::storage::{Prefix, Store};

/// How many files are transferred at once. Each transfer holds one part of its file in memory.
pub(super) const TRANSFERS: usize = 8;

/// The metadata that is compared to detect that a file has changed.
#[derive(PartialEq)]
struct FileVersion {
    length: u64,
    modified: SystemTime,
}

/// Local files, by their names below the results directory.
type LocalFiles = BTreeMap<String, FileVersion>;

struct StoredFile {
    version: FileVersion,
    /// The number of objects that hold the file.
    parts: u32,
}

/// The results that the leader has stored so far.
#[derive(Default)]
pub(super) struct Published {
    files: BTreeMap<String, StoredFile>,
    /// Whether a finished run is among the files. Otherwise only the bench's record is stored.
    has_results: bool,
}

impl Published {
    pub(super) fn has_results(&self) -> bool {
        self.has_results
    }

    /// Synchronizes the bucket with the results below `directory`: uploads new and changed files,
    /// and deletes those that no longer exist locally.
    pub(super) async fn update(
        &mut self,
        run: &RunPrefix,
        directory: &Path,
        record: &Record,
    ) -> Result<(), Failure> {
        let mut files = results_in(directory, record).map_err(|error| {
            Failure::runtime(format!("cannot read {}: {error}", directory.display()))
        })?;

        let mut obsolete_keys = Vec::new();
        let removed = self
            .files
            .extract_if(.., |name, _| !files.contains_key(name));
        for (name, file) in removed {
            obsolete_keys.extend(part_keys(run, &name, 0..file.parts));
        }

        files.retain(|name, version| !self.is_stored(name, version));
        // The record follows the files of the runs that it calls finished.
        let records = files.remove_entry(record.file_name()).into_iter().collect();
        // JSON files and summaries are uploaded late, because readers assume that all files of a
        // rate are complete once its JSON file exists.
        let (last, first): (LocalFiles, LocalFiles) = files
            .into_iter()
            .partition(|(name, _)| name.ends_with(".json") || name.ends_with(SUMMARY));
        for files in [first, last, records] {
            for (name, file) in upload_all(run, directory, files).await? {
                // If the file has shrunk, the surplus parts of its earlier version must be deleted.
                if let Some(earlier) = self.files.get(&name) {
                    obsolete_keys.extend(part_keys(run, &name, file.parts..earlier.parts));
                }
                self.files.insert(name, file);
            }
        }
        self.has_results = record.has_results();
        run.bucket.delete(obsolete_keys).await
    }

    fn is_stored(&self, name: &str, version: &FileVersion) -> bool {
        self.files
            .get(name)
            .is_some_and(|file| file.version == *version)
    }
}

/// Uploads these files of `directory`, several at a time.
async fn upload_all(
    run: &RunPrefix,
    directory: &Path,
    files: LocalFiles,
) -> Result<Vec<(String, StoredFile)>, Failure> {
    let uploads = stream::iter(files).map(|(name, version)| async move {
        let path = directory.join(&name);
        let parts = run.upload(&path, &object_name(&name)).await?;
        Ok((name, StoredFile { version, parts }))
    });
    uploads.buffer_unordered(TRANSFERS).try_collect().await
}

/// The keys of these parts of a result file.
fn part_keys(run: &RunPrefix, name: &str, parts: Range<u32>) -> impl Iterator<Item = Key> {
    parts.map(|part| run.key(&part_name(&object_name(name), part)))
}

/// The name of a result file within the run.
fn object_name(name: &str) -> String {
    format!("{RESULTS}/{name}")
}

/// Finds the files of `record`, by their names relative to `root`. Files of the user and of earlier
/// commands are left out, so that they aren't uploaded.
fn results_in(root: &Path, record: &Record) -> io::Result<LocalFiles> {
    let mut files = BTreeMap::new();
    for path in result_paths(root, record) {
        if let Ok(name) = path.strip_prefix(root)
            && let Ok(metadata) = path.metadata()
        {
            let version = FileVersion {
                length: metadata.len(),
                modified: metadata.modified()?,
            };
            files.insert(name.to_string_lossy().into_owned(), version);
        }
    }
    Ok(files)
}

/// The paths at which `record` may have files. Not all of them exist.
fn result_paths(root: &Path, record: &Record) -> Vec<PathBuf> {
    if !record.has_results() {
        return vec![root.join(record.file_name())];
    }
    let mut paths = Vec::from([Record::FILE, REPORT, PICTURE].map(|name| root.join(name)));
    if record.has_variants() {
        paths.push(root.join(SUMMARY));
    }
    paths.retain(|path| is_ours(path));

    for sweep in record.sweeps.iter().filter(|sweep| sweep.has_results()) {
        let directory = root.join(&sweep.directory);
        for file in RateFile::all_in(&directory) {
            if !file.is_partial && sweep.has_run(file.rate, RunState::Finished) {
                paths.push(file.path);
            }
        }
        paths.push(directory.join(SUMMARY));
        if record.command == CommandKind::Capacity {
            paths.push(directory.join(SEARCH));
        }
    }
    paths
}

/// The directory in the bucket that has the results of the run at `prefix`.
pub(crate) fn results_directory(prefix: &Prefix) -> Key {
    key_in(prefix, RESULTS)
}

/// Copies the results of a run into a directory, without the raw latencies, which no report needs.
pub(crate) async fn download(store: &Store, prefix: &Prefix, into: &Path) -> Result<(), Failure> {
    fetch(&RunPrefix::new(store.clone(), prefix), into).await
}

/// Like [`download`], for a run in any bucket.
pub(super) async fn fetch(run: &RunPrefix, into: &Path) -> Result<(), Failure> {
    let mut files = run.list(RESULTS).await?;
    files.retain(|name| !name.contains(".part-") && !name.ends_with(".raw.csv"));
    if files.is_empty() {
        return Err(Failure::usage(format!(
            "{run} has no results; give the --run of a bench that has finished a rate"
        )));
    }
    let downloads = stream::iter(files).map(|name| async move {
        // An object key can't contain the segment `..`, so the path can't escape from `into`.
        let path = into.join(&name);
        prepare_file(&path).map_err(unwritable)?;
        run.download(&object_name(&name), &path).await
    });
    downloads.buffer_unordered(TRANSFERS).try_collect().await
}
