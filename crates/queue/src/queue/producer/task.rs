//! The task of a producer, which closes batches and appends them. With `continue_after_outage`, it
//! also starts a new epoch when an outage has ended the previous one.
//!
//! The message timeout is checked only between two epochs. During an epoch, messages keep waiting
//! until a request times out, which ends the epoch.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use s3mq_clock::Timer;
use tokio::sync::watch;
use tokio::time::sleep;

use super::paced::StartedEpoch;
use super::{Error, Shared};
use crate::error::{CoreError, ErrorKind};
use crate::produce::cadence::Cadence;
use crate::produce::fence::{EpochFence, FencedEpoch};
use crate::produce::options::ProducerOptions;
use crate::produce::producer::Producer;
use crate::produce::progress::LogTip;
use crate::produce::shared_batch::SharedBatch;
use crate::storage::{LOOK_INTERVAL, MAX_BACKOFF};
use crate::table::access::Access;

/// Under backpressure, an overdue batch stays open for only the message timeout divided by this
/// number. All messages of a batch time out together, so they should be of about the same age.
const PARTS_OF_THE_TIMEOUT: u32 = 32;

/// The options and the log position from which a producer's next epoch starts.
#[derive(Debug)]
pub(in crate::queue) struct Epochs {
    pub options: ProducerOptions,
    /// Where the first epoch begins.
    pub tip: LogTip,
}

/// The task's next action within an epoch.
enum Step {
    Append(SharedBatch),
    /// Wait for a caller, or for the end of the interval if the open batch has messages.
    Wait {
        boundary_ns: Option<u64>,
    },
    /// End the epoch, since the producer is closed and has appended everything.
    Finish,
}

impl Shared {
    /// Appends batches until the producer is closed or fails.
    pub(super) async fn run(self: &Arc<Self>, epochs: Epochs) -> Result<(), Error> {
        let Some(timeout) = self.rules.message_timeout else {
            let producer = self.start_epoch(&epochs);
            return self.append_all(producer).await.map_err(epoch_error);
        };
        let ended = tokio::select! {
            biased;
            ended = self.run_epochs(epochs, timeout) => ended,
            never = self.close_overdue_batches(timeout / PARTS_OF_THE_TIMEOUT) => match never {},
        };
        ended?;
        self.state.lock().failures_after(0)
    }

    fn start_epoch(self: &Arc<Self>, Epochs { options, tip }: &Epochs) -> Producer {
        let shared = self.clone();
        let confirm = move |progress| shared.state.lock().closed.confirm(progress);
        Producer::start(&self.rules.lake, options.clone(), *tip, confirm)
    }

    /// Runs one epoch after another. An epoch that an outage has ended is fenced first, so that its
    /// batches can be appended again without being committed twice.
    async fn run_epochs(
        self: &Arc<Self>,
        mut epochs: Epochs,
        timeout: Duration,
    ) -> Result<(), Error> {
        loop {
            let producer = self.start_epoch(&epochs);
            let epoch = producer.epoch();
            let Err(error) = self.append_all(producer).await else {
                return Ok(());
            };

            // A failed commit is treated like an outage, since after an outage the log may no
            // longer show whether the commit succeeded. If the store really refuses commits, the
            // fence fails too, and reports that.
            let is_of_a_commit = error.is_of_a_commit();
            let error = epoch_error(error);
            let may_be_outage = is_of_a_commit || error.kind() == ErrorKind::Unavailable;
            if !may_be_outage || self.state.lock().is_done() {
                return Err(error);
            }
            let place = self.rules.lake.describe();
            tracing::warn!(
                "{error}; the producer of {place} goes on once the store takes commits again"
            );

            let known = self.state.lock().closed.progress();
            let fence = EpochFence::new(
                &self.rules.lake,
                self.rules.anchor.clone(),
                epoch,
                known,
                epochs.tip.requested_at,
            )
            .with_access(Access::to_write(self.rules.schema.as_ref()));
            let fenced = async {
                // Pause after a short epoch. Otherwise epochs that fail at once would fill the log
                // with their ends of stream.
                sleep(MAX_BACKOFF.saturating_sub(epochs.tip.requested_at.elapsed())).await;
                commit_when_possible(fence).await
            };
            let fenced = tokio::select! {
                biased;
                // The producer is closed, and all pending messages have timed out. `run` reports
                // their failure.
                () = self.expire_until_done(timeout, &error) => return Ok(()),
                fenced = fenced => fenced?,
            };

            tracing::debug!(
                table = %place,
                version = fenced.tip.version,
                commits_found = fenced.found.len(),
                has_unread_versions = fenced.has_unread_versions,
                "the failed epoch is fenced; the producer begins the next one"
            );
            let closed = &mut self.state.lock().closed;
            for progress in fenced.found {
                closed.confirm(progress);
            }
            if fenced.has_unread_versions {
                closed.fail_appended(&error);
            }
            closed.begin_epoch(fenced.tip.version);
            epochs.tip = fenced.tip;
        }
    }

