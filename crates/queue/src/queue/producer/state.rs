//! A producer's open batch, and the closed batches that wait for their commit.

use std::sync::Weak;
use std::time::Duration;

use s3mq_clock::monotonic_ns;
use tokio::sync::OwnedMutexGuard;

use super::admission::Size;
use super::batches::{Batches, Outcome};
use super::grouping::Grouping;
use super::{Confirmation, Epochs, Error, MessageCounts, Rules};
use crate::data::batch::Batch;
use crate::produce::batcher::Batcher;
use crate::produce::cadence::Cadence;
use crate::produce::shared_batch::SharedBatch;
use crate::storage::Freezes;

/// The producer's mutable state, which a single lock protects.
#[derive(Debug)]
pub(super) struct State {
    pub batcher: Batcher,
    /// `None` unless the producer chooses by itself whether to use group commit.
    pub grouping: Option<Grouping>,
    /// The outcome of the open batch, which its messages' confirmations await.
    pub outcome: Outcome,
    /// When the open batch got its first message, on the clock of `running_time`.
    pub opened_at: Duration,
    /// The guard of `Shared::turns` that the first waiting caller holds. While that guard exists,
    /// no other caller may add messages. The reference is weak, so that a cancelled call blocks
    /// nobody.
    pub waiting: Weak<OwnedMutexGuard<()>>,
    /// Whether the batch is full or flushed, and doesn't wait for the end of its interval.
    pub is_urgent: bool,
    /// Whether the producer has stopped accepting messages.
    pub is_closed: bool,
    pub closed: Batches,
    /// How many failed messages a flush has reported.
    pub reported: u64,
    /// How many messages were pending when the producer failed.
    pub abandoned: u64,
    /// The batches of those messages.
    pub abandoned_batches: Vec<SharedBatch>,
    /// Detects when the process was frozen, from long gaps between clock readings. This works only
    /// with a `message_timeout`, since the clock isn't read regularly otherwise.
    pub freezes: Freezes,
}

impl State {
    /// Creates the state of a producer that has just opened its table.
    pub(super) fn new(rules: &Rules, epochs: &Epochs) -> Self {
        let now_ns = monotonic_ns();
        let interval_ns = rules.interval.as_nanos() as u64;
        let cadence = if rules.is_in_group {
            Cadence::of_group(&rules.anchor, now_ns, interval_ns)
        } else {
            Cadence::new(now_ns, interval_ns)
        };
        let batch = Batch::new(rules.schema.as_ref());
        let mut batcher = Batcher::new(batch, cadence, rules.max_batch_bytes);
        batcher.membership.clone_from(&epochs.options.membership);
        Self {
            batcher,
            grouping: epochs.options.membership.clone().map(Grouping::new),
            outcome: Outcome::default(),
            opened_at: Duration::ZERO,
            waiting: Weak::new(),
            is_urgent: false,
            is_closed: false,
            closed: Batches::new(epochs.tip.version),
            reported: 0,
            abandoned: 0,
            abandoned_batches: Vec::new(),
            freezes: Freezes::default(),
        }
    }

    /// Whether callers wait for room.
    #[inline]
    pub(super) fn has_waiting_callers(&self) -> bool {
        self.waiting.strong_count() > 0
    }

    /// Calls `push` to add messages of this size to the open batch, and returns their confirmation.
    #[inline]
    pub(super) fn add(
        &mut self,
        size: Size,
        push: impl FnOnce(&mut Batch) -> Result<(), Error>,
    ) -> Result<Confirmation, Error> {
        push(&mut self.batcher.batch)?;
        self.batcher.key_bytes += size.key_bytes;
        Ok(Confirmation::new(self.last_outcome()))
    }

    /// The outcome of the last pending message, or a success if none is pending.
    #[inline]
    pub(super) fn last_outcome(&self) -> Outcome {
        if self.batcher.batch.is_empty() {
            self.closed.last_outcome()
        } else {
            self.outcome.clone()
        }
    }

    /// Whether the open batch should be closed now. `is_held_up` signals backpressure: an earlier
    /// batch hasn't got far enough through the pipeline.
    pub(super) fn is_due(&mut self, is_held_up: bool) -> bool {
        if self.batcher.batch.is_empty() {
            return false;
        }
        if self.is_urgent || self.is_closed {
            return true;
        }
        self.batcher.is_due(monotonic_ns(), is_held_up)
    }

    /// Keeps the pending messages from waiting for the leader of a group that the producer has
    /// joined by itself.
    pub(super) fn hurry(&mut self) {
        let last = self.last_outcome();
        if let Some(grouping) = &mut self.grouping {
            grouping.hurry(last);
        }
    }

    /// Stops accepting messages. Returns whether the producer was closed already.
    pub(super) fn close(&mut self) -> bool {
        if let Some(grouping) = &self.grouping {
            grouping.membership.set_closing();
        }
        self.hurry();
        std::mem::replace(&mut self.is_closed, true)
    }

    pub(super) fn close_batch(&mut self) {
        let batch = if self.is_urgent || self.is_closed {
            self.batcher.close_early()
        } else {
            self.batcher.close()
        };
        self.is_urgent = false;
        let outcome = std::mem::take(&mut self.outcome);
        self.push_closed(batch, outcome);
    }

    /// Queues a closed batch for the producer's task.
    pub(super) fn push_closed(&mut self, batch: Batch, outcome: Outcome) {
        if let Some(grouping) = &mut self.grouping {
            grouping.closed(&batch, &outcome);
        }
        let now = self.running_time();
        self.closed.push(batch, outcome, now);
    }

    /// The time on a clock that stands still while the process is frozen.
    pub(super) fn running_time(&mut self) -> Duration {
        self.freezes.running_time(monotonic_ns())
    }

    /// Whether there is no message to commit, and none will come.
    pub(super) fn is_done(&self) -> bool {
        self.is_closed && self.counts().pending == 0
    }

    pub(super) fn counts(&self) -> MessageCounts {
        let Batches {
            committed, failed, ..
        } = self.closed;
        let pending = self.closed.pending() + self.batcher.batch.len() as u64;
        MessageCounts {
            sent: committed + pending + failed,
            committed,
            pending,
            failed,
        }
    }

    /// Notes in the producer's final outcome whether any failed message is in doubt.
    pub(super) fn with_doubt(&self, outcome: &Result<(), Error>) -> Result<(), Error> {
        let is_in_doubt = self.closed.in_doubt_until > 0;
        outcome
            .clone()
            .map_err(|error| error.with_doubt(is_in_doubt))
    }

    /// Fails if more than `reported` messages have failed.
    pub(super) fn failures_after(&self, reported: u64) -> Result<(), Error> {
        let unreported = self.closed.failed.saturating_sub(reported);
        if unreported > 0
            && let Some(error) = &self.closed.last_error
        {
            let error = error.clone().for_messages(unreported);
            return Err(error.with_doubt(self.closed.in_doubt_until > reported));
        }
        Ok(())
    }
}
