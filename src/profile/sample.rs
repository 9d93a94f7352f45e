//! A sample of a topic's records: short stretches that are spread evenly over its offsets.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;

use super::rates::length;
use super::{OffsetTime, Record, Source};
use crate::input::MAX_MESSAGE_BYTES;
use s3mq_queue::{Batch, DataCompression, DataEncoding, DataFormat};

const STRETCHES: i64 = 100;
const RECORDS_OF_A_STRETCH: usize = 200;
pub(super) const MAX_BYTES: usize = 64 << 20;
const MAX_MS: i64 = 10_000;
/// The number of records for a median: enough that a few stray timestamps don't move it.
const RECORDS_OF_A_MEDIAN: usize = 9;
/// How much of a sample is compressed to find the ratio: several pages of a data file.
const COMPRESSED_BYTES: usize = 8 << 20;

#[derive(Default)]
pub(super) struct Sample {
    pub(super) records: Vec<Record>,
    /// The partition of each stretch, and its record with the median timestamp.
    pub(super) medians: Vec<(usize, OffsetTime)>,
    /// How many offsets the records were found in.
    offsets: i64,
    /// How many offsets the sample stands for.
    all_offsets: i64,
    /// The number of partitions with records, divided by the number of partitions that were read.
    partitions_for_one: f64,
    pub(super) has_markers: bool,
    /// How many records had each codec.
    codecs: BTreeMap<Option<&'static str>, usize>,
    /// Why reading ended early.
    pub(super) problem: Option<String>,
}

pub(super) struct Keys {
    /// How many different keys the sample has.
    pub(super) seen: usize,
    /// How many keys the topic is estimated to have.
    pub(super) estimated: u32,
    /// Whether the share of the most frequent key is nearer to Zipf's law than to an even
    /// distribution.
    pub(super) is_skewed: bool,
}

impl Sample {
    pub(super) fn take(source: &dyn Source, offsets: &[Range<i64>]) -> Self {
        Self::new(
            source,
            offsets,
            STRETCHES,
            RECORDS_OF_A_STRETCH,
            MAX_BYTES,
            MAX_MS,
        )
    }

    /// A small sample of this many stretches, for their [`medians`](Self::medians).
    pub(super) fn for_times(source: &dyn Source, offsets: &[Range<i64>], stretches: i64) -> Self {
        Self::new(
            source,
            offsets,
            stretches,
            RECORDS_OF_A_MEDIAN,
            MAX_BYTES,
            MAX_MS / 2,
        )
    }

    /// The medians of up to this many stretches of one partition, by offset.
    pub(super) fn marks(
        source: &dyn Source,
        partition: usize,
        offsets: Range<i64>,
        stretches: i64,
    ) -> Vec<OffsetTime> {
        let stretches = stretches
            .min(length(&offsets) / RECORDS_OF_A_MEDIAN as i64)
            .max(1);
        let mut only = vec![Range::default(); partition];
        only.push(offsets);
        let mut marks = Vec::from_iter(
            Self::for_times(source, &only, stretches)
                .medians
                .into_iter()
                .map(|(_, mark)| mark),
        );
        marks.sort_by_key(|mark| mark.offset);
        marks
    }

    fn new(
        source: &dyn Source,
        offsets: &[Range<i64>],
        parts: i64,
        records: usize,
        max_bytes: usize,
        max_ms: i64,
    ) -> Self {
        let mut sample = Self {
            all_offsets: offsets.iter().map(length).sum(),
            ..Self::default()
        };
        let (deadline_ms, mut bytes, mut partitions) =
            (source.now_ms() + max_ms, 0, BTreeSet::new());
        for (partition, stretch) in stretches(offsets, parts) {
            if bytes >= max_bytes || source.now_ms() >= deadline_ms {
                break;
            }
            // Stretches of large records are short. Cutting each at some bytes would bias the mean
            // size.
            let fit = (max_bytes / parts as usize * sample.records.len()).checked_div(bytes);
            let max_records = fit.unwrap_or(records).clamp(1, records);
            match source.read(
                partition,
                stretch,
                max_records,
                (max_bytes - bytes).min(max_bytes / 8),
            ) {
                Ok(stretch) => {
                    partitions.insert(partition);
                    let mut marks =
                        Vec::from_iter(stretch.records.iter().map(|record| record.mark));
                    marks.sort_by_key(|mark| mark.time_ms);
                    let median = marks.get(marks.len() / 2).filter(|mark| mark.time_ms >= 0);
                    sample.medians.extend(median.map(|mark| (partition, *mark)));
                    bytes += stretch.records.iter().map(Record::bytes).sum::<usize>();
                    *sample.codecs.entry(stretch.compression).or_default() += stretch.records.len();
                    sample.offsets += stretch.offsets;
                    sample.has_markers |= stretch.has_markers;
                    sample.records.extend(stretch.records);
                }
                Err(problem) => {
                    sample.problem = Some(problem);
                    break;
                }
            }
        }
        // The stretches may lie within long transactions. A partition ends with a marker, unless
        // one is open.
        let last = partitions
            .first()
            .map(|at| source.read(*at, offsets[*at].end - 1..offsets[*at].end, 1, 1));
        sample.has_markers |=
            last.is_some_and(|read| read.is_ok_and(|stretch| stretch.has_markers));
        let used = offsets.iter().filter(|offsets| !offsets.is_empty()).count();
        sample.partitions_for_one = used as f64 / partitions.len().max(1) as f64;
        sample
    }

