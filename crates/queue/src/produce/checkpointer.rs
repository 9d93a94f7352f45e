//! Decides when a producer makes a checkpoint, and makes it in the background.
//!
//! To save GETs, the producer gives the checkpoint up to 16 MiB of log entries that it already
//! knows. Writing the checkpoint is left to `table::checkpoint` (`docs/decisions/0005`).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::{JoinHandle, JoinSet};

use super::notice::{Checkpoint, CheckpointOutcome};
use super::notice::{Notice, notify};
use super::options::CheckpointHook;
use super::options::ProducerOptions;
use super::patience::CloseDeadline;
use super::progress::LogTip;
use crate::log::lake::Lake;
use crate::storage::Requests;
use crate::table::checkpoint::{
    CheckpointOptions, ExtraCheckpoint, RecentEntries, make_checkpoint, next_due, requests_for,
};
use s3mq_clock::monotonic_ns;

/// How long a producer that has finished waits for its running checkpoint.
const FINISH_TIMEOUT: Duration = Duration::from_secs(2);

/// The checkpoint that was started last.
#[derive(Debug)]
struct RunningCheckpoint {
    /// The checkpoint's version and start time, which are reported if it is abandoned.
    begun: Checkpoint,
    task: JoinHandle<()>,
}

/// Decides when one producer makes a checkpoint.
#[derive(Debug)]
pub(crate) struct Checkpointer {
    writer: CheckpointWriter,
    /// The task that asks the store whether an extra checkpoint is due, and starts it.
    deciding: JoinSet<()>,
    /// Whether a checkpoint was due when the table was opened, as after a producer that was killed.
    is_overdue: bool,
}

/// Makes one checkpoint at a time, in the background. Clones share that limit.
#[derive(Clone, Debug)]
struct CheckpointWriter {
    lake: Lake,
    options: ProducerOptions,
    entries: RecentEntries,
    running: Arc<Mutex<Option<RunningCheckpoint>>>,
    /// Whether a checkpoint is being made. The task clears this flag before it sends its notice.
    is_busy: Arc<AtomicBool>,
}

impl Checkpointer {
    pub(crate) fn new(lake: Lake, options: &ProducerOptions, entries: RecentEntries) -> Self {
        let writer = CheckpointWriter {
            lake,
            options: options.clone(),
            entries,
            running: Arc::default(),
            is_busy: Arc::default(),
        };
        Self {
            writer,
            deciding: JoinSet::new(),
            is_overdue: false,
        }
    }

    /// Notes how far the table's last checkpoint lies back.
    pub(crate) fn opened(&mut self, tip: LogTip) {
        let last = tip.checkpoint.unwrap_or(tip.version);
        self.writer
            .entries
            .note_unread(tip.version.saturating_sub(last));
        // A checkpoint counts as overdue only a tenth of an interval after it was due. Until then,
        // another producer is probably still making it.
        let interval = self.writer.options.checkpoint_interval;
        self.is_overdue = next_due(last, interval)
            .is_some_and(|due| due.saturating_add(interval / 10) <= tip.version);
    }

    /// Starts the checkpoint of `version`, which was just committed, if one is due. Returns at
    /// once.
    pub(crate) fn committed(&mut self, version: u64) {
        let options = &self.writer.options;
        let due = version
            .checked_sub(1)
            .and_then(|before| next_due(before, options.checkpoint_interval));
        let was_overdue = std::mem::take(&mut self.is_overdue);
        if was_overdue || due == Some(version) {
            self.writer.start_unless_busy(version);
        } else if due.is_some()
            && options.makes_extra_checkpoints
            && ExtraCheckpoint::is_candidate(version)
        {
            self.deciding = JoinSet::new();
            self.deciding
                .spawn(self.writer.clone().start_extra_if_due(version));
        }
    }

    /// Ends the checkpointer once the producer has finished: waits for a checkpoint that is still
    /// being made.
    pub(crate) async fn finish(&mut self) {
        let patience = self.writer.options.patience.clone();
        let patience = patience.unwrap_or_else(|| CloseDeadline::new(FINISH_TIMEOUT));
        if !self.deciding.is_empty() {
            patience.wait_for(self.deciding.join_next()).await;
            self.deciding.shutdown().await;
        }
        self.writer.finish(&patience).await;
    }
}

impl CheckpointWriter {
    async fn start_extra_if_due(self, version: u64) {
        let Some(extra) = ExtraCheckpoint::decide(&self.lake, version).await else {
            return;
        };
        // Another process may have made that checkpoint, so the cache can still have its entries.
        self.entries.take_up_to(extra.previous);
        if extra.is_due && !self.is_busy.load(Relaxed) {
            self.start_unless_busy(version);
        }
    }

    fn start_unless_busy(&self, version: u64) {
        let begun = Checkpoint {
            version,
            started_us: self.options.anchor.now_us(),
            seconds: 0.0,
            outcome: CheckpointOutcome::Skipped,
            requests: Requests::default(),
        };
        if self.is_busy.swap(true, Relaxed) {
            self.entries.keep();
            notify(&self.options.notices, Notice::Checkpoint(begun));
            return;
        }
        self.start(begun);
    }

    /// Makes a checkpoint in a task, which reports the outcome.
    fn start(&self, begun: Checkpoint) {
        let version = begun.version;
        let lake = self.lake.clone();
        let notices = self.options.notices.clone();
        let hook = self.options.checkpoint_hook.clone();
        let options = CheckpointOptions {
            append_to_existing: self.options.append_to_existing,
            entries: self.entries.take_up_to(version),
            requests_at_once: requests_for(self.entries.take_unread()),
        };
        let started_ns = monotonic_ns();
        let started_us = begun.started_us;
        let is_busy = self.is_busy.clone();

        let task = s3mq_seam::spawn(async move {
            let (requests, made) = match hook {
                None => make_checkpoint(&lake, version, options).await,
                Some(CheckpointHook(make)) => make(version, options).await,
            };
            let seconds = (monotonic_ns() - started_ns) as f64 / 1e9;
            let outcome = if made.is_ok() {
                CheckpointOutcome::Made
            } else {
                CheckpointOutcome::Failed
            };
            if let Err(problem) = made {
                tracing::warn!(
                    "the checkpoint of version {version} of {} failed: {problem}",
                    lake.describe()
                );
            }
            let checkpoint = Checkpoint {
                version,
                started_us,
                seconds,
                outcome,
                requests,
            };
            is_busy.store(false, Relaxed);
            notify(&notices, Notice::Checkpoint(checkpoint));
        });
        *self.running.lock() = Some(RunningCheckpoint { begun, task });
    }

    /// Waits for the running checkpoint, and abandons it if that takes too long.
    async fn finish(&self, patience: &CloseDeadline) {
        let Some(RunningCheckpoint { begun, mut task }) = self.running.lock().take() else {
            return;
        };
        if patience.wait_for(&mut task).await.is_some() {
            return;
        }

        // Aborting the task doesn't stop the checkpoint's thread. That thread runs until the
        // checkpoint is done or the process ends.
        task.abort();
        if task.await.is_ok() {
            // The task ended just in time, and has reported the checkpoint itself.
            return;
        }

        let seconds = (self.options.anchor.now_us() - begun.started_us) as f64 / 1e6;
        if self.options.notices.is_none() {
            tracing::warn!(
                "the producer of {} closes before its checkpoint is done; a later producer makes \
                 one",
                self.lake.describe()
            );
        }
        let abandoned = Checkpoint {
            seconds,
            outcome: CheckpointOutcome::Abandoned,
            ..begun
        };
        notify(&self.options.notices, Notice::Checkpoint(abandoned));
    }
}
