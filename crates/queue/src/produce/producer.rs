//! Appending: batches become data files, data files become commits, in order.
//!
//! Batches are encoded and uploaded while an earlier commit is in flight. All files that finished
//! uploading meanwhile share the next commit. So if the store is slower than the batches come,
//! commits get larger, not more numerous.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::{BoxFuture, OptionFuture};
use futures::stream::FuturesOrdered;
use s3mq_clock::BootInstant;
use s3mq_rows::Schema;
use s3mq_seam::random;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use uuid::Uuid;

use super::checkpointer::{CheckpointHook, Checkpointer};
use super::group_commit::{CommittedBy, GroupCommit, KnownTip};
use super::inflight::InFlight;
use super::notice::{Notice, notify};
use super::patience::Patience;
use super::upload::{Append, Naming, store_batch};
use crate::data::batch::Batch;
use crate::data::columns::OptionalColumn;
use crate::data::parquet_file::DataFormat;
use crate::error::CoreError;
use crate::log::MIN_DELETED_FILE_RETENTION;
use crate::log::announcement::After;
use crate::log::entry::{EndOfStream, Entry, ProducerEpoch, StoredFile, commit_of_end};
use crate::log::lake::Lake;
use crate::table::access::Access;
use crate::table::checkpoint::RecentEntries;
use crate::table::commit::{Committed, Committer, is_cleaned};
use crate::table::identity::{has_table, mark_remains};
use crate::table::open::{Opened, open_for_rows, open_for_writing};
use s3mq_clock::{Anchor, boottime_ns};

/// `crate::ProducerOptions` documents the public fields.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct ProducerOptions {
    pub producer_id: i32,
    pub data_format: DataFormat,
    pub columns: Vec<OptionalColumn>,
    /// The table's schema, if its messages are rows.
    pub schema: Option<Schema>,
    /// The column with the keys of the rows.
    pub key: Option<String>,
    pub max_inflight_batches: usize,
    /// Whether more batches may be in flight while that raises the throughput.
    pub(crate) widens: bool,
    pub anchor: Anchor,
    pub checkpoint_interval: u64,
    pub(crate) checkpoint_hook: Option<CheckpointHook>,
    pub group_commit: Option<Duration>,
    pub append_to_existing: bool,
    pub notices: Option<mpsc::UnboundedSender<Notice>>,
    /// Whether a [`Fence`](super::fence::Fence) and another epoch may follow a failure.
    pub(crate) may_be_fenced: bool,
    /// How long closing waits for a checkpoint; `None` for two seconds.
    pub(crate) patience: Option<Patience>,
}

impl ProducerOptions {
    /// Opens the table for appending, and creates it if it doesn't exist.
    pub(crate) fn open_table<'a>(
        &'a self,
        lake: &'a Lake,
    ) -> BoxFuture<'a, Result<Opened, CoreError>> {
        match &self.schema {
            Some(schema) => {
                open_for_rows(lake, schema, self.key.as_deref(), self.append_to_existing)
            }
            None => open_for_writing(lake, &self.columns, self.append_to_existing),
        }
    }
}

impl Default for ProducerOptions {
    fn default() -> Self {
        Self {
            producer_id: 0,
            data_format: DataFormat::default(),
            columns: Vec::new(),
            schema: None,
            key: None,
            max_inflight_batches: 4,
            widens: true,
            anchor: Anchor::now().following_sleep(),
            checkpoint_interval: 1000,
            checkpoint_hook: None,
            group_commit: None,
            append_to_existing: false,
            notices: None,
            may_be_fenced: false,
            patience: None,
        }
    }
}

/// What a producer has committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Appended {
    /// The number of messages.
    pub messages: u64,
    /// The number of data files.
    pub files: u64,
    /// Bytes of the messages.
    pub data_bytes: u64,
    /// Bytes of the files.
    pub file_bytes: u64,
    /// Commits that the producer made itself, the end of stream included.
    pub commits: u64,
    /// PUTs of log entries that had to be sent again.
    pub commit_retries: u64,
    /// PUTs of log entries that lost their version to another producer.
    pub conflicts: u64,
    /// The last version that has messages of this producer, or its end of stream.
    pub last_version: Option<u64>,
}

