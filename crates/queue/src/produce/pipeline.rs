//! The task behind a producer, which uploads batches and commits their files in order.
//!
//! Batches are encoded and uploaded while an earlier commit is in flight. All files that finished
//! uploading meanwhile share the next commit. So if the store is slower than the batches come,
//! commits get larger, not more numerous.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use bytes::Bytes;
use futures::future::{BoxFuture, OptionFuture, try_join};
use futures::stream::FuturesOrdered;
use futures::{FutureExt, StreamExt};
use s3mq_clock::{Anchor, BootInstant};
use s3mq_rows::Schema;
use s3mq_seam::random;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use uuid::Uuid;

use super::checkpointer::Checkpointer;
use super::first_commit::FirstCommit;
use super::group_commit::membership::Membership;
use super::group_commit::{CommittedBy, GroupCommit, KnownTip};
use super::inflight::InFlightBatches;
use super::notice::{Notice, notify};
use super::options::ProducerOptions;
use super::progress::{Appended, EpochProgress};
use super::shared_batch::SharedBatch;
use super::upload::{AppendProposal, FileNaming, encode_batch, is_announced, store_file};
use crate::error::CoreError;
use crate::log::entry::{EndOfStream, ProducerEpoch, StoredFile, commit_of_end};
use crate::log::lake::Lake;
use crate::table::commit::{Committer, TIP_MAY_BE_STALE};

/// A batch, and the sequence number of its first message.
pub(super) struct NumberedBatch {
    pub first_seq: u64,
    pub shared: SharedBatch,
}

pub(super) struct Pipeline {
    pub lake: Lake,
    pub by: ProducerEpoch,
    pub options: ProducerOptions,
    /// The values of `Producer::committing`, `Producer::committed` and `Producer::totals`.
    pub committing: watch::Sender<u64>,
    pub committed: watch::Sender<u64>,
    pub totals: watch::Sender<Appended>,
    pub on_commit: Box<dyn Fn(EpochProgress) + Send + Sync>,
    pub has_collided: Arc<AtomicBool>,
    /// The value of `Producer::offered_until`.
    pub offered_until: Arc<AtomicU64>,
    /// The version that data files are announced after; `None` if group commit is turned off.
    pub announced_after: Option<KnownTip>,
    /// The sequence number after the last message whose file was announced at its upload.
    pub announced_until: u64,
    pub appended: Appended,
    pub first: Option<FirstCommit>,
    pub checkpoints: Checkpointer,
}

/// A commit in flight, or a read of what others have committed, whose result is `None`. The future
/// owns the [`FileCommitter`], and hands them back when it ends.
type RunningCommit = BoxFuture<'static, (FileCommitter, Result<Option<CommittedBy>, CoreError>)>;

/// The files between their batch and the end of their commit. Each moves from `uploads` to `stored`,
/// and then to `committing`.
struct PendingFiles {
    limits: InFlightBatches,
    uploads: FuturesOrdered<BoxFuture<'static, Result<StoredFile, CoreError>>>,
    stored: Vec<StoredFile>,
    committing: Vec<StoredFile>,
    /// A batch's changed schema waits here until the next commit passes it to the committer.
    new_schema: Option<Schema>,
}

/// Commits the files of a producer.
pub(super) struct FileCommitter {
    pub committer: Committer,
    /// `None` if group commit is turned off.
    pub group: Option<GroupCommit>,
}

impl FileCommitter {
    /// Commits stored files. With group commit, another producer may do it.
    async fn commit(
        &mut self,
        files: Vec<StoredFile>,
        anchor: &Anchor,
    ) -> Result<CommittedBy, CoreError> {
        if let Some(group) = &mut self.group {
            return group.commit(&mut self.committer, files).await;
        }
        self.committer.give_way().await;
        let mut append = AppendProposal {
            commit_id: random::id(),
            sent_us: anchor.now_us(),
            files,
        };
        let committed = self.committer.commit_proposal(&mut append).await?;
        Ok(CommittedBy::Us(committed, append.commit_id))
    }

    async fn commit_entry(
        &mut self,
        entry: Vec<u8>,
        commit_id: Uuid,
    ) -> Result<CommittedBy, CoreError> {
        let committed = self.committer.commit(Bytes::from(entry), commit_id).await?;
        Ok(CommittedBy::Us(committed, commit_id))
    }
}

