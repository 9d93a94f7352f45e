//! The index of all objects. Conditional writes are checked and applied here, atomically.
//!
//! A writer first stages its bytes and then takes the lock of its key. Under the lock it checks the
//! conditions, publishes the bytes and changes the index, so that a condition can't become untrue
//! between check and write. Readers never take this lock. The locks are striped: several keys share
//! one.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

use http::StatusCode;
use parking_lot::{Mutex, MutexGuard, RwLock};
use s3mq_seam::random;
use s3s::dto::{ETag, ETagCondition};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};

use super::blob::{Attributes, Blob, Object, ObjectInfo, now};
use super::budget::{Budget, Chunk};
use super::files::{Files, StagedFile};

const STRIPES: usize = 64;

/// The objects of a bucket, sorted by key.
pub(super) type Objects = BTreeMap<String, Arc<Object>>;

pub(super) struct Store {
    buckets: RwLock<BTreeMap<String, Arc<Bucket>>>,
    stripes: [Mutex<()>; STRIPES],
    hasher: RandomState,
    /// The sequence number of the latest write.
    sequence: AtomicU64,
    pub(super) budget: Arc<Budget>,
    /// The files with the objects' bytes; `None` if the bytes are in memory.
    files: Option<Files>,
}

pub(super) struct Bucket {
    pub(super) created: SystemTime,
    pub(super) objects: RwLock<Objects>,
}

/// The state that a store recovers from its data directory when it starts.
#[derive(Default)]
pub(super) struct Recovered {
    pub(super) buckets: BTreeMap<String, Arc<Bucket>>,
    pub(super) last_sequence: u64,
}

/// The bytes of a pending write, which readers can't see yet.
enum Staged {
    Memory(Chunk),
    File(StagedFile),
}

/// The preconditions of a write, which the key's current object must meet.
#[derive(Debug, Clone, Default)]
pub(super) struct Conditions {
    pub(super) if_match: Option<ETagCondition>,
    pub(super) if_none_match: Option<ETagCondition>,
}

impl Store {
    pub(super) fn new(files: Option<Files>, found: Recovered, budget: Arc<Budget>) -> Self {
        Self {
            buckets: RwLock::new(found.buckets),
            stripes: [const { Mutex::new(()) }; STRIPES],
            hasher: RandomState::new(),
            sequence: AtomicU64::new(found.last_sequence),
            budget,
            files,
        }
    }

    /// Whether writes wait for a disk and so must not run on an async thread.
    pub(super) fn blocks(&self) -> bool {
        self.files.is_some()
    }

    /// The buckets' names and when they were created, sorted by name.
    pub(super) fn bucket_names(&self) -> Vec<(String, SystemTime)> {
        self.buckets
            .read()
            .iter()
            .map(|(name, bucket)| (name.clone(), bucket.created))
            .collect()
    }

    pub(super) fn bucket(&self, name: &str) -> S3Result<Arc<Bucket>> {
        self.buckets
            .read()
            .get(name)
            .cloned()
            .ok_or_else(|| s3_error!(NoSuchBucket, "The bucket does not exist."))
    }

    pub(super) fn object(&self, bucket: &str, key: &str) -> S3Result<Arc<Object>> {
        self.bucket(bucket)?.object(key).ok_or_else(no_such_key)
    }

    /// Creates a bucket. The caller must have checked its name.
    pub(super) fn create_bucket(&self, name: &str) -> S3Result<()> {
        let mut buckets = self.buckets.write();
        if buckets.contains_key(name) {
            return Err(s3_error!(
                BucketAlreadyOwnedByYou,
                "The bucket exists already and is yours."
            ));
        }
        if let Some(files) = &self.files {
            files.create_bucket(name).map_err(failed)?;
        }
        let bucket = Bucket {
            created: now(),
            objects: RwLock::default(),
        };
        buckets.insert(name.to_owned(), Arc::new(bucket));
        Ok(())
    }

    pub(super) fn delete_bucket(&self, name: &str) -> S3Result<()> {
        // Lock all stripes to keep writers out of the bucket. This can't deadlock, since a writer
        // locks only one stripe.
        let _no_writers: Vec<MutexGuard<'_, ()>> = self.stripes.iter().map(Mutex::lock).collect();
        if !self.bucket(name)?.objects.read().is_empty() {
            return Err(s3_error!(BucketNotEmpty, "The bucket is not empty."));
        }
        if let Some(files) = &self.files {
            files.delete_bucket(name).map_err(failed)?;
        }
        self.buckets.write().remove(name);
        Ok(())
    }

