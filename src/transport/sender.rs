//! The sending end of a transport.

use std::time::Duration;

use tokio::sync::watch;

use super::{Appended, Batch, Batcher, Health, Traffic};
use crate::base::measure::Latencies;
use crate::results::events::{CheckpointCounts, Mark, ProducerEpoch, Requests};

/// Sends the batches of one producer in order, numbers their messages, and marks the end of their
/// stream.
pub(crate) trait Sender: Send {
    type Error: Send;

    /// Whether the sender does its own batching, as Kafka's client does with `linger.ms`. Such a
    /// sender is given each message as soon as it is due.
    const LINGERS: bool = false;

    fn health(&self) -> &dyn Health;

    /// The backpressure signal: a count of the batches that no longer hold up the next batch. The
    /// producer keeps filling its current batch until all earlier batches are counted here.
    fn backpressure(&self) -> watch::Receiver<u64>;

    /// Lets the producer's batcher react to other producers, if this sender knows of them.
    fn attach(&self, _batcher: &mut Batcher) {}

    /// Enqueues a batch. This waits only under backpressure, and not for the acknowledgement.
    fn send(&mut self, batch: Batch) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Takes the commit durations and events that have accumulated since the previous call.
    fn acknowledged(&mut self) -> Acknowledged;

    /// Ends the stream, and waits until everything is acknowledged.
    fn finish(&mut self) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Returns the final statistics. They count the acknowledged messages, even if the stream
    /// wasn't finished.
    fn into_sent(self) -> Sent;
}

/// The durations of acknowledged commits, and concurrent events such as checkpoints.
#[derive(Default)]
pub(crate) struct Acknowledged {
    pub(crate) commit_times: Latencies,
    /// The durations of the PUTs within those commits, if the client ages.
    pub(crate) put_times: Latencies,
    pub(crate) marks: Vec<Mark>,
}

/// The final statistics of a sender. [`ProducerSummary`](crate::results::events::ProducerSummary)
/// documents the fields.
pub(crate) struct Sent {
    pub(crate) by: ProducerEpoch,
    pub(crate) appended: Appended,
    /// The commit durations and events since the last call of [`Sender::acknowledged`].
    pub(crate) acknowledged: Acknowledged,
    pub(crate) cold_open: Duration,
    pub(crate) checkpoints: CheckpointCounts,
    pub(crate) checkpoint_requests: Requests,
    pub(crate) traffic: Traffic,
}