impl Pipeline {
    /// Commits all batches of `incoming`, and then the end of the stream.
    pub(super) async fn run(
        mut self,
        commits: FileCommitter,
        mut incoming: mpsc::Receiver<NumberedBatch>,
    ) -> Result<Appended, CoreError> {
        // The answer shows whether this store is MinIO, where each commit needs a read first.
        self.lake.store().probe_key_lock(self.lake.prefix());
        let mut files = PendingFiles {
            limits: InFlightBatches::new(self.lake.store(), &self.options),
            uploads: FuturesOrdered::new(),
            stored: Vec::new(),
            committing: Vec::new(),
            new_schema: None,
        };
        let encoders = files.limits.encoders.clone();
        // `FileCommitter` is either in `idle` or owned by `commit`, so one commit runs at a time.
        let mut idle = Some(commits);
        let mut commit: Option<RunningCommit> = None;
        let mut is_open = true;
        let mut has_read_ahead = false;

        loop {
            if !files.stored.is_empty()
                && let Some(commits) = idle.take()
            {
                commit = Some(self.begin_commit(commits, &mut files)?);
                has_read_ahead = false;
            }
            // Read the log while a file is being uploaded, so that the version for its commit is
            // known once it is stored. An announced file needs no version of its own.
            if !has_read_ahead
                && !files.uploads.is_empty()
                && self.announced_until <= self.appended.messages
                && let Some(commits) =
                    idle.take_if(|commits| commits.committer.gains_from_catching_up())
            {
                has_read_ahead = true;
                commit = Some(catch_up(commits));
            }

            let takes_batch = is_open && files.limits.has_room();
            tokio::select! {
                biased;
                Some(ended) = OptionFuture::from(commit.as_mut()), if commit.is_some() => {
                    let (mut commits, committed) = ended;
                    commit = None;
                    self.report_commits_by_others(&mut commits);
                    idle = Some(commits);
                    if let Some(landed) = committed? {
                        self.count(landed, &files.committing);
                        files.limits.committed(files.committing.len());
                        files.committing.clear();
                    }
                }
                Some(file) = files.uploads.next(), if !files.uploads.is_empty() => {
                    self.note_stored(file?, &mut files);
                    // The files that have waited behind this one share its commit.
                    while let Some(Some(file)) = files.uploads.next().now_or_never() {
                        self.note_stored(file?, &mut files);
                    }
                }
                // This branch holds an encoder while it waits for a batch. So it comes after the
                // uploads, one of which may need all encoders.
                next = next_to_encode(&mut incoming, &encoders), if takes_batch => match next {
                    Some((batch, encoder)) => self.begin_upload(batch, encoder, &mut files),
                    None => is_open = false,
                },
                () = files.limits.window.narrow_when_idle(), if is_open => {}
                else => return self.finish(idle).await,
            }
        }
    }

    /// Starts the commit of all stored files.
    fn begin_commit(
        &self,
        mut commits: FileCommitter,
        files: &mut PendingFiles,
    ) -> Result<RunningCommit, CoreError> {
        if let Some(schema) = files.new_schema.take() {
            commits.committer.set_schema(schema)?;
        }
        let stored = std::mem::take(&mut files.stored);
        let unannounced = stored.iter().filter(|file| !is_announced(file)).count();
        self.committing
            .send_modify(|batches| *batches += unannounced as u64);
        if let Some(last) = stored.last() {
            let end = last.origin.first_seq + last.origin.rows;
            self.offered_until.fetch_max(end, Relaxed);
        }
        files.committing = stored.clone();
        let anchor = self.options.anchor.clone();
        Ok(Box::pin(async move {
            let landed = commits.commit(stored, &anchor).await;
            (commits, landed.map(Some))
        }))
    }

    fn note_stored(&self, file: StoredFile, files: &mut PendingFiles) {
        files.limits.stored(&file);
        // Any producer may commit an announced file from now on.
        if is_announced(&file) {
            self.committing.send_modify(|batches| *batches += 1);
        }
        files.stored.push(file);
    }

    /// Commits the end of the stream, and checks that the log still has the first commit.
    async fn finish(mut self, idle: Option<FileCommitter>) -> Result<Appended, CoreError> {
        // All messages are committed, so the check of the log needn't wait for the last entry.
        let mut is_intact = false;
        if let Some(mut commits) = idle {
            let checking = self
                .first
                .as_ref()
                .map(|first| first.is_intact(self.lake.clone()));
            let checking = OptionFuture::from(checking).map(Ok);
            let requested_at = BootInstant::now();
            let ((), checked) = try_join(self.commit_end(&mut commits), checking).await?;
            is_intact = checked == Some(true) && requested_at.elapsed() < TIP_MAY_BE_STALE;
        }
        let verified = match (&self.first, self.appended.last_version) {
            (Some(first), Some(last)) if !is_intact => first.verify(&self.lake, last).await,
            _ => Ok(()),
        };
        self.checkpoints.finish().await;
        self.lake.store().hedged_puts_ended().await;
        verified?;
        Ok(self.appended)
    }

