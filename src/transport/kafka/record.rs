//! Records on the wire. A record's key and value are the message's own; one header has what a table
//! has in columns.
//!
//! The header `s3mq` has these big-endian fields:
//!
//! | bytes | field |
//! |---|---|
//! | 4 | the run of a bench, or 0 |
//! | 4, 4 | the producer's id, and a number that its process has drawn |
//! | 1 | 0 for a message; 1 and 2 for the markers that begin and end a stream |
//! | 7 | how many messages of the stream came before |
//! | 8 | only with `--payload-file`: the due time, in Unix microseconds |

use std::borrow::Cow;
use std::ffi::CStr;

use rdkafka::Message;
use rdkafka::message::BorrowedMessage;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::native::header;
use crate::model::events::ProducerEpoch;
use crate::transport::{Batch, Delivery, Head};

pub(super) const HEADER: &CStr = c"s3mq";
/// How many bits hold a message's number. The bits above them hold the record's kind.
const NUMBER_BITS: u32 = 56;

/// A producer's id, and a number that its process has drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct WriterId(pub(super) i32, pub(super) u32);

impl WriterId {
    /// This writer's stream in a partition. The epoch begins with the drawn number and ends with
    /// the partition.
    pub(super) fn stream(self, partition: i32) -> ProducerEpoch {
        ProducerEpoch {
            producer: self.0,
            epoch: Uuid::from_u64_pair(u64::from(self.1) << 32, partition as u64),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Message,
    Begin,
    End,
}

/// The content of the header.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecordHeader {
    pub(super) run: u32,
    pub(super) writer: WriterId,
    pub(super) kind: Kind,
    /// How many messages the writer has sent to this partition before.
    pub(super) number: u64,
    /// The due time. It is set only for the user's own messages, which have no stamp.
    pub(super) due_us: Option<i64>,
}

impl RecordHeader {
    /// A buffer that begins with the header's value, and the length of that value.
    pub(super) fn encode(&self) -> ([u8; 28], usize) {
        let mut bytes = [0; 28];
        bytes[..4].copy_from_slice(&self.run.to_be_bytes());
        bytes[4..8].copy_from_slice(&self.writer.0.to_be_bytes());
        bytes[8..12].copy_from_slice(&self.writer.1.to_be_bytes());
        bytes[12..20]
            .copy_from_slice(&((self.kind as u64) << NUMBER_BITS | self.number).to_be_bytes());
        bytes[20..].copy_from_slice(&self.due_us.unwrap_or(0).to_be_bytes());
        (bytes, if self.due_us.is_some() { 28 } else { 20 })
    }

    /// Parses a record's header; `None` for the record of another program.
    pub(super) fn parse(record: &BorrowedMessage<'_>) -> Option<Self> {
        let (run, bytes) = header(record, HEADER)?.split_first_chunk()?;
        let (producer, bytes) = bytes.split_first_chunk()?;
        let (drawn, bytes) = bytes.split_first_chunk()?;
        let (number, bytes) = bytes.split_first_chunk()?;
        Some(Self {
            run: u32::from_be_bytes(*run),
            writer: WriterId(i32::from_be_bytes(*producer), u32::from_be_bytes(*drawn)),
            number: u64::from_be_bytes(*number) % (1 << NUMBER_BITS),
            kind: *[Kind::Message, Kind::Begin, Kind::End].get(usize::from(number[0]))?,
            due_us: bytes.first_chunk().map(|us| i64::from_be_bytes(*us)),
        })
    }
}

/// Consecutive records of a partition: messages of one writer, one marker, or records of others.
pub(crate) struct Records {
    pub(super) partition: i32,
    pub(super) last_offset: i64,
    /// The header of the first record; `None` for records of other programs.
    pub(super) tag: Option<RecordHeader>,
    batch: Batch,
    numbers: Vec<i64>,
}

impl Records {
    pub(super) fn new(record: &BorrowedMessage<'_>, tag: Option<RecordHeader>) -> Self {
        let (partition, batch) = (record.partition(), Batch::default());
        let mut records = Self {
            partition,
            last_offset: 0,
            tag,
            batch,
            numbers: Vec::new(),
        };
        records.push(record, tag);
        records
    }

    /// The number of messages in these records.
    pub(super) fn count(&self) -> u64 {
        self.numbers.len() as u64
    }

    pub(super) fn is_continued_by(&self, partition: i32, tag: Option<RecordHeader>) -> bool {
        let follows = |first: RecordHeader, next: RecordHeader| {
            (first.kind, next.kind) == (Kind::Message, Kind::Message)
                && (first.writer, first.due_us.is_some()) == (next.writer, next.due_us.is_some())
                && first.number + self.count() == next.number
        };
        partition == self.partition
            && self.tag.map_or(tag.is_none(), |first| {
                tag.is_some_and(|next| follows(first, next))
            })
    }

    pub(super) fn push(&mut self, record: &BorrowedMessage<'_>, tag: Option<RecordHeader>) {
        self.last_offset = record.offset();
        let Some(RecordHeader {
            kind: Kind::Message,
            number,
            due_us,
            ..
        }) = tag
        else {
            return;
        };
        self.batch.push(record.payload().unwrap_or_default());
        self.numbers.push(number as i64);
        if let Some(due_us) = due_us {
            self.batch.push_due_us(due_us);
        }
    }
}

impl Delivery for Records {
    fn head(&self) -> Head<'_> {
        Head {
            position: self.last_offset as u64,
            indexes: 0..self.numbers.len(),
            stream: self.tag.map(|tag| tag.writer.stream(self.partition)),
            ..Head::default()
        }
    }

    fn messages(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.batch.len()).map(|index| self.batch.message(index))
    }

    fn due_us(&self) -> Option<impl Iterator<Item = Option<i64>>> {
        self.batch
            .due_us(0)
            .map(|_| (0..self.batch.len()).map(|index| self.batch.due_us(index)))
    }

    fn numbers(&self) -> impl Iterator<Item = Cow<'_, [i64]>> {
        std::iter::once(Cow::from(&self.numbers))
    }
}
