//! Runs retention periodically in the background of a producer.

use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::{RetentionOptions, maintain_now};
use crate::error::CoreError;
use crate::lease::Lease;
use crate::log::lake::Lake;
use crate::produce::patience::CloseDeadline;
use crate::table::last_round::MaintenanceState;
use crate::table::open::OpenedTable;

/// The shortest pause between two rounds of retention.
const MIN_PAUSE: Duration = Duration::from_secs(5);
/// Compaction may shorten the pause between rounds, but not below this, since each round makes a
/// checkpoint and lists the table.
const MIN_PAUSE_TO_COMPACT: Duration = Duration::from_secs(60);
/// Compaction doesn't shorten the pause below this multiple of the last round's duration, since
/// checkpoints grow with each removed file.
const PAUSE_IN_ROUNDS: u32 = 20;

impl RetentionOptions {
    /// How long a data file is kept by default after it has left the table.
    pub const DELETED_FILE_RETENTION: Duration = Duration::from_secs(86_400);

    /// The default options for this retention.
    pub fn new(retention: Duration) -> Self {
        Self {
            retention,
            deleted_file_retention: Self::DELETED_FILE_RETENTION,
            compact: false,
            files_a_commit: Self::FILES_A_COMMIT,
            keep_unacknowledged: true,
            clear_append_only: false,
        }
    }

    /// The pause between two rounds of retention that a producer runs in the background.
    pub fn pause_for(retention: Duration) -> Duration {
        (retention / 10).clamp(MIN_PAUSE, Duration::from_secs(3600))
    }
}

/// Computes the pause before the next round. `interval` is the producer's commit interval, and
/// `took` is the duration of the last round.
fn pause(options: &RetentionOptions, interval: Duration, took: Duration) -> Duration {
    let until_enough_files = interval.saturating_mul(options.files_a_commit as u32);
    let to_compact = until_enough_files
        .max(MIN_PAUSE_TO_COMPACT)
        .max(took * PAUSE_IN_ROUNDS);
    let pause = RetentionOptions::pause_for(options.retention);
    if options.compact {
        pause.min(to_compact)
    } else {
        pause
    }
}

/// A background task that runs rounds of retention until this handle is ended or dropped.
pub(crate) struct RetentionTask {
    place: String,
    task: JoinSet<()>,
    /// Tells the task that the producer closes. It then ends after any overdue or running round.
    closing: watch::Sender<bool>,
}

impl RetentionTask {
    pub(crate) fn start(
        lake: &Lake,
        table: &OpenedTable,
        options: RetentionOptions,
        interval: Duration,
    ) -> Self {
        let closing = watch::Sender::new(false);
        let mut closes = closing.subscribe();
        let place = lake.describe();
        let lake = lake.clone();
        let is_new = table.version == 0;

        let mut task = JoinSet::new();
        task.spawn(async move {
            // The first round waits for a moment, or until the producer closes. A producer that
            // closes so soon after its table was created runs no round.
            let is_closing = timeout(MIN_PAUSE, closes.changed()).await.is_ok();
            if is_closing && is_new {
                return;
            }

            let mut next_pause = match until_next_round(&lake, &options, interval).await {
                Some(left) => left,
                None => run_round(&lake, &options, interval).await,
            };
            while timeout(next_pause, closes.wait_for(|closes| *closes))
                .await
                .is_err()
            {
                next_pause = run_round(&lake, &options, interval).await;
            }
        });
        Self {
            place,
            task,
            closing,
        }
    }

    /// Stops the task. With `patience`, first waits for an overdue or running round, since a table
    /// with only short-lived producers would otherwise never be maintained.
    pub(crate) async fn end(mut self, patience: Option<&CloseDeadline>) {
        if let Some(patience) = patience {
            self.closing.send_replace(true);
            if patience.wait_for(self.task.join_next()).await.is_none() {
                tracing::warn!(
                    "the producer of {} closes before its round of retention is done; \
                     run `s3mq maintain`",
                    self.place
                );
            }
        }
        self.task.shutdown().await;
        Lease::all_released().await;
    }
}

/// The time until the next round is due; `None` if it is overdue.
async fn until_next_round(
    lake: &Lake,
    options: &RetentionOptions,
    interval: Duration,
) -> Option<Duration> {
    let elapsed = since_last_round(lake).await?;
    pause(options, interval, Duration::ZERO).checked_sub(elapsed)
}

/// The time since a round last ran to its end, or zero while one runs. `None` if that is unknown.
async fn since_last_round(lake: &Lake) -> Option<Duration> {
    let state = MaintenanceState::read(lake).await.ok()?;
    if state.is_running {
        return Some(Duration::ZERO);
    }
    Some(state.last_round?.age(lake))
}

/// Runs a round, and returns the pause after it. A failure is only logged, since the next round
/// does the work that is left.
async fn run_round(lake: &Lake, options: &RetentionOptions, interval: Duration) -> Duration {
    let began = Instant::now();
    match maintain_now(lake, options).await {
        Ok(maintained) => {
            for behind in maintained.held_back {
                tracing::warn!(
                    "{}: {behind}; if nobody needs it, call `queue.delete_subscription(\"{}\")`",
                    lake.describe(),
                    behind.name
                );
            }
        }
        // Waiting for the backup here would hold up the producer's closing.
        Err(CoreError::LeaseHeld { .. }) => return MIN_PAUSE,
        Err(error) => tracing::warn!("a round of retention failed: {error}"),
    }
    pause(options, interval, began.elapsed())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_that_compact_come_less_often_as_they_take_longer() {
        let options = RetentionOptions {
            compact: true,
            ..RetentionOptions::new(Duration::from_secs(86_400))
        };
        let after = |seconds| {
            pause(
                &options,
                Duration::from_millis(100),
                Duration::from_secs(seconds),
            )
        };
        assert_eq!(
            [1, 60, 600].map(|seconds| after(seconds).as_secs()),
            [100, 1_200, 3_600]
        );
    }
}
