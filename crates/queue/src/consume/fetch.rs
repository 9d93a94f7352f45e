//! Fetching a data file and decoding it, in parts if it is large.
//!
//! A subscription skips a lost file for good, and a store or a proxy may give wrong answers for a
//! while. So a file that is absent or damaged is requested `LISTED_TRIES` times, and a listing has
//! to agree with the answers, before the file counts as lost. A failed request never makes a file
//! lost.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::OptionFuture;
use object_store::path::Path;
use tokio::sync::OwnedSemaphorePermit;
use twox_hash::XxHash64;

use super::discovery::PrefetchedBytes;
use super::inflight::{FileReservation, FinishedDownload};
use super::position::Position;
use super::received::{LostFile, Received, ReceivedBatch};
use crate::blocking::offload;
use crate::data::columns::Layout;
use crate::data::parquet_file::{self, Decoded, Decoder};
use crate::data::stamps::Stamps;
use crate::error::{CoreError, shortened};
use crate::log::entry::{Add, Entry, Origin};
use crate::log::lake::Lake;
use crate::log::requests::{LISTED_PAUSE, LISTED_TRIES};
use crate::storage::{Cause, RequestFailed, one_line};
use crate::table::access::Access;
use crate::table::deletion_vectors::deleted_rows;
use crate::table::key_forms::is_data_file;
use s3mq_clock::{Anchor, thread_cpu_us};

/// The most GETs for a file whose listed size or existence disagrees with the GETs' responses.
const MAX_TRIES: u32 = 4 * LISTED_TRIES;
/// The timeout for reading a log entry after the GET of a data file has failed. The read shows
/// whether the store fails only for the data file.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(2);

/// The most rows that a data file can have. If the log claims more rows, or zero rows, the number
/// of lost rows counts as unknown.
const MAX_ROWS: u64 = 1 << 40;

/// A data file that is to be fetched and decoded.
pub(crate) struct FileFetch {
    pub lake: Lake,
    pub anchor: Anchor,
    /// The position of the message that is delivered next.
    pub next: Position,
    pub commit_sent_us: Option<i64>,
    pub committed_ms: Option<i64>,
    /// Whether a RESTORE has added the file again.
    pub is_restored: bool,
    pub discovered_us: i64,
    /// Whether the file is one of many that are fetched at once.
    pub is_backlog: bool,
    pub add: Add,
    pub prefetched: Option<PrefetchedBytes>,
    /// The columns to read.
    pub layout: Arc<Layout>,
    pub room: FileReservation,
    /// How many of the file's rows were delivered.
    pub rows_delivered: u64,
    /// The size of the file as the last GET returned it; `None` if the file wasn't there.
    pub fetched_bytes: Option<u64>,
    pub download: Option<FinishedDownload>,
    pub decoding: Option<FileDecoding>,
}

/// The next part of a data file to deliver. If the file has more parts, `rest` produces them.
pub(crate) struct FetchedPart {
    /// `None` for a restored file that is gone.
    pub received: Option<Received>,
    /// The columns that were read.
    pub layout: Arc<Layout>,
    /// The size and duration of the file's download. Only the file's first part has them.
    pub download: Option<FinishedDownload>,
    pub rest: Option<Box<FileFetch>>,
    /// The last part keeps the file's room for decoding ahead, until it is delivered.
    pub _decoded_ahead: Option<OwnedSemaphorePermit>,
}

impl fmt::Debug for FetchedPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Fetched")
            .field("received", &self.received)
            .finish_non_exhaustive()
    }
}

/// A data file that was fetched and is being decoded.
pub(crate) struct FileDecoding {
    decoder: Decoder,
    fingerprint: u64,
    /// About how many bytes are processed to decode a part.
    part_bytes: usize,
    fetched_us: i64,
    /// The CPU time of decoding so far, in microseconds. Waiting for a thread or the CPU counts as
    /// waiting for delivery instead.
    took_us: i64,
}

/// A decoded part of a data file. Its times are Unix microseconds.
struct DecodedPart {
    decoded: Decoded,
    fingerprint: u64,
    fetched_us: i64,
    decoded_us: i64,
}

/// Checks a part of a producer's file against what the log says. The error describes the mismatch.
fn check_origin(part: &Decoded, origin: Origin) -> Result<(), String> {
    // s3mq's producers write no rows without data.
    if part.nulls > 0 {
        return Err(format!("{} of its rows have no data", part.nulls));
    }
    let first_seq = part
        .chunks
        .first()
        .and_then(|chunk| chunk.seq.as_ref()?.values().first().copied());
    if first_seq.is_some_and(|seq| seq as u64 != origin.first_seq) {
        return Err("its sequence numbers don't match the log".to_owned());
    }
    Ok(())
}

