//! Receives all messages of a table.

use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;

use super::consumer::Consumer;
use super::delivery::{Rows, report_loss};
use super::link::Link;
use super::queue_errors::ReceiveError;
use crate::measure::Follows;
use crate::model::client::Client;
use crate::model::events::Ended;
use crate::model::role::Kind;
use crate::transport::{Closed, Delivery, Health, Received, Receiver};
use s3mq_queue::command::ConsumerSettings;
use s3mq_queue::{Error, Queue, Start};

pub(super) struct TableReceiver {
    state: State,
    client: Client,
    options: ConsumerSettings,
    link: Link,
    follows: Follows,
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
        options: ConsumerSettings,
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
            first_version: consumer.first_version(),
            cold_open: consumer.cold_open(),
            state: State::Open(consumer),
            link: Link::begin(queue, commit_interval),
            client,
            options,
        })
    }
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
        Ok(match consumer.receive().await? {
            Some(s3mq_queue::Received::Batch(batch)) => {
                self.link.sample();
                Received::Batch(Rows::OfTable(Box::new(batch)))
            }
            Some(s3mq_queue::Received::End(end)) => Received::End(end),
            Some(s3mq_queue::Received::Lost(file)) => Received::Lost(report_loss(&file)),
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
