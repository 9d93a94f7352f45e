//! The format of Kafka records. A record's key and value are the message's key and value. The
//! metadata that a Delta table keeps in columns goes into one record header.
//!
//! The header `s3mq` has these big-endian fields:
//!
//! | bytes | field |
//! |---|---|
//! | 4 | the run of a bench, or 0 |
//! | 4, 4 | the producer's id, and a random number of its process |
//! | 1 | 0 for a message; 1 and 2 for the markers that begin and end a stream |
//! | 7 | how many messages of the stream came before |
//! | 8 | only with `--payload-file`: the due time, in Unix microseconds |

use std::borrow::Cow;
use std::ffi::CStr;

use rdkafka::Message;
use rdkafka::message::BorrowedMessage;
use uuid::Uuid;

use super::native;
use crate::results::events::ProducerEpoch;
use crate::transport::{Batch, Delivery, Head};

pub(super) const HEADER: &CStr = c"s3mq";
/// How many bits hold a message's number. The bits above them hold the record's kind.
const NUMBER_BITS: u32 = 56;

/// Identifies one process of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct WriterId {
    pub(super) producer: i32,
    /// A random number, which tells apart the processes that use the same producer id.
    pub(super) nonce: u32,
}

impl WriterId {
    /// The id under which the ledger tracks this writer's messages in `partition`. Its UUID has the
    /// nonce in the high bits and the partition in the low bits.
    pub(super) fn stream(self, partition: i32) -> ProducerEpoch {
        ProducerEpoch {
            producer: self.producer,
            epoch: Uuid::from_u64_pair(u64::from(self.nonce) << 32, partition as u64),
        }
    }
}

/// A record is a message, or a marker that begins or ends a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Message = 0,
    Begin = 1,
    End = 2,
}

/// The fields of a record's `s3mq` header.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecordHeader {
    pub(super) run: u32,
    pub(super) writer: WriterId,
    pub(super) kind: Kind,
    /// The sequence number: how many messages the writer has sent to this partition before.
    pub(super) number: u64,
    /// The due time. It is set only for the user's own messages, since a generated message has its
    /// due time in its value.
    pub(super) due_us: Option<i64>,
}

impl RecordHeader {
    pub(super) fn encode(&self) -> EncodedHeader {
        let kind_and_number = ((self.kind as u64) << NUMBER_BITS) | self.number;
        let mut buffer = [0; 28];
        buffer[..4].copy_from_slice(&self.run.to_be_bytes());
        buffer[4..8].copy_from_slice(&self.writer.producer.to_be_bytes());
        buffer[8..12].copy_from_slice(&self.writer.nonce.to_be_bytes());
        buffer[12..20].copy_from_slice(&kind_and_number.to_be_bytes());
        buffer[20..].copy_from_slice(&self.due_us.unwrap_or(0).to_be_bytes());
        let length = if self.due_us.is_some() { 28 } else { 20 };
        EncodedHeader { buffer, length }
    }

    /// Parses a record's header; `None` for the record of another program.
    pub(super) fn parse(record: &BorrowedMessage<'_>) -> Option<Self> {
        let bytes = native::header(record, HEADER)?;
        let (run, bytes) = bytes.split_first_chunk()?;
        let (producer, bytes) = bytes.split_first_chunk()?;
        let (nonce, bytes) = bytes.split_first_chunk()?;
        let (kind_and_number, bytes) = bytes.split_first_chunk()?;

        let kind_and_number = u64::from_be_bytes(*kind_and_number);
        let kind = match kind_and_number >> NUMBER_BITS {
            0 => Kind::Message,
            1 => Kind::Begin,
            2 => Kind::End,
            _ => return None,
        };
        Some(Self {
            run: u32::from_be_bytes(*run),
            writer: WriterId {
                producer: i32::from_be_bytes(*producer),
                nonce: u32::from_be_bytes(*nonce),
            },
            kind,
            number: kind_and_number % (1 << NUMBER_BITS),
            due_us: bytes.first_chunk().map(|us| i64::from_be_bytes(*us)),
        })
    }
}

/// An encoded header value, which needs no heap allocation. The value is the first `length` bytes
/// of `buffer`.
pub(super) struct EncodedHeader {
    pub(super) buffer: [u8; 28],
    pub(super) length: usize,
}

/// Consecutive records of a partition. They are either messages of one writer, or a single begin or
/// end marker, or records of other programs.
pub(crate) struct Records {
    pub(super) partition: i32,
    pub(super) last_offset: i64,
    /// The header of the first record; `None` for records of other programs.
    pub(super) header: Option<RecordHeader>,
    batch: Batch,
    numbers: Vec<i64>,
}

impl Records {
    pub(super) fn new(record: &BorrowedMessage<'_>, header: Option<RecordHeader>) -> Self {
        let mut records = Self {
            partition: record.partition(),
            last_offset: 0,
            header,
            batch: Batch::default(),
            numbers: Vec::new(),
        };
        records.push(record, header);
        records
    }

    /// The number of messages in these records.
    pub(super) fn count(&self) -> u64 {
        self.numbers.len() as u64
    }

    /// Whether a record of this partition and with this header can be appended to these records.
    pub(super) fn is_continued_by(&self, partition: i32, header: Option<RecordHeader>) -> bool {
        if partition != self.partition {
            return false;
        }
        match (self.header, header) {
            (Some(first), Some(next)) => {
                first.kind == Kind::Message
                    && next.kind == Kind::Message
                    && first.writer == next.writer
                    && first.due_us.is_some() == next.due_us.is_some()
                    && first.number + self.count() == next.number
            }
            (None, None) => true,
            _ => false,
        }
    }

    pub(super) fn push(&mut self, record: &BorrowedMessage<'_>, header: Option<RecordHeader>) {
        self.last_offset = record.offset();
        let Some(header) = header else {
            return;
        };
        if header.kind != Kind::Message {
            return;
        }

        self.batch.push(record.payload().unwrap_or_default());
        self.numbers.push(header.number as i64);
        if let Some(due_us) = header.due_us {
            self.batch.push_due_us(due_us);
        }
    }
}

impl Delivery for Records {
    fn head(&self) -> Head<'_> {
        Head {
            position: self.last_offset as u64,
            indexes: 0..self.numbers.len(),
            stream: self
                .header
                .map(|header| header.writer.stream(self.partition)),
            ..Head::default()
        }
    }

    fn messages(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.batch.len()).map(|index| self.batch.message(index))
    }

    fn due_us(&self) -> Option<impl Iterator<Item = Option<i64>>> {
        // Either all of these messages have a due time, or none has.
        let has_due_times = self.batch.due_us(0).is_some();
        if !has_due_times {
            return None;
        }
        Some((0..self.batch.len()).map(|index| self.batch.due_us(index)))
    }

    fn numbers(&self) -> impl Iterator<Item = Cow<'_, [i64]>> {
        std::iter::once(Cow::from(&self.numbers))
    }
}
