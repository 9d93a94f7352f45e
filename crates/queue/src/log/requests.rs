//! The requests that the queue sends for a table's log and data files.

use std::error::Error;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use deltalake_core::DeltaResult;
use deltalake_core::kernel::transaction::TransactionError;
use deltalake_core::logstore::{CommitOrBytes, CommitResponse, LogStoreRef};
use futures::{StreamExt, TryStreamExt};
use object_store::path::{Path, PathPart};
use object_store::{GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt, PutPayload};
use s3mq_clock::BootInstant;

use super::damage::{CHECKPOINT_READS, CheckpointFile};
use super::entries::ReadEntry;
use super::file_names::{entry_name, version_of_checkpoint, version_of_entry, version_of_log_file};
use super::lake::Lake;
use super::ranges::{BACKLOG_RANGE_BYTES, RANGE_BYTES, ranges_of, read_ranges};
use crate::error::CoreError;
use crate::storage::{
    Created, Hedge, PayloadHash, RequestFailed, counting_attempts, one_line, poll_options,
};

/// How often an entry or data file that should exist is requested before it counts as missing, and
/// the pause between two requests.
pub(crate) const LISTED_TRIES: u32 = 10;
pub(crate) const LISTED_PAUSE: Duration = Duration::from_millis(300);

/// The answer to a PUT of a log entry.
#[derive(Debug)]
pub(crate) enum Written {
    Yes,
    /// The store says that the version exists. The entry may be ours, if the answer to an earlier
    /// attempt was lost.
    Exists,
    /// The store refused for a reason that a retry won't change. The entry may still have been
    /// written, if only the answer was replaced on its way.
    Refused(String),
}

/// The answer to a GET of a log entry that may not exist yet.
#[derive(Debug)]
pub(crate) struct PolledEntry {
    /// `None` if the store answered 404, which doesn't prove that the entry is absent.
    pub bytes: Option<Bytes>,
    /// Whether a hedge was answered before the first GET.
    pub was_overtaken: bool,
}

impl Lake {
    /// A GET that borrows nothing, so that it can go on after a hedge has overtaken it.
    fn owned_get(&self, key: Path, options: GetOptions) -> impl Future<Output = Body> + use<> {
        get(self.store().objects().clone(), key, options)
    }

    /// GETs a version's entry; `None` when it isn't there.
    pub(crate) async fn read_entry(&self, version: u64) -> Result<Option<Bytes>, CoreError> {
        let get = |_copy| get_from_log_store(self.log().clone(), version);
        let read = self.store().hedged(Hedge::Get, 0, get).await;
        let hedged = read.map_err(|error| self.failed_entry(version, &error))?;
        Ok(hedged.answer)
    }

    /// GETs an entry that may not exist yet.
    pub(crate) async fn poll_entry(&self, version: u64) -> Result<PolledEntry, CoreError> {
        let get = |_copy| self.owned_get(self.entry_key(version), poll_options());
        let read = self.store().hedged(Hedge::Get, 0, get).await;
        let hedged = read.map_err(|error| self.failed_entry(version, &error))?;
        Ok(PolledEntry {
            bytes: hedged.answer,
            was_overtaken: hedged.winner.is_hedge(),
        })
    }

    /// GETs an entry within the limit on a backlog's GETs, unless the entry is cached.
    pub(crate) async fn read_backlog_entry(&self, version: u64) -> Result<ReadEntry, CoreError> {
        if let Some(read) = self.cached_entry(version) {
            return Ok(read);
        }
        let store = self.store();
        let get = |_copy| self.owned_get_of_entry(version);
        let read = store.in_turn(store.hedged(Hedge::BacklogGet, 0, get)).await;
        let hedged = read.map_err(|error| self.failed_entry(version, &error))?;
        Ok(hedged.answer)
    }

