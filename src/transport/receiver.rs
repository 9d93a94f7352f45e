//! The receiving end of a transport.

use std::borrow::Cow;
use std::io::{self, Write};
use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;

use super::{EndOfStream, Health, Stamps, Traffic};
use crate::base::measure::Follows;
use crate::base::units::grouped;
use crate::console::terminal::eprint_wrapped;
use crate::results::events::{Discovery, Ended, ProducerEpoch, SubscriptionSummary};

/// Delivers the messages of a topic. The default methods suit a receiver without a subscription,
/// which gets all messages and doesn't save its position.
#[async_trait]
pub(crate) trait Receiver: Send {
    type Batch: Delivery;
    type Error: Send;

    fn health(&self) -> &dyn Health;

    /// Which messages of each stream this receiver is expected to deliver.
    fn follows(&self) -> Follows;

    /// Whether this receiver guarantees the order of each stream's messages.
    fn keeps_order(&self) -> bool {
        self.follows() != Follows::APart
    }

    /// Waits for the next batch, loss, end of a stream or other event. Cancel safe.
    async fn next(&mut self) -> Result<Received<Self::Batch>, Self::Error>;

    /// Acknowledges the latest batch. The consumer calls this after counting and recording the
    /// batch.
    fn acknowledge(&mut self, _batch: Self::Batch) {}

    /// Simulates a restart: discards prefetched data, and reconnects after `pause`. The receiver
    /// then yields [`Received::Resumed`], and delivers again from `batch` on. This is only called
    /// on a receiver without a subscription.
    fn restart(&mut self, _batch: Self::Batch, _pause: Duration) {}

    /// Leaves the requests so far out of the steady state, which is extended to a month's bill.
    /// Reopening and catching up after a pause don't recur in such a month.
    fn restart_steady_state(&mut self) {}

    /// Starts a last poll of the server before the consumer times out. If the poll finds no
    /// messages, `next` yields [`Received::Nothing`]. Returns false if this receiver needs no such
    /// poll.
    fn ask_for_more(&mut self) -> bool {
        false
    }

    /// The state of the receiver's subscription, if it has one.
    fn subscription(&self) -> Option<SubscriptionSummary> {
        None
    }

    /// Whether the receiver gets nothing because other consumers of its subscription have the
    /// work. The consumer asks once a second, and doesn't time out while this holds.
    fn waits_for_others(&self) -> bool {
        false
    }

    /// Asks the server whether other consumers of the subscription have advanced since the last
    /// call. This is for receivers that can't tell without a request, so the consumer asks only
    /// before it would time out.
    async fn have_others_advanced(&mut self) -> bool {
        false
    }

    /// Whether the end condition `until` is met, given the counts in `seen`.
    async fn has_all(&mut self, until: Until, seen: Seen) -> Result<bool, Self::Error> {
        Ok(until.is_met_by(seen))
    }

    /// Asks the server which messages were deleted before they were read. A consumer calls this
    /// when it gives up, because no later message will then reveal the gap.
    async fn deleted_unread(&mut self) -> Vec<Lost> {
        Vec::new()
    }

    /// Stops receiving after an `error` of [`next`](Self::next) or [`has_all`](Self::has_all).
    /// Returns the underlying cause if the receiver knows one, and otherwise `error`.
    async fn fail(&mut self, error: Self::Error) -> Self::Error {
        error
    }

    /// The length of the receiver's lease, if it has [failed](Self::fail) because another consumer
    /// took the lease over.
    fn lost_lease(&self) -> Option<Duration> {
        None
    }

    /// Shuts the receiver down cleanly.
    async fn close(self: Box<Self>, ended: Ended) -> Result<Closed, Self::Error>;
}

/// A result of [`Receiver::next`].
pub(crate) enum Received<Batch> {
    Batch(Batch),
    End(EndOfStream),
    Lost(Lost),
    /// A stream has a gap: the messages with these numbers should have come next.
    #[cfg_attr(not(feature = "kafka"), expect(dead_code))]
    Skipped(ProducerEpoch, Range<u64>),
    /// The server has nothing to deliver at the moment.
    Nothing,
    /// A pause ended at this time, in Unix microseconds.
    Resumed(i64),
}

