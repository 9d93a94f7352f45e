//! Reads a data file with one GET. The library's `ParquetFileReader` would take several requests
//! for it, one after the other.

use std::sync::Arc;

use bytes::Bytes;
use object_store::ObjectStoreExt;
use object_store::path::Path;
use s3mq_clock::Anchor;

use crate::blocking::offload;
use crate::consume::fetch::check_origin;
use crate::consume::position::Position;
use crate::consume::received::{LostFile, Received, ReceivedBatch};
use crate::data::columns::Layout;
use crate::data::parquet_file::{self, Decoded, IsDeleted};
use crate::data::stamps::Stamps;
use crate::error::{CoreError, shortened};
use crate::log::entry::{Add, Origin};
use crate::log::lake::Lake;
use crate::log::requests::{LISTED_PAUSE, LISTED_TRIES};
use crate::table::access::Access;
use crate::table::deletion_vectors::deleted_rows;

/// A file is decoded in parts of about this size, since an Arrow array holds at most 2 GiB.
const PART_BYTES: usize = 64 << 20;

/// A committed data file that is to be read.
#[derive(Clone)]
pub(super) struct DataFile {
    pub lake: Lake,
    pub anchor: Anchor,
    pub layout: Arc<Layout>,
    /// The position of the file's first message.
    pub position: Position,
    pub add: Add,
    pub commit_sent_us: Option<i64>,
    pub discovered_us: i64,
}

impl DataFile {
    /// Returns the file's messages, or their loss if the file is absent or damaged.
    ///
    /// A single answer may be wrong. So a file is lost only if a second GET is no better, and a
    /// listing agrees with that GET or keeps disagreeing.
    pub(super) async fn read(self) -> Result<Vec<Received>, CoreError> {
        let key = self.lake.data_key(&self.add.path);
        let key = key.map_err(|place| self.refused(&format!("is {place}")))?;
        let is_deleted = deleted_rows(&self.lake, &self.add).await?;

        let mut tries = 0;
        loop {
            tries += 1;
            let file = self.get(&key).await?;
            let fetched_us = self.anchor.now_us();
            let fetched_bytes = file.as_ref().map(|file| file.len() as u64);
            let parts = match file {
                Some(file) => {
                    let (this, is_deleted) = (self.clone(), is_deleted.clone());
                    offload(file.len(), move || this.decode(file, is_deleted)).await?
                }
                None => Err("it is no longer there".to_owned()),
            };
            let reason = match parts {
                Ok(parts) => return self.batches(parts, fetched_us),
                Err(reason) => reason,
            };

            if tries == 1 {
                continue;
            }
            if tries == LISTED_TRIES || self.listed_bytes(&key).await? == fetched_bytes {
                return Ok(vec![self.lost(reason)]);
            }
            tokio::time::sleep(LISTED_PAUSE).await;
        }
    }

    /// GETs the file; `None` if it isn't there.
    async fn get(&self, key: &Path) -> Result<Option<Bytes>, CoreError> {
        let objects = self.lake.log().root_object_store(None);
        let read = match objects.get(key).await {
            Ok(answer) => answer.bytes().await,
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            Err(error) => Err(error),
        };
        match read {
            Ok(file) => Ok(Some(file)),
            Err(error) => Err(self.lake.failed_file(key, &error)),
        }
    }

    async fn listed_bytes(&self, key: &Path) -> Result<Option<u64>, CoreError> {
        let listed = self.lake.store().listed_size(key).await;
        listed.map_err(|error| self.lake.failed_list(&error))
    }

    /// Decodes all parts of the file. The error says what is wrong with the file.
    fn decode(&self, file: Bytes, is_deleted: Option<IsDeleted>) -> Result<Vec<Decoded>, String> {
        let opened = parquet_file::open(file, self.add.rows, &self.layout);
        let mut decoder = opened
            .map_err(|error| error.to_string())?
            .in_partition(&self.add.partition_values)
            .decoder(0, PART_BYTES)
            .without(is_deleted);

        let mut parts = Vec::new();
        let mut first_row = 0;
        loop {
            let part = decoder.next_part().map_err(|error| error.to_string())?;
            if let Some(origin) = self.add.whole_origin() {
                check_origin(&part, origin.skip(first_row))?;
            }
            first_row += part.rows;
            let is_last = part.is_last;
            parts.push(part);
            if is_last {
                return Ok(parts);
            }
        }
    }

    /// Makes a batch of each decoded part.
    fn batches(&self, parts: Vec<Decoded>, fetched_us: i64) -> Result<Vec<Received>, CoreError> {
        let decoded_us = self.anchor.now_us();
        let mut batches = Vec::new();
        let mut position = self.position;
        let mut first_row = 0;
        for part in parts {
            if let Some(mismatch) = part.mismatch {
                return Err(self.refused(&format!("doesn't fit the table's schema ({mismatch})")));
            }
            let mut batch = ReceivedBatch::of_chunks(position, part.chunks);
            batch.retractions = part.retractions;
            batch.nulls = part.nulls;
            if let Some(origin) = self.add.whole_origin() {
                batch.origin = Some(Origin {
                    rows: part.rows,
                    ..origin.skip(first_row)
                });
            }
            if let Some(producer) = &self.add.stamps
                && let Some(commit_sent_us) = self.commit_sent_us
            {
                batch.stamps = Some(Stamps {
                    producer: producer.clone().skip(first_row),
                    commit_sent_us,
                    discovered_us: self.discovered_us,
                    fetched_us,
                    decoded_us,
                });
            }
            first_row += part.rows;
            position = position.skip(batch.len() as u64);
            batches.push(Received::Batch(batch));
        }
        Ok(batches)
    }

    fn lost(self, reason: String) -> Received {
        Received::Lost(LostFile {
            version: self.position.version,
            position: self.position,
            rows: self.add.live_rows(),
            origin: self.add.whole_origin(),
            path: self.add.path,
            reason,
        })
    }

    /// The error for a file that is intact, but can't be delivered.
    fn refused(&self, problem: &str) -> CoreError {
        let path = shortened(&self.add.path);
        let version = self.position.version;
        let reason = format!("the data file {path} of version {version} {problem}");
        Access::Read.refused(&self.lake, reason)
    }
}
