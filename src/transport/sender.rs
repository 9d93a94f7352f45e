//! The sending end of a transport.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::watch;

use super::{Appended, Batch, Health, Traffic};
use crate::measure::Latencies;
use crate::model::events::{CheckpointCounts, Mark, ProducerEpoch, Requests};

/// Sends the batches of one producer in order, numbers their messages, and marks the end of their
/// stream.
#[async_trait]
pub(crate) trait Sender: Send {
    type Error: Send;

    /// Whether the sender gathers messages into batches by itself. Such a sender is given each
    /// message as soon as it is due.
    const LINGERS: bool = false;

    fn health(&self) -> &dyn Health;

    /// Counts the batches that have progressed far enough for the producer to send another. The
    /// producer keeps adding messages to its next batch until the previous batch is counted here.
    fn backpressure(&self) -> watch::Receiver<u64>;

    /// The flag that is set whenever a commit has lost a race against another producer.
    fn collision_flag(&self) -> Arc<AtomicBool> {
        Arc::default()
    }

    /// Takes a batch, and waits only if there is no room for it.
    async fn send(&mut self, batch: Batch) -> Result<(), Self::Error>;

    /// Returns what was acknowledged since the last call.
    fn acknowledged(&mut self) -> Acknowledged;

    /// Ends the stream, and waits until everything is acknowledged.
    async fn finish(&mut self) -> Result<(), Self::Error>;

    /// The figures of what was acknowledged, whether or not the stream was finished.
    fn into_sent(self) -> Sent;
}

/// How long commits took, and what else happened meanwhile.
#[derive(Default)]
pub(crate) struct Acknowledged {
    pub(crate) commit_times: Latencies,
    pub(crate) marks: Vec<Mark>,
}

/// A sender's own figures. [`ProducerSummary`](crate::model::events::ProducerSummary) describes
/// them.
pub(crate) struct Sent {
    pub(crate) by: ProducerEpoch,
    pub(crate) appended: Appended,
    /// What [`Sender::acknowledged`] hasn't returned.
    pub(crate) acknowledged: Acknowledged,
    pub(crate) cold_open: Duration,
    pub(crate) checkpoints: CheckpointCounts,
    pub(crate) checkpoint_requests: Requests,
    pub(crate) traffic: Traffic,
}
