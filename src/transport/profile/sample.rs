//! Samples a topic's records. The offsets are divided into equal ranges, called stretches, and the
//! first few records of each stretch are read.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;

use super::{OffsetTime, ReadLimit, Record, RecordRange, Source, length, nonempty_partitions};
use crate::base::input::MAX_MESSAGE_BYTES;
use crate::spec::workload::compression::compression_ratio;
use s3mq_queue::DataCompression;

const STRETCHES: i64 = 100;
const RECORDS_PER_STRETCH: usize = 200;
pub(super) const MAX_BYTES: usize = 64 << 20;
const MAX_MS: i64 = 10_000;
/// How many consecutive records are read to estimate the time at an offset. Their median timestamp
/// is used, so that a few wrong timestamps don't matter.
pub(super) const RECORDS_PER_MEDIAN: usize = 9;

#[derive(Default)]
pub(super) struct Sample {
    pub(super) records: Vec<Record>,
    /// The size of all `records`.
    pub(super) bytes: usize,
    /// The record with the median timestamp from each read. Reads without timestamps have no entry.
    pub(super) medians: Vec<Median>,
    /// The number of offsets that the reads covered, including offsets without a record.
    read_offsets: i64,
    /// The total number of offsets in the ranges from which the sample was drawn.
    all_offsets: i64,
    /// The number of partitions with records, divided by the number of partitions that were read.
    partition_scale: f64,
    pub(super) has_markers: bool,
    /// The number of sampled records for each compression codec; `None` means uncompressed.
    codecs: BTreeMap<Option<&'static str>, usize>,
    /// The error that ended the sampling early, if any.
    pub(super) problem: Option<String>,
}

/// The record with the median timestamp among the consecutive records of one read.
pub(super) struct Median {
    pub(super) partition: usize,
    pub(super) mark: OffsetTime,
}

/// The limits for taking one sample. [`MAX_BYTES`] applies in addition.
struct Budget {
    stretches: i64,
    records_per_stretch: usize,
    time_ms: i64,
}

/// Consecutive offsets of one partition. A sample reads the first records of each stretch.
struct Stretch {
    partition: usize,
    offsets: Range<i64>,
}

pub(super) struct KeyEstimate {
    /// How many different keys the sample has.
    pub(super) seen: usize,
    /// How many keys the topic is estimated to have.
    pub(super) estimated: u32,
    /// Whether the frequency of the most common key is closer to a Zipf distribution than to a
    /// uniform one.
    pub(super) is_skewed: bool,
}

impl Sample {
    /// Reads the main sample, from which sizes, keys and compression are estimated. `offsets` has a
    /// range for each partition.
    pub(super) fn take(source: &dyn Source, offsets: &[Range<i64>]) -> Self {
        let budget = Budget {
            stretches: STRETCHES,
            records_per_stretch: RECORDS_PER_STRETCH,
            time_ms: MAX_MS,
        };
        Self::read(source, offsets, &budget)
    }

    /// Samples timestamps: reads a few records at evenly spaced places in `offsets`. `stretches` is
    /// the number of places. Each place's median timestamp ends up in [`medians`](Self::medians).
    pub(super) fn for_times(source: &dyn Source, offsets: &[Range<i64>], stretches: i64) -> Self {
        let budget = Budget {
            stretches,
            records_per_stretch: RECORDS_PER_MEDIAN,
            time_ms: MAX_MS / 2,
        };
        Self::read(source, offsets, &budget)
    }

    /// Samples the timestamps of one partition, at up to `stretches` evenly spaced places. Returns
    /// each place's median record, sorted by offset.
    pub(super) fn marks(
        source: &dyn Source,
        partition: usize,
        offsets: Range<i64>,
        stretches: i64,
    ) -> Vec<OffsetTime> {
        let stretches = stretches
            .min(length(&offsets) / RECORDS_PER_MEDIAN as i64)
            .max(1);
        let mut by_partition = vec![Range::default(); partition + 1];
        by_partition[partition] = offsets;

        let sample = Self::for_times(source, &by_partition, stretches);
        let mut marks: Vec<_> = sample.medians.iter().map(|median| median.mark).collect();
        marks.sort_by_key(|mark| mark.offset);
        marks
    }

    /// Estimates when the records at the start of `offsets` were written. It takes the median of
    /// a few records, because a single timestamp may be far off.
    pub(super) fn first_mark(
        source: &dyn Source,
        partition: usize,
        offsets: Range<i64>,
    ) -> Option<OffsetTime> {
        Self::marks(source, partition, offsets, 1).first().copied()
    }

