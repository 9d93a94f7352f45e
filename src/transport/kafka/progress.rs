//! How far a partition was read. A group saves all of it with the offset, so that the member who
//! takes over knows which streams have ended and notices what is missing.

use std::collections::BTreeMap;
use std::ops::Range;

use rdkafka::error::KafkaResult;
use rdkafka::{Offset, TopicPartitionList};

use super::record::{Kind, RecordHeader, Records, WriterId};

/// This many streams fit into the 4 KiB that a broker keeps with an offset.
const MAX_SAVED_STREAMS: usize = 80;

pub(super) type Partitions = BTreeMap<i32, Progress>;

#[derive(Clone, Default)]
pub(super) struct Progress {
    /// The offset of the next record.
    pub(super) offset: i64,
    pub(super) ended_streams: usize,
    /// The next number of each stream that hasn't ended.
    pub(super) open_streams: BTreeMap<WriterId, u64>,
}

impl Progress {
    /// Skips the messages that should have come before `tag`, and returns their numbers.
    pub(super) fn skip_to(&mut self, tag: RecordHeader) -> Option<Range<u64>> {
        let next = self
            .open_streams
            .get_mut(&tag.writer)
            .filter(|next| **next < tag.number)?;
        Some(std::mem::replace(next, tag.number)..tag.number)
    }

    pub(super) fn pass(&mut self, records: &Records) {
        self.offset = records.last_offset + 1;
        match records.tag {
            Some(RecordHeader {
                kind: Kind::End,
                writer,
                ..
            }) => {
                self.open_streams.remove(&writer);
                self.ended_streams += 1;
            }
            Some(RecordHeader { writer, number, .. }) => {
                let next = self.open_streams.entry(writer).or_default();
                *next = (number + records.count()).max(*next);
            }
            None => {}
        }
    }
}

/// The list to assign or to commit.
pub(super) fn to_list(topic: &str, partitions: &Partitions) -> KafkaResult<TopicPartitionList> {
    let mut list = TopicPartitionList::new();
    for (partition, progress) in partitions {
        let open: Vec<_> = progress
            .open_streams
            .iter()
            .take(MAX_SAVED_STREAMS)
            .collect();
        let mut element = list.add_partition(topic, *partition);
        element.set_offset(Offset::Offset(progress.offset))?;
        element.set_metadata(serde_json::json!([progress.ended_streams, open]).to_string());
    }
    Ok(list)
}

/// Reads what a group has committed. Partitions without a commit are left out.
pub(super) fn from_list(list: &TopicPartitionList) -> KafkaResult<Partitions> {
    let mut partitions = Partitions::new();
    for element in list.elements() {
        element.error()?;
        let Offset::Offset(offset) = element.offset() else {
            continue;
        };
        // Kafka's tools leave no metadata when they reset an offset.
        let (ended_streams, open): (usize, Vec<_>) =
            serde_json::from_str(element.metadata()).unwrap_or_default();
        let open_streams = open.into_iter().collect();
        partitions.insert(
            element.partition(),
            Progress {
                offset,
                ended_streams,
                open_streams,
            },
        );
    }
    Ok(partitions)
}
