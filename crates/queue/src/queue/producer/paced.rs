//! A producer whose [`Batcher`] runs on the caller's thread.
//!
//! The bench's pacer hands messages over once a millisecond, and closes its batches itself. If the
//! producer's task closed them, the messages that became due in the last millisecond of an interval
//! would miss their batch, and wait for a whole further interval.

use std::time::Duration;

use tokio::sync::{Notify, SetOnce, watch};

use super::QueueProducer;
use super::batches::Outcome;
use crate::data::batch::Batch;
use crate::log::entry::ProducerEpoch;
use crate::produce::batcher::Batcher;
use crate::produce::progress::Appended;
use crate::queue::Error;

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
    /// The running totals of the committed batches.
    pub totals: watch::Receiver<Appended>,
}

impl PacedProducer {
    /// Takes over a producer that has just opened.
    pub(in crate::queue) async fn new(
        producer: QueueProducer,
        cold_open: Duration,
    ) -> Result<Self, Error> {
        let started = unless_failed(&producer, producer.shared.epoch.started.wait()).await?;
        let StartedEpoch {
            epoch,
            far_enough,
            totals,
        } = started.clone();
        Ok(Self {
            producer,
            epoch,
            cold_open,
            far_enough,
            totals,
        })
    }

    /// Lets the caller's batcher react to other producers as the producer's own batcher would.
    pub fn attach(&self, batcher: &mut Batcher) {
        let own = &self.producer.shared.state.lock().batcher;
        batcher.has_collided = own.has_collided.clone();
        batcher.membership.clone_from(&own.membership);
    }

    /// Hands over a closed batch. Returns when the pipeline has accepted the batch, which is before
    /// its commit. Not cancel safe.
    pub async fn append(&mut self, batch: Batch) -> Result<(), Error> {
        let shared = &self.producer.shared;
        shared.state.lock().push_closed(batch, Outcome::default());
        shared.changed.notify_one();
        unless_failed(&self.producer, shared.epoch.has_appended.notified()).await
    }

    /// Like [`QueueProducer::close`], but doesn't hurry the last batches, since they are measured
    /// like the others.
    pub async fn close(&self) -> Result<(), Error> {
        let last = self.producer.shared.state.lock().last_outcome();
        // Closing reports a failure.
        let _ = unless_failed(&self.producer, last.wait()).await;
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
