//! The items that a consumer delivers: batches of messages, end-of-stream markers and lost files.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::SystemTime;

use arrow_array::{Array, RecordBatch};
use arrow_schema::ArrowError;
use tokio::sync::OwnedSemaphorePermit;

use super::dead_letter::DeadLetter;
use super::inflight::SharedPermits;
use super::position::Position;
use super::sequences::Hole;
use super::start_at::system_time;
use crate::data::parquet_file::{Chunk, Data};
use crate::data::rows::Rows;
use crate::data::stamps::Stamps;
use crate::error::shortened;
use crate::log::entry::{EndOfStream, Origin};

/// An item that a consumer receives: messages, the end of a stream, or a report of a lost file.
#[derive(Debug)]
pub enum Received<Batch = ReceivedBatch> {
    /// The messages of one data file, or of a part of a large one.
    Batch(Batch),
    /// A producer epoch ended; nothing more comes from it.
    End(EndOfStream),
    /// A committed data file that can't be read, at least not to its end. Its messages that were
    /// not delivered are lost.
    Lost(LostFile),
}

/// The messages of one data file, or of a part of one, in order.
#[derive(Debug)]
pub struct ReceivedBatch {
    /// The version that added the messages.
    pub version: u64,
    /// The position of the first message.
    pub position: Position,
    /// The messages' sequence numbers, if s3mq wrote them.
    pub origin: Option<Origin>,
    /// How many retractions were left out. These are the rows with `diff < 0` of a table in
    /// Pathway's layout.
    pub retractions: u64,
    /// How many rows were left out because their `data` is null.
    pub nulls: u64,
    /// When each stage of the batch ended, if the log says so.
    pub stamps: Option<Stamps>,
    pub(crate) committed_ms: Option<i64>,
    /// Identifies the data file. Unlike a position, it doesn't come again after a restore.
    pub(crate) fingerprint: u64,
    pub(crate) chunks: Chunks,
    /// The index of each message in the original batch; `None` if no messages were left out.
    pub(crate) numbers: Option<Vec<u32>>,
    pub(crate) permits: Arc<SharedPermits>,
}

impl ReceivedBatch {
    /// The number of messages.
    pub fn len(&self) -> usize {
        self.chunks.0.last().map_or(0, PlacedChunk::end)
    }

    /// Whether the batch has no messages.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes of each message. The iterator is empty if the messages are
    /// [rows](BatchPart::record_batch).
    pub fn messages(&self) -> impl Iterator<Item = &[u8]> {
        self.part(0..self.len()).messages()
    }

    /// When the messages were committed, to the millisecond, by their writer's clock. `None` if the
    /// log doesn't say, as for compacted files in a snapshot.
    pub fn commit_time(&self) -> Option<SystemTime> {
        self.committed_ms.and_then(system_time)
    }

    /// A batch of these chunks of a data file, whose first message is at `position`.
    pub(crate) fn of_chunks(position: Position, chunks: Vec<Chunk>) -> Self {
        Self {
            version: position.version,
            position,
            origin: None,
            retractions: 0,
            nulls: 0,
            stamps: None,
            committed_ms: None,
            fingerprint: 0,
            chunks: chunks.into_iter().collect(),
            numbers: None,
            permits: Arc::default(),
        }
    }

    /// Keeps only the messages with these indexes, which must ascend.
    pub(crate) fn select(self, numbers: Vec<u32>) -> Result<Self, ArrowError> {
        if numbers.len() == self.len() {
            return Ok(self);
        }

        let mut wanted = numbers.iter().copied().peekable();
        let mut chunks = Vec::new();
        for placed in self.chunks.0 {
            let in_chunk = placed.first as u32..placed.end() as u32;
            let is_wanted = |number| Some(wanted.next_if_eq(&number).is_some());
            let mask = in_chunk.map(is_wanted).collect();
            chunks.push(placed.chunk.keep(&mask)?);
        }

        let mut stamps = self.stamps;
        if let Some(stamps) = &mut stamps {
            let runs = &mut stamps.producer.handed_over;
            for (first, _) in runs.iter_mut() {
                let kept_before = numbers.partition_point(|number| u64::from(*number) < *first);
                *first = kept_before as u64;
            }
            // A run is a range of messages with one hand-over time. If all its messages were
            // removed, it now begins at the same index as the next run. Drop such empty runs by
            // keeping only the last run at each index.
            runs.reverse();
            runs.dedup_by_key(|(first, _)| *first);
            runs.reverse();
        }
        Ok(Self {
            chunks: chunks.into_iter().collect(),
            stamps,
            numbers: Some(numbers),
            ..self
        })
    }

    /// The position of a message, given by its index in this batch.
    pub(crate) fn position_of(&self, message: usize) -> Position {
        let number = match &self.numbers {
            Some(numbers) => u64::from(numbers[message]),
            None => message as u64,
        };
        self.position.skip(number)
    }