    fn read(source: &dyn Source, offsets: &[Range<i64>], budget: &Budget) -> Self {
        let mut sample = Self {
            all_offsets: offsets.iter().map(length).sum(),
            ..Self::default()
        };
        let deadline_ms = source.now_ms() + budget.time_ms;
        let mut read_partitions = BTreeSet::new();
        for stretch in stretches(offsets, budget.stretches) {
            if sample.bytes >= MAX_BYTES || source.now_ms() >= deadline_ms {
                break;
            }
            let limit = sample.next_limit(budget);
            match source.read(stretch.partition, stretch.offsets, limit) {
                Ok(range) => {
                    read_partitions.insert(stretch.partition);
                    sample.add(stretch.partition, range);
                }
                Err(error) => {
                    sample.problem = Some(error.reason);
                    break;
                }
            }
        }

        // If transactions are long, the sample may miss all their markers. So also read a
        // partition's last offset, which in a transactional topic is a marker unless a transaction
        // is open.
        if let Some(&partition) = read_partitions.first() {
            let end = offsets[partition].end;
            if let Ok(last) = source.read(partition, end - 1..end, ReadLimit::ONE_RECORD) {
                sample.has_markers |= last.has_markers;
            }
        }

        let partition_count = nonempty_partitions(offsets).len();
        sample.partition_scale = partition_count as f64 / read_partitions.len().max(1) as f64;
        sample
    }

    /// Chooses the limits of the next read. If the records so far were large, fewer records are
    /// requested. A tight byte limit on each read would also bound the total, but would bias the
    /// mean record size.
    fn next_limit(&self, budget: &Budget) -> ReadLimit {
        let bytes_per_stretch = MAX_BYTES / budget.stretches as usize;
        let fitting_records = match self.bytes {
            0 => budget.records_per_stretch,
            bytes => bytes_per_stretch * self.records.len() / bytes,
        };
        ReadLimit {
            records: fitting_records.clamp(1, budget.records_per_stretch),
            bytes: (MAX_BYTES - self.bytes).min(MAX_BYTES / 8),
        }
    }

    /// Adds the result of one read to the sample.
    fn add(&mut self, partition: usize, range: RecordRange) {
        let mut marks: Vec<_> = range.records.iter().map(|record| record.mark).collect();
        marks.sort_by_key(|mark| mark.time_ms);
        if let Some(&mark) = marks.get(marks.len() / 2)
            && mark.time_ms >= 0
        {
            self.medians.push(Median { partition, mark });
        }

        self.bytes += range.records.iter().map(Record::bytes).sum::<usize>();
        *self.codecs.entry(range.compression).or_default() += range.records.len();
        self.read_offsets += range.offset_count;
        self.has_markers |= range.has_markers;
        self.records.extend(range.records);
    }

    /// The fraction of the sampled places whose median timestamp lies outside `times_ms`.
    pub(super) fn share_outside(&self, times_ms: Range<i64>) -> f64 {
        let outside = self
            .medians
            .iter()
            .filter(|median| !times_ms.contains(&median.mark.time_ms))
            .count();
        outside as f64 / self.medians.len().max(1) as f64
    }

    /// The fraction of the sampled offsets that hold a record.
    pub(super) fn density(&self) -> f64 {
        if self.records.is_empty() {
            1.0
        } else {
            self.records.len() as f64 / self.read_offsets as f64
        }
    }

    /// Whether so many offsets lack a record that the topic must be compacted. Transaction markers
    /// can explain at most half of all offsets, since each transaction has at least one record.
    pub(super) fn looks_compacted(&self) -> bool {
        let min_density = if self.has_markers { 0.45 } else { 1.0 };
        self.density() < min_density
    }

