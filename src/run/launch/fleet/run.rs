//! Reads and writes the objects of a fleet's run. All of them are in the reserved directory
//! `_s3mq/` below the run's prefix, so the user's objects are never touched.
//!
//! A listing may lack a key that is being overwritten, and a 404 may be wrong. So an object counts
//! as absent only if several answers agree.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use object_store::PutMode;
use object_store::path::Path as Key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::sleep;

use super::bucket::Bucket;
use super::manifest::refuse_live;
use crate::base::exit::Failure;
use crate::results::files::PartialFile;
use s3mq_queue::storage::{Prefix, Store};

/// The object that names the run's leader and its current phase.
pub(super) const MANIFEST: &str = "run.json";
/// The directory for temporary objects, which are needed only while the run lasts.
pub(super) const FLEET: &str = "fleet";
pub(super) const PAYLOAD: &str = "fleet/payload";
pub(super) const RESULTS: &str = "results";

/// The size of the parts into which a file is split. Each part is a separate object, since the
/// client holds a whole object in memory.
pub(super) const PART_BYTES: u64 = 8 << 20;

/// How many consecutive GETs or listings must miss an object before it counts as absent.
const ABSENCE_CHECKS: usize = 3;
/// The pause between two checks for an absent object. It is longer than a write takes.
const PAUSE_BETWEEN_CHECKS: Duration = Duration::from_millis(200);

/// The object name for one part of a file. Part 0 has the plain name of the file.
pub(super) fn part_name(name: &str, part: u32) -> String {
    if part == 0 {
        name.to_owned()
    } else {
        format!("{name}.part-{part:06}")
    }
}

/// An entry of a directory's listing.
pub(super) struct ListedObject {
    /// The object's name within the directory.
    pub(super) name: String,
    pub(super) e_tag: Option<String>,
}

/// The bucket and the prefix that hold a run's objects. Cheap to clone.
#[derive(Clone)]
pub(crate) struct RunPrefix {
    pub(super) bucket: Arc<dyn Bucket>,
    prefix: Prefix,
}

impl fmt::Display for RunPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the run {}", self.prefix)
    }
}

impl RunPrefix {
    pub(crate) fn new(bucket: impl Bucket + 'static, prefix: &Prefix) -> Self {
        Self {
            bucket: Arc::new(bucket),
            prefix: prefix.clone(),
        }
    }

    pub(super) fn key(&self, name: &str) -> Key {
        key_in(&self.prefix, name)
    }

    /// Fetches an object's body. A 404 may be wrong, so this returns `None` only after
    /// [`ABSENCE_CHECKS`] attempts.
    pub(super) async fn get(&self, name: &str) -> Result<Option<Bytes>, Failure> {
        let key = self.key(name);
        for _ in 1..ABSENCE_CHECKS {
            if let Some(body) = self.bucket.get(&key).await? {
                return Ok(Some(body));
            }
            sleep(PAUSE_BETWEEN_CHECKS).await;
        }
        self.bucket.get(&key).await
    }

    /// Like [`Self::get`], but parses the body as JSON.
    pub(super) async fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Failure> {
        self.parse(name, self.get(name).await?)
    }

    /// Reads an object with one request, so `None` doesn't prove that the object is absent.
    pub(super) async fn poll<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Failure> {
        self.parse(name, self.bucket.get(&self.key(name)).await?)
    }

    fn parse<T: DeserializeOwned>(
        &self,
        name: &str,
        body: Option<Bytes>,
    ) -> Result<Option<T>, Failure> {
        let Some(body) = body else {
            return Ok(None);
        };
        let value = serde_json::from_slice(&body).map_err(|error| self.damaged(name, error))?;
        Ok(Some(value))
    }

    /// The failure for an object that can't be used.
    pub(super) fn damaged(&self, name: &str, problem: impl fmt::Display) -> Failure {
        Failure::runtime(format!(
            "cannot use {} ({problem}); choose another --run",
            self.key(name)
        ))
    }

    pub(super) async fn write(&self, name: &str, value: &impl Serialize) -> Result<(), Failure> {
        self.put(name, value, PutMode::Overwrite).await
    }

    pub(super) async fn put(
        &self,
        name: &str,
        value: &impl Serialize,
        mode: PutMode,
    ) -> Result<(), Failure> {
        let body = serde_json::to_vec(value).map_err(|error| self.damaged(name, error))?;
        self.bucket.put(&self.key(name), body.into(), mode).await
    }

    /// Lists a directory once. The listing may lack some objects.
    pub(super) async fn list_once(&self, directory: &str) -> Result<Vec<ListedObject>, Failure> {
        let directory = self.key(directory);
        let mut listed = Vec::new();
        for object in self.bucket.list(&directory).await? {
            if let Some(name) = name_in(&directory, &object.location) {
                listed.push(ListedObject {
                    name,
                    e_tag: object.e_tag,
                });
            }
        }
        Ok(listed)
    }

