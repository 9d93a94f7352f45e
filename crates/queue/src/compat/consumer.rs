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

/// The options of a [`Consumer`].
#[derive(Clone, Debug)]
pub struct ConsumerOptions {
    /// Where to begin.
    pub start: Start,
    /// When to poll the log for new versions.
    pub poll: Poll,
    /// The limit on messages that are prefetched and not yet delivered. A file with more messages
    /// is fetched alone.
    pub max_inflight_messages: usize,
    /// The prefetch limit in bytes. It applies both to the data files and to their decoded size. A
    /// file whose decoded size exceeds the limit is delivered in parts.
    pub max_inflight_bytes: usize,
    /// Continue after a version that removes rows, instead of stopping with an error.
    pub ignore_removes: bool,
    /// The clock that timestamps the stages of each batch.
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
    /// Opens a consumer. If the table doesn't exist yet, receiving waits for its first message.
    /// Fails if the store fails, s3mq can't read the table, or the log no longer has the requested
    /// version.
    pub async fn open(lake: &Lake, options: ConsumerOptions) -> Result<Self, QueueError> {
        let inner = consumer::Consumer::open(&lake.inner, (options, lake).into()).await?;
        Ok(Self(inner))
    }

    /// The version that delivery began with.
    pub fn first_version(&self) -> u64 {
        self.0.first_version()
    }

    /// If the consumer began with a snapshot of the table, returns the snapshot's version. The
    /// snapshot's rows arrive as batches of that version, without a [`crate::Origin`]. The
    /// end-of-stream markers up to that version follow them. [`Start::Version`] can't resume in the
    /// middle of a snapshot, since it never delivers one. A [`crate::Subscription`] can.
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
    /// Drop each batch before you wait for the next. A batch counts towards the in-flight limits
    /// until it is dropped, and can block the fetch of a file that needs a whole limit.
    pub async fn next(&mut self) -> Result<Received, QueueError> {
        Ok(self.0.next().await?)
    }

    /// Checks at once whether the log lacks a version or was replaced. Otherwise this check runs
    /// after some idle seconds. [`Consumer::next_or_nothing`] returns the result.
    pub fn ask(&self) {
        self.0.ask();
    }

    /// Like [`Consumer::next`], but returns `None` if [`Consumer::ask`] was called and everything
    /// in the log was delivered.
    pub async fn next_or_nothing(&mut self) -> Result<Option<Received>, QueueError> {
        Ok(self.0.next_or_nothing().await?)
    }
}
