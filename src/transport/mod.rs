//! The systems that carry the messages of a bench. A sweep works with a [`Transport`], and each
//! role works with one [`Topic`] of that transport.

pub(crate) mod delta;
#[cfg_attr(not(feature = "kafka"), path = "kafka/absent.rs")]
pub(crate) mod kafka;
#[cfg(test)]
pub(crate) mod memory;
mod receiver;
mod sender;

use std::io;
use std::time::Duration;

use async_trait::async_trait;
use tokio_util::sync::CancellationToken;

use crate::exit::Failure;
use crate::model::bandwidth::Transfers;
use crate::model::config::Cleanup;
use crate::model::cost::Load;
use crate::model::cost::bill::RoleLoads;
use crate::model::events::{Event, Requests, StoreClock, StoreStalls};
use crate::model::kafka::KafkaLimits;
use crate::model::result::{FaultCount, RunInfo};
use crate::model::run::RunSettings;
use crate::model::settings::{ProducerSettings, ReceiverSettings};
use crate::model::units::Rate;
use s3mq_clock::Anchor;

pub(crate) use receiver::{
    Closed, Delivery, Head, Lost, Received, Receiver, Seen, StreamRange, Until,
};
pub(crate) use s3mq_queue::command::Batcher;
// All transports use these types of the Delta queue. They are plain buffers and counts, and sharing
// them saves that queue a copy.
pub(crate) use s3mq_queue::{Appended, Batch, Cadence, EndOfStream, Stamps};
pub(crate) use sender::{Acknowledged, Sender, Sent};

/// Provides the topics of a sweep, and removes them.
#[async_trait]
pub(crate) trait Transport: Send + Sync {
    /// Checks that the rates can run without harm to the data of others, and keeps other benches
    /// out until [`release`](Self::release).
    async fn check(&self, run: &RunSettings, rates: &[Rate]) -> Result<(), Failure>;

    /// Checks for problems that would otherwise only show once the roles run: missing permissions,
    /// and messages that are too large.
    async fn rehearse(&self, _info: &RunInfo, _cleanup: Cleanup) -> Result<(), Failure> {
        Ok(())
    }

    /// Completes if another bench has taken over the lock that `check` acquired.
    async fn superseded(&self) -> Failure {
        std::future::pending().await
    }

    /// Returns the names of a rate's topics, which hold nothing of an earlier run.
    async fn prepare(&self, run: &RunSettings, rate: Rate) -> Result<Vec<String>, Failure>;

    /// Removes what a finished rate has left.
    async fn clean_up(&self, run: &RunSettings, rate: Rate) -> Result<(), Failure>;

    /// Removes what it can of a failed rate within a few seconds, and warns about the rest.
    async fn abandon(&self, run: &RunSettings, rate: Rate);

    /// Lets other benches in again.
    async fn release(self: Box<Self>) {}

    /// How often each injected fault has fired so far. The rules are the same in each call.
    fn faults(&self) -> Vec<FaultCount> {
        Vec::new()
    }
}

/// Takes the events of a role.
pub(crate) type Report<'a> = &'a mut (dyn FnMut(Event) + Send);

/// The receiver of a topic.
pub(crate) type ReceiverOf<T> =
    Box<dyn Receiver<Batch = <T as Topic>::Batch, Error = <T as Topic>::Error>>;

/// A table or a topic, as a role uses it.
#[async_trait]
pub(crate) trait Topic: Send + Sync {
    type Sender: Sender<Error: Into<Failure>>;
    type Batch: Delivery;
    /// Why receiving failed. This type also wraps I/O errors from writing the result files.
    type Error: From<io::Error> + Into<Failure> + Send;

    /// Opens a sender and connects it, so that connecting isn't part of the first message's
    /// latency.
    async fn sender(&self, settings: &ProducerSettings) -> Result<Self::Sender, Failure>;

    /// Connects, and reports [`Event::Ready`] as soon as producers may start.
    async fn receiver(
        &self,
        settings: &ReceiverSettings,
        anchor: &Anchor,
        stop: &CancellationToken,
        report: Report<'_>,
    ) -> Result<ReceiverOf<Self>, Failure>;
}

/// What a role knows of its server's outages. The default methods suit a client that can't observe
/// outages.
pub(crate) trait Health: Send + Sync {
    /// The name that the server gives itself.
    fn server(&self) -> Option<String> {
        None
    }

    /// How long requests were left unanswered so far.
    fn unanswered(&self) -> Duration {
        Duration::ZERO
    }

    /// A role's timeouts don't count time in which the server doesn't answer, up to this limit.
    fn stall_timeout(&self) -> Duration {
        Duration::ZERO
    }

    /// Whether any partition still has unread messages from a pause, even if the other partitions
    /// have caught up.
    fn has_backlog(&self) -> bool {
        false
    }

    /// The end times of the stalls that no earlier call has returned, in nanoseconds of the
    /// monotonic clock.
    fn ended_stalls(&self) -> Vec<u64> {
        Vec::new()
    }

    /// What has slowed the client down so far, other than the speed of its server.
    fn limits(&self) -> KafkaLimits {
        KafkaLimits::default()
    }
}

/// A role's traffic with its server. The fields are documented in `ProducerSummary` and
/// `ConsumerSummary`.
#[derive(Default)]
pub(crate) struct Traffic {
    pub(crate) clock: Option<StoreClock>,
    pub(crate) stalls: StoreStalls,
    pub(crate) requests: Requests,
    pub(crate) running_requests: Requests,
    pub(crate) steady_load: Option<Load>,
    /// The role's load on the store; `None` without a store.
    pub(crate) loads: Option<Box<RoleLoads>>,
    /// `None` if the role had no large transfers.
    pub(crate) transfers: Option<Transfers>,
}