    /// The names within a directory, sorted.
    pub(super) async fn list(&self, directory: &str) -> Result<Vec<String>, Failure> {
        let directory = self.key(directory);
        let keys = self.keys(&directory).await?;
        let names = keys.iter().filter_map(|key| name_in(&directory, key));
        Ok(names.collect())
    }

    /// Lists a directory several times and returns the union of the keys, since a single listing
    /// may miss some.
    async fn keys(&self, directory: &Key) -> Result<BTreeSet<Key>, Failure> {
        let mut keys = BTreeSet::new();
        for check in 0..ABSENCE_CHECKS {
            if check > 0 {
                sleep(PAUSE_BETWEEN_CHECKS).await;
            }
            let objects = self.bucket.list(directory).await?;
            keys.extend(objects.into_iter().map(|object| object.location));
        }
        Ok(keys)
    }

    /// Deletes the objects of a directory, and returns their number.
    pub(super) async fn delete_directory(&self, directory: &str) -> Result<usize, Failure> {
        let keys = self.keys(&self.key(directory)).await?;
        let count = keys.len();
        self.bucket.delete(keys.into_iter().collect()).await?;
        Ok(count)
    }

    /// Uploads a file in parts, and returns the number of parts. The last part is always shorter
    /// than `PART_BYTES`, and may be empty, so that a download can recognise it as the last.
    pub(super) async fn upload(&self, path: &std::path::Path, name: &str) -> Result<u32, Failure> {
        let unreadable =
            |error| Failure::runtime(format!("cannot read {}: {error}", path.display()));
        let file = Arc::new(File::open(path).map_err(unreadable)?);
        let mut parts = 0;
        loop {
            let body = read_next_part(file.clone()).await.map_err(unreadable)?;
            let bytes = body.len();

            let key = self.key(&part_name(name, parts));
            self.bucket
                .put(&key, body.into(), PutMode::Overwrite)
                .await?;
            parts += 1;
            if (bytes as u64) < PART_BYTES {
                return Ok(parts);
            }
        }
    }

    /// Joins the parts of a stored file into a local file.
    pub(super) async fn download(&self, name: &str, path: &std::path::Path) -> Result<(), Failure> {
        let mut file = PartialFile::create(path).map_err(unwritable)?;
        for part in 0.. {
            let name = part_name(name, part);
            let Some(body) = self.get(&name).await? else {
                return Err(self.damaged(&name, "it is missing"));
            };
            file.write_all(&body).map_err(unwritable)?;
            if (body.len() as u64) < PART_BYTES {
                break;
            }
        }
        file.finish().map_err(unwritable)
    }

    pub(super) async fn clean(&self, scope: CleanScope) -> Result<usize, Failure> {
        refuse_live(self).await?;
        let mut deleted = self.delete_directory(FLEET).await?;
        if scope == CleanScope::WithResults {
            deleted += self.delete_directory(RESULTS).await?;
        }
        // Keep the manifest while results remain. It stops another run from using this prefix and
        // mixing its results with them.
        if self.list(RESULTS).await?.is_empty() && self.get(MANIFEST).await?.is_some() {
            self.bucket.delete(vec![self.key(MANIFEST)]).await?;
            deleted += 1;
        }
        Ok(deleted)
    }
}

/// Reads the next part of a file. Tokio's files would use threads, which race in a simulation.
async fn read_next_part(file: Arc<File>) -> io::Result<Vec<u8>> {
    let reading = s3mq_seam::spawn_blocking(move || {
        let mut body = Vec::new();
        file.take(PART_BYTES).read_to_end(&mut body)?;
        Ok(body)
    });
    reading.await?
}

/// The key of an object of the run at `prefix`.
pub(super) fn key_in(prefix: &Prefix, name: &str) -> Key {
    prefix.join(&format!("_s3mq/{name}"))
}

/// The part of `key` below `directory`; `None` if the key is elsewhere.
fn name_in(directory: &Key, key: &Key) -> Option<String> {
    let relative: Key = key.prefix_match(directory)?.collect();
    Some(relative.to_string())
}

pub(super) fn unwritable(error: io::Error) -> Failure {
    Failure::runtime(format!("cannot write a file of the run: {error}"))
}

/// Whether a fleet's run has left a manifest or temporary objects below `prefix`.
pub(crate) async fn is_run(store: &Store, prefix: &Prefix) -> Result<bool, Failure> {
    let run = RunPrefix::new(store.clone(), prefix);
    Ok(run.get(MANIFEST).await?.is_some() || !run.list(FLEET).await?.is_empty())
}

/// Whether [`clean`] also deletes the results of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CleanScope {
    WithResults,
    WithoutResults,
}

/// Deletes what a run wrote, and returns the number of objects. Fails if its leader is alive.
pub(crate) async fn clean(
    store: &Store,
    prefix: &Prefix,
    scope: CleanScope,
) -> Result<usize, Failure> {
    RunPrefix::new(store.clone(), prefix).clean(scope).await
}