    /// Returns the bytes and the key of one message, more cheaply than a [`BatchPart`] does. The
    /// bytes are empty if the message is a row.
    #[inline]
    pub(crate) fn bytes_and_key(&self, message: usize) -> (&[u8], Option<&str>) {
        let chunks = &self.chunks.0;
        let index = chunks.partition_point(|placed| placed.first <= message) - 1;
        let PlacedChunk { first, chunk } = &chunks[index];
        let row = message - first;

        let key = match &chunk.key {
            Some(keys) if keys.is_valid(row) => Some(keys.value(row)),
            _ => None,
        };
        let bytes = chunk.bytes().map(|data| data.get(row));
        (bytes.unwrap_or_default(), key)
    }

    /// The origin and reason of a message, if it is a dead letter.
    pub(crate) fn dead_letter(&self, message: usize) -> Option<DeadLetter> {
        // All chunks have the same columns, so a table without dead letters needs no search.
        self.chunks.first()?.dead_letter.as_ref()?;
        let (chunk, rows) = self.part(message..message + 1).chunks().next()?;
        DeadLetter::from_row(chunk.dead_letter.as_deref()?, rows.start)
    }

    /// A view of the messages in a range of this batch's indexes.
    pub fn part(&self, messages: Range<usize>) -> BatchPart<'_> {
        BatchPart {
            batch: self,
            messages,
        }
    }
}

/// Consecutive messages of a batch.
#[derive(Clone, Debug)]
pub struct BatchPart<'a> {
    /// The batch.
    pub batch: &'a ReceivedBatch,
    /// The indexes of the messages in the batch.
    pub messages: Range<usize>,
}

impl<'a> BatchPart<'a> {
    /// A zero-copy view of the rows; `None` if the messages are bytes.
    pub fn record_batch(&self) -> Option<RecordBatch> {
        let (rows, range) = self.rows()?;
        Some(rows.0.slice(range.start, range.len()))
    }

    /// The bytes of each message, in the order of delivery. The iterator is empty if the messages
    /// are [rows](Self::record_batch).
    pub fn messages(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        self.chunks()
            .filter_map(|(chunk, rows)| Some((chunk.bytes()?, rows)))
            .flat_map(|(data, rows)| data.iter(rows))
    }

    /// All rows of the batch, and the range that this part covers; `None` if the messages are
    /// bytes.
    pub(crate) fn rows(&self) -> Option<(&'a Rows, Range<usize>)> {
        match &self.batch.chunks.first()?.data {
            Data::Rows(rows) => Some((rows, self.messages.clone())),
            Data::Bytes(_) => None,
        }
    }

    /// The size of the messages in memory, without their keys, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.chunks().map(|(chunk, rows)| chunk.size(rows)).sum()
    }

    /// When each message was due, in Unix microseconds; `None` if the file has no column `due_us`.
    pub fn due_us(&self) -> Option<impl Iterator<Item = Option<i64>> + use<'a>> {
        if self.chunks().all(|(chunk, _)| chunk.due_us.is_none()) {
            return None;
        }
        Some(self.chunks().flat_map(|(chunk, rows)| {
            let column = chunk.due_us.as_ref();
            rows.map(move |row| match column {
                Some(due_us) if due_us.is_valid(row) => Some(due_us.value(row)),
                _ => None,
            })
        }))
    }

    /// The messages' sequence numbers within their producer epoch, one slice for each chunk that
    /// has them.
    pub fn sequences(&self) -> impl Iterator<Item = &'a [i64]> + use<'a> {
        self.chunks()
            .filter_map(|(chunk, rows)| Some(&chunk.seq.as_ref()?.values()[rows]))
    }

    /// The key of each message; `None` if it has none or keys weren't read.
    pub fn keys(&self) -> impl Iterator<Item = Option<&'a str>> + use<'a> {
        self.chunks().flat_map(|(chunk, rows)| {
            let keys = chunk.key.as_ref();
            rows.map(move |row| match keys {
                Some(keys) if keys.is_valid(row) => Some(keys.value(row)),
                _ => None,
            })
        })
    }

    /// Copies the messages into a batch that holds `permit` and keeps nothing of their file in
    /// memory.
    pub(crate) fn copy(&self, permit: OwnedSemaphorePermit) -> Result<ReceivedBatch, ArrowError> {
        let position = self.batch.position_of(self.messages.start);
        let before = position.message - self.batch.position.message;
        let chunks = self
            .chunks()
            .map(|(chunk, rows)| chunk.copy(rows))
            .collect::<Result<_, _>>()?;

        // Make the message numbers relative to the first copied message.
        let numbers: Option<Vec<u32>> = self.batch.numbers.as_ref().map(|all| {
            let copied = &all[self.messages.clone()];
            copied.iter().map(|number| number - before as u32).collect()
        });
        let rows = match numbers.as_deref() {
            Some([.., last]) => u64::from(*last) + 1,
            _ => self.messages.len() as u64,
        };
        Ok(ReceivedBatch {
            origin: self.batch.origin.map(|origin| Origin {
                rows,
                ..origin.skip(before)
            }),
            numbers,
            stamps: self.batch.stamps.clone().map(|stamps| Stamps {
                // The timestamps are indexed by a message's place in the batch, not in the file.
                producer: stamps.producer.skip(self.messages.start as u64),
                ..stamps
            }),
            committed_ms: self.batch.committed_ms,
            fingerprint: self.batch.fingerprint,
            permits: Arc::new(SharedPermits::for_bytes(permit)),
            ..ReceivedBatch::of_chunks(position, chunks)
        })
    }

    /// The chunks that contain the messages, each with the range of their rows in it.
    fn chunks(&self) -> impl Iterator<Item = (&'a Chunk, Range<usize>)> + use<'a> {
        let Range { start, end } = self.messages;
        let chunks = &self.batch.chunks.0;
        // Binary search, because a part may be one message in a batch of thousands of chunks.
        let begins_in = chunks
            .partition_point(|placed| placed.first <= start)
            .saturating_sub(1);
        chunks[begins_in..]
            .iter()
            .take_while(move |placed| placed.first < end)
            .map(move |placed| {
                let first_row = start.max(placed.first) - placed.first;
                let end_row = end.min(placed.end()) - placed.first;
                (&placed.chunk, first_row..end_row)
            })
    }
}