/// Committed messages that can't be delivered.
pub(crate) struct Lost {
    pub(crate) position: u64,
    /// The number of lost messages; 0 if unknown.
    pub(crate) messages: u64,
    /// The messages' stream and sequence numbers, if an s3mq producer sent them.
    pub(crate) numbers: Option<StreamRange>,
}

/// Consecutive messages of one producer's stream.
pub(crate) struct StreamRange {
    pub(crate) stream: ProducerEpoch,
    pub(crate) numbers: Range<u64>,
}

/// The condition on which a consumer finishes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Until {
    Messages(u64),
    /// This many producers have ended their streams.
    Producers(usize),
}

impl Until {
    /// Whether a consumer that gets all messages has finished.
    pub(super) fn is_met_by(self, seen: Seen) -> bool {
        match self {
            Self::Messages(count) => seen.messages >= count,
            Self::Producers(count) => seen.ended_streams >= count,
        }
    }
}

/// A consumer's progress, from which [`Receiver::has_all`] decides whether it has finished.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Seen {
    /// The messages that were received or lost.
    pub(crate) messages: u64,
    pub(crate) ended_streams: usize,
    /// True about once a second. Checks that cost a request should run only then.
    pub(crate) is_tick: bool,
}

/// Consecutive messages of one stream.
pub(crate) trait Delivery: Send {
    /// The names of the extra CSV columns that [`write_journal`](Self::write_journal) writes to the
    /// raw output, each preceded by a comma.
    const JOURNAL_COLUMNS: Option<&'static str> = None;

    fn head(&self) -> Head<'_>;

    /// The bytes of each message. Typed rows have no bytes, and their due times come from `due_us`.
    fn messages(&self) -> impl Iterator<Item = &[u8]>;

    /// When each message was due, in Unix microseconds; `None` if the due times are in the bytes of
    /// the messages.
    fn due_us(&self) -> Option<impl Iterator<Item = Option<i64>>>;

    /// The messages' sequence numbers in their stream.
    fn numbers(&self) -> impl Iterator<Item = Cow<'_, [i64]>>;

    /// Writes a row of raw output for each message of a subscription, with its position and its
    /// redelivery count.
    ///
    /// `measured_us` yields the receive time of each measured message. Redeliveries and messages
    /// without a due time aren't measured, and get the batch's `received_us` instead.
    fn write_journal(
        &self,
        _measured_us: impl Iterator<Item = i64>,
        _received_us: i64,
        _raw: &mut impl Write,
    ) -> io::Result<()> {
        Ok(())
    }
}

/// The metadata that applies to all messages of a [`Delivery`].
#[derive(Default)]
pub(crate) struct Head<'a> {
    /// The table version or Kafka offset. Several deliveries may have the same position, and a
    /// restart there repeats all of them.
    pub(crate) position: u64,
    /// The messages' indexes in the batch that `stamps` describes.
    pub(crate) indexes: Range<usize>,
    /// The messages' stream; `None` if another program wrote them.
    pub(crate) stream: Option<ProducerEpoch>,
    pub(crate) stamps: Option<&'a Stamps>,
    pub(crate) is_redelivery: bool,
    /// The number of the batch's rows that were skipped because they are retractions.
    pub(crate) retractions: u64,
    pub(crate) nulls: u64,
}

/// The statistics that a receiver returns when it is closed.
/// [`ConsumerSummary`](crate::results::events::ConsumerSummary) documents the fields.
#[derive(Default)]
pub(crate) struct Closed {
    pub(crate) first_position: u64,
    pub(crate) cold_open: Option<Duration>,
    pub(crate) discovery: Option<Discovery>,
    pub(crate) subscription: Option<SubscriptionSummary>,
    pub(crate) traffic: Traffic,
}

/// Tells the user that the streams of this many earlier `producers` are left out, if there are any.
pub(super) fn say_skipped(producers: usize, messages: u64) {
    let whose = match producers {
        0 => return,
        1 => "a producer".to_owned(),
        count => format!("{} producers", grouped(count as u64)),
    };
    eprint_wrapped(&format!(
        "note: skipping {} messages of {whose} that had ended before this consumer started; give \
         --start earliest to measure them too",
        grouped(messages)
    ));
}
