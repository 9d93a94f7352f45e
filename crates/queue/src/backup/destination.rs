//! The directory or the path in a bucket to which a backup writes.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use object_store::ObjectStoreExt;
use object_store::path::Path as Key;
use tokio::fs;
use tokio::io::AsyncWriteExt;

use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::storage::{Prefix, Store};
use crate::table::nesting::refuse_inside_table;
use crate::table::objects::delete_one;

/// Where a backup goes.
#[derive(Clone, Debug)]
pub enum BackupDestination {
    /// A local directory.
    Directory(PathBuf),
    /// A path in a bucket.
    Bucket {
        /// The connection to the bucket.
        store: Box<Store>,
        /// The path.
        prefix: Prefix,
    },
}

/// A place whose objects are named by relative paths, with `/` between their segments.
pub(super) enum Destination {
    Directory(PathBuf),
    Bucket(Box<Lake>),
}

impl Destination {
    pub(super) fn new(destination: BackupDestination) -> Result<Self, CoreError> {
        match destination {
            BackupDestination::Directory(path) => Ok(Self::Directory(path)),
            BackupDestination::Bucket { store, prefix } => {
                Ok(Self::Bucket(Lake::new(&store, prefix)?.into()))
            }
        }
    }

    pub(super) fn below(&self, folder: &str) -> Result<Self, CoreError> {
        match self {
            Self::Directory(path) => Ok(Self::Directory(path.join(folder))),
            Self::Bucket(lake) => Ok(Self::Bucket(lake.below(folder)?.into())),
        }
    }

    pub(super) fn describe(&self) -> String {
        match self {
            Self::Directory(path) => path.display().to_string(),
            Self::Bucket(lake) => lake.describe(),
        }
    }

    /// Fails if the place holds anything, or lies inside a table.
    pub(super) async fn refuse_unless_free(&self) -> Result<(), CoreError> {
        let is_empty = match self {
            Self::Directory(path) => {
                let is_empty = is_empty_directory(path).await;
                is_empty.map_err(|error| failed("back up to", path, &error))?
            }
            Self::Bucket(lake) => {
                refuse_inside_table(lake).await?;
                let first = lake.store().first_key(lake.prefix()).await;
                first.map_err(|error| lake.failed_list(&error))?.is_none()
            }
        };
        if !is_empty {
            return Err(CoreError::NotEmpty(self.describe()));
        }
        Ok(())
    }

    /// Stores an object durably, and checks that it reads back the same.
    pub(super) async fn write(&self, name: &str, bytes: Bytes) -> Result<(), CoreError> {
        let stored = match self {
            Self::Directory(directory) => {
                let path = directory.join(name);
                let stored = write_and_read(&path, &bytes).await;
                Some(stored.map_err(|error| failed("write", &path, &error))?)
            }
            Self::Bucket(lake) => {
                let key = key_of(lake, name)?;
                let put = lake.store().objects().put(&key, bytes.clone().into()).await;
                let what = || format!("PUT of {}", lake.describe_key(&key));
                put.map_err(|error| lake.failed(what(), &error))?;
                lake.read_file_twice(&key).await?
            }
        };
        if stored != Some(bytes) {
            return Err(CoreError::Table {
                action: "back up to",
                place: self.describe(),
                detail: format!("{name} doesn't read back as it was written; use another place"),
            });
        }
        Ok(())
    }

    pub(super) async fn delete(&self, name: &str) -> Result<(), CoreError> {
        match self {
            Self::Directory(directory) => {
                let path = directory.join(name);
                let deleted = delete_durably(&path).await;
                deleted.map_err(|error| failed("delete", &path, &error))
            }
            Self::Bucket(lake) => delete_one(lake, key_of(lake, name)?).await,
        }
    }
}

/// The key with exactly this name. `Prefix::join` would escape some characters a second time.
fn key_of(lake: &Lake, name: &str) -> Result<Key, CoreError> {
    Key::parse(lake.key(name)).map_err(|error| lake.cannot("back up to", error.to_string()))
}

/// A directory that doesn't exist counts as empty.
async fn is_empty_directory(path: &Path) -> io::Result<bool> {
    match fs::read_dir(path).await {
        Ok(mut entries) => Ok(entries.next_entry().await?.is_none()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(true),
        Err(error) if error.kind() == ErrorKind::NotADirectory => Ok(false),
        Err(error) => Err(error),
    }
}

async fn write_and_read(path: &Path, bytes: &[u8]) -> io::Result<Bytes> {
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory).await?;
    }
    let mut file = fs::File::create_new(path).await?;
    file.write_all(bytes).await?;
    file.flush().await?;
    file.sync_all().await?;
    Ok(fs::read(path).await?.into())
}

async fn delete_durably(path: &Path) -> io::Result<()> {
    fs::remove_file(path).await?;
    if let Some(directory) = path.parent() {
        fs::File::open(directory).await?.sync_all().await?;
    }
    Ok(())
}

fn failed(action: &'static str, path: &Path, error: &io::Error) -> CoreError {
    CoreError::Table {
        action,
        place: path.display().to_string(),
        detail: error.to_string(),
    }
}