/// A chunk, and its place in a batch.
#[derive(Debug)]
struct PlacedChunk {
    /// The index of the chunk's first message in the batch.
    first: usize,
    chunk: Chunk,
}

impl PlacedChunk {
    /// The index after the chunk's last message.
    #[inline]
    fn end(&self) -> usize {
        self.first + self.chunk.len()
    }
}

/// The decoded chunks of a data file, each with the index of its first message. No chunk is empty.
/// If the messages are rows, there is at most one chunk.
#[derive(Debug, Default)]
pub(crate) struct Chunks(Vec<PlacedChunk>);

impl Chunks {
    #[inline]
    fn first(&self) -> Option<&Chunk> {
        self.0.first().map(|placed| &placed.chunk)
    }
}

impl FromIterator<Chunk> for Chunks {
    fn from_iter<T: IntoIterator<Item = Chunk>>(chunks: T) -> Self {
        let mut placed = Vec::new();
        for chunk in chunks {
            if chunk.len() > 0 {
                let first = placed.last().map_or(0, PlacedChunk::end);
                placed.push(PlacedChunk { first, chunk });
            }
        }
        Self(placed)
    }
}

/// A committed data file whose messages can't be delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostFile {
    /// The version that added the file, or the version that revealed that the log lacks the file.
    pub version: u64,
    /// The position of the first message that was not delivered.
    pub position: Position,
    /// The file's path in the log, percent-decoded; empty if the log lacks it.
    pub path: String,
    /// How many of the file's messages were not delivered, if the log says so.
    pub rows: Option<u64>,
    /// The sequence numbers of the lost messages, if s3mq wrote them.
    pub origin: Option<Origin>,
    /// What is wrong with the file.
    pub reason: String,
}

impl LostFile {
    /// Describes a file that was committed, but whose `add` action is missing from the log.
    pub(super) fn missing_from_log(position: Position, hole: Hole) -> Self {
        let mut origin = None;
        let reason = match hole {
            Hole::Messages(messages) => {
                origin = Some(messages);
                let first_seq = messages.first_seq;
                format!("the log lacks a producer's messages from number {first_seq} on")
            }
            Hole::LostLine => "the entry has lost a line".to_owned(),
            Hole::Overwritten(version) => {
                format!("another writer has overwritten their commit, version {version}")
            }
        };
        let rows = origin.map(|origin| origin.rows);
        Self {
            version: position.version,
            position,
            path: String::new(),
            rows,
            origin,
            reason,
        }
    }
}

impl fmt::Display for LostFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = shortened(&self.path);
        let version = self.version;
        let reason = shortened(&self.reason);
        let rows = match self.rows {
            None => "an unknown number of messages".to_owned(),
            Some(1) => "1 message".to_owned(),
            Some(rows) => format!("{rows} messages"),
        };
        if path.is_empty() {
            write!(
                f,
                "version {version} shows that a data file is lost ({reason}): {rows}"
            )
        } else {
            write!(
                f,
                "data file {path} of version {version} is lost ({reason}): {rows}"
            )
        }
    }
}
