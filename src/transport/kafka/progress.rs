//! Tracks the read position in a partition, and the state of each producer's stream there. A member
//! of a group commits both, so that the member that takes over knows which streams have ended, and
//! can detect missing messages.

use std::collections::BTreeMap;
use std::ops::Range;

use rdkafka::error::KafkaResult;
use rdkafka::{Offset, TopicPartitionList};
use serde_json::json;

use super::record::{Kind, RecordHeader, Records, WriterId};

/// The maximum number of streams whose state is committed. A broker stores only 4 KiB of metadata
/// with an offset.
const MAX_SAVED_STREAMS: usize = 80;

pub(super) type Partitions = BTreeMap<i32, Progress>;

#[derive(Clone, Default)]
pub(super) struct Progress {
    /// The offset of the next record.
    pub(super) offset: i64,
    pub(super) ended_streams: usize,
    /// The next expected sequence number of each stream that hasn't ended.
    pub(super) open_streams: BTreeMap<WriterId, u64>,
}

impl Progress {
    /// Starts at `offset`, with no known streams.
    pub(super) fn at(offset: i64) -> Self {
        Self {
            offset,
            ..Self::default()
        }
    }

    /// Checks for a gap before the record with this `header`. If there is a gap, advances the
    /// stream past it and returns the missing sequence numbers.
    pub(super) fn skip_to(&mut self, header: RecordHeader) -> Option<Range<u64>> {
        let next = self.open_streams.get_mut(&header.writer)?;
        let missing = *next..header.number;
        if missing.is_empty() {
            return None;
        }
        *next = header.number;
        Some(missing)
    }

    pub(super) fn advance_past(&mut self, records: &Records) {
        self.offset = records.last_offset + 1;
        let Some(header) = records.header else {
            return;
        };
        if header.kind == Kind::End {
            self.open_streams.remove(&header.writer);
            self.ended_streams += 1;
        } else {
            let next = self.open_streams.entry(header.writer).or_default();
            *next = (header.number + records.count()).max(*next);
        }
    }

    /// The text that is committed with the offset: `[ENDED, [[[PRODUCER, NONCE], NEXT], …]]`.
    fn to_metadata(&self) -> String {
        let open_streams: Vec<_> = self
            .open_streams
            .iter()
            .take(MAX_SAVED_STREAMS)
            .map(|(writer, next)| json!([[writer.producer, writer.nonce], next]))
            .collect();
        json!([self.ended_streams, open_streams]).to_string()
    }

    /// Reads what [`Self::to_metadata`] has written.
    fn from_metadata(offset: i64, metadata: &str) -> Self {
        // Fall back on an empty state, since Kafka's tools leave no metadata when they reset an
        // offset.
        let (ended_streams, saved_streams): (usize, Vec<_>) =
            serde_json::from_str(metadata).unwrap_or_default();
        let open_streams = saved_streams
            .into_iter()
            .map(|((producer, nonce), next)| (WriterId { producer, nonce }, next))
            .collect();
        Self {
            offset,
            ended_streams,
            open_streams,
        }
    }
}

/// Converts `partitions` to the list that a client assigns or commits.
pub(super) fn to_list(topic: &str, partitions: &Partitions) -> KafkaResult<TopicPartitionList> {
    let mut list = TopicPartitionList::new();
    for (partition, progress) in partitions {
        let mut element = list.add_partition(topic, *partition);
        element.set_offset(Offset::Offset(progress.offset))?;
        element.set_metadata(progress.to_metadata());
    }
    Ok(list)
}

/// Reads what a group has committed. Partitions without a commit are left out.
pub(super) fn from_list(list: &TopicPartitionList) -> KafkaResult<Partitions> {
    let mut partitions = Partitions::new();
    for element in list.elements() {
        element.error()?;
        if let Offset::Offset(offset) = element.offset() {
            let progress = Progress::from_metadata(offset, element.metadata());
            partitions.insert(element.partition(), progress);
        }
    }
    Ok(partitions)
}