/// Runs `work`, and returns its result and the CPU time that it took on this thread, in
/// microseconds.
fn timed<T>(work: impl FnOnce() -> T) -> (T, i64) {
    let begun_us = thread_cpu_us();
    let done = work();
    (done, thread_cpu_us() - begun_us)
}

/// The result of an attempt to read a file. The outer error ends the consumer. The inner error says
/// what is wrong with the file, which is then requested again or reported as lost.
type FetchAttempt<T> = Result<Result<T, String>, CoreError>;

/// Reads an entry again, and fails if it has changed. This is done before messages are reported as
/// lost, since an entry has no checksum and the first answer may have been damaged.
pub(super) async fn confirm_entry(
    lake: &Lake,
    version: u64,
    is_as_before: impl Fn(&Entry) -> bool,
) -> Result<(), CoreError> {
    let Some(bytes) = lake.read_entry(version).await? else {
        return Ok(());
    };
    if Entry::parse(&bytes).is_ok_and(|entry| is_as_before(&entry)) {
        return Ok(());
    }
    Err(CoreError::Request {
        cause: Cause::Other,
        what: format!("GET of version {version} of {}", lake.describe()),
        detail: "two answers differ; check any gateway, and start again".to_owned(),
    })
}

impl FileFetch {
    /// Fetches and decodes the file. If its messages exceed the in-flight limits, returns the next
    /// part that fits.
    pub(crate) async fn run(mut self) -> Result<FetchedPart, CoreError> {
        let key = self
            .lake
            .data_key(&self.add.path)
            .map_err(|place| CoreError::Unsupported {
                action: "read",
                place: self.lake.describe(),
                reason: format!(
                    "version {} has the data file {}, {place}",
                    self.next.version,
                    shortened(&self.add.path)
                ),
            })?;
        let mut part = self.part(&key, Some(self.add.size)).await?;
        for tries in 1.. {
            let Err(reason) = &part else { break };
            if tries % LISTED_TRIES == 0 && Box::pin(self.is_lost(&key, tries)).await? {
                let Self {
                    lake, add, next, ..
                } = &self;
                // The entry of a snapshot's version need not add the file, so it can't confirm it.
                if !next.is_in_snapshot() {
                    let is_ours = |other: &Add| other.path == add.path && other.rows == add.rows;
                    let adds_the_file = |entry: &Entry| entry.adds.iter().any(is_ours);
                    Box::pin(confirm_entry(lake, next.version, adds_the_file)).await?;
                }
                break;
            }
            tracing::info!("{key} doesn't match the log ({reason}); requesting it again");
            tokio::time::sleep(LISTED_PAUSE).await;
            self.decoding = None;
            // The size isn't checked again: other writers may log a wrong size for an intact file.
            part = self.part(&key, None).await?;
        }
        // Files are decoded one after another. A lost file must pass through that queue too, or the
        // next file would wait for ever.
        self.room.wait_to_decode(Some(0)).await;
        match part {
            Ok(part) => Ok(self.received(part)),
            Err(reason) => Ok(FetchedPart {
                layout: self.layout.clone(),
                received: self.lost(reason),
                download: None,
                rest: None,
                _decoded_ahead: None,
            }),
        }
    }

    /// Whether to declare a file lost after it was absent or damaged in `tries` answers.
    async fn is_lost(&mut self, key: &Path, tries: u32) -> Result<bool, CoreError> {
        let what = |method| format!("{method} of data file {}", self.lake.describe_key(key));
        let listed = self.lake.store().listed_size(key).await;
        let listed_bytes = listed.map_err(|error| self.lake.failed(what("LIST"), &error))?;
        if listed_bytes == self.fetched_bytes {
            return Ok(true);
        }
        if tries < MAX_TRIES {
            return Ok(false);
        }
        match self.fetched_bytes {
            // Believe the GETs: they keep saying that the file is absent, and a listing can have
            // stale keys.
            None => Ok(true),
            Some(bytes) => Err(CoreError::Request {
                cause: Cause::Other,
                what: what("GET"),
                detail: format!(
                    "its answer of {bytes} bytes is not the object that the store lists; check any \
                     gateway"
                ),
            }),
        }
    }