    /// Appends batches until the producer is closed or the epoch fails.
    async fn append_all(&self, mut producer: Producer) -> Result<(), CoreError> {
        let far_enough = Cadence::progress(&producer, self.rules.interval, self.rules.is_in_group);
        self.state.lock().batcher.has_collided = producer.collision_flag();
        self.state.lock().closed.offered_until = producer.offered_until();
        let _ = self.epoch.started.set(StartedEpoch {
            epoch: producer.epoch(),
            far_enough: far_enough.clone(),
            totals: producer.totals(),
        });

        let mut timer = Timer::new();
        let mut committed = producer.committed();
        let mut appended = 0;
        // The channel of commits closes when the epoch's pipeline has ended.
        let mut has_failed = pin!(async move { while committed.changed().await.is_ok() {} });
        loop {
            match self.next_step(&far_enough, appended) {
                Step::Append(mut batch) => {
                    appended += 1;
                    producer.set_schema(batch.lock().schema());
                    // The pipeline gets a copy if a later epoch may have to append the batch again.
                    if self.rules.message_timeout.is_some() {
                        let copy = batch.lock().clone();
                        batch = copy.into();
                    }
                    producer.append(batch).await?;
                    self.epoch.has_appended.notify_one();
                }
                Step::Finish => break,
                Step::Wait { boundary_ns } => tokio::select! {
                    biased;
                    () = &mut has_failed => break,
                    () = self.changed.notified() => {}
                    () = timer.until_ns(boundary_ns.unwrap_or_default()),
                        if boundary_ns.is_some() => {}
                },
            }
        }
        producer.finish().await?;
        Ok(())
    }

    /// Chooses the next step, and closes the open batch if it is due. `appended` counts the epoch's
    /// batches, and `far_enough` those that are near their commit. Any difference between the two
    /// signals backpressure.
    fn next_step(&self, far_enough: &watch::Receiver<u64>, appended: u64) -> Step {
        let mut state = self.state.lock();
        let mut next = state.closed.next_to_append();
        if next.is_none() && state.is_due(*far_enough.borrow() < appended) {
            state.close_batch();
            self.has_room.notify_waiters();
            next = state.closed.next_to_append();
        }

        if let Some(batch) = next {
            return Step::Append(batch);
        }
        if state.is_closed {
            return Step::Finish;
        }
        let has_messages = !state.batcher.batch.is_empty();
        Step::Wait {
            boundary_ns: has_messages.then(|| state.batcher.cadence.boundary_ns()),
        }
    }

    /// Closes each batch that is still open `delay` after its interval. This loop also reads the
    /// running time regularly, since a long gap between two readings counts as a freeze.
    async fn close_overdue_batches(&self, delay: Duration) -> ! {
        loop {
            sleep(LOOK_INTERVAL).await;
            let mut state = self.state.lock();
            let open_for = state.running_time().saturating_sub(state.opened_at);
            let interval = if state.is_urgent || state.is_closed {
                Duration::ZERO
            } else {
                self.rules.interval
            };
            if !state.batcher.batch.is_empty()
                && open_for > interval + delay.max(LOOK_INTERVAL)
                && state.closed.has_room(self.rules.max_batch_bytes)
            {
                state.close_batch();
                self.has_room.notify_waiters();
                self.changed.notify_one();
                drop(state);
                tracing::debug!(
                    ?open_for,
                    "closed an overdue batch; earlier batches hold it up"
                );
            }
        }
    }

    /// Keeps failing the batches that have waited for `timeout`. Returns once the producer is
    /// closed and has no pending messages.
    async fn expire_until_done(&self, timeout: Duration, error: &Error) {
        loop {
            {
                let mut state = self.state.lock();
                if let Some(closed_at) = state.running_time().checked_sub(timeout) {
                    state.closed.fail_until(closed_at, error);
                }
                if state.is_done() {
                    return;
                }
            }
            sleep(LOOK_INTERVAL).await;
        }
    }
}

/// Converts an epoch's error. When a runtime shuts down, it may drop either the epoch's task or the
/// producer's task first. Callers get `ErrorKind::Closed` in both cases.
fn epoch_error(error: CoreError) -> Error {
    match error {
        CoreError::TaskEnded(_) => Error::from(error).with_kind(ErrorKind::Closed),
        error => error.into(),
    }
}

/// Commits the fence, and tries again for as long as the store is unavailable.
async fn commit_when_possible(mut fence: EpochFence) -> Result<FencedEpoch, Error> {
    loop {
        match Box::pin(fence.commit()).await.map_err(Error::from) {
            Err(error) if error.kind() == ErrorKind::Unavailable => {
                tracing::debug!(pause = ?MAX_BACKOFF, "the store is away; retrying the fence");
                sleep(MAX_BACKOFF).await;
            }
            fenced => return fenced,
        }
    }
}