    /// Starts to encode and store a batch.
    fn begin_upload(
        &mut self,
        NumberedBatch { first_seq, shared }: NumberedBatch,
        encoder: OwnedSemaphorePermit,
        files: &mut PendingFiles,
    ) {
        let batch = shared.lock();
        if batch.schema() != self.options.schema.as_ref() {
            files.new_schema = batch.schema().cloned();
            self.options.schema.clone_from(&files.new_schema);
        }
        files.limits.began(&batch);
        let encoder_count = files.limits.encoders_for(&batch);

        let lake = self.lake.clone();
        let by = self.by;
        let format = self.options.data_format;
        let anchor = self.options.anchor.clone();
        let membership = self.options.membership.as_deref();
        let mut naming = FileNaming::Predictable;
        if let Some(tip) = &self.announced_after
            && membership.is_none_or(Membership::announces_files)
        {
            naming = FileNaming::Announced(tip.get());
            self.announced_until = first_seq + batch.len() as u64;
            self.offered_until.fetch_max(self.announced_until, Relaxed);
        }
        drop(batch);
        files.uploads.push_back(Box::pin(async move {
            let encoders = take_encoders(encoder, encoder_count).await;
            let encoded =
                encode_batch(&lake, by, format, &anchor, first_seq, shared, naming).await?;
            drop(encoders);
            store_file(&lake, &anchor, encoded).await
        }));
    }

    /// Reports the versions in which a group's leader has committed our files.
    fn report_commits_by_others(&self, commits: &mut FileCommitter) {
        if let Some(group) = &mut commits.group {
            for progress in group.take_progress() {
                (self.on_commit)(progress);
            }
        }
    }

    /// Commits the end of the stream.
    async fn commit_end(&mut self, commits: &mut FileCommitter) -> Result<(), CoreError> {
        let commit_id = random::id();
        let end = EndOfStream {
            by: self.by,
            count: self.appended.messages,
            committed_us: None,
            version: 0,
        };
        let entry = commit_of_end(commit_id, end, self.options.anchor.now_us());
        let landed = commits.commit_entry(entry, commit_id).await?;
        self.count(landed, &[]);
        Ok(())
    }

    /// Adds a commit of `files` to the totals, and tells everyone who waits for it.
    fn count(&mut self, by: CommittedBy, files: &[StoredFile]) {
        let appended = &mut self.appended;
        appended.messages += files.iter().map(|file| file.origin.rows).sum::<u64>();
        appended.files += files.len() as u64;
        appended.grouped_files += files.iter().filter(|file| is_announced(file)).count() as u64;
        appended.data_bytes += files.iter().map(|file| file.data_bytes).sum::<u64>();
        appended.file_bytes += files.iter().map(|file| file.size).sum::<u64>();
        let (version, commit_id, took_us) = match by {
            CommittedBy::Us(committed, commit_id) => {
                appended.commits += 1;
                appended.commit_retries += u64::from(committed.retries);
                self.has_collided.fetch_or(committed.conflicts > 0, Relaxed);
                appended.conflicts += u64::from(committed.conflicts);
                (committed.version, commit_id, Some(committed.took_us))
            }
            CommittedBy::Another {
                version,
                commit_id,
                conflicts,
            } => {
                appended.conflicts += u64::from(conflicts);
                (version, commit_id, None)
            }
        };
        appended.last_version = Some(version);

        (self.on_commit)(EpochProgress {
            messages: appended.messages,
            version,
        });
        self.totals.send_replace(*appended);
        self.committed.send_replace(appended.files);
        if self.first.is_none() {
            self.first = Some(FirstCommit::new(version, commit_id, files));
        }
        notify(
            &self.options.notices,
            Notice::Committed { version, took_us },
        );
        // The producer that commits a version makes its checkpoint. The checkpoint starts only now,
        // so that its notice follows the notice of the commit.
        if took_us.is_some() {
            self.checkpoints.committed(version);
        }

        // This event shows which commits a producer knew of before it was killed.
        let messages = appended.messages;
        let epoch = self.by.epoch;
        tracing::debug!("committed version={version} messages={messages} epoch={epoch}");
    }
}

/// Waits for a free encoder and the next batch; `None` after the last batch. Cancel safe.
async fn next_to_encode(
    incoming: &mut mpsc::Receiver<NumberedBatch>,
    encoders: &Arc<Semaphore>,
) -> Option<(NumberedBatch, OwnedSemaphorePermit)> {
    // The semaphore is never closed.
    let encoder = encoders.clone().acquire_owned().await.ok()?;
    let batch = incoming.recv().await?;
    Some((batch, encoder))
}

/// Exchanges one encoder for `count` of them.
async fn take_encoders(encoder: OwnedSemaphorePermit, count: u32) -> Option<OwnedSemaphorePermit> {
    if count == 1 {
        return Some(encoder);
    }
    // Batches that kept their first encoder could wait for each other for ever.
    let encoders = encoder.semaphore().clone();
    drop(encoder);
    encoders.acquire_many_owned(count).await.ok()
}

/// Reads what other producers have committed.
fn catch_up(mut commits: FileCommitter) -> RunningCommit {
    Box::pin(async move {
        let read = match &mut commits.group {
            Some(group) => group.catch_up(&mut commits.committer).await,
            None => commits.committer.catch_up().await,
        };
        // An error is only logged, since the commit will report it if it persists.
        if let Err(error) = read {
            tracing::debug!("what others commit could not be read ahead of a commit: {error}");
        }
        (commits, Ok(None))
    })
}
