//! Persists objects as files in a data directory.
//!
//! ```text
//! s3mq.lock                    held while a server runs; a second one is refused
//! tmp/                         writes that were not published; emptied at every start
//! buckets/{bucket}/{sequence}  one write: a line of JSON (key, ETag, size, ...), then the bytes
//! ```
//!
//! A file is renamed into its bucket once it is written and the request's preconditions hold, so
//! every file in a bucket is complete. Nothing is fsynced. Keys are never used as paths, so `../x`
//! is safe, and `a` can exist beside `a/b`. A server that is killed between publishing a file and
//! removing its predecessor leaves two files for one key. The file with the higher sequence number
//! is the newer.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{self, File, TryLockError};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures::StreamExt;
use futures::stream;
use parking_lot::RwLock;
use s3s::Body;
use s3s::dto::StreamingBlob;
use serde::{Deserialize, Serialize};

use super::blob::{Blob, Object, ObjectInfo};
use super::budget::Chunk;
use super::error::ServerError;
use super::store::{Bucket, Objects, Recovered};

/// How much of a file is read at once. Larger objects are streamed in chunks of this size.
const CHUNK_BYTES: u64 = 1 << 20;

/// Maximum length of the JSON header in a file's first line. A valid header is shorter, because its
/// key and metadata had to fit into the headers of one HTTP request.
const MAX_HEADER_BYTES: u64 = 1 << 20;

/// The version of the files' format.
const FORMAT: u32 = 1;

pub(super) struct Files {
    tmp: PathBuf,
    buckets: PathBuf,
    /// How many files were staged so far. The count names the next file in `tmp`.
    staged: AtomicU64,
    /// The locked `s3mq.lock`. The system releases the lock when the process ends, however it ends.
    _lock: File,
}

/// The first line of a file.
#[derive(Serialize, Deserialize)]
struct Header<K> {
    s3mq: u32,
    key: K,
    #[serde(flatten)]
    info: ObjectInfo,
}

impl Files {
    /// Opens a directory, which is created if absent, and finds the objects in it.
    pub(super) fn open(root: PathBuf) -> Result<(Self, Recovered), ServerError> {
        let tmp = root.join("tmp");
        let buckets = root.join("buckets");
        let lock = lock_directory(&root)?;

        fs::create_dir_all(&tmp).map_err(data_dir_error(&tmp))?;
        for unpublished in fs::read_dir(&tmp).map_err(data_dir_error(&tmp))? {
            unpublished
                .and_then(|file| fs::remove_file(file.path()))
                .map_err(data_dir_error(&tmp))?;
        }

        fs::create_dir_all(&buckets).map_err(data_dir_error(&buckets))?;
        let found = recover_buckets(&buckets).map_err(data_dir_error(&buckets))?;
        let files = Self {
            tmp,
            buckets,
            staged: AtomicU64::new(0),
            _lock: lock,
        };
        Ok((files, found))
    }

    pub(super) fn create_bucket(&self, bucket: &str) -> io::Result<()> {
        fs::create_dir(self.buckets.join(bucket))
    }

    pub(super) fn delete_bucket(&self, bucket: &str) -> io::Result<()> {
        fs::remove_dir(self.buckets.join(bucket))
    }

    /// Writes an object's header and its `pieces` to a temporary file.
    pub(super) fn stage(
        &self,
        bucket: &str,
        key: &str,
        info: &ObjectInfo,
        pieces: Vec<Chunk>,
    ) -> io::Result<StagedFile> {
        let mut header = serde_json::to_vec(&Header {
            s3mq: FORMAT,
            key,
            info: info.clone(),
        })?;
        header.push(b'\n');
        let number = self.staged.fetch_add(1, Ordering::Relaxed);
        let path = self.tmp.join(number.to_string());
        let mut file = File::create_new(&path)?;
        // Create the guard before writing, so that a failed write deletes the file.
        let staged = StagedFile {
            path,
            bucket: self.buckets.join(bucket),
            offset: header.len() as u64,
        };
        file.write_all(&header)?;
        for piece in pieces {
            file.write_all(&piece.bytes)?;
        }
        Ok(staged)
    }
}

/// Creates the data directory if needed, and locks it. Refuses a directory with foreign files.
fn lock_directory(root: &Path) -> Result<File, ServerError> {
    let lock_file = root.join("s3mq.lock");
    fs::create_dir_all(root).map_err(data_dir_error(root))?;
    let is_empty = fs::read_dir(root)
        .map_err(data_dir_error(root))?
        .next()
        .is_none();
    if !is_empty && !lock_file.exists() {
        return Err(ServerError::NotADataDir(root.to_owned()));
    }

    let lock = File::options().create(true).append(true).open(&lock_file);
    let lock = lock.map_err(data_dir_error(&lock_file))?;
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => Err(ServerError::DataDirInUse(root.to_owned())),
        Err(TryLockError::Error(source)) => Err(ServerError::DataDir(lock_file, source)),
    }
}

/// Returns a function for `map_err` that adds `path` to an I/O error.
fn data_dir_error(path: &Path) -> impl FnOnce(io::Error) -> ServerError {
    move |source| ServerError::DataDir(path.to_owned(), source)
}

/// A temporary file that hasn't been moved into its bucket yet. Dropping it deletes the file.
pub(super) struct StagedFile {
    path: PathBuf,
    bucket: PathBuf,
    offset: u64,
}

