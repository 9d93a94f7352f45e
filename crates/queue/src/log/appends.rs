//! Skips the log entries that opening a table doesn't need (`docs/decisions/0018`).
//!
//! The kernel reads all entries since the last checkpoint, to find the protocol and the metadata.
//! Nearly all of them are *plain appends*, which change neither. Each entry of s3mq says how far
//! back its writer has seen only plain appends, so one GET can take the place of thousands.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use delta_kernel::schema::SchemaRef;
use delta_kernel::{
    EngineData, FileDataReadResultIterator, FileMeta, FileSize, FilteredEngineData, JsonHandler,
    KernelResult, KernelResultIterator, PredicateRef,
};
use s3mq_seam::{block_on, scaled};
use url::Url;

use super::entry::Entry;
use super::file_names::version_of_entry;
use super::lake::Lake;
use super::segment::answered;

/// About this many entries can be read in parallel in the time of one GET.
const ENTRIES_PER_ROUND_TRIP: u64 = 32;

/// The result of following `appends_since` from entry to entry, backwards.
#[derive(Debug)]
pub(crate) struct BackwardScan {
    /// The table whose entries were believed.
    pub table_id: Option<String>,
    /// All versions from this one to the end are plain appends.
    pub appends_since: u64,
    /// The scanned versions that aren't plain appends, the newest first.
    changes: Vec<u64>,
    /// The oldest versions, which the scan didn't reach.
    unscanned: Range<u64>,
}

impl BackwardScan {
    /// Scans these versions for as long as that is quicker than reading them all. It stops at an
    /// entry that can't be read, and leaves the error to the kernel.
    async fn run(lake: &Lake, versions: Range<u64>) -> Self {
        let mut scan = Self {
            table_id: lake.table_id().map(str::to_owned),
            appends_since: versions.end,
            changes: Vec::new(),
            unscanned: versions,
        };

        // Entries of other clients and of earlier releases skip nothing. The square limits the time
        // that is lost on a log of such entries, to ten GETs for 3,600 entries.
        let few = scaled(ENTRIES_PER_ROUND_TRIP);
        let mut futile_gets: u64 = 0;
        while scan.unscanned.end - scan.unscanned.start > few * (futile_gets + 1).pow(2) {
            let Some(skipped) = scan.step(lake).await else {
                break;
            };
            if skipped < few {
                futile_gets += 1;
            }
        }
        scan
    }

    /// Reads the newest unscanned entry, and returns how many versions it lets the scan skip.
    async fn step(&mut self, lake: &Lake) -> Option<u64> {
        let version = self.unscanned.end - 1;
        let bytes = answered(lake.read_entry(version)).await??;
        let entry = Entry::parse(&bytes).ok()?;
        if self.table_id.is_none() {
            self.table_id.clone_from(&entry.table_id);
        }
        let table_id = self.table_id.as_deref();

        // A stray entry describes the log of a deleted table.
        let since = match entry.appends_since {
            Some(since) if entry.is_for_table(table_id) => since.min(version),
            _ => version,
        };
        if !entry.is_plain_append_to(table_id) {
            self.changes.push(version);
        } else if self.changes.is_empty() {
            self.appends_since = since;
        }
        self.unscanned.end = since.max(self.unscanned.start);
        Some(version - self.unscanned.end)
    }
}

/// Extends a run of plain appends backwards from `since`, over the entries that `lake` has cached.
/// The scan leaves a short log to the kernel. Without this step, the entries of short-lived
/// producers would never say that the first entries after a checkpoint can be skipped.
pub(crate) fn cached_appends_since(lake: &Lake, mut since: u64) -> u64 {
    while let Some(version) = since.checked_sub(1)
        && let Some(read) = lake.cached_entry(version)
        && let Ok(Some(entry)) = read.parse()
        && entry.is_plain_append_to(lake.table_id())
    {
        since = entry.appends_since.unwrap_or(version).min(version);
    }
    since
}

/// Reads JSON files for the kernel, but leaves out entries that are known to be plain appends.
pub(super) struct AppendSkipper {
    pub inner: Arc<dyn JsonHandler>,
    pub lake: Lake,
    /// The scan of the first entries that the kernel has asked for.
    pub scan: OnceLock<BackwardScan>,
}

impl JsonHandler for AppendSkipper {
    fn read_json_files(
        &self,
        files: &[FileMeta],
        schema: SchemaRef,
        predicate: Option<PredicateRef>,
    ) -> KernelResult<FileDataReadResultIterator> {
        let Some(versions) = descending_versions(files) else {
            return self.inner.read_json_files(files, schema, predicate);
        };
        let newest = versions.end - 1;
        let scan = block_on(BackwardScan::run(&self.lake, versions));
        let mut needed = Vec::new();
        for version in scan
            .changes
            .iter()
            .copied()
            .chain(scan.unscanned.clone().rev())
        {
            needed.push(files[(newest - version) as usize].clone());
        }
        let _ = self.scan.set(scan);
        self.inner.read_json_files(&needed, schema, predicate)
    }

    fn parse_json(
        &self,
        strings: Box<dyn EngineData>,
        schema: SchemaRef,
    ) -> KernelResult<Box<dyn EngineData>> {
        self.inner.parse_json(strings, schema)
    }

    fn write_json_file(
        &self,
        path: &Url,
        data: Box<dyn KernelResultIterator<FilteredEngineData> + '_>,
        overwrite: bool,
    ) -> KernelResult<FileSize> {
        self.inner.write_json_file(path, data, overwrite)
    }
}

/// The versions of these files; `None` unless they are consecutive entries, the newest first.
fn descending_versions(files: &[FileMeta]) -> Option<Range<u64>> {
    let version_of = |file: &FileMeta| version_of_entry(file.location.path().rsplit('/').next()?);
    let versions = version_of(files.last()?)?..version_of(files.first()?)? + 1;
    let expected = versions.clone().rev().map(Some);
    files
        .iter()
        .map(version_of)
        .eq(expected)
        .then_some(versions)
}