    /// Writes the concatenated `pieces` if the conditions hold.
    pub(super) fn put(
        &self,
        bucket: &str,
        key: &str,
        conditions: &Conditions,
        attributes: Attributes,
        pieces: Vec<Chunk>,
    ) -> S3Result<ObjectInfo> {
        // This early check only avoids staging bytes in vain. The check under the lock decides.
        conditions.check(self.bucket(bucket)?.object(key).as_deref())?;
        let info = ObjectInfo {
            etag: random::id().simple().to_string(),
            size: pieces.iter().map(|piece| piece.bytes.len() as u64).sum(),
            modified: now(),
            attributes,
        };
        let entry_bytes = info.attributes.entry_bytes(key);
        let held = self.budget.take(entry_bytes).map_err(failed)?;
        let staged = match &self.files {
            None => Staged::Memory(Chunk::join(pieces, &self.budget).map_err(failed)?),
            Some(files) => Staged::File(files.stage(bucket, key, &info, pieces).map_err(failed)?),
        };

        let _sole_writer = self.lock(bucket, key);
        let target_bucket = self.bucket(bucket)?;
        conditions.check(target_bucket.object(key).as_deref())?;
        let sequence = 1 + self.sequence.fetch_add(1, Ordering::Relaxed);
        let blob = match staged {
            Staged::Memory(piece) => Blob::Memory(piece),
            Staged::File(file) => Blob::File(file.publish(sequence).map_err(failed)?),
        };
        let object = Arc::new(Object {
            info: info.clone(),
            blob,
            _held: Some(held),
        });
        let replaced = target_bucket.objects.write().insert(key.to_owned(), object);
        if let Some(replaced) = replaced
            && let Err(error) = replaced.blob.remove()
        {
            // The write has succeeded. The next start removes the file that is left over.
            tracing::warn!("cannot remove what was overwritten in bucket {bucket}: {error}");
        }
        Ok(info)
    }

    /// Removes an object if the conditions hold. A missing object is no error, as in S3.
    pub(super) fn delete(&self, bucket: &str, key: &str, conditions: &Conditions) -> S3Result<()> {
        let _sole_writer = self.lock(bucket, key);
        let target_bucket = self.bucket(bucket)?;
        conditions.check(target_bucket.object(key).as_deref())?;
        // Remove the object from the index first: a reader that finds the file gone looks the key
        // up again.
        let Some(object) = target_bucket.objects.write().remove(key) else {
            return Ok(());
        };
        if let Err(error) = object.blob.remove() {
            target_bucket.objects.write().insert(key.to_owned(), object);
            return Err(failed(error));
        }
        Ok(())
    }

    fn lock(&self, bucket: &str, key: &str) -> MutexGuard<'_, ()> {
        let stripe = self.hasher.hash_one((bucket, key)) as usize % STRIPES;
        self.stripes[stripe].lock()
    }
}

impl Bucket {
    pub(super) fn object(&self, key: &str) -> Option<Arc<Object>> {
        self.objects.read().get(key).cloned()
    }
}

impl Conditions {
    /// Checks the conditions against the current object of the key.
    pub(super) fn check(&self, current: Option<&Object>) -> S3Result<()> {
        if let Some(wanted) = &self.if_match {
            let current = current.ok_or_else(no_such_key)?;
            if !matches(wanted, &current.info) {
                return Err(precondition_failed());
            }
        }
        match (&self.if_none_match, current) {
            (Some(unwanted), Some(current)) if matches(unwanted, &current.info) => {
                Err(precondition_failed())
            }
            _ => Ok(()),
        }
    }
}

/// Whether an object meets an ETag condition. A weak ETag never matches, since this server has
/// none.
pub(super) fn matches(condition: &ETagCondition, info: &ObjectInfo) -> bool {
    match condition {
        ETagCondition::Any => true,
        ETagCondition::ETag(ETag::Strong(etag)) => *etag == info.etag,
        ETagCondition::ETag(ETag::Weak(_)) => false,
    }
}

fn no_such_key() -> S3Error {
    s3_error!(NoSuchKey, "The key does not exist.")
}

pub(super) fn precondition_failed() -> S3Error {
    s3_error!(
        PreconditionFailed,
        "A condition of the request does not hold."
    )
}

/// Converts an I/O error to an S3 error: `InsufficientStorage` if the memory budget or the disk is
/// full, and otherwise `InternalError`.
pub(super) fn failed(error: io::Error) -> S3Error {
    tracing::warn!("refused a request: {error}");
    if !matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    ) {
        return s3_error!(InternalError, "The server's disk failed: {error}");
    }
    let mut full = S3Error::new(S3ErrorCode::Custom("InsufficientStorage".into()));
    // Answer 400 instead of 507, because clients retry after a 5xx, and the store would still be
    // full.
    full.set_status_code(StatusCode::BAD_REQUEST);
    full.set_message(format!("The server has no more room: {error}"));
    full
}
