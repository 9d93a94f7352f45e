//! Has the library write checkpoints and load its table anew, beside the commits.
//!
//! The library's snapshot gains an Arrow batch with each commit, and the library goes through all
//! of them after every commit. A newly loaded snapshot has only a few. Loading and checkpoints both
//! read the log since the last checkpoint, which can take seconds, so they run in tasks.

use deltalake::DeltaTable;
use deltalake::checkpoints::create_checkpoint;
use deltalake::logstore::LogStoreRef;
use deltalake::table::state::DeltaTableState;
use tokio::task::JoinSet;

use crate::error::{CoreError, shortened};
use crate::log::lake::{Creator, Lake};
use crate::produce::notice::{Checkpoint, CheckpointOutcome, Notice, notify};
use crate::produce::options::ProducerOptions;
use crate::storage::{Requests, one_line};

/// The number of versions after which the library's producer loads its table anew.
pub const DELTALAKE_RELOAD_INTERVAL: u64 = 100;

/// A commit waits if a checkpoint is due while this many tasks run. The store can't keep up then.
const MAX_TASKS: usize = 2;

pub(super) struct Upkeep {
    lake: Lake,
    options: ProducerOptions,
    /// The result of each task is a newly loaded snapshot.
    tasks: JoinSet<Option<DeltaTableState>>,
    /// The version at which the last task began.
    began_at: u64,
}

impl Upkeep {
    pub(super) fn new(lake: Lake, options: ProducerOptions, opened_version: u64) -> Self {
        Self {
            lake,
            options,
            tasks: JoinSet::new(),
            began_at: opened_version,
        }
    }

    /// Starts what is due after this producer has committed `version`. As in the library, a
    /// checkpoint is due when the number of versions is a multiple of the interval.
    pub(super) async fn start_if_due(
        &mut self,
        table: &DeltaTable,
        version: u64,
    ) -> Result<(), CoreError> {
        let interval = self.options.checkpoint_interval;
        let is_checkpoint_due = (version + 1).is_multiple_of(interval);
        let is_reload_due = version >= self.began_at + DELTALAKE_RELOAD_INTERVAL;
        let is_wanted = is_checkpoint_due || (is_reload_due && self.tasks.is_empty());
        if !is_wanted {
            return Ok(());
        }
        if self.tasks.len() == MAX_TASKS {
            self.tasks.join_next().await.transpose()?;
        }

        self.began_at = version;
        let lake = self.lake.clone();
        let options = self.options.clone();
        let table = table.clone();
        self.tasks.spawn(async move {
            if is_checkpoint_due {
                write_checkpoint(&lake, &options, &table, version).await;
            }
            load(&lake, &table.log_store()).await
        });
        Ok(())
    }

    /// Takes the newly loaded snapshot if it is ready, and brings it up to `version`.
    pub(super) async fn take_snapshot(
        &mut self,
        log: &LogStoreRef,
        version: u64,
    ) -> Result<Option<DeltaTableState>, CoreError> {
        let Some(mut snapshot) = self.tasks.try_join_next().transpose()?.flatten() else {
            return Ok(None);
        };
        let id = snapshot.metadata().id();
        self.lake.found_table(id, Creator::S3mq, version)?;
        if snapshot.version() < version
            && let Err(error) = snapshot.update(log, Some(version)).await
        {
            warn_of_old_snapshot(&self.lake, &error);
            return Ok(None);
        }
        Ok(Some(snapshot))
    }

    /// Waits for the running tasks.
    pub(super) async fn finish(&mut self) -> Result<(), CoreError> {
        while let Some(joined) = self.tasks.join_next().await {
            joined?;
        }
        Ok(())
    }
}

/// Writes a checkpoint of `table`, and reports the outcome.
async fn write_checkpoint(
    lake: &Lake,
    options: &ProducerOptions,
    table: &DeltaTable,
    version: u64,
) {
    let started_us = options.anchor.now_us();
    let mut outcome = CheckpointOutcome::Made;
    if let Err(error) = create_checkpoint(table, None).await {
        outcome = CheckpointOutcome::Failed;
        tracing::warn!(
            "deltalake's checkpoint of version {version} of {} failed: {}",
            lake.describe(),
            shortened(&one_line(&error))
        );
    }
    let checkpoint = Checkpoint {
        version,
        started_us,
        seconds: (options.anchor.now_us() - started_us) as f64 / 1e6,
        outcome,
        // The library uses one connection, so these requests count as the producer's.
        requests: Requests::default(),
    };
    notify(&options.notices, Notice::Checkpoint(checkpoint));
}

async fn load(lake: &Lake, log: &LogStoreRef) -> Option<DeltaTableState> {
    match DeltaTableState::try_new(log, None).await {
        Ok(snapshot) => Some(snapshot),
        Err(error) => {
            warn_of_old_snapshot(lake, &error);
            None
        }
    }
}

fn warn_of_old_snapshot(lake: &Lake, error: &deltalake::DeltaTableError) {
    tracing::warn!(
        "deltalake goes on with its old snapshot of {}, since loading a new one failed: {}",
        lake.describe(),
        shortened(&one_line(error))
    );
}
