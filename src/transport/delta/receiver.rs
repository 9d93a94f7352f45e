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
use crate::spec::TableSpec;
use crate::spec::client::Client;
use crate::spec::role::Kind;
use crate::spec::settings::ConsumerSettings;
use crate::transport::receiver::say_skipped;
use crate::transport::{Closed, Delivery, Health, Received, Receiver};
use s3mq_clock::Anchor;
use s3mq_queue::measure::Received as Item;
use s3mq_queue::{ConsumerBuilder, Error, Queue, StartAt};

pub(super) struct TableReceiver {
    state: State,
    client: Client,
    builder: ConsumerBuilder,
    anchor: Anchor,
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
    /// `queue` must be bound to one table, so that reopening after a pause can't pick up another
    /// table at the same path.
    pub(super) async fn open(
        queue: &Queue,
        table: &TableSpec,
        mut builder: ConsumerBuilder,
        settings: &ConsumerSettings,
    ) -> Result<Self, Error> {
        let mut skipped = BTreeSet::new();
        let mut after_skipped = None;
        if settings.skips_ended_streams {
            let ended = queue.ended_streams().await?;
            let counts = ended.ends.iter().map(|end| end.count);
            say_skipped(ended.ends.len(), counts.fold(0, u64::saturating_add));
            skipped.extend(ended.ends.iter().map(|end| end.by));
            after_skipped = ended.next_version;
        }
        if let Some(version) = after_skipped {
            builder = builder.start(StartAt::Version(version));
        }

        let client = table.client();
        let consumer = Consumer::open(client, builder.clone()).await?;
        if let Some(missing) = consumer.missing_history() {
            tracing::warn!(
                "versions {}-{} are no longer in the log; what they held is not delivered",
                missing.start(),
                missing.end()
            );
        }

        // Messages that expired before this consumer started don't count as lost.
        let is_at_beginning = settings.start == StartAt::Earliest && consumer.first_version() == 0;
        // No other stream has begun before the skipped ones have ended.
        let is_midway = !is_at_beginning && after_skipped.is_none();
        Ok(Self {
            follows: if is_midway {
                Follows::FromTheFirst
            } else {
                Follows::All
            },
            skipped,
            first_version: consumer.first_version(),
            cold_open: consumer.cold_open(),
            state: State::Open(consumer),
            link: Link::begin(queue, table),
            client,
            builder,
            anchor: settings.anchor.clone(),
        })
    }
}

/// Receives the next item that belongs to none of the `skipped` streams. Cancel safe.
async fn receive_except(
    skipped: &BTreeSet<ProducerEpoch>,
    consumer: &mut Consumer,
) -> Result<Option<Item>, Error> {
    while let Some(received) = consumer.receive().await? {
        let stream = match &received {
            Item::Batch(batch) => batch.part().batch.origin.map(|origin| origin.by),
            Item::Lost(file) => file.origin.map(|origin| origin.by),
            Item::End(end) => Some(end.by),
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
            Some(Item::Batch(batch)) => {
                self.link.sample();
                Received::Batch(Rows::of_table(batch))
            }
            Some(Item::End(end)) => Received::End(end),
            Some(Item::Lost(file)) => Received::Lost(report_loss(&file)),
            None => Received::Nothing,
        })
    }

    fn restart(&mut self, batch: Rows, pause: Duration) {
        let version = batch.head().position;
        let builder = self.builder.clone().restart_at(version, self.first_version);
        let anchor = self.anchor.clone();
        let client = self.client;
        self.state = State::Paused(Box::pin(async move {
            tokio::time::sleep(pause).await;
            let pause_ended_us = anchor.now_us();
            let consumer = Consumer::open(client, builder).await;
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
