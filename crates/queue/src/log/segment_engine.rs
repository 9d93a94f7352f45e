//! An engine that answers the kernel's listings of a long log from a [`Segment`], and that skips
//! plain appends. Don't use it to read the data files or the transactions of a table.
//!
//! The kernel reads `_last_checkpoint`, and then lists the log from that checkpoint's version on.
//! So the start of the listing shows whether the table is young, without a further request.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use delta_kernel::{
    Engine, EvaluationHandler, FileMeta, FileSlice, JsonHandler, KernelResult,
    KernelResultIterator, ParquetHandler, StorageHandler,
};
use s3mq_seam::block_on;
use url::Url;

use super::appends::{AppendSkipper, BackwardScan};
use super::file_names::{checkpoint_name, entry_name, parse_version};
use super::kernel::engine;
use super::lake::Lake;
use super::segment::Segment;

/// The size that each entry is listed with. The kernel reads an entry whole whatever its size, but
/// warns of a size of 0.
const ENTRY_BYTES: u64 = 1;

type Results<T> = Box<dyn KernelResultIterator<T>>;

/// The engine for building one snapshot.
#[derive(Clone)]
pub(crate) struct SegmentEngine {
    inner: Arc<dyn Engine>,
    entries: Arc<AppendSkipper>,
    lake: Lake,
    /// The snapshot's version; `None` for the latest.
    version: Option<u64>,
    /// Set by the first listing. For a version before the last checkpoint, the kernel lists several
    /// times, each time from further back.
    segment: Arc<OnceLock<Option<Segment>>>,
}

impl SegmentEngine {
    /// Call this within a runtime, on a thread that may block.
    pub(crate) fn new(lake: &Lake, version: Option<u64>) -> Self {
        let inner = Arc::new(engine(lake));
        let entries = AppendSkipper {
            inner: inner.json_handler(),
            lake: lake.clone(),
            scan: OnceLock::new(),
        };
        Self {
            inner,
            entries: Arc::new(entries),
            lake: lake.clone(),
            version,
            segment: Arc::default(),
        }
    }

    /// Whether the kernel was given a segment in place of the store's listing.
    pub(crate) fn has_skipped_listing(&self) -> bool {
        matches!(self.segment.get(), Some(Some(_)))
    }

    /// What was found out about the entries since the checkpoint; `None` if there are none.
    pub(crate) fn scan(&self) -> Option<&BackwardScan> {
        self.entries.scan.get()
    }

    fn find_segment(&self, hint: u64) -> Option<Segment> {
        let find = || block_on(Segment::find(&self.lake, hint, self.version));
        *self.segment.get_or_init(find)
    }
}

/// The files of a segment from `first_version` on, sorted by name. `start` is a URL in the log.
fn list_segment(segment: Segment, start: Url, first_version: u64) -> Results<FileMeta> {
    let file = move |name: String, size| {
        Ok(FileMeta {
            location: start.join(&name)?,
            last_modified: 0,
            size,
        })
    };
    let mut checkpoint = None;
    if segment.checkpoint >= first_version {
        let name = checkpoint_name(segment.checkpoint);
        checkpoint = Some(file(name, segment.checkpoint_bytes));
    }
    let versions = first_version.max(segment.checkpoint)..=segment.last_version;
    let entries = versions.map(move |version| file(entry_name(version), ENTRY_BYTES));
    Box::new(checkpoint.into_iter().chain(entries))
}

/// The `files` of a sorted listing that come before `end`.
fn files_before(files: Results<FileMeta>, end: Option<Url>) -> Results<FileMeta> {
    let Some(end) = end else {
        return files;
    };
    Box::new(files.take_while(move |file| match file {
        Ok(file) => file.location < end,
        Err(_) => true,
    }))
}

impl StorageHandler for SegmentEngine {
    fn list_from(&self, start: &Url, end: Option<&Url>) -> KernelResult<Results<FileMeta>> {
        if let Some((_, name)) = start.path().rsplit_once('/')
            && let Some(first_version) = parse_version(name)
            && let Some(segment) = self.find_segment(first_version)
        {
            let files = list_segment(segment, start.clone(), first_version);
            return Ok(files_before(files, end.cloned()));
        }
        self.inner.storage_handler().list_from(start, end)
    }

    fn read_files(&self, files: Vec<FileSlice>) -> KernelResult<Results<Bytes>> {
        self.inner.storage_handler().read_files(files)
    }

    fn copy_atomic(&self, from: &Url, to: &Url) -> KernelResult<()> {
        self.inner.storage_handler().copy_atomic(from, to)
    }

    fn put(&self, path: &Url, data: Bytes, overwrite: bool) -> KernelResult<()> {
        self.inner.storage_handler().put(path, data, overwrite)
    }

    fn head(&self, path: &Url) -> KernelResult<FileMeta> {
        self.inner.storage_handler().head(path)
    }

    fn delete(&self, path: &Url) -> KernelResult<()> {
        self.inner.storage_handler().delete(path)
    }
}

impl Engine for SegmentEngine {
    fn storage_handler(&self) -> Arc<dyn StorageHandler> {
        Arc::new(self.clone())
    }

    fn evaluation_handler(&self) -> Arc<dyn EvaluationHandler> {
        self.inner.evaluation_handler()
    }

    fn json_handler(&self) -> Arc<dyn JsonHandler> {
        self.entries.clone()
    }

    fn parquet_handler(&self) -> Arc<dyn ParquetHandler> {
        self.inner.parquet_handler()
    }
}
