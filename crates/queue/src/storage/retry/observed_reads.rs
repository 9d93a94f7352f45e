//! A concurrency limit, a callback and a cache for the GETs that read the log while a checkpoint is
//! made.
//!
//! The callback receives each object that was read, and uses it to count the table's data files.
//! The cache holds log entries, since delta-rs's kernel reads each entry twice
//! (`docs/decisions/0005`).

use std::collections::HashMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, stream};
use object_store::path::Path;
use object_store::{Attributes, GetResult, GetResultPayload, ObjectMeta};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// Observes the objects that are read.
pub(crate) trait ReadObserver: fmt::Debug + Send + Sync {
    /// Called after a whole object was read. Returns whether to cache the object for the next read.
    /// Only immutable objects may be cached.
    fn read(&self, location: &Path, body: &[u8]) -> bool;
}

/// Limits the number of concurrent GETs, and passes each fetched object to an observer.
#[derive(Clone, Debug)]
pub(crate) struct ObservedReads {
    pub(in crate::storage) permits: Arc<Semaphore>,
    observer: Arc<dyn ReadObserver>,
    kept: Arc<Mutex<Kept>>,
    /// Objects whose contents were supplied in advance. Reading one sends no GET, but still calls
    /// the observer.
    prefilled: Arc<Mutex<HashMap<Path, Bytes>>>,
}

/// A cache of objects that were read once and will be read once more.
#[derive(Debug, Default)]
struct Kept {
    objects: HashMap<Path, CachedObject>,
    bytes: usize,
}

/// The cache's capacity. Objects that don't fit are fetched again.
const MAX_KEPT_BYTES: usize = 64 << 20;

/// An object that was read whole.
#[derive(Clone, Debug)]
pub(in crate::storage) struct CachedObject {
    pub meta: ObjectMeta,
    pub range: Range<u64>,
    pub attributes: Attributes,
    pub body: Bytes,
}

impl CachedObject {
    /// Wraps `body` with placeholder metadata.
    fn from_body(location: Path, body: Bytes) -> Self {
        let size = body.len() as u64;
        let meta = ObjectMeta {
            location,
            last_modified: Default::default(),
            size,
            e_tag: None,
            version: None,
        };
        Self {
            meta,
            range: 0..size,
            attributes: Attributes::default(),
            body,
        }
    }
}

impl From<CachedObject> for GetResult {
    fn from(object: CachedObject) -> Self {
        Self {
            payload: GetResultPayload::Stream(stream::iter([Ok(object.body)]).boxed()),
            meta: object.meta,
            range: object.range,
            attributes: object.attributes,
            extensions: Default::default(),
        }
    }
}

impl ObservedReads {
    pub(crate) fn new(max_at_once: usize, observer: Arc<dyn ReadObserver>) -> Self {
        Self {
            permits: Arc::new(Semaphore::new(max_at_once)),
            observer,
            kept: Arc::default(),
            prefilled: Arc::default(),
        }
    }

    /// Provides the contents of objects, so that they needn't be fetched.
    pub(crate) fn prefill(&self, objects: impl Iterator<Item = (Path, Bytes)>) {
        self.prefilled.lock().extend(objects);
    }

    /// Forgets all objects, so that the next reads ask the store.
    pub(crate) fn clear(&self) {
        self.prefilled.lock().clear();
        *self.kept.lock() = Kept::default();
    }

    /// Passes an object to the observer, and caches it if the observer asks for that.
    pub(in crate::storage) fn note(&self, location: Path, read: &CachedObject) {
        if !self.observer.read(&location, &read.body) {
            return;
        }
        let mut kept = self.kept.lock();
        if kept.bytes + read.body.len() > MAX_KEPT_BYTES {
            return;
        }
        // The body is copied, since it may be a slice that keeps a larger buffer in memory.
        let copy = CachedObject {
            body: Bytes::copy_from_slice(&read.body),
            ..read.clone()
        };
        kept.bytes += copy.body.len();
        if let Some(replaced) = kept.objects.insert(location, copy) {
            kept.bytes -= replaced.body.len();
        }
    }

    /// Returns a prefilled or cached object. A cached object is evicted by this read.
    pub(in crate::storage) fn take(&self, location: &Path) -> Option<CachedObject> {
        if let Some(body) = self.prefilled.lock().remove(location) {
            let object = CachedObject::from_body(location.clone(), body);
            self.note(location.clone(), &object);
            return Some(object);
        }
        let mut kept = self.kept.lock();
        let object = kept.objects.remove(location)?;
        kept.bytes -= object.body.len();
        Some(object)
    }
}