    /// Decodes the next part, after fetching the file if need be. If `size` is given, the file must
    /// have that size.
    async fn part(&mut self, key: &Path, size: Option<u64>) -> FetchAttempt<DecodedPart> {
        let mut decoding = match self.decoding.take() {
            Some(decoding) => decoding,
            None => match self.fetch(key, size).await? {
                Ok(decoding) => decoding,
                Err(problem) => return Ok(Err(problem)),
            },
        };
        let part_bytes = decoding.part_bytes;
        let decode = move || {
            let (part, took_us) = timed(|| decoding.decoder.next_part());
            decoding.took_us += took_us;
            (part, decoding)
        };
        let (part, decoding) = offload(part_bytes, decode).await?;
        let fingerprint = decoding.fingerprint;
        let fetched_us = decoding.fetched_us;
        let decoded_us = fetched_us + decoding.took_us;
        self.decoding = Some(decoding);

        let decoded = match part {
            Ok(decoded) => decoded,
            Err(error) => return Ok(Err(error.to_string())),
        };
        if let Some(mismatch) = &decoded.mismatch {
            let version = self.next.version;
            let path = shortened(&self.add.path);
            let reason = format!(
                "the data file {path} of version {version} doesn't fit the table's schema \
                 ({mismatch}); start after that version"
            );
            return Err(Access::Read.refused(&self.lake, reason));
        }
        if let Some(origin) = self.add.origin
            && let Err(problem) = check_origin(&decoded, origin.skip(self.rows_delivered))
        {
            return Ok(Err(problem));
        }
        Ok(Ok(DecodedPart {
            decoded,
            fingerprint,
            fetched_us,
            decoded_us,
        }))
    }

    /// Fetches the file, and waits until the in-flight limits allow it to be decoded.
    async fn fetch(&mut self, key: &Path, size: Option<u64>) -> FetchAttempt<FileDecoding> {
        let requested_at = tokio::time::Instant::now();
        // A GET that was sent before the commit may have found nothing, or a part of the file.
        let file = match OptionFuture::from(self.prefetched.take()).await.flatten() {
            Some(file) if file.len() as u64 == self.add.size => Some(file),
            _ => self.get(key).await?,
        };
        self.fetched_bytes = file.as_ref().map(|file| file.len() as u64);
        let Some(file) = file else {
            return Ok(Err("it is no longer there".to_owned()));
        };
        let fetched_us = self.anchor.now_us();
        let took = requested_at.elapsed();
        let file_bytes = file.len();
        if let Some(size) = size
            && size != file_bytes as u64
        {
            return Ok(Err(format!("it has {file_bytes} bytes instead of {size}")));
        }

        let fingerprint = self.fingerprint(&file).await?;
        let opening_bytes = parquet_file::opening_bytes(&file);
        let rows = self.add.rows;
        let layout = self.layout.clone();
        let open = move || timed(|| parquet_file::open(file, rows, &layout));
        let (opened, took_us) = offload(opening_bytes, open).await?;
        let opened = match opened {
            Ok(opened) => opened.in_partition(&self.add.partition_values),
            Err(error) => return Ok(Err(error.to_string())),
        };
        if let Some(stamps) = &mut self.add.stamps
            && stamps.handed_over.is_empty()
        {
            stamps.handed_over = opened.handed_over(stamps.sealed_us);
        }
        let deleted = deleted_rows(&self.lake, &self.add).await?;

        let decoded_bytes = opened.decoded_bytes();
        let capped_decoded_bytes = decoded_bytes.unwrap_or(0).min(u32::MAX.into());
        let bytes = file_bytes.max(capped_decoded_bytes as usize);
        self.download = Some(FinishedDownload {
            bytes,
            took,
            is_compressed: opened.is_compressed(),
        });
        let max_part_bytes = self.room.wait_to_decode(decoded_bytes).await;
        let part_bytes =
            decoded_bytes.map_or(max_part_bytes, |bytes| max_part_bytes.min(bytes as usize));
        let decoder = opened
            .decoder(self.rows_delivered, max_part_bytes)
            .without(deleted);
        Ok(Ok(FileDecoding {
            decoder,
            fingerprint,
            part_bytes: part_bytes.max(file_bytes),
            fetched_us,
            took_us,
        }))
    }

    /// Tells this file from one that had its position before a restore. Our producers never use a
    /// path twice. Another client may, so the content of its file counts too.
    async fn fingerprint(&mut self, file: &Bytes) -> Result<u64, CoreError> {
        let of_path = XxHash64::oneshot(0, self.add.path.as_bytes());
        if self.add.origin.is_some() {
            return Ok(of_path);
        }
        let file = file.clone();
        Ok(offload(file.len(), move || XxHash64::oneshot(of_path, &file)).await?)
    }

