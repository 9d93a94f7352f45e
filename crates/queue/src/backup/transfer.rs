//! Copies single objects of a table, many at once.

use bytes::Bytes;
use object_store::path::Path;
use tokio::sync::Semaphore;

use super::destination::Destination;
use super::inventory::Wanted;
use crate::data::columns::{ByteLayout, Layout};
use crate::data::parquet_file;
use crate::error::CoreError;
use crate::log::entries::ReadEntry;
use crate::log::lake::Lake;

/// The limit on the total size of the files that are on their way. A larger file goes alone.
const BYTES_AT_ONCE: u32 = 128 << 20;

/// What became of an object.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// `None` if the table doesn't have the object.
    pub copied_bytes: Option<u64>,
    /// What is wrong with the table's own object.
    pub damage: Option<String>,
}

pub(super) struct Transfer {
    lake: Lake,
    pub destination: Destination,
    room: Semaphore,
}

impl Transfer {
    pub(super) fn new(lake: &Lake, destination: Destination) -> Self {
        Self {
            lake: lake.clone(),
            destination,
            room: Semaphore::new(BYTES_AT_ONCE as usize),
        }
    }

    pub(super) async fn entry(&self, read: ReadEntry) -> Result<Outcome, CoreError> {
        match read.bytes {
            Some(bytes) => self.write(&self.lake.entry_key(read.version), bytes).await,
            None => Ok(Outcome::default()),
        }
    }

    pub(super) async fn file(&self, key: Path, wanted: Wanted) -> Result<Outcome, CoreError> {
        let size = wanted.size.min(BYTES_AT_ONCE.into()) as u32;
        let _room = self.room.acquire_many(size).await;
        let kind = if wanted.is_data { "data file" } else { "file" };
        let what = format!("the {kind} {}", self.lake.relative(&key));
        let Some(bytes) = self.lake.read_file_twice(&key).await? else {
            if wanted.is_live {
                return Ok(missing(&what));
            }
            return Ok(Outcome::default());
        };

        let mut outcome = self.write(&key, bytes.clone()).await?;
        if wanted.is_data
            && let Err(error) = parquet_file::open(bytes, None, &Layout::Bytes(ByteLayout::OURS))
        {
            outcome.damage = Some(format!("{what} is damaged: {error}"));
        }
        Ok(outcome)
    }

    /// Stores the contents of the table's object at `key` in the copy.
    pub(super) async fn write(&self, key: &Path, bytes: Bytes) -> Result<Outcome, CoreError> {
        let copied_bytes = Some(bytes.len() as u64);
        let name = self.lake.relative(key);
        self.destination.write(&name, bytes).await?;
        Ok(Outcome {
            copied_bytes,
            damage: None,
        })
    }
}

fn missing(what: &str) -> Outcome {
    Outcome {
        copied_bytes: None,
        damage: Some(format!("{what} is missing")),
    }
}
