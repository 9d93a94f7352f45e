//! A cache of the log files that are read when a table is opened: the last checkpoint and the
//! entries after it. A consumer needs these files again, to choose its starting point and to
//! deliver their messages.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetRange, GetResult, GetResultPayload, ListResult, MultipartUpload,
    ObjectMeta, ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use parking_lot::Mutex;
use s3mq_clock::BootInstant;
use tokio::sync::OnceCell;

use super::entries::ReadEntry;
use super::file_names::{version_of_checkpoint, version_of_entry};

/// The limit on the total size of the cached entries. Entries that don't fit are fetched again.
const MAX_BYTES: usize = 16 << 20;
/// How many bytes at the end of a checkpoint are fetched and cached by the first GET. The kernel
/// would otherwise read the file from its end in up to eleven sequential GETs. This size covers a
/// whole checkpoint of a few thousand data files.
const CHECKPOINT_END_BYTES: u64 = 1 << 20;

/// A store wrapper that caches the entries of one log and the end of one checkpoint.
pub(super) struct KeptLog {
    inner: Arc<dyn ObjectStore>,
    kept: Mutex<KeptEntries>,
    checkpoint: OnceCell<Part>,
}

#[derive(Default)]
struct KeptEntries {
    by_version: BTreeMap<u64, ReadEntry>,
    total_bytes: usize,
}

/// The bytes of an object from `start` on.
struct Part {
    meta: ObjectMeta,
    start: u64,
    bytes: Bytes,
}

impl Part {
    /// Serves a range GET from memory; `None` unless the whole range is cached.
    fn get(&self, location: &Path, range: &Range<u64>) -> Option<GetResult> {
        if *location != self.meta.location {
            return None;
        }
        let start = usize::try_from(range.start.checked_sub(self.start)?).ok()?;
        let end = usize::try_from(range.end.checked_sub(self.start)?).ok()?;
        let bytes = self.bytes.get(start..end)?;
        Some(answer(
            self.meta.clone(),
            range.clone(),
            self.bytes.slice_ref(bytes),
        ))
    }
}

fn answer(meta: ObjectMeta, range: Range<u64>, bytes: Bytes) -> GetResult {
    let payload = GetResultPayload::Stream(stream::iter([Ok(bytes)]).boxed());
    GetResult {
        payload,
        meta,
        range,
        attributes: Default::default(),
    }
}

impl KeptLog {
    pub(super) fn new(inner: Arc<dyn ObjectStore>) -> Self {
        Self {
            inner,
            kept: Mutex::default(),
            checkpoint: OnceCell::new(),
        }
    }

    pub(super) fn entry(&self, version: u64) -> Option<ReadEntry> {
        self.kept.lock().by_version.get(&version).cloned()
    }

    /// GETs a range of a checkpoint, from the cache if possible. The first range that the kernel
    /// requests is assumed to be the end of the file.
    async fn get_checkpoint_range(&self, location: &Path, range: Range<u64>) -> Result<GetResult> {
        let end = self
            .checkpoint
            .get_or_try_init(|| self.fetch_checkpoint_end(location, range.end))
            .await?;
        if let Some(kept) = end.get(location, &range) {
            return Ok(kept);
        }
        let options = GetOptions::new().with_range(Some(range));
        self.inner.get_opts(location, options).await
    }

    async fn fetch_checkpoint_end(&self, location: &Path, size: u64) -> Result<Part> {
        let range = size.saturating_sub(CHECKPOINT_END_BYTES)..size;
        let options = GetOptions::new().with_range(Some(range));
        let object = self.inner.get_opts(location, options).await?;
        Ok(Part {
            meta: object.meta.clone(),
            start: object.range.start,
            bytes: object.bytes().await?,
        })
    }

    /// GETs an entry, and caches it unless the cache is full.
    async fn fetch(&self, location: &Path, version: u64) -> Result<ReadEntry> {
        let asked = BootInstant::now();
        let object = self.inner.get_opts(location, GetOptions::default()).await?;
        let written_ms = object.meta.last_modified.timestamp_millis();
        // The body is copied, since it may be a slice of a larger buffer and would keep all of that
        // buffer in memory.
        let bytes = Bytes::copy_from_slice(&object.bytes().await?);
        let size = bytes.len();
        let read = ReadEntry {
            version,
            bytes: Some(bytes),
            written_ms,
            asked,
        };

        let mut kept = self.kept.lock();
        if kept.total_bytes + size <= MAX_BYTES {
            kept.total_bytes += size;
            kept.by_version.insert(version, read.clone());
        }
        Ok(read)
    }
}

impl fmt::Display for KeptLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.inner, f)
    }
}

impl fmt::Debug for KeptLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeptLog").finish_non_exhaustive()
    }
}

#[async_trait]
impl ObjectStore for KeptLog {
    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let name = location.filename().unwrap_or_default();
        if let Some(GetRange::Bounded(range)) = &options.range
            && version_of_checkpoint(name).is_some()
        {
            return self.get_checkpoint_range(location, range.clone()).await;
        }
        let is_whole = !options.head && options.range.is_none();
        let version = match version_of_entry(name) {
            Some(version) if is_whole => version,
            _ => return self.inner.get_opts(location, options).await,
        };

        let read = match self.entry(version) {
            Some(read) => read,
            None => self.fetch(location, version).await?,
        };
        let bytes = read.bytes.unwrap_or_default();
        let size = bytes.len() as u64;
        let last_modified =
            chrono::DateTime::from_timestamp_millis(read.written_ms).unwrap_or_default();
        let meta = ObjectMeta {
            location: location.clone(),
            last_modified,
            size,
            e_tag: None,
            version: None,
        };
        Ok(answer(meta, 0..size, bytes))
    }

    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.inner.put_opts(location, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.inner.put_multipart_opts(location, options).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.inner.delete_stream(locations)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner.list(prefix)
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner.list_with_offset(prefix, offset)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.inner.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.inner.copy_opts(from, to, options).await
    }
}
