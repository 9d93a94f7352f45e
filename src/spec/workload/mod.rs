//! Generates the workload: the due times, contents and keys of messages.

mod arrivals;
pub(crate) mod compression;
mod keys;
mod payload;
mod poisson;
mod record_keys;
mod records;
mod rows;
mod sampling;
mod share;
mod spread;
mod stamp;

use crate::base::units::{Rate, Seconds};

pub(crate) use arrivals::Arrival;
pub(crate) use arrivals::Arrivals;
pub(crate) use keys::{KeyDistribution, KeyProfile, Keys, MessageKeys, PartitionBy};
pub(crate) use payload::MAX_COMPRESSION_RATIO;
pub(crate) use payload::Payload;
pub(crate) use payload::{Padding, STAMP_BYTES};
pub(crate) use record_keys::KeyStats;
pub(crate) use records::{PayloadFormat, Records};
pub(crate) use rows::{KeyColumn, RowTable, RowsInfo};
pub(crate) use sampling::{Sampling, records_per_producer};
pub(crate) use share::Share;
pub(crate) use stamp::UNSTAMPED_PRODUCER;
pub use stamp::due_us;

/// The default maximum size of a batch, in bytes of messages. Only a batch of a single message may
/// be larger.
pub(crate) const MAX_BATCH_BYTES: usize = s3mq_queue::measure::Cadence::MAX_BATCH_BYTES;

/// The largest number of messages in a batch.
pub(crate) const MAX_BATCH_MESSAGES: usize = s3mq_queue::measure::Cadence::MAX_BATCH_MESSAGES;

/// The approximate overhead of a data file, in bytes. Messages that are rows use
/// `RowsInfo::footer_bytes` instead.
const FOOTER_BYTES: u64 = 305;

/// The approximate size of a data file without its messages, which may be `rows`.
pub(crate) fn footer_bytes(rows: Option<&RowsInfo>) -> u64 {
    rows.map_or(FOOTER_BYTES, |rows| rows.footer_bytes)
}

/// How many messages are sent, and when.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Schedule {
    /// Sends each message at its due time. The producers divide the messages among themselves.
    Paced {
        /// The rate of all producers together.
        rate: Rate,
        /// The number of messages of all producers together.
        messages: u64,
        /// How the messages are spread over time.
        arrival: Arrival,
        /// The seed of random due times.
        seed: u64,
        /// Which of the messages this producer sends.
        share: Share,
    },
    /// Sends `messages` as fast as the queue accepts them. Each is timestamped when it is handed
    /// over.
    Flood {
        /// The number of messages.
        messages: u64,
    },
    /// Sends as fast as the queue accepts messages, for this long. Each message is timestamped when
    /// it is handed over.
    FloodFor(Seconds),
}

impl Schedule {
    /// Caps a paced schedule at `max` messages of all producers together. Other schedules are
    /// unchanged.
    pub(crate) fn at_most(mut self, max: u64) -> Self {
        if let Self::Paced { messages, .. } = &mut self {
            *messages = max.min(*messages);
        }
        self
    }

    /// The number of messages that this producer sends; `None` if it isn't known in advance.
    pub(crate) fn messages(&self) -> Option<u64> {
        match self {
            Self::Paced {
                messages, share, ..
            } => share.messages_of(*messages),
            Self::Flood { messages } => Some(*messages),
            Self::FloodFor(_) => None,
        }
    }
}