    /// Like [`Lake::owned_get`], for an entry with its times.
    fn owned_get_of_entry(
        &self,
        version: u64,
    ) -> impl Future<Output = object_store::Result<ReadEntry>> + use<> {
        let objects = self.store().objects().clone();
        let key = self.entry_key(version);
        get_entry(objects, key, version, BootInstant::now())
    }

    fn failed_entry(&self, version: u64, error: &(dyn Error + 'static)) -> CoreError {
        let entry = format!("{}/_delta_log/{}", self.describe(), entry_name(version));
        self.failed(format!("GET of version {version}, {entry}"), error)
    }

    /// GETs the entry of a listed version. Retries for a while if it isn't there, since a store may
    /// list an entry before it returns it.
    pub(crate) async fn read_listed_entry(&self, version: u64) -> Result<Option<Bytes>, CoreError> {
        for _ in 1..LISTED_TRIES {
            if let Some(bytes) = self.read_entry(version).await? {
                return Ok(Some(bytes));
            }
            tracing::debug!(version, pause = ?LISTED_PAUSE, "waiting for a listed log entry");
            tokio::time::sleep(LISTED_PAUSE).await;
        }
        self.read_entry(version).await
    }

    /// PUTs a version's entry with `If-None-Match: *`, and returns the number of attempts too. An
    /// attempt without an answer is retried.
    pub(crate) async fn write_entry(
        &self,
        version: u64,
        entry: Bytes,
    ) -> Result<(Written, u32), CoreError> {
        let entry = CommitOrBytes::LogBytes(entry);
        let committer = self.log().committer();
        let (written, attempts) = counting_attempts(committer.commit(version, entry)).await;
        let written = match written {
            Ok(CommitResponse::Committed) => Written::Yes,
            // A conflict, or an answer that a later delta-rs adds. The caller reads the entry, so
            // both are safe.
            Ok(_) => Written::Exists,
            Err(error) if is_retryable(&error) => {
                let what = format!("PUT of version {version} of {}", self.describe());
                return Err(self.failed(what, &error));
            }
            Err(error) => match self.store().diagnosis(&error) {
                Some(diagnosis) => Written::Refused(diagnosis.to_string()),
                None => Written::Refused(one_line(&error)),
            },
        };
        Ok((written, attempts))
    }

    /// LISTs the versions in the log, ascending: those after `after`, at most `limit` of them.
    pub(crate) async fn list_versions(
        &self,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Vec<u64>, CoreError> {
        let list = || self.list("log", after, limit, &version_of_entry);
        self.store().again_if_unsorted(list).await
    }

    /// LISTs the log up to its first entry; `None` if there is no table. Fails if the log has only
    /// a checkpoint: other clients read such a table, so it must neither be called absent nor get a
    /// new version 0.
    pub(crate) async fn first_listed_version(&self) -> Result<Option<u64>, CoreError> {
        let checkpoint = OnceLock::new();
        let noting_checkpoints = |name: &str| {
            if let Some(version) = version_of_checkpoint(name) {
                checkpoint.get_or_init(|| version);
            }
            version_of_entry(name)
        };
        let listed = self
            .store()
            .again_if_unsorted(|| self.list("log", None, 1, &noting_checkpoints))
            .await?;
        if let Some(&first) = listed.first() {
            return Ok(Some(first));
        }

        let Some(&version) = checkpoint.get() else {
            return Ok(None);
        };
        // If this table was opened before, it has been deleted since, and the checkpoint is a
        // leftover.
        if self.table_id().is_some() {
            return Ok(None);
        }
        if self.read_entry(version).await?.is_some() {
            return Ok(Some(version));
        }
        Err(CoreError::Unsupported {
            action: "open",
            place: self.describe(),
            reason: format!(
                "its log has a checkpoint of version {version} but no entry, and s3mq follows \
                 entries; restore that version's entry, or commit to the table once with another \
                 Delta client"
            ),
        })
    }

    /// Walks back from a listed version to the first of the consecutive versions before it. A
    /// listing may lack keys that exist.
    pub(crate) async fn first_of_run(&self, mut listed: u64) -> Result<u64, CoreError> {
        while listed > 0 && self.read_entry(listed - 1).await?.is_some() {
            listed -= 1;
        }
        Ok(listed)
    }

    /// LISTs the versions after `after` that have a checkpoint, or a part of one; ascending.
    pub(crate) async fn list_checkpoints(&self, after: Option<u64>) -> Result<Vec<u64>, CoreError> {
        let list = || self.list("checkpoints", after, usize::MAX, &version_of_checkpoint);
        self.store().again_if_unsorted(list).await
    }

    /// LISTs the log's files after the entry of `after`, and returns the version of each;
    /// ascending.
    pub(super) async fn list_versions_of_any_file(
        &self,
        after: u64,
    ) -> Result<Vec<u64>, CoreError> {
        let list = || self.list("log", Some(after), usize::MAX, &version_of_log_file);
        self.store().again_if_unsorted(list).await
    }

    /// LISTs the log up to its first checkpoint.
    pub(crate) async fn oldest_checkpoint(&self) -> Result<Option<u64>, CoreError> {
        let list = || self.list("checkpoints", None, 1, &version_of_checkpoint);
        let checkpoints = self.store().again_if_unsorted(list).await?;
        Ok(checkpoints.first().copied())
    }

    /// LISTs the log, and returns the versions that `version_of` finds in the names, ascending.
    async fn list(
        &self,
        what: &str,
        after: Option<u64>,
        limit: usize,
        version_of: &(dyn Fn(&str) -> Option<u64> + Sync),
    ) -> Result<Vec<u64>, CoreError> {
        let log = self.prefix().child("_delta_log");
        let objects = self.store().objects();
        let mut listing = match after {
            Some(version) => {
                objects.list_with_offset(Some(log.path()), &log.join(&entry_name(version)))
            }
            None => objects.list(Some(log.path())),
        };

        let mut versions = Vec::new();
        while versions.len() < limit
            && let Some(object) = listing.next().await
        {
            let object = object.map_err(|error| {
                self.failed(format!("LIST of the {what} of {}", self.describe()), &error)
            })?;
            // Objects in folders below the log don't belong to it.
            if let Some(name) = name_in_directory(&object.location, log.path())
                && let Some(version) = version_of(name.as_ref())
            {
                versions.push(version);
            }
        }
        versions.sort_unstable();
        Ok(versions)
    }

    /// LISTs the files in a directory of the table whose names come after `after` and that are at
    /// most `max_age` old.
    pub(crate) async fn list_files(
        &self,
        directory: &str,
        after: &str,
        max_age: Duration,
    ) -> Result<Vec<Created>, CoreError> {
        let mut prefix = self.prefix().clone();
        for name in directory.split('/') {
            prefix = prefix.child(name);
        }
        let offset = prefix.join(after);
        let objects = self.store().objects();
        let listed = self
            .store()
            .again_if_unsorted(|| {
                let listing = objects.list_with_offset(Some(prefix.path()), &offset);
                listing.try_collect::<Vec<_>>()
            })
            .await;
        let files = listed.map_err(|error| self.failed_list_of(prefix.path(), &error))?;

        let since_ms = self.store().now_ms() - max_age.as_millis() as i64;
        let mut recent = Vec::new();
        for file in files {
            if file.last_modified.timestamp_millis() >= since_ms {
                recent.push(Created {
                    key: file.location,
                    size: file.size,
                });
            }
        }
        Ok(recent)
    }

    fn failed_list_of(&self, key: &Path, error: &(dyn Error + 'static)) -> CoreError {
        self.failed(format!("LIST of {}", self.describe_key(key)), error)
    }

    /// GETs a whole object without a hedge; `None` if it isn't there.
    pub(crate) async fn read_file(&self, key: &Path) -> Result<Option<Bytes>, CoreError> {
        let read = self.owned_get(key.clone(), GetOptions::default()).await;
        read.map_err(|error| self.failed_file(key, &error))
    }

    /// GETs a checkpoint that the caller can do without.
    pub(crate) async fn try_read_checkpoint(
        &self,
        version: u64,
    ) -> Result<CheckpointFile, CoreError> {
        let key = self.checkpoint_key(version);
        let mut options = GetOptions::default();
        options.extensions.insert(CHECKPOINT_READS);
        match self.owned_get(key.clone(), options).await {
            Ok(Some(file)) => Ok(CheckpointFile::Whole(file)),
            Ok(None) => Ok(CheckpointFile::Missing),
            Err(error) if RequestFailed::is_unreadable(&error) => Ok(CheckpointFile::Unreadable),
            Err(error) => Err(self.failed_file(&key, &error)),
        }
    }

    /// Like [`Lake::read_file`], for an object whose absence decides nothing.
    pub(super) async fn poll_file(&self, key: &Path) -> Result<Option<Bytes>, CoreError> {
        let read = self.owned_get(key.clone(), poll_options()).await;
        read.map_err(|error| self.failed_file(key, &error))
    }

    /// The error for a failed GET of a data file.
    pub(crate) fn failed_file(&self, key: &Path, error: &object_store::Error) -> CoreError {
        let what = format!("GET of data file {}", self.describe_key(key));
        self.failed(what, error)
    }

    /// Like [`Lake::read_file`], for a file whose absence decides something: a single 404 may be
    /// wrong.
    pub(crate) async fn read_file_twice(&self, key: &Path) -> Result<Option<Bytes>, CoreError> {
        match self.read_file(key).await? {
            None => self.read_file(key).await,
            found => Ok(found),
        }
    }

    /// Like [`Lake::read_file`] for a file of about `size` bytes that messages wait for.
    pub(crate) async fn read_data_file(&self, key: &Path, size: u64) -> Body {
        self.read_hedged(Hedge::Get, key, size).await
    }

    /// Like `read_data_file`, for one of the many files of a backlog.
    pub(crate) async fn read_backlog_file(&self, key: &Path, size: u64) -> Body {
        self.store()
            .in_turn(self.read_hedged(Hedge::BacklogGet, key, size))
            .await
    }

    /// The last `bytes` bytes of a data file of this size.
    pub(crate) async fn read_end_of_file(&self, key: &Path, size: u64, bytes: u64) -> Body {
        let range = size.saturating_sub(bytes)..size;
        let options = GetOptions::new().with_range(Some(range));
        let get = |_copy| self.owned_get(key.clone(), options.clone());
        let hedged = self
            .store()
            .hedged_transfer(Hedge::Get, size.min(bytes), get, Option::is_some)
            .await?;
        Ok(hedged.answer)
    }

    /// GETs a large file in ranges. A small file, or one whose ranges fail, takes a hedged GET.
    async fn read_hedged(&self, hedge: Hedge, key: &Path, size: u64) -> Body {
        let range_bytes = if hedge == Hedge::BacklogGet {
            BACKLOG_RANGE_BYTES
        } else {
            RANGE_BYTES
        };
        let count = ranges_of(size, range_bytes);
        let tries_ranges = count > 1 && self.store().serves_ranges();
        if tries_ranges {
            let transfer = self.store().begin_transfer(hedge, size);
            let objects = self.store().objects().as_ref();
            if let Some(file) = Box::pin(read_ranges(objects, key, size, count)).await? {
                if let Some(transfer) = transfer {
                    transfer.complete();
                }
                return Ok(Some(file));
            }
        }

        let get = |_copy| self.owned_get(key.clone(), GetOptions::default());
        let hedged = self
            .store()
            .hedged_transfer(hedge, size, get, Option::is_some);
        let file = hedged.await?.answer;
        if tries_ranges && file.as_ref().is_some_and(|file| file.len() as u64 == size) {
            // The ranges failed although the size was right, so the store doesn't serve ranges.
            // Without this note, each large file would wait for the retries of its ranges.
            self.store().note_no_ranges();
            tracing::debug!(size, "ranges failed, so large files now take a single GET");
        }
        Ok(file)
    }

    /// When an object was written, in Unix milliseconds of the store's clock, rounded down to
    /// seconds; `None` if it isn't there.
    pub(crate) async fn written_ms(&self, key: &Path) -> Result<Option<i64>, CoreError> {
        let object = self.head(key).await?;
        Ok(object.map(|object| object.last_modified.timestamp_millis()))
    }

    /// Whether both a GET and a listing lack a file that is never overwritten.
    pub(crate) async fn is_absent(&self, key: &Path) -> Result<bool, CoreError> {
        if self.read_file(key).await?.is_some() {
            return Ok(false);
        }
        let listed = self.store().listed_size(key).await;
        let listed_size = listed.map_err(|error| self.failed_list_of(key, &error))?;
        Ok(listed_size.is_none())
    }

    pub(crate) async fn head(&self, key: &Path) -> Result<Option<ObjectMeta>, CoreError> {
        match self.store().objects().head(key).await {
            Ok(object) => Ok(Some(object)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(self.failed(format!("HEAD of {}", self.describe_key(key)), &error)),
        }
    }

    /// PUTs an object without a condition. `name` is relative to the table.
    pub(crate) async fn write_file(&self, name: &str, body: PutPayload) -> Result<(), CoreError> {
        self.write_hashed_file(name, body, None).await
    }

    /// Like [`Self::write_file`], for a caller that may have hashed the body already.
    pub(crate) async fn write_hashed_file(
        &self,
        name: &str,
        body: PutPayload,
        hash: Option<PayloadHash>,
    ) -> Result<(), CoreError> {
        let key = self.prefix().join(name);
        let mut options = object_store::PutOptions::default();
        if let Some(hash) = hash {
            options.extensions.insert(hash);
        }
        match self.store().objects().put_opts(&key, body, options).await {
            Ok(_) => Ok(()),
            Err(error) => Err(self.failed(format!("PUT of {name} to {}", self.describe()), &error)),
        }
    }
}

/// The bytes of an object; `None` if it isn't there.
type Body = object_store::Result<Option<Bytes>>;

async fn get(objects: Arc<dyn ObjectStore>, key: Path, options: GetOptions) -> Body {
    match objects.get_opts(&key, options).await {
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        object => object?.bytes().await.map(Some),
    }
}

/// GETs a version's entry together with the time at which it was written.
async fn get_entry(
    objects: Arc<dyn ObjectStore>,
    key: Path,
    version: u64,
    requested_at: BootInstant,
) -> object_store::Result<ReadEntry> {
    match objects.get(&key).await {
        Ok(entry) => Ok(ReadEntry {
            version,
            written_ms: entry.meta.last_modified.timestamp_millis(),
            bytes: Some(entry.bytes().await?),
            requested_at,
        }),
        Err(object_store::Error::NotFound { .. }) => Ok(ReadEntry {
            version,
            written_ms: 0,
            bytes: None,
            requested_at,
        }),
        Err(error) => Err(error),
    }
}

/// GETs a version's entry through delta-rs.
async fn get_from_log_store(log: LogStoreRef, version: u64) -> DeltaResult<Option<Bytes>> {
    log.read_commit_entry(version).await
}

/// Whether a request failed for a reason that may pass, so that the store hasn't refused it.
fn is_retryable(error: &TransactionError) -> bool {
    RequestFailed::among_causes(error).is_some_and(|failed| failed.is_retryable)
}

/// The last segment of `key`; `None` unless the object lies directly in `directory`.
fn name_in_directory<'a>(key: &'a Path, directory: &Path) -> Option<PathPart<'a>> {
    let mut segments = key.prefix_match(directory)?;
    let name = segments.next()?;
    if segments.next().is_some() {
        return None;
    }
    Some(name)
}