impl StagedFile {
    /// Moves the file into its bucket. If a key has two files, the one with the higher `sequence`
    /// is the newer.
    pub(super) fn publish(self, sequence: u64) -> io::Result<ObjectFile> {
        let path = self.bucket.join(format!("{sequence:016x}"));
        fs::rename(&self.path, &path)?;
        Ok(ObjectFile {
            path,
            offset: self.offset,
        })
    }
}

impl Drop for StagedFile {
    fn drop(&mut self) {
        // Errors are ignored. After `publish`, the path no longer exists. Any other leftover is
        // removed when the server next starts.
        let _ = fs::remove_file(&self.path);
    }
}

pub(super) struct ObjectFile {
    path: PathBuf,
    /// Where the object's bytes begin, after the first line.
    offset: u64,
}

impl ObjectFile {
    pub(super) async fn read(&self, range: Range<u64>) -> io::Result<StreamingBlob> {
        let path = self.path.clone();
        let range = self.offset + range.start..self.offset + range.end;
        let is_one_chunk = range.end - range.start <= CHUNK_BYTES;
        let rest = after_first_chunk(&range);
        let (file, first) = blocking(move || {
            let file = File::open(path)?;
            let first = read_chunk(&file, &range)?;
            Ok((file, first))
        })
        .await?;
        if is_one_chunk {
            return Ok(StreamingBlob::from(Body::from(first)));
        }
        // Keep the file open, so that it stays readable even if the object is deleted or replaced
        // during the download.
        let rest = stream::try_unfold((Arc::new(file), rest), |(file, rest)| async move {
            if rest.is_empty() {
                return Ok(None);
            }
            let next = after_first_chunk(&rest);
            let reader = file.clone();
            let chunk = blocking(move || read_chunk(&reader, &rest)).await?;
            Ok::<_, io::Error>(Some((chunk, (file, next))))
        });
        Ok(StreamingBlob::wrap(stream::iter([Ok(first)]).chain(rest)))
    }

    pub(super) fn remove(&self) -> io::Result<()> {
        fs::remove_file(&self.path)
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    s3mq_seam::spawn_blocking(work)
        .await
        .map_err(io::Error::other)?
}

/// Returns `range` without the first chunk, which [`read_chunk`] reads.
fn after_first_chunk(range: &Range<u64>) -> Range<u64> {
    let start = (range.start + CHUNK_BYTES).min(range.end);
    start..range.end
}

/// Reads the first chunk of a range.
fn read_chunk(file: &File, range: &Range<u64>) -> io::Result<Bytes> {
    let length = (range.end - range.start).min(CHUNK_BYTES);
    let mut chunk = vec![0; length as usize];
    file.read_exact_at(&mut chunk, range.start)?;
    Ok(chunk.into())
}

/// Reads the buckets that an earlier server left.
fn recover_buckets(buckets: &Path) -> io::Result<Recovered> {
    let mut found = Recovered::default();
    for entry in fs::read_dir(buckets)? {
        let entry = entry?;
        match entry.file_name().to_str() {
            Some(name) if s3s::path::check_bucket_name(name) => {
                let created = entry.metadata()?.modified()?;
                let (objects, last_sequence) = recover_objects(&entry.path())?;
                found.last_sequence = found.last_sequence.max(last_sequence);
                let bucket = Bucket {
                    created,
                    objects: RwLock::new(objects),
                };
                found.buckets.insert(name.to_owned(), Arc::new(bucket));
            }
            _ => tracing::warn!("{} is not a bucket; ignored", entry.path().display()),
        }
    }
    Ok(found)
}

/// One write of a key, as found in a file.
struct Version {
    sequence: u64,
    object: Object,
}

/// Returns a bucket's objects and its highest sequence number. Removes files that were superseded.
fn recover_objects(bucket: &Path) -> io::Result<(Objects, u64)> {
    let mut latest: BTreeMap<String, Version> = BTreeMap::new();
    let mut last_sequence = 0;
    for entry in fs::read_dir(bucket)? {
        let path = entry?.path();
        let Some((key, version)) = read_object(&path)? else {
            tracing::warn!("{} is not a whole object; ignored", path.display());
            continue;
        };
        last_sequence = last_sequence.max(version.sequence);
        match latest.entry(key) {
            Entry::Vacant(free) => {
                free.insert(version);
            }
            Entry::Occupied(mut other) if other.get().sequence < version.sequence => {
                let older = other.insert(version);
                older.object.blob.remove()?;
            }
            Entry::Occupied(_) => version.object.blob.remove()?,
        }
    }
    let objects = latest
        .into_iter()
        .map(|(key, version)| (key, Arc::new(version.object)))
        .collect();
    Ok((objects, last_sequence))
}

/// The object in a file, with its sequence number and key; `None` if the file isn't a whole object.
fn read_object(path: &Path) -> io::Result<Option<(String, Version)>> {
    let name = path.file_name().and_then(|name| name.to_str());
    let Some(Ok(sequence)) = name.map(|name| u64::from_str_radix(name, 16)) else {
        return Ok(None);
    };
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let mut line = Vec::new();
    BufReader::new(file.take(MAX_HEADER_BYTES)).read_until(b'\n', &mut line)?;
    let Ok(header) = serde_json::from_slice::<Header<String>>(&line) else {
        return Ok(None);
    };
    let offset = line.len() as u64;
    if header.s3mq != FORMAT || length != offset + header.info.size {
        return Ok(None);
    }
    let blob = Blob::File(ObjectFile {
        path: path.to_owned(),
        offset,
    });
    let object = Object {
        info: header.info,
        blob,
        _held: None,
    };
    Ok(Some((header.key, Version { sequence, object })))
}