/// The latest version of a table, according to a request that was sent at `asked`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tip {
    pub version: u64,
    pub asked: BootInstant,
    /// The version of the checkpoint that the table was opened from, or 0; `None` if it is unknown.
    pub checkpoint: Option<u64>,
}

impl From<&Opened> for Tip {
    fn from(opened: &Opened) -> Self {
        let checkpoint = opened
            .snapshot
            .as_ref()
            .map(|table| table.log_segment().checkpoint_version.unwrap_or(0));
        Self {
            version: opened.version,
            asked: opened.asked,
            checkpoint,
        }
    }
}

/// The total number of messages that an epoch has committed as of a version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Progress {
    pub messages: u64,
    pub version: u64,
}

impl Progress {
    /// The epoch's progress according to an entry; `None` if the entry adds no file of this epoch.
    pub(super) fn in_entry(by: ProducerEpoch, version: u64, entry: &Entry) -> Option<Self> {
        let files = entry
            .adds
            .iter()
            .filter_map(|add| add.origin)
            .filter(|file| file.by == by);
        files
            .map(|file| Self {
                messages: file.first_seq.saturating_add(file.rows),
                version,
            })
            .max()
    }
}

/// Appends messages to a queue, as one epoch.
#[derive(Debug)]
pub(crate) struct Producer {
    by: ProducerEpoch,
    columns: Vec<OptionalColumn>,
    schema: Option<Schema>,
    anchor: Anchor,
    next_seq: u64,
    cold_open: Duration,
    batches: mpsc::Sender<(u64, Batch)>,
    committing: watch::Receiver<u64>,
    committed: watch::Receiver<u64>,
    totals: watch::Receiver<Appended>,
    has_collided: Arc<AtomicBool>,
    /// The pipeline's task, or the text of its failure once a call has returned that failure.
    pipeline: Result<JoinHandle<Result<Appended, CoreError>>, String>,
}

impl Producer {
    /// Opens the table for appending, and creates it if it doesn't exist.
    pub(crate) async fn open(lake: &Lake, options: ProducerOptions) -> Result<Self, CoreError> {
        let lake = &lake.bound();
        let opened = options.open_table(lake).await?;
        Ok(Self {
            cold_open: opened.took,
            ..Self::start(lake, options, Tip::from(&opened), drop)
        })
    }

    /// Appends to a table that was opened through `lake`, and has the columns of `options`.
    /// `on_commit` is called for each version with messages of this epoch, in their order, and may
    /// be called more than once for a version.
    pub(crate) fn start(
        lake: &Lake,
        options: ProducerOptions,
        tip: Tip,
        on_commit: impl Fn(Progress) + Send + Sync + 'static,
    ) -> Self {
        let by = ProducerEpoch::begin(options.producer_id, options.anchor.now_us());
        let (batches, incoming) = mpsc::channel(1);
        let (anchor, columns, schema) = (
            options.anchor.clone(),
            options.columns.clone(),
            options.schema.clone(),
        );
        let group = options.group_commit.map(|interval| {
            let opened = After::new(lake.table_id().unwrap_or_default(), tip.version);
            let group = GroupCommit::new(lake.clone(), anchor.clone(), by, interval, opened);
            if options.may_be_fenced {
                group.for_leaders_that_heed_fences()
            } else {
                group
            }
        });
        let (sender, committing) = watch::channel(0);
        let recent = RecentEntries::new(options.checkpoint_interval);
        let access = Access::to_write(options.schema.as_ref());
        let mut pipeline = Pipeline {
            lake: lake.clone(),
            by,
            committing: sender,
            committed: watch::Sender::new(0),
            totals: watch::Sender::default(),
            on_commit: Box::new(on_commit),
            has_collided: Arc::default(),
            announced_after: group.as_ref().map(GroupCommit::known_tip),
            appended: Appended::default(),
            first: None,
            checkpoints: Checkpointer::new(lake.clone(), &options, recent.clone()),
            options,
        };
        pipeline.checkpoints.opened(tip);
        let committer = Committer::after(lake.clone(), tip.version, tip.asked)
            .with_access(access)
            .with_recent_entries(recent);
        let (committed, has_collided) = (
            pipeline.committed.subscribe(),
            pipeline.has_collided.clone(),
        );
        let totals = pipeline.totals.subscribe();
        let pipeline = tokio::spawn(pipeline.run(Commits { committer, group }, incoming));
        Self {
            by,
            columns,
            schema,
            anchor,
            next_seq: 0,
            cold_open: Duration::ZERO,
            batches,
            committing,
            committed,
            totals,
            has_collided,
            pipeline: Ok(pipeline),
        }
    }