    async fn get(&mut self, key: &Path) -> Result<Option<Bytes>, CoreError> {
        let read = if self.is_backlog {
            self.lake.read_backlog_file(key, self.add.size).await
        } else {
            self.lake.read_data_file(key, self.add.size).await
        };
        match read {
            Ok(file) => Ok(file),
            Err(error) => Err(Box::pin(self.explain(key, error)).await),
        }
    }

    /// Builds the error for a failed GET of a data file. If the log is still readable, the error
    /// mentions that.
    ///
    /// MinIO answers 503 for ever for an object that is corrupt on its disks. But it does the same
    /// for an intact object whose drives are offline, so the error must not advise deleting the
    /// file.
    async fn explain(&mut self, key: &Path, error: object_store::Error) -> CoreError {
        let is_refused = RequestFailed::among_causes(&error).is_some_and(|failed| {
            failed.is_retryable
                && failed.outcome.status >= Some(500)
                && !failed.outcome.is_throttled()
        });
        let entry =
            tokio::time::timeout(DIAGNOSIS_TIMEOUT, self.lake.read_entry(self.next.version));
        if !is_refused || !matches!(entry.await, Ok(Ok(_))) {
            return self.lake.failed_file(key, &error);
        }
        CoreError::Request {
            cause: Cause::Other,
            what: format!("GET of data file {}", self.lake.describe_key(key)),
            detail: format!(
                "{}; the log can be read and nothing was skipped, so check the store's health and \
                 start again (docs/operating.md#lost-messages)",
                one_line(&error)
            ),
        }
    }

    /// Turns a part into a batch, and moves on to the rest of the file.
    fn received(mut self, part: DecodedPart) -> FetchedPart {
        let DecodedPart {
            decoded,
            fingerprint,
            fetched_us,
            decoded_us,
        } = part;
        let first = self.rows_delivered;
        let stamps = if decoded.is_last {
            self.add.stamps.take()
        } else {
            self.add.stamps.clone()
        };
        let stamps = stamps
            .zip(self.commit_sent_us)
            .map(|(producer, commit_sent_us)| Stamps {
                producer: producer.skip(first),
                commit_sent_us,
                discovered_us: self.discovered_us,
                fetched_us,
                decoded_us,
            });
        let batch = ReceivedBatch {
            version: self.next.version,
            position: self.next,
            origin: self.add.origin.map(|origin| Origin {
                rows: decoded.rows,
                ..origin.skip(first)
            }),
            retractions: decoded.retractions,
            nulls: decoded.nulls,
            stamps,
            committed_ms: self.committed_ms,
            fingerprint,
            chunks: decoded.chunks.into_iter().collect(),
            numbers: None,
            permits: self.room.in_flight(),
        };
        self.rows_delivered += decoded.rows;
        self.next = self.next.skip(batch.len() as u64);
        let layout = self.layout.clone();
        let download = self.download.take();
        let decoded_ahead = self.room.ahead_permit.take_if(|_| decoded.is_last);
        let rest = (!decoded.is_last).then(|| Box::new(self));
        FetchedPart {
            received: Some(Received::Batch(batch)),
            layout,
            download,
            rest,
            _decoded_ahead: decoded_ahead,
        }
    }

    /// Reports the messages that were not delivered as lost.
    fn lost(self, mut reason: String) -> Option<Received> {
        // A restored file keeps its age, so retention may delete it while the RESTORE is still in
        // the log. That is no loss, since an earlier version has offered its messages.
        if self.is_restored && self.fetched_bytes.is_none() {
            tracing::warn!(
                "version {} of {} restores the data file {}, which has been deleted since",
                self.next.version,
                self.lake.describe(),
                shortened(&self.add.path)
            );
            return None;
        }
        // Only our own files have a checksum that shows damage.
        if self.fetched_bytes == Some(self.add.size) && !is_data_file(&self.add.path) {
            reason += "; it may be intact, so try another Parquet reader";
        }
        let rows = self
            .add
            .live_rows()
            .filter(|rows| (1..=MAX_ROWS).contains(rows));
        let Add {
            path,
            origin,
            deletion_vector,
            ..
        } = self.add;
        // `rows_delivered` counts deleted rows too.
        let delivered = if deletion_vector.is_some() {
            self.next.message
        } else {
            self.rows_delivered
        };
        let rows = rows.map(|rows| rows.saturating_sub(delivered));
        let origin = origin.filter(|origin: &Origin| origin.rows <= MAX_ROWS);
        let origin = origin.map(|origin| origin.skip(self.rows_delivered));
        Some(Received::Lost(LostFile {
            version: self.next.version,
            position: self.next,
            path,
            rows,
            origin,
            reason,
        }))
    }
}
