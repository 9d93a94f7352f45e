//! Receives all messages of a table.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;

use super::consumer::Consumer;
use super::delivery::{Rows, report_loss};
use super::link::Link;
use super::queue_errors::ReceiveError;
use crate::base::measure::Follows;
use crate::results::events::{Ended, ProducerEpoch};
use crate::spec::client::Client;
use crate::spec::role::Kind;
use crate::transport::receiver::say_skipped;
use crate::transport::{Closed, Delivery, Health, Received, Receiver};
use s3mq_queue::command::{ConsumerOptions, EndedStreams, Start};
use s3mq_queue::{Error, Queue};

pub(super) struct TableReceiver {
    state: State,
    client: Client,
    options: ConsumerOptions,
    link: Link,
    follows: Follows,
    /// The streams that are left out.
    skipped: BTreeSet<ProducerEpoch>,
    first_version: u64,
    cold_open: Option<Duration>,
}

enum State {
    Open(Consumer),
    /// The future waits for the end of the pause, and then opens the table again.
    Paused(BoxFuture<'static, Reopened>),
}

struct Reopened {
    /// When the pause ended, in Unix microseconds.
    pause_ended_us: i64,
    consumer: Result<Consumer, Error>,
}

impl TableReceiver {
    pub(super) async fn open(
        queue: &Queue,
        client: Client,
        options: ConsumerOptions,
        commit_interval: Duration,
    ) -> Result<Self, Error> {
        // Pin the queue to this table, so that reopening after a pause can't pick up a different
        // table at the same path.
        let queue = &queue.bound_to_one_table();
        let consumer = Consumer::open(queue, client, options.clone()).await?;
        if let Some(missing) = consumer.missing_history() {
            tracing::warn!(
                "versions {}-{} are no longer in the log; what they held is not delivered",
                missing.start(),
                missing.end()
            );
        }

        // Messages that expired before this consumer started don't count as lost.
        let is_midway = options.start != Start::Earliest || consumer.first_version() > 0;
        Ok(Self {
            follows: if is_midway {
                Follows::FromTheFirst
            } else {
                Follows::All
            },
            skipped: BTreeSet::new(),
            first_version: consumer.first_version(),
            cold_open: consumer.cold_open(),
            state: State::Open(consumer),
            link: Link::begin(queue, commit_interval),
            client,
            options,
        })
    }

    /// Like [`Self::open`] at the earliest version, but leaves out the streams that have `ended`.
    pub(super) async fn open_after(
        ended: EndedStreams,
        queue: &Queue,
        client: Client,
        mut options: ConsumerOptions,
        commit_interval: Duration,
    ) -> Result<Self, Error> {
        if let Some(version) = ended.next_version {
            options.start = Start::Version(version);
        }
        let mut receiver = Self::open(queue, client, options, commit_interval).await?;
        if ended.next_version.is_some() {
            // No other stream has begun before that version.
            receiver.follows = Follows::All;
        }

        let counts = ended.ends.iter().map(|end| end.count);
        say_skipped(ended.ends.len(), counts.fold(0, u64::saturating_add));
        receiver.skipped = ended.ends.iter().map(|end| end.by).collect();
        Ok(receiver)
    }
}

/// Receives the next item that belongs to none of the `skipped` streams. Cancel safe.
async fn receive_except(
    skipped: &BTreeSet<ProducerEpoch>,
    consumer: &mut Consumer,
) -> Result<Option<s3mq_queue::command::Received>, Error> {
    while let Some(received) = consumer.receive().await? {
        let stream = match &received {
            s3mq_queue::command::Received::Batch(batch) => batch.origin.map(|origin| origin.by),
            s3mq_queue::command::Received::Lost(file) => file.origin.map(|origin| origin.by),
            s3mq_queue::command::Received::End(end) => Some(end.by),
        };
        if !stream.is_some_and(|stream| skipped.contains(&stream)) {
            return Ok(Some(received));
        }
    }
    Ok(None)
}

#[async_trait]
impl Receiver for TableReceiver {
    type Batch = Rows;
    type Error = ReceiveError;

    fn health(&self) -> &dyn Health {
        &self.link
    }

    fn follows(&self) -> Follows {
        self.follows
    }

    async fn next(&mut self) -> Result<Received<Rows>, ReceiveError> {
        let consumer = match &mut self.state {
            State::Open(consumer) => consumer,
            State::Paused(reopening) => {
                let reopened = reopening.await;
                self.state = State::Open(reopened.consumer?);
                return Ok(Received::Resumed(reopened.pause_ended_us));
            }
        };
        Ok(match receive_except(&self.skipped, consumer).await? {
            Some(s3mq_queue::command::Received::Batch(batch)) => {
                self.link.sample();
                Received::Batch(Rows::OfTable(Box::new(batch)))
            }
            Some(s3mq_queue::command::Received::End(end)) => Received::End(end),
            Some(s3mq_queue::command::Received::Lost(file)) => Received::Lost(report_loss(&file)),
            None => Received::Nothing,
        })
    }

    fn restart(&mut self, batch: Rows, pause: Duration) {
        let version = batch.head().position;
        let mut options = self.options.clone();
        options.start = Start::Version(version);
        // `from_snapshot` applies only to the version at which the consumer first started. A
        // snapshot of a later version would deliver earlier messages again.
        if version != self.first_version {
            options.from_snapshot = false;
        }

        let queue = self.link.queue.clone();
        let client = self.client;
        self.state = State::Paused(Box::pin(async move {
            tokio::time::sleep(pause).await;
            let pause_ended_us = options.anchor.now_us();
            let consumer = Consumer::open(&queue, client, options).await;
            Reopened {
                pause_ended_us,
                consumer,
            }
        }));
    }

    fn restart_steady_state(&mut self) {
        self.link.restart_steady_state();
    }

    fn ask_for_more(&mut self) -> bool {
        if let State::Open(consumer) = &mut self.state {
            consumer.check_log();
        }
        true
    }

    async fn close(self: Box<Self>, _: Ended) -> Result<Closed, ReceiveError> {
        Ok(Closed {
            first_position: self.first_version,
            cold_open: self.cold_open,
            discovery: Some(self.link.queue.discovery()),
            traffic: self.link.traffic(Kind::Consumer),
            ..Closed::default()
        })
    }
}
