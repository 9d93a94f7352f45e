//! Encodes a batch, names its data file and stores it.
//!
//! The hedge of a slow PUT stores the file under another name. So the slower of the two PUTs can't
//! overwrite a committed file, or bring it back after it was deleted. The slower PUT leaves a file
//! that no commit adds, as a killed producer does.

use bytes::Bytes;
use s3mq_seam::random;
use uuid::Uuid;

use super::shared_batch::SharedBatch;
use crate::blocking::offload;
use crate::data::batch::Batch;
use crate::data::parquet_file::{DataFormat, Encoded, encode};
use crate::data::stamps::ProducerStamps;
use crate::error::CoreError;
use crate::log::announcement::{After, Announcement, table_of_announced};
use crate::log::data_files::{name, predictable_name};
use crate::log::entry::{Origin, ProducerEpoch, StoredFile, Upload, commit_of_files};
use crate::log::lake::Lake;
use crate::storage::{Hedge, PayloadHash, RequestCopy};
use crate::table::proposal::{DependsOn, Proposal};
use s3mq_clock::{Anchor, boottime_ns, thread_cpu_us};

/// How a data file is named.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FileNaming {
    /// A random name, for a writer that may store other messages under the same sequence numbers
    /// after a failure.
    Random,
    /// A predictable name, so that a consumer can fetch the file before the commit.
    Predictable,
    /// A name that announces the file for a group commit.
    Announced(After),
}

/// Encodes a batch and stores its file.
pub(crate) async fn store_batch(
    lake: Lake,
    by: ProducerEpoch,
    format: DataFormat,
    anchor: Anchor,
    first_seq: u64,
    batch: Batch,
    naming: FileNaming,
) -> Result<StoredFile, CoreError> {
    let encoded = encode_batch(&lake, by, format, &anchor, first_seq, batch.into(), naming).await?;
    store_file(&lake, &anchor, encoded).await
}

/// A data file that isn't stored yet.
pub(super) struct EncodedBatch {
    file: Encoded,
    hash: Option<PayloadHash>,
    naming: FileNaming,
    origin: Origin,
    data_bytes: u64,
    /// The stamps up to the end of the encoding.
    stamps: ProducerStamps,
}

pub(super) async fn encode_batch(
    lake: &Lake,
    by: ProducerEpoch,
    format: DataFormat,
    anchor: &Anchor,
    first_seq: u64,
    shared: SharedBatch,
    naming: FileNaming,
) -> Result<EncodedBatch, CoreError> {
    let (rows, bytes, handed_over, sealed_us);
    {
        let mut batch = shared.lock();
        rows = batch.len() as u64;
        bytes = batch.bytes();
        // The hand-over times usually go into the log entry. With group commit they stay in the
        // batch and are stored in the file, since the leader that writes the entry doesn't know them.
        handed_over = match naming {
            FileNaming::Announced(_) => Vec::new(),
            _ => std::mem::take(&mut batch.handed_over),
        };
        sealed_us = batch.sealed_us.unwrap_or_else(|| anchor.now_us());
    }
    let stats_columns = lake.stats_columns();
    let hasher = lake.store().payload_hasher();
    let encode = move || {
        let begun_us = thread_cpu_us();
        let file =
            shared.encode(|batch| encode(batch, by.producer, first_seq, format, &stats_columns))?;
        // The file is hashed here, so that this time doesn't count as the store's.
        let hash = hasher.map(|hasher| hasher.hash(&file.body));
        Ok::<_, CoreError>((file, hash, thread_cpu_us() - begun_us))
    };
    let (file, hash, encoding_us) = offload(bytes, encode).await??;
    let encoded_us = anchor.now_us();
    // Waiting for room, for a thread or for the processor doesn't count as encoding.
    let queued_us = (encoded_us - encoding_us).max(sealed_us.min(encoded_us));

    Ok(EncodedBatch {
        file,
        hash,
        naming,
        origin: Origin {
            by,
            first_seq,
            rows,
        },
        data_bytes: bytes as u64,
        stamps: ProducerStamps {
            handed_over,
            sealed_us,
            queued_us,
            encoded_us,
            stored_us: encoded_us,
        },
    })
}

pub(super) async fn store_file(
    lake: &Lake,
    anchor: &Anchor,
    encoded: EncodedBatch,
) -> Result<StoredFile, CoreError> {
    let EncodedBatch {
        file: Encoded { body, stats },
        hash,
        naming,
        origin,
        data_bytes,
        mut stamps,
    } = encoded;
    let size = body.content_length() as u64;
    let put = |copy: RequestCopy| {
        let is_hedge = copy.is_hedge();
        let path = match naming {
            FileNaming::Announced(after) => {
                // The extra microsecond gives the hedge a name of its own.
                let encoded_us = stamps.encoded_us + i64::from(is_hedge);
                let stamps_us = [stamps.sealed_us, stamps.queued_us, encoded_us];
                Announcement {
                    after,
                    origin,
                    size,
                    stamps_us,
                }
                .path()
            }
            FileNaming::Predictable if !is_hedge => predictable_name(origin.by, origin.first_seq),
            FileNaming::Predictable | FileNaming::Random => name(random::id()),
        };
        let lake = lake.clone();
        let body = body.clone();
        async move {
            lake.write_hashed_file(&path, body, hash)
                .await
                .map(|()| path)
        }
    };
    let upload = Some(Upload {
        body: body.clone(),
        sent_ns: boottime_ns(),
    });
    let path = lake.store().hedged(Hedge::Put, size, put).await?.answer;
    stamps.stored_us = anchor.now_us();
    Ok(StoredFile {
        path,
        size,
        data_bytes,
        origin,
        stamps,
        stats,
        upload,
    })
}

/// Whether the file's name announces it for a group commit.
pub(super) fn is_announced(file: &StoredFile) -> bool {
    table_of_announced(&file.path).is_some()
}

/// Stores one of our files again, under a name that announces it.
pub(super) async fn announce(
    lake: &Lake,
    file: &mut StoredFile,
    after: After,
) -> Result<(), CoreError> {
    let Some(upload) = &mut file.upload else {
        return Ok(());
    };
    let stamps = &file.stamps;
    let announcement = Announcement {
        after,
        origin: file.origin,
        size: file.size,
        stamps_us: [stamps.sealed_us, stamps.queued_us, stamps.encoded_us],
    };
    file.path = announcement.path();
    upload.sent_ns = boottime_ns();
    lake.write_file(&file.path, upload.body.clone()).await
}

/// A commit that adds files of our own.
pub(crate) struct AppendProposal {
    pub commit_id: Uuid,
    pub sent_us: i64,
    pub files: Vec<StoredFile>,
}

impl Proposal for AppendProposal {
    type Error = CoreError;

    fn commit_id(&self) -> Uuid {
        self.commit_id
    }

    fn entry(&self) -> Bytes {
        for [file, next] in self.files.array_windows() {
            let end = file.origin.first_seq + file.origin.rows;
            debug_assert_eq!(end, next.origin.first_seq, "a commit leaves no gap");
        }
        Bytes::from(commit_of_files(self.commit_id, self.sent_us, &self.files))
    }

    fn files_to_keep(&mut self) -> &mut [StoredFile] {
        &mut self.files
    }

    fn depends_on(&self) -> DependsOn {
        DependsOn::NoCommit
    }
}