    /// The flag that is set whenever a commit has lost a version to another producer.
    pub(crate) fn collision_flag(&self) -> Arc<AtomicBool> {
        self.has_collided.clone()
    }

    /// The producer's id and its epoch.
    pub(crate) fn epoch(&self) -> ProducerEpoch {
        self.by
    }

    /// How long it took to open the table, without creating it.
    pub(crate) fn cold_open(&self) -> Duration {
        self.cold_open
    }

    /// How many of the producer's batches are committed or being committed; with group commit, how
    /// many are stored.
    pub(crate) fn committing(&self) -> watch::Receiver<u64> {
        self.committing.clone()
    }

    /// How many of the producer's batches are committed.
    pub(crate) fn committed(&self) -> watch::Receiver<u64> {
        self.committed.clone()
    }

    /// What the producer has committed so far.
    pub(crate) fn totals(&self) -> watch::Receiver<Appended> {
        self.totals.clone()
    }

    /// Takes batches with this schema from now on. It must be a later schema of the table that
    /// includes the current schema.
    pub(crate) fn set_schema(&mut self, schema: Option<&Schema>) {
        self.schema = schema.cloned();
    }

    /// Hands a batch over, which becomes one data file. Cancel safe.
    pub(crate) async fn append(&mut self, mut batch: Batch) -> Result<(), CoreError> {
        if batch.is_empty() {
            return Ok(());
        }
        check_batch(&batch, &self.columns, self.schema.as_ref())?;
        batch.sealed_us.get_or_insert_with(|| self.anchor.now_us());
        if let Ok(room) = self.batches.reserve().await {
            let rows = batch.len() as u64;
            room.send((self.next_seq, batch));
            self.next_seq += rows;
            return Ok(());
        }
        let error = match self
            .pipeline
            .as_mut()
            .map_err(|failure| failed_before(failure))?
            .await
        {
            Ok(Err(error)) => error,
            Ok(Ok(_)) => CoreError::TaskEnded("it finished early".to_owned()),
            Err(error) => error.into(),
        };
        self.pipeline = Err(error.to_string());
        Err(error)
    }

    /// Commits what was appended and the end of the stream, checks that the log still has these
    /// commits, and returns the totals.
    pub(crate) async fn finish(self) -> Result<Appended, CoreError> {
        drop(self.batches);
        self.pipeline
            .map_err(|failure| failed_before(&failure))?
            .await?
    }
}

fn failed_before(failure: &str) -> CoreError {
    CoreError::TaskEnded(format!("{failure}; open a new producer"))
}

struct Pipeline {
    lake: Lake,
    by: ProducerEpoch,
    options: ProducerOptions,
    /// The values of [`Producer::committing`], [`Producer::committed`] and [`Producer::totals`].
    committing: watch::Sender<u64>,
    committed: watch::Sender<u64>,
    totals: watch::Sender<Appended>,
    on_commit: Box<dyn Fn(Progress) + Send + Sync>,
    has_collided: Arc<AtomicBool>,
    /// The version that data files are announced after; `None` without group commit.
    announced_after: Option<KnownTip>,
    appended: Appended,
    first: Option<FirstCommit>,
    checkpoints: Checkpointer,
}

