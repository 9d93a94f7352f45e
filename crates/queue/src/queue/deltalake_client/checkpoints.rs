//! Has the library write checkpoints beside the commits. A checkpoint names every data file, so it
//! can take seconds.

use deltalake_core::DeltaTable;
use deltalake_core::checkpoints::create_checkpoint;
use tokio::task::JoinSet;

use crate::error::{CoreError, shortened};
use crate::log::lake::Lake;
use crate::produce::notice::{Checkpoint, CheckpointOutcome, Notice, notify};
use crate::produce::options::ProducerOptions;
use crate::storage::{Requests, one_line};

/// A commit waits if a checkpoint is due while this many are being written. The store can't keep up
/// then.
const MAX_TASKS: usize = 2;

pub(super) struct Checkpoints {
    lake: Lake,
    options: ProducerOptions,
    tasks: JoinSet<()>,
}

impl Checkpoints {
    pub(super) fn new(lake: Lake, options: ProducerOptions) -> Self {
        Self {
            lake,
            options,
            tasks: JoinSet::new(),
        }
    }

    /// Starts a checkpoint if one is due after this producer has committed `version`. As in the
    /// library, it is due when the number of versions is a multiple of the interval.
    pub(super) async fn start_if_due(
        &mut self,
        table: &DeltaTable,
        version: u64,
    ) -> Result<(), CoreError> {
        if !(version + 1).is_multiple_of(self.options.checkpoint_interval) {
            return Ok(());
        }
        if self.tasks.len() == MAX_TASKS {
            self.tasks.join_next().await.transpose()?;
        }
        let lake = self.lake.clone();
        let options = self.options.clone();
        self.tasks
            .spawn(write_checkpoint(lake, options, table.clone(), version));
        Ok(())
    }

    /// Waits for the checkpoints that are being written.
    pub(super) async fn finish(&mut self) -> Result<(), CoreError> {
        while let Some(joined) = self.tasks.join_next().await {
            joined?;
        }
        Ok(())
    }
}

/// Writes a checkpoint of `table`, which is at `version`, and reports the outcome.
async fn write_checkpoint(lake: Lake, options: ProducerOptions, table: DeltaTable, version: u64) {
    let started_us = options.anchor.now_us();
    let mut outcome = CheckpointOutcome::Made;
    if let Err(error) = create_checkpoint(&table).await {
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
