//! A producer whose [`Batcher`](crate::produce::batcher::Batcher) runs on the caller's thread.
//!
//! The bench's pacer hands messages over once a millisecond, and closes its batches itself. If the
//! producer's task closed them, the messages that became due in the last millisecond of an interval
//! would miss their batch, and wait for a whole further interval.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use tokio::sync::{Notify, SetOnce, watch};

use super::batches::Outcome;
use super::{Epochs, QueueProducer, Rules};
use crate::data::batch::Batch;
use crate::data::columns::OptionalColumn;
use crate::log::entry::ProducerEpoch;
use crate::produce::cadence::Cadence;
use crate::produce::options::ProducerOptions;
use crate::produce::patience::CloseDeadline;
use crate::produce::progress::{Appended, LogTip};
use crate::queue::{Error, Queue};

/// The signals from the producer's task to a [`PacedProducer`], which has a single epoch.
#[derive(Debug, Default)]
pub(super) struct EpochReport {
    pub started: SetOnce<StartedEpoch>,
    pub has_appended: Notify,
}

/// An epoch that has begun. [`PacedProducer`] describes the fields.
#[derive(Clone, Debug)]
pub(super) struct StartedEpoch {
    pub epoch: ProducerEpoch,
    pub far_enough: watch::Receiver<u64>,
    pub totals: watch::Receiver<Appended>,
}

/// A [`QueueProducer`] that takes closed batches.
#[derive(Debug)]
pub struct PacedProducer {
    producer: QueueProducer,
    /// The producer's id and its epoch.
    pub epoch: ProducerEpoch,
    /// How long it took to open the table, without creating it.
    pub cold_open: Duration,
    /// The number of batches that are far enough through the pipeline not to delay the next batch.
    /// The caller closes a batch once all earlier batches are counted here.
    pub far_enough: watch::Receiver<u64>,
    /// Tells the caller's batcher that a commit has conflicted with another producer's commit.
    pub has_collided: Arc<AtomicBool>,
    /// The running totals of the committed batches.
    pub totals: watch::Receiver<Appended>,
}

impl PacedProducer {
    /// Opens a table that has the columns of `options`, and creates it if there is none.
    pub async fn open(
        queue: &Queue,
        options: ProducerOptions,
        interval: Duration,
    ) -> Result<Self, Error> {
        let lake = queue.lake.bound_to_one_table();
        let opened = options.open_table(&lake).await?;
        let rules = Rules {
            patience: CloseDeadline::new(Duration::ZERO),
            interval,
            is_in_group: options.group_commit.is_some(),
            max_batch_bytes: Cadence::MAX_BATCH_BYTES,
            has_keys: options.columns.contains(&OptionalColumn::Key),
            schema: options.schema.clone(),
            anchor: options.anchor.clone(),
            message_timeout: None,
            lake,
        };
        let epochs = Epochs {
            options,
            tip: LogTip::from(&opened),
        };

        let producer = QueueProducer::start(epochs, rules, None, &queue.registry);
        let started = unless_failed(&producer, producer.shared.epoch.started.wait()).await?;
        let StartedEpoch {
            epoch,
            far_enough,
            totals,
        } = started.clone();
        let has_collided = producer.shared.state.lock().batcher.has_collided.clone();
        Ok(Self {
            producer,
            epoch,
            cold_open: opened.took,
            far_enough,
            has_collided,
            totals,
        })
    }

    /// Hands over a closed batch. Returns when the pipeline has accepted the batch, which is before
    /// its commit. Not cancel safe.
    pub async fn append(&mut self, batch: Batch) -> Result<(), Error> {
        let shared = &self.producer.shared;
        // The batch's closing time can be zero, since only a message timeout would use it, and this
        // producer has none.
        shared
            .state
            .lock()
            .closed
            .push(batch, Outcome::default(), Duration::ZERO);
        shared.changed.notify_one();
        unless_failed(&self.producer, shared.epoch.has_appended.notified()).await
    }

    /// Like [`QueueProducer::close`].
    pub async fn close(&self) -> Result<(), Error> {
        self.producer.close().await
    }
}

/// Waits for `work`, or returns the producer's error if the producer ends first.
async fn unless_failed<T>(
    producer: &QueueProducer,
    work: impl Future<Output = T>,
) -> Result<T, Error> {
    tokio::select! {
        biased;
        done = work => Ok(done),
        error = producer.failed() => Err(error),
    }
}
