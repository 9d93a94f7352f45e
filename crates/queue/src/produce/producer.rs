//! The handle of a producer: it checks and numbers batches, and hands them to its pipeline.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use s3mq_clock::Anchor;
use s3mq_rows::Schema;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use super::cadence::Cadence;
use super::checkpointer::Checkpointer;
use super::group_commit::GroupCommit;
use super::group_commit::membership::Membership;
use super::options::ProducerOptions;
use super::pipeline::{FileCommitter, NumberedBatch, Pipeline};
use super::progress::{Appended, EpochProgress, LogTip};
use super::shared_batch::SharedBatch;
use crate::data::batch::Batch;
use crate::data::columns::OptionalColumn;
use crate::error::CoreError;
use crate::log::announcement::After;
use crate::log::entry::ProducerEpoch;
use crate::log::lake::Lake;
use crate::table::access::Access;
use crate::table::checkpoint::RecentEntries;
use crate::table::commit::Committer;

/// Appends messages to a queue, as one epoch.
#[derive(Debug)]
pub(crate) struct Producer {
    by: ProducerEpoch,
    columns: Vec<OptionalColumn>,
    schema: Option<Schema>,
    anchor: Anchor,
    next_seq: u64,
    batches: mpsc::Sender<NumberedBatch>,
    committing: watch::Receiver<u64>,
    committed: watch::Receiver<u64>,
    totals: watch::Receiver<Appended>,
    has_collided: Arc<AtomicBool>,
    offered_until: Arc<AtomicU64>,
    /// The pipeline's task. Once a call has returned the pipeline's error, this holds the error's
    /// text for later calls.
    pipeline: Result<JoinHandle<Result<Appended, CoreError>>, String>,
}

