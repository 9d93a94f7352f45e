//! Appends batches with the library's `RecordBatchWriter` and `CommitBuilder`.
//!
//! These are the calls of the library's `flush_and_commit`. They are made one by one, because that
//! function can't add the tags that a consumer's ledger needs.

use std::time::Duration;

use deltalake::kernel::transaction::{
    CommitBuilder, CommitProperties, PostCommit, TransactionError,
};
use deltalake::kernel::{Action, Add};
use deltalake::protocol::{DeltaOperation, SaveMode};
use deltalake::writer::{DeltaWriter, RecordBatchWriter};
use deltalake::{DeltaResult, DeltaTable, DeltaTableError};
use futures::future::join;
use s3mq_clock::BootInstant;
use s3mq_seam::random;
use serde_json::{Value, json};
use tokio::time::Instant;
use uuid::Uuid;

use super::store::{self, FailedUpload, PutTimes};
use super::upkeep::Upkeep;
use super::{failed_call, table};
use crate::data::batch::Batch;
use crate::data::parquet_file::for_deltalake::{record_batch, writer_properties};
use crate::data::stamps::ProducerStamps;
use crate::error::{CoreError, shortened};
use crate::log::entries::Entries;
use crate::log::entry::{
    COMMIT_ID, COMMIT_SENT_US, END, EndOfStream, Origin, ProducerEpoch, STAMPS, TABLE_ID,
    tags_of_origin,
};
use crate::log::lake::Lake;
use crate::produce::cadence::Cadence;
use crate::produce::notice::{Notice, notify};
use crate::produce::options::ProducerOptions;
use crate::produce::progress::Appended;
use crate::storage::{RequestFailed, one_line};
use crate::table::commit::TIP_MAY_BE_STALE;
use crate::table::identity::IdentityCheck;
use crate::table::open::open;

/// How often the library tries the next version after it has lost a race. This is its default.
const RETRIES: usize = 15;

/// The library begins a new file only between two writes, so a batch is written in slices of about
/// this size.
const SLICE_BYTES: usize = 1 << 20;

