//! Appends batches with the library's `CommitBuilder`.
//!
//! These are the calls of the library's `flush_and_commit`. They are made one by one, because that
//! function can't add the tags that a consumer's ledger needs.

use std::time::Duration;

use deltalake_core::kernel::transaction::{
    CommitBuilder, CommitProperties, PostCommit, TransactionError,
};
use deltalake_core::kernel::{Action, Add};
use deltalake_core::protocol::{DeltaOperation, SaveMode};
use deltalake_core::{DeltaResult, DeltaTable, DeltaTableError};
use futures::future::join;
use s3mq_clock::BootInstant;
use s3mq_seam::random;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::checkpoints::Checkpoints;
use super::store::{self, FailedUpload, PutTimes};
use super::uploader::{Uploaded, Uploader};
use super::{failed_call, table};
use crate::data::batch::Batch;
use crate::error::{CoreError, shortened};
use crate::log::entry::{
    COMMIT_ID, COMMIT_SENT_US, END, EndOfStream, ProducerEpoch, STAMPS, TABLE_ID,
};
use crate::log::lake::Lake;
use crate::produce::notice::{Notice, notify};
use crate::produce::options::ProducerOptions;
use crate::produce::progress::Appended;
use crate::storage::one_line;
use crate::table::commit::TIP_MAY_BE_STALE;
use crate::table::identity::IdentityCheck;
use crate::table::open::open;

/// How often the library tries the next version after it has lost a race. This is its default.
const RETRIES: usize = 15;

/// A field of a `commitInfo`, with its value.
type InfoField = (&'static str, Value);

pub(super) struct TableWriter {
    lake: Lake,
    options: ProducerOptions,
    table: DeltaTable,
    uploader: Uploader,
    checkpoints: Checkpoints,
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
        let uploader = loaded
            .and_then(|()| Uploader::new(&lake, &options, &table, failed_upload))
            .map_err(|error| failed_call(&lake, "opening", &error))?;
        let version = table.version().unwrap_or(0);
        Ok(Self {
            epoch: ProducerEpoch::begin(options.producer_id, options.anchor.now_us()),
            cold_open: started.elapsed(),
            appended: Appended::default(),
            checkpoints: Checkpoints::new(lake.clone(), options.clone()),
            identity: IdentityCheck::new(version, confirmed_at),
            confirmed_at,
            opened_version: version,
            has_rivals: false,
            lake,
            options,
            table,
            uploader,
        })
    }

    /// Writes the data files of a batch, and commits them.
    pub(super) async fn append(&mut self, batch: Batch) -> Result<(), CoreError> {
        self.confirm_table().await?;
        let messages = batch.len() as u64;
        let data_bytes = batch.bytes() as u64;
        let uploaded = self.upload_and_catch_up(batch).await?;

        // If catching up outlasts the upload, the rest of it counts as a part of the commit.
        let stamps = (STAMPS, json!(uploaded.stamps));
        self.commit(&uploaded.adds, stamps, uploaded.stored_us)
            .await?;
        let appended = &mut self.appended;
        appended.messages += messages;
        appended.data_bytes += data_bytes;
        for add in uploaded.adds {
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
        let started_us = self.options.anchor.now_us();
        self.commit(&[], (END, json!(end)), started_us).await?;
        self.checkpoints.finish().await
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

    /// Uploads a batch, and meanwhile reads the versions that other producers have committed. That
    /// is quicker than leaving them to the commit, which checks them for conflicts one after the
    /// other.
    async fn upload_and_catch_up(&mut self, batch: Batch) -> Result<Uploaded, CoreError> {
        let first_seq = self.appended.messages;
        let upload = self.uploader.upload(batch, self.epoch, first_seq);
        if !self.has_rivals {
            return upload.await;
        }
        let (uploaded, updated) = join(upload, self.table.update_state()).await;
        match updated {
            Ok(()) => uploaded,
            Err(error) => Err(self.failure("update", error).await),
        }
    }

    /// Commits `adds`, with one more field in the `commitInfo`. The commit's time counts from
    /// `started_us`.
    async fn commit(
        &mut self,
        adds: &[Add],
        field: InfoField,
        started_us: i64,
    ) -> Result<(), CoreError> {
        self.confirm_table().await?;
        let properties = self.commit_properties(started_us, field);
        let committed = self.commit_until_won(adds, properties).await?;
        let version = committed.version;
        self.update_snapshot(committed).await?;

        let previous = self.appended.last_version.unwrap_or(self.opened_version);
        self.appended.commits += 1;
        self.appended.last_version = Some(version);
        self.has_rivals = version > previous + 1;
        self.confirmed_at = BootInstant::now();

        let took_us = Some(self.options.anchor.now_us() - started_us);
        notify(
            &self.options.notices,
            Notice::Committed { version, took_us },
        );
        Ok(())
    }

    fn commit_properties(&self, started_us: i64, field: InfoField) -> CommitProperties {
        let fields = [
            (COMMIT_ID, json!(random::id())),
            (TABLE_ID, json!(self.lake.table_id())),
            (COMMIT_SENT_US, json!(started_us)),
            field,
        ];
        CommitProperties::default()
            .with_metadata(fields.map(|(name, value)| (name.to_owned(), value)))
            .with_max_retries(RETRIES)
            .with_create_checkpoint(false)
    }

    /// Commits, and tries again if the library gives up because it keeps losing races. That can't
    /// duplicate the batch, since the library first looks for its own attempts in the log.
    async fn commit_until_won(
        &mut self,
        adds: &[Add],
        properties: CommitProperties,
    ) -> Result<PostCommit, CoreError> {
        loop {
            match self.try_commit(adds, properties.clone()).await {
                Ok(committed) => return Ok(committed),
                Err(error) if has_lost_all_races(&error) => {}
                Err(error) => return Err(self.failure("commit", error).await),
            }
            self.appended.conflicts += RETRIES as u64 + 1;
            self.appended.commit_retries += 1;
            if let Err(error) = self.table.update_state().await {
                return Err(self.failure("update", error).await);
            }
        }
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
            .build(Some(self.table.state()?), self.table.log_store(), operation)
            .into_prepared_commit_future()
            .await?;
        prepared.await
    }

    /// Has the library add a commit to its snapshot, and starts a checkpoint if one is due. The
    /// messages are committed even if the update fails. The next commit then catches up from the old
    /// snapshot.
    async fn update_snapshot(&mut self, committed: PostCommit) -> Result<(), CoreError> {
        let version = committed.version;
        let finalized = match committed.await {
            Ok(finalized) => finalized,
            Err(error) => {
                tracing::warn!(
                    "deltalake has committed version {version} of {}, but failed to update its \
                     snapshot: {}",
                    self.lake.describe(),
                    shortened(&one_line(&error))
                );
                return Ok(());
            }
        };
        self.appended.conflicts += finalized.metrics.num_retries;
        self.table.state = Some(finalized.snapshot);
        self.checkpoints.start_if_due(&self.table, version).await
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
