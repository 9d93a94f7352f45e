//! The consumer without a subscription.

use std::ops::RangeInclusive;
use std::time::Duration;

use s3mq_clock::Anchor;

use super::{Lake, QueueError};
use crate::consume::consumer::{self};
use crate::consume::discovery::Poll;
use crate::consume::options;
use crate::consume::options::Start;
use crate::consume::received::Received;
use crate::table::reading::Reading;

/// How a consumer works.
#[derive(Clone, Debug)]
pub struct ConsumerOptions {
    /// Where to begin.
    pub start: Start,
    /// When to ask for new versions.
    pub poll: Poll,
    /// The most messages that may be fetched and not delivered yet. A file with more messages is
    /// fetched alone.
    pub max_inflight_messages: usize,
    /// The same limit in bytes, for data files and also for what they decode to. A file that
    /// decodes to more is delivered in parts.
    pub max_inflight_bytes: usize,
    /// Continue after a version that removes rows, instead of stopping with an error.
    pub ignore_removes: bool,
    /// The clock of the stamps.
    pub anchor: Anchor,
}

impl Default for ConsumerOptions {
    fn default() -> Self {
        with_fields! {
            options::ConsumerOptions::default() =>
            start, poll, max_inflight_messages, max_inflight_bytes, ignore_removes, anchor;
        }
    }
}

impl From<(ConsumerOptions, &Lake)> for options::ConsumerOptions {
    fn from((options, lake): (ConsumerOptions, &Lake)) -> Self {
        with_fields! {
            options =>
            start, poll, max_inflight_messages, max_inflight_bytes, ignore_removes, anchor;
            with_keys: lake.with_keys,
            widens: false,
            reading: if lake.with_rows { Reading::ANY } else { Reading::default() },
            ..Self::default()
        }
    }
}

/// Receives the messages of a queue. Dropping it stops its background task and its downloads.
#[derive(Debug)]
pub struct Consumer(consumer::Consumer);

impl Consumer {
    /// Opens the queue. The table need not exist yet: its first message is then waited for. Fails
    /// if the store fails, the table is one that s3mq can't read, or the log no longer has the
    /// requested version.
    pub async fn open(lake: &Lake, options: ConsumerOptions) -> Result<Self, QueueError> {
        let inner = consumer::Consumer::open(&lake.inner, (options, lake).into()).await?;
        Ok(Self(inner))
    }

    /// The version that delivery began with.
    pub fn first_version(&self) -> u64 {
        self.0.first_version()
    }

    /// The version whose snapshot delivery began with, if any. All rows that the table had then
    /// come as batches of this version, without [`crate::Origin`], followed by the ends of stream
    /// up to it. [`Start::Version`] never delivers a snapshot, so it can resume only after a
    /// snapshot; a [`crate::Subscription`] can also resume within a snapshot.
    pub fn snapshot(&self) -> Option<u64> {
        self.0.snapshot()
    }

    /// The latest version when the table was opened; `None` if the table didn't exist yet.
    pub fn latest(&self) -> Option<u64> {
        self.0.latest()
    }

    /// How long it took to open the table; `None` if it didn't exist yet.
    pub fn cold_open(&self) -> Option<Duration> {
        self.0.cold_open()
    }

    /// Versions that the log no longer has, if [`Start::Earliest`] was requested. Their messages
    /// are not delivered.
    pub fn missing_history(&self) -> Option<RangeInclusive<u64>> {
        self.0.missing_history()
    }

    /// Returns the next item in the order of the log; waits until there is one. An error stops the
    /// queue: nothing comes after it. Cancel safe: no item is lost if the call is dropped.
    ///
    /// Drop a batch before you wait for the next: it counts towards the in-flight limits until
    /// then, and a file that needs all of a limit waits for it.
    pub async fn next(&mut self) -> Result<Received, QueueError> {
        Ok(self.0.next().await?)
    }

    /// Checks the log at once for a missing version, or for having been replaced by another log.
    /// Otherwise this is done after some idle seconds. [`Consumer::next_or_nothing`] returns the
    /// result.
    pub fn ask(&self) {
        self.0.ask();
    }

    /// Like [`Consumer::next`], but returns `None` if [`Consumer::ask`] was called and everything
    /// in the log was delivered.
    pub async fn next_or_nothing(&mut self) -> Result<Option<Received>, QueueError> {
        Ok(self.0.next_or_nothing().await?)
    }
}