    /// The share of the stretches that are mostly stamped with times outside `times_ms`.
    pub(super) fn share_outside(&self, times_ms: Range<i64>) -> f64 {
        self.medians
            .iter()
            .filter(|(_, mark)| !times_ms.contains(&mark.time_ms))
            .count() as f64
            / self.medians.len().max(1) as f64
    }

    /// The share of offsets that have a record.
    pub(super) fn density(&self) -> f64 {
        if self.records.is_empty() {
            1.0
        } else {
            self.records.len() as f64 / self.offsets as f64
        }
    }

    /// Whether more offsets are empty than transactions explain. A transaction has at least one
    /// record for each marker.
    pub(super) fn looks_compacted(&self) -> bool {
        self.density() < if self.has_markers { 0.45 } else { 1.0 }
    }

    /// The codec of most records.
    pub(super) fn compression(&self) -> Option<&'static str> {
        *self.codecs.iter().max_by_key(|(_, records)| **records)?.0
    }

    /// By which factor the records shrink in a data file, keys and headers included; `None` if they
    /// have no bytes.
    pub(super) fn compression_ratio(&self, compression: DataCompression) -> Option<f64> {
        let mut messages = Vec::new();
        let mut left = COMPRESSED_BYTES;
        for record in &self.records {
            let mut message = record.parts().concat();
            message.truncate(left);
            left -= message.len();
            messages.push(message);
            if left == 0 {
                break;
            }
        }
        let file_bytes = |compression| {
            let mut batch = Batch::with_capacity(messages.len(), COMPRESSED_BYTES - left);
            messages.iter().for_each(|message| batch.push(message));
            batch
                .file_bytes(DataFormat {
                    encoding: DataEncoding::Plain,
                    compression,
                })
                .ok()
                .map(|bytes| bytes as f64)
        };
        let bytes = (left < COMPRESSED_BYTES).then_some((COMPRESSED_BYTES - left) as f64)?;
        // What a file has besides its messages and their lengths doesn't count.
        let frame = file_bytes(DataCompression::None)? - bytes - 4.0 * messages.len() as f64;
        Some(bytes / (file_bytes(compression)? - frame).clamp(1.0, bytes))
    }

    /// The percentage of records for which this holds, if there are any.
    pub(super) fn percentage(&self, holds: impl Fn(&Record) -> bool) -> Option<usize> {
        let count = self.records.iter().filter(|record| holds(record)).count();
        (count > 0).then(|| (100 * count / self.records.len()).max(1))
    }

    pub(super) fn mean(&self, bytes: impl Fn(&Record) -> usize) -> usize {
        (self.records.iter().map(bytes).sum::<usize>() as f64 / self.records.len().max(1) as f64)
            .round() as usize
    }

    /// Estimates the topic's keys; `None` unless most records have a key.
    pub(super) fn keys(&self) -> Option<Keys> {
        let mut counts = HashMap::<_, usize>::new();
        self.records
            .iter()
            .flat_map(|record| &record.key)
            .for_each(|key| *counts.entry(key).or_default() += 1);
        let keyed: usize = counts.values().sum();
        let top = *counts
            .values()
            .max()
            .filter(|_| 2 * keyed >= self.records.len())?;
        let seen = |times| counts.values().filter(|count| **count == times).count() as f64;
        // Chao1 with its correction of bias, a lower bound of the number of species. A key is in
        // one partition only.
        let unseen = seen(1) * (seen(1) - 1.0) / (2.0 * (seen(2) + 1.0));
        let unread = (self.all_offsets - self.offsets).max(0) as f64 * self.density();
        let estimated = (counts.len() as f64 + unseen) * self.partitions_for_one;
        let estimated = estimated.min(counts.len() as f64 + unread).round();
        let (even, zipf) = (
            keyed as f64 / counts.len() as f64,
            keyed as f64 / (estimated.ln() + 0.58),
        );
        // A stretch may be all of one key, if its producer sends in bursts.
        let is_skewed =
            top > RECORDS_OF_A_STRETCH && top as f64 > (even + zipf) / 2.0 && zipf > 3.0 * even;
        Some(Keys {
            seen: counts.len(),
            estimated: estimated as u32,
            is_skewed,
        })
    }

    pub(super) fn payloads(&self) -> Option<Vec<u8>> {
        // The rates count tombstones too.
        let values = self
            .records
            .iter()
            .map(|record| record.value.as_deref().unwrap_or_default());
        let values = Vec::from_iter(values.filter(|value| value.len() <= MAX_MESSAGE_BYTES));
        let mut file = Vec::new();
        for value in &values {
            file.extend((value.len() as u32).to_be_bytes());
            file.extend_from_slice(value);
        }
        values.iter().any(|value| !value.is_empty()).then_some(file)
    }
}

/// Lays the offsets of all partitions end to end, and cuts them into equal parts. A part never goes
/// beyond the partition in which it begins. The parts are ordered so that a sample which ends early
/// is still spread over the topic.
fn stretches(offsets: &[Range<i64>], parts: i64) -> impl Iterator<Item = (usize, Range<i64>)> {
    /// A prime above any number of parts. Its remainder by [`STRETCHES`] is near their golden
    /// section.
    const STRIDE: i64 = 661;
    let total: i64 = offsets.iter().map(length).sum();
    (0..parts)
        .map(move |turn| turn * STRIDE % parts)
        .filter_map(move |part| {
            let (mut skipped, end) = (part * total / parts, (part + 1) * total / parts);
            let count = end - skipped;
            for (partition, held) in offsets.iter().enumerate() {
                if skipped < length(held) {
                    let start = held.start + skipped;
                    return (count > 0).then_some((partition, start..held.end.min(start + count)));
                }
                skipped -= length(held);
            }
            None
        })
}
