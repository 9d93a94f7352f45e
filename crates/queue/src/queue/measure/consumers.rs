//! What a consumer needs beyond the documented calls, if it measures: the stamps of batches, and
//! the ends of streams.

use std::time::Duration;

use s3mq_clock::Anchor;

use super::Received;
use crate::consume::options::MAX_INFLIGHT_MESSAGES;
use crate::consume::start_at::StartAt;
use crate::consume::tail::IDLE_LIST_INTERVAL;
use crate::log::ranges::{RANGE_BYTES, ranges_of};
use crate::queue::{ConsumerBuilder, Error, QueueConsumer};

#[doc(hidden)]
impl ConsumerBuilder {
    pub const DEFAULT_MAX_INFLIGHT_MESSAGES: usize = MAX_INFLIGHT_MESSAGES;

    /// How often an idle consumer lists the log.
    pub const IDLE_LIST_INTERVAL: Duration = IDLE_LIST_INTERVAL;

    /// How many GETs fetch a data file of this size.
    pub fn gets_for(file_bytes: u64) -> u64 {
        ranges_of(file_bytes, RANGE_BYTES)
    }

    /// Prepares a consumer that measures with this clock. It also gets the ends of streams that
    /// precede a snapshot. It doesn't warn of a missing table, since it starts before its producers.
    pub fn stamps(mut self, anchor: Anchor) -> Self {
        self.options.anchor = anchor;
        self.options.with_earlier_ends = true;
        self.warns_of_missing_table = false;
        self
    }

    /// Starts at a `version` that an earlier consumer with this `first_version` has reached. Only a
    /// snapshot of that first version is read again, since a later one would repeat messages.
    pub fn restart_at(mut self, version: u64, first_version: u64) -> Self {
        self.start = StartAt::Version(version);
        self.options.from_snapshot &= version == first_version;
        self
    }

    /// The limit on prefetched messages. A file with more messages is fetched alone.
    pub fn max_inflight_messages(mut self, messages: usize) -> Self {
        self.options.max_inflight_messages = messages;
        self
    }
}

#[doc(hidden)]
impl QueueConsumer {
    /// Waits for the next item of the table: a whole batch, which may be empty, a lost file or the
    /// end of a stream. Returns `None` after [`check_log`](Self::check_log) if nothing is left.
    /// Cancel safe.
    pub async fn receive_stamped(&mut self) -> Result<Option<Received>, Error> {
        let item = self.next(usize::MAX).await?;
        Ok(item.map(|item| item.into_public()))
    }

    /// Checks the log for a missing version now, and not only after some idle seconds.
    pub fn check_log(&self) {
        self.consumer.ask();
    }

    /// How long it took to open the table; `None` if there was none.
    pub fn cold_open(&self) -> Option<Duration> {
        self.consumer.cold_open()
    }
}