/// The first commit that has files of this producer, or its end of stream if it sent none.
struct FirstCommit {
    version: u64,
    commit_id: Uuid,
    /// The path of one of the files; `None` if the producer sent none.
    path: Option<String>,
    /// When that file was first stored, on the boot-time clock.
    stored_ns: u64,
}

/// A commit in flight, or a read of what others have committed. Returns the [`Commits`] that it has
/// used.
type Commit = BoxFuture<'static, (Commits, Result<Option<CommittedBy>, CoreError>)>;

/// Commits the files of a producer.
struct Commits {
    committer: Committer,
    /// `None` without group commit.
    group: Option<GroupCommit>,
}

impl Commits {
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
        let mut append = Append {
            commit_id: random::id(),
            sent_us: anchor.now_us(),
            files,
        };
        Ok(CommittedBy::Us(
            self.committer.commit_proposal(&mut append).await?,
            append.commit_id,
        ))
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
    async fn run(
        mut self,
        commits: Commits,
        mut incoming: mpsc::Receiver<(u64, Batch)>,
    ) -> Result<Appended, CoreError> {
        let mut in_flight = InFlight::new(
            self.lake.store(),
            self.options.max_inflight_batches,
            self.options.widens,
        );
        let mut idle = Some(commits);
        let mut commit: Option<Commit> = None;
        let mut committing: Vec<StoredFile> = Vec::new();
        let mut stored: Vec<StoredFile> = Vec::new();
        // The schema of the latest batch, until the committer knows it.
        let mut new_schema = None;
        let mut uploads = FuturesOrdered::new();
        let (mut open, mut has_looked) = (true, false);
        loop {
            if !stored.is_empty()
                && let Some(mut commits) = idle.take()
            {
                if let Some(schema) = new_schema.take() {
                    commits.committer.set_schema(schema)?;
                }
                committing = std::mem::take(&mut stored);
                if self.announced_after.is_none() {
                    self.committing
                        .send_modify(|batches| *batches += committing.len() as u64);
                }
                let (files, anchor) = (committing.clone(), self.options.anchor.clone());
                commit = Some(Box::pin(async move {
                    let landed = commits.commit(files, &anchor).await;
                    (commits, landed.map(Some))
                }));
                has_looked = false;
            }
            // Read the log while a file is being uploaded, so that the version for its commit is
            // known once it is stored.
            if !has_looked
                && !uploads.is_empty()
                && let Some(commits) = idle
                    .take_if(|commits| commits.group.is_none() && commits.committer.is_contended())
            {
                has_looked = true;
                commit = Some(catch_up(commits));
            }

            tokio::select! {
                biased;
                Some((mut commits, committed)) = OptionFuture::from(commit.as_mut()), if commit.is_some() => {
                    commit = None;
                    commits.group.iter_mut().flat_map(GroupCommit::take_progress).for_each(&self.on_commit);
                    idle = Some(commits);
                    if let Some(landed) = committed? {
                        self.count(landed, &committing);
                        in_flight.committed(committing.len());
                        committing.clear();
                    }
                }
                Some(file) = uploads.next(), if !uploads.is_empty() => {
                    let file = file?;
                    in_flight.stored(&file);
                    stored.push(file);
                    // With group commit, any producer may commit the file from now on.
                    if self.announced_after.is_some() {
                        self.committing.send_modify(|batches| *batches += 1);
                    }
                }
                batch = incoming.recv(), if open && in_flight.has_room() => match batch {
                    Some((first_seq, batch)) => {
                        if batch.schema() != self.options.schema.as_ref() {
                            new_schema = batch.schema().cloned();
                            self.options.schema.clone_from(&new_schema);
                        }
                        let (lake, format) = (self.lake.clone(), self.options.data_format);
                        let anchor = self.options.anchor.clone();
                        let after = self.announced_after.as_ref().map(KnownTip::get);
                        let naming = after.map_or(Naming::Predictable, Naming::Announced);
                        in_flight.began(&batch);
                        uploads.push_back(store_batch(lake, self.by, format, anchor, first_seq, batch, naming));
                    }
                    None => open = false,
                },
                () = in_flight.window.narrow_when_idle(), if open => {}
                else => break,
            }
        }
        if let Some(mut commits) = idle {
            let commit_id = random::id();
            let end = EndOfStream {
                by: self.by,
                count: self.appended.messages,
                committed_us: None,
                version: 0,
            };
            let entry = commit_of_end(commit_id, end, self.options.anchor.now_us());
            self.count(commits.commit_entry(entry, commit_id).await?, &[]);
        }
        let seen = self.verify_first_commit().await;
        self.checkpoints.finish().await;
        self.lake.store().hedged_puts_ended().await;
        seen.map(|()| self.appended)
    }

