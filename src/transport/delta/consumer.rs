//! A consumer of a whole table, on either client.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::spec::client::Client;
use s3mq_queue::deltalake_client::DeltalakeConsumer;
use s3mq_queue::measure::Received;
use s3mq_queue::{ConsumerBuilder, Error, QueueConsumer};

pub(super) enum Consumer {
    S3mq(Box<QueueConsumer>),
    Deltalake(DeltalakeConsumer),
}

impl Consumer {
    pub(super) async fn open(client: Client, builder: ConsumerBuilder) -> Result<Self, Error> {
        Ok(match client {
            Client::S3mq => Self::S3mq(Box::new(builder.open().await?)),
            Client::Deltalake => Self::Deltalake(DeltalakeConsumer::open(builder).await?),
        })
    }

    pub(super) fn first_version(&self) -> u64 {
        match self {
            Self::S3mq(consumer) => consumer.first_version(),
            Self::Deltalake(consumer) => consumer.first_version,
        }
    }

    /// The versions that the log no longer had, if the consumer starts at the earliest one.
    pub(super) fn missing_history(&self) -> Option<RangeInclusive<u64>> {
        match self {
            Self::S3mq(consumer) => consumer.missing_history(),
            Self::Deltalake(consumer) => consumer.missing_history.clone(),
        }
    }

    /// How long it took to open the table; `None` if there was none. The library needs no open
    /// table to poll for a log entry.
    pub(super) fn cold_open(&self) -> Option<Duration> {
        match self {
            Self::S3mq(consumer) => consumer.cold_open(),
            Self::Deltalake(_) => None,
        }
    }

    /// Waits for the next item. Returns `None` after [`check_log`](Self::check_log) if nothing is
    /// left. Cancel safe.
    pub(super) async fn receive(&mut self) -> Result<Option<Received>, Error> {
        match self {
            Self::S3mq(consumer) => consumer.receive_stamped().await,
            Self::Deltalake(consumer) => consumer.receive().await,
        }
    }

    /// Checks the log for a missing version now.
    pub(super) fn check_log(&self) {
        match self {
            Self::S3mq(consumer) => consumer.check_log(),
            Self::Deltalake(consumer) => consumer.check_log(),
        }
    }
}
