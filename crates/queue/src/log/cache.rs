//! A cache of the log files that are read when a table is opened: the last checkpoint and the
//! entries after it. A consumer needs these files again, to choose its starting point and to
//! deliver their messages.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, stream};
use object_store::path::Path;
use object_store::{
    Error, GetOptions, GetRange, GetResult, GetResultPayload, ObjectMeta, ObjectStore, Result,
};
use parking_lot::Mutex;
use s3mq_clock::BootInstant;
use tokio::sync::OnceCell;
use tokio::time::timeout;

use super::SHORTCUT_TIMEOUT;
use super::entries::ReadEntry;
use super::file_names::{LAST_CHECKPOINT, version_of_checkpoint, version_of_entry};

/// The limit on the total size of the cached entries. Entries that don't fit are fetched again.
const MAX_BYTES: usize = 16 << 20;
/// How many bytes at the end of a checkpoint are fetched and cached by the first GET. The kernel
/// would otherwise read the file from its end in up to eleven sequential GETs. This size covers a
/// whole checkpoint of a few thousand data files.
const CHECKPOINT_END_BYTES: u64 = 1 << 20;

/// Caches the entries of one log, its hint, and the end of one checkpoint.
pub(super) struct LogCache {
    inner: Arc<dyn ObjectStore>,
    cached: Mutex<CachedEntries>,
    checkpoint: OnceCell<Part>,
    /// The answer for `_last_checkpoint`. It serves a single read, since that file changes.
    hint: Mutex<Option<Result<GetResult>>>,
}

#[derive(Default)]
struct CachedEntries {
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
        extensions: Default::default(),
    }
}

impl LogCache {
    pub(super) fn new(inner: Arc<dyn ObjectStore>) -> Self {
        Self {
            inner,
            cached: Mutex::default(),
            checkpoint: OnceCell::new(),
            hint: Mutex::default(),
        }
    }

    pub(super) fn entry(&self, version: u64) -> Option<ReadEntry> {
        self.cached.lock().by_version.get(&version).cloned()
    }

    /// Fetches `_last_checkpoint`. If that fails or takes long, its reader requests it again.
    pub(super) async fn prefetch_hint(&self, key: &Path) {
        let get = self.inner.get_opts(key, GetOptions::default());
        if let Ok(answer @ (Ok(_) | Err(Error::NotFound { .. }))) =
            timeout(SHORTCUT_TIMEOUT, get).await
        {
            *self.hint.lock() = Some(answer);
        }
    }

    /// GETs a file of the log, from the cache if possible.
    pub(super) async fn get(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let name = location.filename().unwrap_or_default();
        if name == LAST_CHECKPOINT
            && let Some(answer) = self.hint.lock().take()
        {
            return answer;
        }
        if let Some(GetRange::Bounded(range)) = options.range.clone()
            && version_of_checkpoint(name).is_some()
        {
            return self.get_checkpoint_range(location, range, options).await;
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

    /// GETs a range of a checkpoint, from the cache if possible. The first range that the kernel
    /// requests is assumed to be the end of the file.
    async fn get_checkpoint_range(
        &self,
        location: &Path,
        range: Range<u64>,
        options: GetOptions,
    ) -> Result<GetResult> {
        let end = self
            .checkpoint
            .get_or_try_init(|| self.fetch_checkpoint_end(location, range.end, options.clone()))
            .await?;
        if let Some(cached) = end.get(location, &range) {
            return Ok(cached);
        }
        self.inner.get_opts(location, options).await
    }

    async fn fetch_checkpoint_end(
        &self,
        location: &Path,
        size: u64,
        options: GetOptions,
    ) -> Result<Part> {
        let range = size.saturating_sub(CHECKPOINT_END_BYTES)..size;
        let options = options.with_range(Some(range));
        let object = self.inner.get_opts(location, options).await?;
        Ok(Part {
            meta: object.meta.clone(),
            start: object.range.start,
            bytes: object.bytes().await?,
        })
    }

    /// GETs an entry, and caches it unless the cache is full.
    async fn fetch(&self, location: &Path, version: u64) -> Result<ReadEntry> {
        let requested_at = BootInstant::now();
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
            requested_at,
        };

        let mut cached = self.cached.lock();
        if cached.total_bytes + size <= MAX_BYTES {
            cached.total_bytes += size;
            cached.by_version.insert(version, read.clone());
        }
        Ok(read)
    }
}

impl fmt::Debug for LogCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogCache").finish_non_exhaustive()
    }
}