impl Producer {
    /// Starts an epoch on a table that was opened through `lake`. The table must have the columns
    /// of `options`. `on_commit` is called in order for each version with messages of this epoch,
    /// and may be called more than once for a version.
    pub(crate) fn start(
        lake: &Lake,
        options: ProducerOptions,
        tip: LogTip,
        on_commit: impl Fn(EpochProgress) + Send + Sync + 'static,
    ) -> Self {
        let by = ProducerEpoch::begin(options.producer_id, options.anchor.now_us());
        let (batches, incoming) = mpsc::channel(1);
        let anchor = options.anchor.clone();
        let columns = options.columns.clone();
        let schema = options.schema.clone();

        let own_choice = options.membership.as_deref().map(Membership::interval);
        let group = options.group_commit.or(own_choice).map(|interval| {
            let opened = After::new(lake.table_id().unwrap_or_default(), tip.version);
            GroupCommit::new(lake.clone(), anchor.clone(), by, interval, opened)
                .with_membership(options.membership.clone())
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
            offered_until: Arc::default(),
            announced_after: group.as_ref().map(GroupCommit::known_tip),
            announced_until: 0,
            appended: Appended::default(),
            first: None,
            checkpoints: Checkpointer::new(lake.clone(), &options, recent.clone()),
            options,
        };
        pipeline.checkpoints.opened(tip);
        let committer = Committer::after(lake.clone(), tip.version, tip.requested_at)
            .with_appends_since(tip.appends_since)
            .with_access(access)
            .with_recent_entries(recent);

        let committed = pipeline.committed.subscribe();
        let has_collided = pipeline.has_collided.clone();
        let offered_until = pipeline.offered_until.clone();
        let totals = pipeline.totals.subscribe();
        let pipeline = s3mq_seam::spawn(pipeline.run(FileCommitter { committer, group }, incoming));
        Self {
            by,
            columns,
            schema,
            anchor,
            next_seq: 0,
            batches,
            committing,
            committed,
            totals,
            has_collided,
            offered_until,
            pipeline: Ok(pipeline),
        }
    }

    /// The flag that is set whenever a commit has lost a version to another producer.
    pub(crate) fn collision_flag(&self) -> Arc<AtomicBool> {
        self.has_collided.clone()
    }

    /// How many of the epoch's messages were offered for a commit, in a log entry or in a file that
    /// a group's leader may commit. After a failure, no later message can be in the table.
    pub(crate) fn offered_until(&self) -> Arc<AtomicU64> {
        self.offered_until.clone()
    }

    /// The producer's id and its epoch.
    pub(crate) fn epoch(&self) -> ProducerEpoch {
        self.by
    }

    /// How many of the producer's batches are committed or being committed, or are stored under a
    /// name that announces them.
    pub(crate) fn committing(&self) -> watch::Receiver<u64> {
        self.committing.clone()
    }

    /// How many of the producer's batches are committed.
    pub(crate) fn committed(&self) -> watch::Receiver<u64> {
        self.committed.clone()
    }

    /// The running totals of the producer's commits.
    pub(crate) fn totals(&self) -> watch::Receiver<Appended> {
        self.totals.clone()
    }

    /// Accepts batches with `schema` from now on. It must be a later schema of the table that
    /// includes the current schema.
    pub(crate) fn set_schema(&mut self, schema: Option<&Schema>) {
        self.schema = schema.cloned();
    }

    /// Queues a batch, which becomes one data file. Cancel safe.
    pub(crate) async fn append(&mut self, batch: impl Into<SharedBatch>) -> Result<(), CoreError> {
        let shared = batch.into();
        let rows = shared.lock().len() as u64;
        if rows == 0 {
            return Ok(());
        }
        check_batch(&shared.lock(), &self.columns, self.schema.as_ref())?;
        shared
            .lock()
            .sealed_us
            .get_or_insert_with(|| self.anchor.now_us());
        if let Ok(room) = self.batches.reserve().await {
            room.send(NumberedBatch {
                first_seq: self.next_seq,
                shared,
            });
            self.next_seq += rows;
            return Ok(());
        }

        // The channel is closed, so the pipeline has ended. Its result says why.
        let pipeline = match &mut self.pipeline {
            Ok(pipeline) => pipeline,
            Err(failure) => return Err(failed_before(failure)),
        };
        let error = match pipeline.await {
            Ok(Err(error)) => error,
            Ok(Ok(_)) => CoreError::TaskEnded("it finished early".to_owned()),
            Err(error) => error.into(),
        };
        self.pipeline = Err(error.to_string());
        Err(error)
    }

    /// Commits all appended batches and the end-of-stream marker, checks that the log still has
    /// these commits, and returns the totals.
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

impl Cadence {
    /// Returns the counter of batches that provides backpressure: the next batch is closed only
    /// when the counter includes all earlier batches.
    pub(crate) fn progress(
        producer: &Producer,
        interval: Duration,
        is_in_group: bool,
    ) -> watch::Receiver<u64> {
        // At the shortest interval, the next batch waits until the previous batch is committed.
        // Overlapping batches would put so much load on the store that each request became slow.
        if interval <= Self::MIN_INTERVAL && !is_in_group {
            producer.committed()
        } else {
            producer.committing()
        }
    }
}

/// Checks that a batch fits in one data file, and that the table has the columns of its messages.
pub(crate) fn check_batch(
    batch: &Batch,
    columns: &[OptionalColumn],
    schema: Option<&Schema>,
) -> Result<(), CoreError> {
    if batch.bytes() > Batch::MAX_BYTES {
        let bytes = batch.bytes();
        let limit = Batch::MAX_BYTES;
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
    // Refuse columns that the table's schema lacks, since readers of the table would ignore them.
    let written = [
        (OptionalColumn::Key, batch.keys.is_some()),
        (OptionalColumn::DueUs, !batch.due_us.is_empty()),
    ];
    for (column, is_written) in written {
        if is_written && !columns.contains(&column) {
            let (name, ..) = column.described();
            return Err(CoreError::Batch(format!(
                "has the column `{name}`, which this producer was opened without"
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_must_have_the_schema_of_its_producer() {
        let schema = |column| {
            let field = arrow_schema::Field::new(column, arrow_schema::DataType::Int64, true);
            Schema::from_arrow(&arrow_schema::Schema::new(vec![field])).unwrap()
        };
        let mut rows = Batch::with_schema(&schema("cents"));
        rows.try_push(b"{}").unwrap();
        let bytes = Batch::from_iter(["{}"]);
        check_batch(&rows, &[], Some(&schema("cents"))).unwrap();

        for (batch, own) in [
            (&rows, Some(schema("id"))),
            (&rows, None),
            (&bytes, Some(schema("cents"))),
        ] {
            let error = check_batch(batch, &[], own.as_ref()).unwrap_err();
            assert!(error.to_string().contains("another schema"), "{error}");
        }
    }
}