    /// The most common compression codec in the sample; `None` if that is no compression.
    pub(super) fn compression(&self) -> Option<&'static str> {
        let (codec, _) = self.codecs.iter().max_by_key(|(_, records)| **records)?;
        *codec
    }

    /// Measures the compression ratio of the sampled records in a data file, with their keys and
    /// headers. Returns `None` if all records are empty.
    pub(super) fn compression_ratio(&self, compression: DataCompression) -> Option<f64> {
        let records = self.records.iter();
        let messages: Vec<_> = records.map(|record| record.parts().concat()).collect();
        compression_ratio(&messages, compression)
    }

    /// The percentage of records that match; `None` if none does. Less than 1 % is returned as 1.
    pub(super) fn percentage(&self, matches: impl Fn(&Record) -> bool) -> Option<usize> {
        let count = self.records.iter().filter(|record| matches(record)).count();
        if count == 0 {
            return None;
        }
        Some((100 * count / self.records.len()).max(1))
    }

    pub(super) fn mean(&self, bytes: impl Fn(&Record) -> usize) -> usize {
        let total: usize = self.records.iter().map(bytes).sum();
        (total as f64 / self.records.len().max(1) as f64).round() as usize
    }

    /// Estimates the number and the distribution of the topic's keys; `None` unless at least half
    /// of the records have a key.
    pub(super) fn keys(&self) -> Option<KeyEstimate> {
        let counts = self.records_per_key();
        let keyed_records: usize = counts.iter().sum();
        if 2 * keyed_records < self.records.len() {
            return None;
        }
        let top_count = *counts.iter().max()?;
        let estimated = self.estimate_key_count(&counts);

        // By Zipf's law, the most frequent of n keys has a share of about 1 / (ln n + 0.58).
        let top_if_zipf = keyed_records as f64 / (estimated.ln() + 0.58);
        let top_if_even = keyed_records as f64 / counts.len() as f64;
        let is_nearer_to_zipf = top_count as f64 > (top_if_even + top_if_zipf) / 2.0;
        let are_distinguishable = top_if_zipf > 3.0 * top_if_even;
        // If a producer sends in bursts, one key may fill a whole read without being frequent
        // overall. So the key must occur more often than one read can explain.
        let exceeds_one_stretch = top_count > RECORDS_PER_STRETCH;
        Some(KeyEstimate {
            seen: counts.len(),
            estimated: estimated as u32,
            is_skewed: is_nearer_to_zipf && are_distinguishable && exceeds_one_stretch,
        })
    }

    /// Counts the sampled records of each key. The counts come in arbitrary order.
    fn records_per_key(&self) -> Vec<usize> {
        let mut counts = HashMap::<_, usize>::new();
        for record in &self.records {
            if let Some(key) = &record.key {
                *counts.entry(key).or_default() += 1;
            }
        }
        counts.into_values().collect()
    }

    /// Estimates how many keys the topic has, from the `counts` of [`Self::records_per_key`].
    fn estimate_key_count(&self, counts: &[usize]) -> f64 {
        let seen = counts.len() as f64;
        let seen_once = counts.iter().filter(|count| **count == 1).count() as f64;
        let seen_twice = counts.iter().filter(|count| **count == 2).count() as f64;
        // This is the bias-corrected Chao1 estimator, which gives a lower bound.
        let unseen = seen_once * (seen_once - 1.0) / (2.0 * (seen_twice + 1.0));
        // Each key belongs to one partition, so the unread partitions have different keys. Scale
        // the estimate up to all partitions.
        let estimated = (seen + unseen) * self.partition_scale;

        // Cap the estimate: each unread record can add at most one key.
        let unread_records = (self.all_offsets - self.read_offsets).max(0) as f64 * self.density();
        estimated.min(seen + unread_records).round()
    }

    /// Encodes the sampled values in the format `length-prefixed`; `None` if all of them are empty.
    pub(super) fn payloads(&self) -> Option<Vec<u8>> {
        // A tombstone is saved as an empty value, because the rates count tombstones too.
        let values: Vec<_> = self
            .records
            .iter()
            .map(Record::value_or_empty)
            .filter(|value| value.len() <= MAX_MESSAGE_BYTES)
            .collect();
        if values.iter().all(|value| value.is_empty()) {
            return None;
        }

        let mut file = Vec::new();
        for value in values {
            file.extend((value.len() as u32).to_be_bytes());
            file.extend_from_slice(value);
        }
        Some(file)
    }
}

/// Concatenates the offset ranges of all partitions, and divides them into `parts` equal ranges. A
/// range that crosses the end of a partition is cut off there. The ranges are shuffled, so that a
/// sample which ends early is still spread over the topic.
fn stretches(offsets: &[Range<i64>], parts: i64) -> impl Iterator<Item = Stretch> {
    /// A prime larger than any value of `parts`, so that its multiples modulo `parts` visit each
    /// range once. Modulo [`STRETCHES`], it is near the golden section, which spreads successive
    /// visits evenly.
    const STRIDE: i64 = 661;

    let total: i64 = offsets.iter().map(length).sum();
    (0..parts).filter_map(move |turn| {
        let part = turn * STRIDE % parts;
        let start = part * total / parts;
        let end = (part + 1) * total / parts;
        stretch_at(offsets, start..end)
    })
}

/// Translates `positions` into a partition and its offsets. Positions count through the
/// concatenated offset ranges of all partitions.
fn stretch_at(offsets: &[Range<i64>], positions: Range<i64>) -> Option<Stretch> {
    if positions.is_empty() {
        return None;
    }
    let mut to_skip = positions.start;
    for (partition, held) in offsets.iter().enumerate() {
        if to_skip < length(held) {
            let start = held.start + to_skip;
            let end = held.end.min(start + length(&positions));
            return Some(Stretch {
                partition,
                offsets: start..end,
            });
        }
        to_skip -= length(held);
    }
    None
}
