//! The systems that carry the messages of a bench. A sweep works with a [`Transport`], and each
//! role works with one [`Topic`] of that transport.

pub(crate) mod delta;
#[cfg_attr(not(feature = "kafka"), path = "kafka/absent.rs")]
pub(crate) mod kafka;
pub(crate) mod profile;
mod receiver;
mod sender;

use std::io;
use std::time::Duration;

use async_trait::async_trait;
use tokio_util::sync::CancellationToken;

use crate::base::exit::Failure;
use crate::base::units::Rate;
use crate::results::bandwidth::Transfers;
use crate::results::cost::Load;
use crate::results::cost::bill::RoleLoads;
use crate::results::events::{Event, Requests, StoreClock, StoreStalls};
use crate::results::kafka_limits::KafkaLimits;
use crate::results::result::FaultCount;
use crate::spec::RunSpec;
use crate::spec::info::RunInfo;
use crate::spec::options::Cleanup;
use crate::spec::settings::{ConsumerSettings, ProducerSettings};

pub(crate) use receiver::{
    Closed, Delivery, Head, Lost, Received, Receiver, Seen, StreamRange, Until,
};
pub(crate) use s3mq_queue::measure::Batcher;
// All transports use these types from the Delta queue, which are plain buffers and counters. With
// separate types, the Delta transport would have to copy each batch.
pub(crate) use s3mq_queue::measure::{Appended, Batch, Cadence, EndOfStream, Stamps};
pub(crate) use sender::{Acknowledged, Sender, Sent};

/// Creates and removes the topics or tables that a sweep runs on.
#[async_trait]
pub(crate) trait Transport: Send + Sync {
    /// Checks that a sweep of `rates` won't harm anyone else's data, and locks other benches out
    /// until [`release`](Self::release).
    async fn check(&self, _spec: &RunSpec, _rates: &[Rate]) -> Result<(), Failure> {
        Ok(())
    }

    /// Checks for problems that would otherwise only show once the roles run: missing permissions,
    /// and messages that are too large.
    async fn rehearse(&self, _info: &RunInfo, _cleanup: Cleanup) -> Result<(), Failure> {
        Ok(())
    }

    /// Completes if another bench has taken over the lock that `check` acquired.
    async fn superseded(&self) -> Failure {
        std::future::pending().await
    }

    /// Prepares the topic for the run at `rate`, and returns its name. Consumers will see no
    /// messages of an earlier run in it.
    async fn prepare(&self, spec: &RunSpec, rate: Rate) -> Result<String, Failure>;

    /// Deletes the data of the run at `rate`, after that run has finished.
    async fn clean_up(&self, spec: &RunSpec, rate: Rate) -> Result<(), Failure>;

    /// Deletes the data of a failed run, as far as that is possible within a few seconds, and warns
    /// about the rest.
    async fn abandon(&self, spec: &RunSpec, rate: Rate);

    /// Releases the lock that [`check`](Self::check) acquired.
    async fn release(self: Box<Self>) {}

    /// The cumulative number of faults that each injection rule has caused. Every call lists the
    /// same rules.
    fn faults(&self) -> Vec<FaultCount> {
        Vec::new()
    }
}

/// The callback through which a producer or consumer reports events.
pub(crate) type Report<'a> = &'a mut (dyn FnMut(Event) + Send);

/// The boxed [`Receiver`] that the topic type `T` opens.
pub(crate) type ReceiverOf<T> =
    Box<dyn Receiver<Batch = <T as Topic>::Batch, Error = <T as Topic>::Error>>;

/// A Delta table or a Kafka topic, on which a role opens a sender or a receiver.
pub(crate) trait Topic: Send + Sync {
    type Sender: Sender<Error: Into<Failure>>;
    type Batch: Delivery;
    /// Why receiving failed. This type also wraps I/O errors from writing the result files.
    type Error: From<io::Error> + Into<Failure> + Send;

    /// Opens a sender and connects it, so that connecting isn't part of the first message's
    /// latency.
    fn sender(
        &self,
        settings: &ProducerSettings,
    ) -> impl Future<Output = Result<Self::Sender, Failure>> + Send;

    /// Connects, and reports [`Event::Ready`] as soon as producers may start.
    fn receiver(
        &self,
        settings: &ConsumerSettings,
        stop: &CancellationToken,
        report: Report<'_>,
    ) -> impl Future<Output = Result<ReceiverOf<Self>, Failure>> + Send;
}

/// Reports the outages, backlog and throttling that a role's client has observed. The default
/// methods suit a client that can't observe them.
pub(crate) trait Health: Send + Sync {
    /// The server's name for itself, such as a store's `Server` header.
    fn server(&self) -> Option<String> {
        None
    }

    /// The cumulative outage time, in which the server left requests unanswered.
    fn unanswered(&self) -> Duration {
        Duration::ZERO
    }

    /// The maximum time by which outages of the server may extend a role's timeout.
    fn stall_timeout(&self) -> Duration {
        Duration::ZERO
    }

    /// Whether any partition still has unread messages from a pause, even if the other partitions
    /// have caught up.
    fn has_backlog(&self) -> bool {
        false
    }

    /// Returns the end times of the stalls that have ended since the previous call, in nanoseconds
    /// of the monotonic clock.
    fn ended_stalls(&self) -> Vec<u64> {
        Vec::new()
    }

    /// The delays so far from queueing inside the Kafka client, and from throttling by quotas.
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
    /// The role's request rates, by purpose; `None` for a transport without an object store.
    pub(crate) loads: Option<Box<RoleLoads>>,
    /// The bytes and duration of the role's large uploads or downloads; `None` if it had none.
    pub(crate) transfers: Option<Transfers>,
}
