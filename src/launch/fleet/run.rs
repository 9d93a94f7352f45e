//! The objects of a run. All are below its `_s3mq/`, a name that is reserved, so no other objects
//! are ever touched.
//!
//! A listing may lack a key that is being overwritten, and a 404 may be wrong. So whatever follows
//! from an object's absence rests on several answers that agree.

use std::collections::BTreeSet;
use std::fmt;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use object_store::PutMode;
use object_store::path::Path as Key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::AsyncReadExt;
use tokio::time::sleep;

use super::bucket::Bucket;
use super::join::refuse_live;
use crate::exit::Failure;
use crate::output::PartialFile;
use s3mq_queue::storage::{Prefix, Store};

/// Who leads the run, and how far it is.
pub(super) const MANIFEST: &str = "run.json";
/// The directory of all that is needed only while the run lasts.
pub(super) const FLEET: &str = "fleet";
pub(super) const PAYLOAD: &str = "fleet/payload";
pub(super) const RESULTS: &str = "results";

/// A larger file is stored in several objects, since the client holds a whole object in memory.
pub(super) const PART_BYTES: u64 = 8 << 20;

/// How many answers must lack an object before it counts as absent, and the pause between them,
/// which outlasts a write.
const LOOKS: usize = 3;
const BETWEEN_LOOKS: Duration = Duration::from_millis(200);

/// The name of a file's part. The first has the name of the file.
pub(super) fn part_name(name: &str, part: u32) -> String {
    if part == 0 {
        name.to_owned()
    } else {
        format!("{name}.part-{part:06}")
    }
}

/// The place of a run. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Run {
    pub(super) bucket: Arc<dyn Bucket>,
    prefix: Prefix,
}

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the run {}", self.prefix)
    }
}

impl Run {
    pub(crate) fn new(bucket: impl Bucket + 'static, prefix: &Prefix) -> Self {
        Self {
            bucket: Arc::new(bucket),
            prefix: prefix.clone(),
        }
    }

    pub(super) fn key(&self, name: &str) -> Key {
        self.prefix.join(&format!("_s3mq/{name}"))
    }

    /// An object's body; `None` if it is absent.
    pub(super) async fn get(&self, name: &str) -> Result<Option<Bytes>, Failure> {
        let key = self.key(name);
        for _ in 1..LOOKS {
            match self.bucket.get(&key).await? {
                None => sleep(BETWEEN_LOOKS).await,
                body => return Ok(body),
            }
        }
        self.bucket.get(&key).await
    }

    /// Reads an object; `None` if it is absent.
    pub(super) async fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Failure> {
        self.parse(name, self.get(name).await?)
    }

    /// Reads an object with one request. `None` proves nothing.
    pub(super) async fn poll<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Failure> {
        self.parse(name, self.bucket.get(&self.key(name)).await?)
    }

    fn parse<T: DeserializeOwned>(
        &self,
        name: &str,
        body: Option<Bytes>,
    ) -> Result<Option<T>, Failure> {
        body.map(|body| serde_json::from_slice(&body))
            .transpose()
            .map_err(|error| self.damaged(name, error))
    }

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

    /// The names within a directory, with their ETags, by one listing. It may lack some.
    pub(super) async fn poll_names(
        &self,
        directory: &str,
    ) -> Result<Vec<(String, Option<String>)>, Failure> {
        let directory = self.key(directory);
        let objects = self.bucket.list(&directory).await?.into_iter();
        Ok(objects
            .filter_map(|object| Some((name_in(&directory, &object.location)?, object.e_tag)))
            .collect())
    }

    /// The names within a directory, sorted.
    pub(super) async fn list(&self, directory: &str) -> Result<Vec<String>, Failure> {
        let directory = self.key(directory);
        Ok(self
            .keys(&directory)
            .await?
            .iter()
            .filter_map(|key| name_in(&directory, key))
            .collect())
    }

    async fn keys(&self, directory: &Key) -> Result<BTreeSet<Key>, Failure> {
        let mut keys = BTreeSet::new();
        for look in 0..LOOKS {
            if look > 0 {
                sleep(BETWEEN_LOOKS).await;
            }
            keys.extend(
                self.bucket
                    .list(directory)
                    .await?
                    .into_iter()
                    .map(|object| object.location),
            );
        }
        Ok(keys)
    }

    /// Deletes the objects of a directory, and returns their number.
    pub(super) async fn empty(&self, directory: &str) -> Result<usize, Failure> {
        let keys = Vec::from_iter(self.keys(&self.key(directory)).await?);
        let count = keys.len();
        self.bucket.delete(keys).await?;
        Ok(count)
    }

    /// Stores a file, and returns the number of its parts. The last part, and no other, is short.
    pub(super) async fn upload(&self, path: &std::path::Path, name: &str) -> Result<u32, Failure> {
        let unreadable =
            |error| Failure::runtime(format!("cannot read {}: {error}", path.display()));
        let (mut file, mut parts) = (tokio::fs::File::open(path).await.map_err(unreadable)?, 0);
        loop {
            let mut body = Vec::new();
            let bytes = (&mut file)
                .take(PART_BYTES)
                .read_to_end(&mut body)
                .await
                .map_err(unreadable)?;
            self.bucket
                .put(
                    &self.key(&part_name(name, parts)),
                    body.into(),
                    PutMode::Overwrite,
                )
                .await?;
            parts += 1;
            if (bytes as u64) < PART_BYTES {
                return Ok(parts);
            }
        }
    }

    pub(super) async fn download(&self, name: &str, path: &std::path::Path) -> Result<(), Failure> {
        let mut file = PartialFile::create(path).map_err(unwritable)?;
        for name in (0..).map(|part| part_name(name, part)) {
            let body = self
                .get(&name)
                .await?
                .ok_or_else(|| self.damaged(&name, "it is missing"))?;
            file.write_all(&body).map_err(unwritable)?;
            if (body.len() as u64) < PART_BYTES {
                break;
            }
        }
        file.finish().map_err(unwritable)
    }

    pub(super) async fn clean(&self, with_results: bool) -> Result<usize, Failure> {
        refuse_live(self).await?;
        let mut deleted = self.empty(FLEET).await?;
        if with_results {
            deleted += self.empty(RESULTS).await?;
        }
        // The manifest keeps another run from mixing its results with these.
        if self.list(RESULTS).await?.is_empty() && self.get(MANIFEST).await?.is_some() {
            self.bucket.delete(vec![self.key(MANIFEST)]).await?;
            deleted += 1;
        }
        Ok(deleted)
    }
}

fn name_in(directory: &Key, key: &Key) -> Option<String> {
    Some(Key::from_iter(key.prefix_match(directory)?).to_string())
}

pub(super) fn unwritable(error: io::Error) -> Failure {
    Failure::runtime(format!("cannot write a file of the run: {error}"))
}

/// Whether a run has left anything at this place.
pub(crate) async fn is_run(store: &Store, prefix: &Prefix) -> Result<bool, Failure> {
    let run = Run::new(store.clone(), prefix);
    Ok(run.get(MANIFEST).await?.is_some() || !run.list(FLEET).await?.is_empty())
}

/// Deletes what a run wrote, and returns the number of objects. Fails if its leader is alive.
pub(crate) async fn clean(
    store: &Store,
    prefix: &Prefix,
    with_results: bool,
) -> Result<usize, Failure> {
    Run::new(store.clone(), prefix).clean(with_results).await
}
