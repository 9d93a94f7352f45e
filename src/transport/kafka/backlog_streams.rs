//! Finds the producers that had ended before a consumer started, from the records that a topic had
//! at that time.

use std::collections::{BTreeMap, BTreeSet};

use super::record::{Kind, Records, WriterId};

/// What a producer has written to one partition.
struct Stream {
    first_offset: i64,
    /// The number of its messages, once it has ended.
    ended_with: Option<u64>,
}

#[derive(Default)]
pub(super) struct BacklogStreams {
    /// The streams of each producer, by their partitions.
    streams: BTreeMap<WriterId, BTreeMap<i32, Stream>>,
}

impl BacklogStreams {
    /// Notes `records`, which begin at `offset`.
    pub(super) fn add(&mut self, records: &Records, offset: i64) {
        let Some(header) = records.header else {
            return;
        };
        let streams = self.streams.entry(header.writer).or_default();
        let stream = streams.entry(records.partition).or_insert(Stream {
            first_offset: offset,
            ended_with: None,
        });
        if header.kind == Kind::End {
            stream.ended_with = Some(header.number);
        }
    }

    /// The number of messages of each producer that has ended in all of its partitions.
    pub(super) fn ended(&self) -> BTreeMap<WriterId, u64> {
        let mut ended = BTreeMap::new();
        for (&writer, streams) in &self.streams {
            let messages = streams.values().map(|stream| stream.ended_with);
            if let Some(messages) = messages.sum() {
                ended.insert(writer, messages);
            }
        }
        ended
    }

    /// The first offset of `partition` that has a record of a producer that isn't `skipped`.
    pub(super) fn first_offset(&self, partition: i32, skipped: &BTreeSet<WriterId>) -> Option<i64> {
        let others = self
            .streams
            .iter()
            .filter(|(writer, _)| !skipped.contains(writer));
        let streams = others.filter_map(|(_, streams)| streams.get(&partition));
        streams.map(|stream| stream.first_offset).min()
    }
}