    /// Checks that the first commit is still there. If the log was deleted meanwhile, the store has
    /// accepted the later commits all the same.
    async fn verify_first_commit(&self) -> Result<(), CoreError> {
        match self.vanished().await {
            Ok(None) => Ok(()),
            Ok(Some(gone)) => {
                if !has_table(&self.lake).await? {
                    mark_remains(&self.lake).await;
                }
                Err(CoreError::Vanished {
                    place: self.lake.describe(),
                    gone,
                })
            }
            Err(error) => {
                // All commits were acknowledged, so a failed check is no error.
                tracing::warn!(
                    "all commits succeeded, but the final check of the log failed: {error}"
                );
                Ok(())
            }
        }
    }

    /// The first range of committed versions that are gone; `None` if none is.
    async fn vanished(&self) -> Result<Option<RangeInclusive<u64>>, CoreError> {
        let (
            Some(FirstCommit {
                version: first,
                commit_id,
                path,
                stored_ns,
            }),
            Some(last),
        ) = (&self.first, self.appended.last_version)
        else {
            return Ok(None);
        };
        let (first, commit_id) = (*first, *commit_id);
        if let Some(entry) = self.lake.read_entry(first).await? {
            let entry = Entry::parse(&entry).map_err(|detail| CoreError::BadEntry {
                version: first,
                detail,
            })?;
            let is_replaced =
                entry.commit_id != Some(commit_id) && !is_cleaned(&self.lake, first).await?;
            return Ok(is_replaced.then_some(first..=first));
        }
        let listed = self
            .lake
            .list_versions(first.checked_sub(1), usize::MAX)
            .await?;
        let Some(gone) = missing(first..=last, &listed) else {
            return Ok(None);
        };
        // If the whole table was deleted, its data files are gone too. A checkpoint doesn't prove
        // that the log was only cleaned, since one may still have been made after the deletion.
        if let Some(path) = path.as_ref().filter(|_| {
            Duration::from_nanos(boottime_ns() - stored_ns) < MIN_DELETED_FILE_RETENTION
        }) && self.lake.is_absent(&self.lake.prefix().join(path)).await?
        {
            return Ok(Some(gone));
        }
        // If the log was cleaned, a checkpoint covers the missing versions.
        let checkpoints = self.lake.list_checkpoints(None).await?;
        Ok((checkpoints.last() < Some(gone.end())).then_some(gone))
    }

