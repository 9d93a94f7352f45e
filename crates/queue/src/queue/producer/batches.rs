//! Tracks a producer's closed batches until they are committed or have failed. They complete in the
//! order in which they were closed.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tokio::sync::SetOnce;

use super::Error;
use crate::data::batch::Batch;
use crate::produce::batcher::MAX_KEY_BYTES;
use crate::produce::cadence::Cadence;
use crate::produce::progress::EpochProgress;
use crate::produce::shared_batch::SharedBatch;

/// The version that has committed a batch, or why the batch has failed. It is set once.
pub(super) type Outcome = Arc<SetOnce<Result<u64, Error>>>;

#[derive(Debug, Default)]
pub(super) struct Batches {
    /// The unconfirmed batches in the current epoch's pipeline. They precede those in `waiting`.
    appended: VecDeque<ClosedBatch>,
    waiting: VecDeque<ClosedBatch>,
    /// The cumulative number of messages that were appended in the current epoch.
    epoch_messages: u64,
    /// The current epoch's last known commit, or the version after which the epoch began.
    progress: EpochProgress,
    /// The current epoch's `Producer::offered_until`.
    pub offered_until: Arc<AtomicU64>,
    /// Messages that were confirmed.
    pub committed: u64,
    /// Confirmed messages that came before the first failure.
    pub committed_first: u64,
    pub failed: u64,
    /// The number of failed messages up to the last one that may be committed all the same.
    pub in_doubt_until: u64,
    pub last_error: Option<Error>,
}

#[derive(Debug)]
struct ClosedBatch {
    batch: SharedBatch,
    messages: u64,
    /// The number of messages in the epoch, up to and including this batch.
    end: u64,
    /// When the batch was closed, on the clock of `State::running_time`.
    closed_at: Duration,
    outcome: Outcome,
}

impl Batches {
    /// Creates an empty list for a first epoch that begins after this version.
    pub(super) fn new(version: u64) -> Self {
        Self {
            progress: EpochProgress {
                messages: 0,
                version,
            },
            ..Self::default()
        }
    }

    pub(super) fn push(&mut self, batch: Batch, outcome: Outcome, closed_at: Duration) {
        let messages = batch.len() as u64;
        self.waiting.push_back(ClosedBatch {
            batch: batch.into(),
            messages,
            end: 0,
            closed_at,
            outcome,
        });
    }

    /// Whether all waiting batches together are smaller than one full batch.
    pub(super) fn has_room(&self, max_bytes: usize) -> bool {
        let mut bytes = 0;
        let mut messages = 0;
        let mut key_bytes = 0;
        for closed in &self.waiting {
            let batch = closed.batch.lock();
            bytes += batch.bytes();
            messages += batch.len();
            key_bytes += batch.keys.as_ref().map_or(0, |keys| keys.text.len());
        }
        bytes < max_bytes.max(1)
            && messages < Cadence::MAX_BATCH_MESSAGES
            && key_bytes < MAX_KEY_BYTES
    }

    /// Takes the next waiting batch, for the current epoch's pipeline.
    pub(super) fn next_to_append(&mut self) -> Option<SharedBatch> {
        let closed = self.waiting.pop_front()?;
        let batch = closed.batch.clone();
        self.epoch_messages += closed.messages;
        self.appended.push_back(ClosedBatch {
            end: self.epoch_messages,
            ..closed
        });
        Some(batch)
    }

    /// Confirms the batches that a commit of the current epoch contains.
    pub(super) fn confirm(&mut self, progress: EpochProgress) {
        self.progress = self.progress.max(progress);
        while self
            .appended
            .front()
            .is_some_and(|closed| closed.end <= progress.messages)
            && let Some(closed) = self.appended.pop_front()
        {
            self.committed += closed.messages;
            if self.failed == 0 {
                self.committed_first += closed.messages;
            }
            let _ = closed.outcome.set(Ok(progress.version));
        }
    }

    pub(super) fn progress(&self) -> EpochProgress {
        self.progress
    }

    /// Begins the next epoch after this version, and requeues the batches that the current epoch
    /// left uncommitted.
    pub(super) fn begin_epoch(&mut self, version: u64) {
        self.appended.append(&mut self.waiting);
        self.waiting = std::mem::take(&mut self.appended);
        self.epoch_messages = 0;
        self.progress = EpochProgress {
            messages: 0,
            version,
        };
    }

    /// Fails the batches that were closed at this time or before.
    pub(super) fn fail_until(&mut self, closed_at: Duration, error: &Error) {
        let count = self
            .all()
            .take_while(|closed| closed.closed_at <= closed_at)
            .count();
        self.fail_first(count, error);
    }

    pub(super) fn fail_appended(&mut self, error: &Error) {
        self.fail_first(self.appended.len(), error);
    }

    fn fail_first(&mut self, count: usize, error: &Error) {
        for _ in 0..count {
            let offered_until = self.offered_until.load(Relaxed);
            let oldest = self.appended.front();
            let is_in_doubt = oldest.is_some_and(|closed| closed.end <= offered_until);
            let Some(closed) = self.pop_oldest() else {
                break;
            };
            self.failed += closed.messages;
            if is_in_doubt {
                self.in_doubt_until = self.failed;
            }
            self.last_error = Some(error.clone());
            let _ = closed
                .outcome
                .set(Err(error.clone().with_doubt(is_in_doubt)));
        }
    }

    fn pop_oldest(&mut self) -> Option<ClosedBatch> {
        self.appended
            .pop_front()
            .or_else(|| self.waiting.pop_front())
    }

    /// The messages of the closed batches.
    pub(super) fn unconfirmed(&self) -> impl Iterator<Item = SharedBatch> {
        self.all().map(|closed| closed.batch.clone())
    }

    /// How many messages the closed batches have.
    pub(super) fn pending(&self) -> u64 {
        self.all().map(|closed| closed.messages).sum()
    }

    /// The outcome of the last batch, or a success if there is none.
    pub(super) fn last_outcome(&self) -> Outcome {
        match self.waiting.back().or(self.appended.back()) {
            Some(last) => last.outcome.clone(),
            None => Arc::new(SetOnce::from(Ok(self.progress.version))),
        }
    }

    fn all(&self) -> impl Iterator<Item = &ClosedBatch> {
        self.appended.iter().chain(&self.waiting)
    }
}