/// A field of a `commitInfo`, with its value.
type InfoField = (&'static str, Value);

pub(super) struct TableWriter {
    lake: Lake,
    options: ProducerOptions,
    table: DeltaTable,
    writer: RecordBatchWriter,
    failed_upload: FailedUpload,
    upkeep: Upkeep,
    identity: IdentityCheck,
    /// When the table was last known to be the one that was opened.
    confirmed_at: BootInstant,
    /// The version at which the table was opened.
    opened_version: u64,
    /// Whether another producer has committed between this producer's last two commits.
    has_rivals: bool,
    pub epoch: ProducerEpoch,
    /// How long the library took to load the table.
    pub cold_open: Duration,
    /// `commit_retries` counts the commits that the library has given up.
    pub appended: Appended,
}

impl TableWriter {
    /// Opens the table, and creates it if there is none.
    pub(super) async fn open(
        lake: Lake,
        options: ProducerOptions,
        put_times_us: PutTimes,
    ) -> Result<Self, CoreError> {
        let confirmed_at = BootInstant::now();
        table::prepare(&lake, &options).await?;

        let started = Instant::now();
        let failed_upload = FailedUpload::default();
        let log = store::log_store(&lake, failed_upload.clone(), put_times_us);
        let mut table = DeltaTable::new(log);
        let loaded = table.load().await;
        let writer = loaded.and_then(|()| RecordBatchWriter::for_table(&table));
        let writer = writer
            .map_err(|error| failed_call(&lake, "opening", &error))?
            .with_writer_properties(writer_properties(options.data_format))
            // The files of a large batch are uploaded at the same time.
            .with_target_file_size(Cadence::MAX_BATCH_BYTES as u64);
        let version = table.version().unwrap_or(0);
        Ok(Self {
            epoch: ProducerEpoch::begin(options.producer_id, options.anchor.now_us()),
            cold_open: started.elapsed(),
            appended: Appended::default(),
            upkeep: Upkeep::new(lake.clone(), options.clone(), version),
            identity: IdentityCheck::new(version, confirmed_at),
            confirmed_at,
            opened_version: version,
            has_rivals: false,
            lake,
            options,
            table,
            writer,
            failed_upload,
        })
    }

    /// Writes the data files of a batch, and commits them.
    pub(super) async fn append(&mut self, batch: Batch) -> Result<(), CoreError> {
        self.confirm_table().await?;
        let messages = batch.len() as u64;
        let data_bytes = batch.bytes() as u64;
        let flushed = self.flush(batch).await;
        if let Some(error) = self.failed_upload.take() {
            return Err(failed_call(&self.lake, "writing", &error));
        }
        let (mut adds, stamps) =
            flushed.map_err(|error| failed_call(&self.lake, "writing", &error))?;

        let mut stamps_of_files = Vec::new();
        let mut first_row = 0;
        for add in &mut adds {
            let rows = rows_of(add)?;
            let origin = Origin {
                by: self.epoch,
                first_seq: self.appended.messages + first_row,
                rows,
            };
            let tags = tags_of_origin(origin).map(|(name, value)| (name.to_owned(), Some(value)));
            add.tags = Some(tags.into());

            let mut stamps = stamps.clone().skip(first_row);
            stamps.handed_over.retain(|&(row, _)| row < rows);
            stamps_of_files.push(stamps.to_text());
            first_row += rows;
        }

        self.commit(&adds, (STAMPS, json!(stamps_of_files))).await?;
        let appended = &mut self.appended;
        appended.messages += messages;
        appended.data_bytes += data_bytes;
        for add in adds {
            appended.files += 1;
            appended.file_bytes += add.size as u64;
        }
        Ok(())
    }

    /// Commits the end of this producer's stream.
    pub(super) async fn end(&mut self) -> Result<(), CoreError> {
        let end = EndOfStream {
            by: self.epoch,
            count: self.appended.messages,
            committed_us: None,
            version: 0,
        };
        self.commit(&[], (END, json!(end))).await?;
        self.upkeep.finish().await
    }

    /// Fails if the table was deleted or replaced during a pause. The library would commit to any
    /// table at the path. After a shorter pause no check is needed, because deleting a table takes
    /// longer than that.
    async fn confirm_table(&mut self) -> Result<(), CoreError> {
        if self.confirmed_at.elapsed() > TIP_MAY_BE_STALE {
            self.identity.check(&self.lake).await?;
            self.confirmed_at = BootInstant::now();
        }
        Ok(())
    }

    /// Encodes and uploads a batch. Returns its files in the order of their messages.
    async fn flush(&mut self, mut batch: Batch) -> DeltaResult<(Vec<Add>, ProducerStamps)> {
        let anchor = &self.options.anchor;
        let queued_us = anchor.now_us();
        let sealed_us = batch.sealed_us.unwrap_or(queued_us);
        let handed_over = std::mem::take(&mut batch.handed_over);

        let rows = batch.len();
        let slice_rows = (rows * SLICE_BYTES / batch.bytes().max(1)).max(1);
        let first_seq = self.appended.messages;
        let schema = self.writer.arrow_schema();
        let records = record_batch(batch, self.epoch.producer, first_seq, schema)?;
        for first in (0..rows).step_by(slice_rows) {
            let slice = records.slice(first, slice_rows.min(rows - first));
            self.writer.write(slice).await?;
        }
        let encoded_us = anchor.now_us();

        let adds = self.writer.flush().await?;
        let stamps = ProducerStamps {
            handed_over,
            sealed_us,
            queued_us,
            encoded_us,
            stored_us: anchor.now_us(),
        };
        Ok((adds, stamps))
    }

    /// Commits `adds`, with one more field in the `commitInfo`.
    async fn commit(&mut self, adds: &[Add], field: InfoField) -> Result<(), CoreError> {
        self.confirm_table().await?;
        let started_us = self.options.anchor.now_us();
        let id = random::id();
        let properties = self.commit_properties(id, started_us, field);
        let version = self.commit_until_won(id, adds, properties).await?;

        let previous = self.last_version();
        self.appended.commits += 1;
        self.appended.last_version = Some(version);
        self.has_rivals = version > previous + 1;
        self.upkeep.start_if_due(&self.table, version).await?;
        self.confirmed_at = BootInstant::now();

        let took_us = Some(self.options.anchor.now_us() - started_us);
        notify(
            &self.options.notices,
            Notice::Committed { version, took_us },
        );
        Ok(())
    }

    /// The version of this producer's last commit, or else the one at which the table was opened.
    fn last_version(&self) -> u64 {
        let committed = self.appended.last_version;
        committed.unwrap_or(self.opened_version)
    }

    fn commit_properties(&self, id: Uuid, started_us: i64, field: InfoField) -> CommitProperties {
        let fields = [
            (COMMIT_ID, json!(id)),
            (TABLE_ID, json!(self.lake.table_id())),
            (COMMIT_SENT_US, json!(started_us)),
            field,
        ];
        CommitProperties::default()
            .with_metadata(fields.map(|(name, value)| (name.to_owned(), value)))
            .with_create_checkpoint(false)
    }

    /// Commits, and returns the version. The commit is tried again if the library gives up because
    /// it keeps losing races, or if its answer was lost and the log doesn't have it.
    async fn commit_until_won(
        &mut self,
        id: Uuid,
        adds: &[Add],
        properties: CommitProperties,
    ) -> Result<u64, CoreError> {
        if self.has_rivals {
            self.catch_up().await?;
        }
        let deadline = Instant::now() + self.lake.store().config().retry_timeout;
        // The last version that a PUT without an answer may have taken, or may still take.
        let mut in_doubt = None;
        loop {
            // With retries, the library would take a late PUT for a rival's, and commit again.
            let retries = if in_doubt.is_some() { 0 } else { RETRIES };
            let properties = properties.clone().with_max_retries(retries);
            let error = match self.try_commit(adds, properties).await {
                Ok(committed) => return self.update_snapshot(committed).await,
                Err(error) => error,
            };
            let is_unanswered = is_unanswered(&error);
            if has_lost_all_races(&error) {
                self.appended.conflicts += retries as u64 + 1;
            } else if !is_unanswered {
                return Err(self.failure("commit", error).await);
            }

            self.catch_up().await?;
            let latest = self.table.version().unwrap_or(0);
            if is_unanswered {
                in_doubt = Some(latest + 1);
            }
            if in_doubt.is_some()
                && let Some(version) = self.find_commit(id, latest).await?
            {
                return Ok(version);
            }
            if is_unanswered && Instant::now() >= deadline {
                return Err(self.failure("commit", error).await);
            }
            in_doubt.take_if(|version| *version <= latest);
            self.appended.commit_retries += 1;
        }
    }

    /// Looks for the commit `id` among the versions since this producer's last commit.
    async fn find_commit(&mut self, id: Uuid, latest: u64) -> Result<Option<u64>, CoreError> {
        let mut entries = Entries::new(&self.lake, self.last_version() + 1..=latest);
        while let Some(read) = entries.next().await? {
            if let Some(entry) = read.parse()?
                && entry.commit_id == Some(id)
            {
                return Ok(Some(read.version));
            }
        }
        Ok(None)
    }

    /// Runs one commit of the library, up to the answer to its PUT.
    async fn try_commit(
        &mut self,
        adds: &[Add],
        properties: CommitProperties,
    ) -> DeltaResult<PostCommit> {
        let operation = DeltaOperation::Write {
            mode: SaveMode::Append,
            partition_by: None,
            predicate: None,
        };
        let prepared = CommitBuilder::from(properties)
            .with_actions(adds.iter().cloned().map(Action::Add).collect())
            .build(
                Some(self.table.snapshot()?),
                self.table.log_store(),
                operation,
            )
            .into_prepared_commit_future()
            .await?;
        prepared.await
    }

    /// Has the library add a commit to its snapshot, and returns the commit's version. The messages
    /// are committed even if that fails. The next commit then catches up from the old snapshot.
    async fn update_snapshot(&mut self, committed: PostCommit) -> Result<u64, CoreError> {
        let version = committed.version;
        let log = self.table.log_store();
        let reloading = self.upkeep.take_snapshot(&log, version);
        let (finalized, reloaded) = join(committed.into_future(), reloading).await;
        match finalized {
            Ok(finalized) => {
                self.appended.conflicts += finalized.metrics.num_retries;
                self.table.state = Some(finalized.snapshot);
            }
            Err(error) => tracing::warn!(
                "deltalake has committed version {version} of {}, but failed to update its \
                 snapshot: {}",
                self.lake.describe(),
                shortened(&one_line(&error))
            ),
        }
        if let Some(snapshot) = reloaded? {
            self.table.state = Some(snapshot);
        }
        Ok(version)
    }

    /// Reads the versions that other producers have committed. That is quicker than leaving them to
    /// the commit, which checks them for conflicts one after the other.
    async fn catch_up(&mut self) -> Result<(), CoreError> {
        match self.table.update_state().await {
            Ok(()) => Ok(()),
            Err(error) => Err(self.failure("update", error).await),
        }
    }

    /// The error for a failed call that has read the log. If the log has a gap or is gone, our own
    /// error is used, since that of the library is a dump of its types.
    async fn failure(&mut self, what: &str, error: DeltaTableError) -> CoreError {
        let failure = failed_call(&self.lake, what, &error);
        if matches!(failure, CoreError::Stalled { .. }) {
            return failure;
        }
        if let Err(gone @ CoreError::MadeAnew { .. }) = self.identity.check(&self.lake).await {
            return gone;
        }
        match open(&self.lake).await {
            Err(broken) if broken.is_broken_table() => broken,
            _ => failure,
        }
    }
}

fn has_lost_all_races(error: &DeltaTableError) -> bool {
    matches!(
        error,
        DeltaTableError::Transaction {
            source: TransactionError::MaxCommitAttempts(_)
        }
    )
}

/// Whether a commit failed without a definite answer, while the store as a whole was available.
fn is_unanswered(error: &DeltaTableError) -> bool {
    let failed = RequestFailed::among_causes(error);
    failed.is_some_and(|failed| failed.is_retryable && failed.outage.is_none())
}

/// The number of rows in a file that the library has written.
fn rows_of(add: &Add) -> Result<u64, CoreError> {
    match add.get_stats() {
        Ok(Some(stats)) => Ok(stats.num_records as u64),
        _ => Err(CoreError::Batch(format!(
            "was written to {} without a count of its rows",
            add.path
        ))),
    }
}