    fn count(&mut self, by: CommittedBy, files: &[StoredFile]) {
        let appended = &mut self.appended;
        appended.messages += files.iter().map(|file| file.origin.rows).sum::<u64>();
        appended.files += files.len() as u64;
        appended.data_bytes += files.iter().map(|file| file.data_bytes).sum::<u64>();
        appended.file_bytes += files.iter().map(|file| file.size).sum::<u64>();
        let (version, commit_id, took_us) = match by {
            CommittedBy::Us(
                Committed {
                    version,
                    retries,
                    conflicts,
                    took_us,
                },
                commit_id,
            ) => {
                appended.commits += 1;
                appended.commit_retries += u64::from(retries);
                self.has_collided.fetch_or(conflicts > 0, Relaxed);
                appended.conflicts += u64::from(conflicts);
                (version, commit_id, Some(took_us))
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
        (self.on_commit)(Progress {
            messages: appended.messages,
            version,
        });
        self.totals.send_replace(*appended);
        self.committed.send_replace(appended.files);
        self.first.get_or_insert_with(|| {
            let path = files.first().map(|file| file.path.clone());
            let stored_ns = files
                .first()
                .and_then(|file| file.upload.as_ref())
                .map_or(0, |(_, sent_ns)| *sent_ns);
            FirstCommit {
                version,
                commit_id,
                path,
                stored_ns,
            }
        });
        notify(
            &self.options.notices,
            Notice::Committed { version, took_us },
        );
        // After the notice of the commit, so that the notice of the checkpoint comes later. The
        // producer that commits a version makes its checkpoint.
        if took_us.is_some() {
            self.checkpoints.committed(version);
        }
        // Shows which commits a producer knew of before it was killed.
        let (messages, epoch) = (appended.messages, self.by.epoch);
        tracing::debug!("committed version={version} messages={messages} epoch={epoch}");
    }
}

/// Checks that a batch fits in one data file, and that the table has the columns of its messages.
pub(crate) fn check_batch(
    batch: &Batch,
    columns: &[OptionalColumn],
    schema: Option<&Schema>,
) -> Result<(), CoreError> {
    if batch.bytes() > Batch::MAX_BYTES {
        let (bytes, limit) = (batch.bytes(), Batch::MAX_BYTES);
        return Err(CoreError::Batch(format!(
            "of {bytes} bytes exceeds a data file's limit of {limit}"
        )));
    }
    if !batch.is_empty() && batch.schema() != schema {
        return Err(CoreError::Batch(
            "has another schema than this producer was opened with".to_owned(),
        ));
    }
    if batch.is_mixed() {
        return Err(CoreError::Batch(
            "of rows also has bytes, keys or due times; use only try_push".to_owned(),
        ));
    }
    // No reader of the table would see a column that only the file has.
    let written = [
        (OptionalColumn::Key, batch.keys.is_some()),
        (OptionalColumn::DueUs, !batch.due_us.is_empty()),
    ];
    match written
        .iter()
        .find(|(column, is_there)| *is_there && !columns.contains(column))
    {
        None => Ok(()),
        Some((column, _)) => {
            let (name, ..) = column.described();
            Err(CoreError::Batch(format!(
                "has the column `{name}`, which this producer was opened without"
            )))
        }
    }
}

fn catch_up(mut commits: Commits) -> Commit {
    Box::pin(async move {
        // The commit will run into the same error and report it.
        if let Err(error) = commits.committer.catch_up().await {
            tracing::debug!("what others commit could not be read ahead of a commit: {error}");
        }
        (commits, Ok(None))
    })
}

/// The first range of `wanted` versions that are not in `listed`, which is in ascending order.
fn missing(mut wanted: RangeInclusive<u64>, listed: &[u64]) -> Option<RangeInclusive<u64>> {
    let start = *wanted.start();
    let mut listed = listed
        .iter()
        .copied()
        .skip_while(|&version| version < start)
        .peekable();
    let first = wanted.find(|version| listed.next_if_eq(version).is_none())?;
    let after = listed
        .next()
        .map_or(*wanted.end(), |there| (there - 1).min(*wanted.end()));
    Some(first..=after.max(first))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_missing_is_found_wherever_it_is() {
        assert_eq!(missing(3..=6, &[2, 3, 4, 5, 6, 7]), None);
        assert_eq!(missing(3..=6, &[]), Some(3..=6));
        assert_eq!(missing(3..=6, &[6]), Some(3..=5));
        assert_eq!(missing(3..=6, &[9]), Some(3..=6));
        assert_eq!(missing(3..=6, &[3, 6, 7]), Some(4..=5));
        assert_eq!(missing(3..=6, &[3, 4, 5]), Some(6..=6));
    }
}
