//! Looks up offsets by timestamp, and corrects the broker's answers where they are misleading.
//!
//! Asked for a time, a broker returns the first record whose timestamp is that time or later. A
//! record that arrived late is therefore counted at the time of its arrival. The broker's answers
//! hide records in two cases:
//!
//! - A stray is a future-dated record: its timestamp is later than its arrival. The broker returns
//!   it for all times up to its timestamp, so it hides the records that follow it.
//! - The broker searches only one segment. If compaction has emptied that segment, the broker finds
//!   nothing, and the partition is unsearchable.
//!
//! In both cases, the index samples the hidden records to learn their timestamps.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use super::sample::{Median, RECORDS_PER_MEDIAN, Sample};
use super::{OffsetTime, ReadLimit, Source, length, nonempty_partitions};
use crate::base::exit::Failure;

/// The number of short reads for sampling the records that one future-dated record hides from
/// look-ups. The partitions that the broker can't search share the same number of reads among them.
const PROBES: i64 = 400;
/// The total time limit for sampling the partitions that the broker can't search by timestamp.
const UNSEARCHABLE_TIMEOUT_MS: i64 = 10_000;
/// Up to this many future-dated records are treated as isolated cases. More of them mean that a
/// producer's clock is wrong.
const MAX_STRAYS: usize = 8;

pub(super) struct Index<'a> {
    pub(super) source: &'a dyn Source,
    /// The range of offsets that each partition currently holds.
    pub(super) held: &'a [Range<i64>],
    /// The ranges of records that the broker's look-ups miss, sorted by their first offset.
    hidden: Vec<Hidden>,
    /// The number of partitions that the broker can't search, and that weren't sampled before the
    /// time limit. Their timestamps are extrapolated from another partition.
    pub(super) unread_partitions: usize,
}

/// A range of records that the broker's look-up by timestamp never returns.
struct Hidden {
    partition: usize,
    offsets: Range<i64>,
    cause: Cause,
    /// The offsets and timestamps of a sample of these records, in ascending order.
    marks: Vec<OffsetTime>,
    /// The record that follows the hidden records.
    next: Option<OffsetTime>,
}

/// The reason why look-ups by timestamp miss a range of records.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    /// The first record of the range is future-dated, so the broker returns it in place of the
    /// others.
    Stray,
    /// The broker's look-up by time returns no record, although the partition has records.
    Unsearchable,
}

/// A record that may be future-dated: its timestamp is much later than that of sampled records at
/// higher offsets.
struct Suspect {
    partition: usize,
    mark: OffsetTime,
    /// The highest offset of a sampled record that the suspect seems to hide from look-ups.
    last_hidden_offset: i64,
}

impl Hidden {
    fn unsearchable(partition: usize, offsets: Range<i64>, marks: Vec<OffsetTime>) -> Self {
        Self {
            partition,
            offsets,
            cause: Cause::Unsearchable,
            marks,
            next: None,
        }
    }

    /// Whether the broker's `answer` to a look-up may be wrong because it missed this range of
    /// records.
    fn explains(&self, partition: usize, answer: Option<OffsetTime>) -> bool {
        if partition != self.partition {
            return false;
        }
        match self.cause {
            Cause::Stray => answer.is_some_and(|mark| self.offsets.contains(&mark.offset)),
            Cause::Unsearchable => answer.is_none(),
        }
    }

    /// Estimates the first record at or after `time_ms`, by interpolating between the sampled
    /// offsets.
    fn first_since(&self, time_ms: i64) -> Option<OffsetTime> {
        let position = self.marks.partition_point(|mark| mark.time_ms < time_ms);
        let Some(to) = self.marks.get(position) else {
            return self.next;
        };
        let Some(from) = self.marks[..position].last() else {
            return Some(*to);
        };
        let share = (time_ms - from.time_ms) as f64 / (to.time_ms - from.time_ms) as f64;
        let distance = (share * (to.offset - from.offset) as f64).ceil() as i64;
        Some(OffsetTime {
            offset: from.offset + distance,
            time_ms,
        })
    }
}

impl<'a> Index<'a> {
    pub(super) fn new(source: &'a dyn Source, held: &'a [Range<i64>]) -> Result<Self, Failure> {
        let mut index = Self {
            source,
            held,
            hidden: Vec::new(),
            unread_partitions: 0,
        };
        let unsearchable = index.unsearchable_partitions()?;
        index.read_unsearchable(&unsearchable);
        Ok(index)
    }

    /// Finds the partitions that aren't empty, but in which even a look-up of time 0 returns no
    /// record. They are sorted by descending size.
    fn unsearchable_partitions(&self) -> Result<Vec<usize>, Failure> {
        let partitions = nonempty_partitions(self.held);
        if partitions.is_empty() {
            return Ok(Vec::new());
        }

        let firsts = self.source.first_since(&[0], &partitions)?.concat();
        let mut unsearchable = Vec::new();
        for (partition, first) in partitions.into_iter().zip(firsts) {
            if first.is_none() {
                unsearchable.push(partition);
            }
        }
        unsearchable.sort_by_key(|partition| Reverse(length(&self.held[*partition])));
        Ok(unsearchable)
    }

    /// Samples the timestamps of partitions that the broker can't search. After the time limit, the
    /// remaining partitions are extrapolated.
    fn read_unsearchable(&mut self, partitions: &[usize]) {
        let deadline_ms = self.source.now_ms() + UNSEARCHABLE_TIMEOUT_MS;
        for (done, &partition) in partitions.iter().enumerate() {
            if self.source.now_ms() >= deadline_ms {
                self.extrapolate(&partitions[done..]);
                return;
            }

            let held = &self.held[partition];
            let Ok(oldest) = self
                .source
                .read(partition, held.clone(), ReadLimit::ONE_RECORD)
            else {
                return;
            };
            let Some(first) = oldest.records.first() else {
                continue;
            };

            let offsets = first.mark.offset..held.end;
            let probes = (PROBES / partitions.len() as i64).max(2);
            let marks = self.read_marks(partition, offsets.clone(), probes);
            self.add(Hidden::unsearchable(partition, offsets, marks));
        }
    }

    /// Estimates the timestamps of unread partitions, by assuming that their traffic followed the
    /// same pattern as in the partition with the most samples.
    fn extrapolate(&mut self, partitions: &[usize]) {
        let Some(known) = self.hidden.iter().max_by_key(|hidden| hidden.marks.len()) else {
            return;
        };
        let estimates: Vec<_> = partitions
            .iter()
            .map(|partition| self.scale_to(known, *partition))
            .collect();
        self.unread_partitions = estimates.len();
        for hidden in estimates {
            self.add(hidden);
        }
    }

    /// Copies the sampled timestamps of `known` to another partition, and scales their offsets to
    /// that partition's range.
    fn scale_to(&self, known: &Hidden, partition: usize) -> Hidden {
        let from = &self.held[known.partition];
        let to = &self.held[partition];
        let scale = length(to) as f64 / length(from) as f64;
        let scaled = |offset: i64| to.start + ((offset - from.start) as f64 * scale).round() as i64;

        let mut marks = known.marks.clone();
        for mark in &mut marks {
            mark.offset = scaled(mark.offset);
        }
        Hidden::unsearchable(partition, scaled(known.offsets.start)..to.end, marks)
    }

    /// Looks up the first record at or after `time_ms` in each partition, with a correction for
    /// records that the broker misses.
    pub(super) fn first_in_each_partition(
        &self,
        time_ms: i64,
    ) -> Result<Vec<Option<OffsetTime>>, Failure> {
        let partitions: Vec<_> = (0..self.held.len()).collect();
        let mut answers = self.source.first_since(&[time_ms], &partitions)?.concat();
        for (partition, answer) in answers.iter_mut().enumerate() {
            *answer = self.correct(partition, time_ms, *answer);
        }
        Ok(answers)
    }

    /// Like [`Self::first_in_each_partition`], for one partition.
    fn first_in(&self, partition: usize, time_ms: i64) -> Result<Option<OffsetTime>, Failure> {
        let answers = self.source.first_since(&[time_ms], &[partition])?.concat();
        Ok(answers
            .first()
            .and_then(|answer| self.correct(partition, time_ms, *answer)))
    }

    /// Corrects the broker's `answer` to a look-up if the broker missed records, as it does after a
    /// future-dated record. If the corrected answer is itself a future-dated record, it is
    /// corrected again.
    fn correct(
        &self,
        partition: usize,
        time_ms: i64,
        mut answer: Option<OffsetTime>,
    ) -> Option<OffsetTime> {
        for hidden in &self.hidden {
            if hidden.explains(partition, answer) {
                answer = hidden.first_since(time_ms);
            }
        }
        answer
    }

    /// Whether the broker's `answer` to a look-up is unreliable, because it may have missed
    /// records.
    pub(super) fn hides_records(&self, partition: usize, answer: Option<OffsetTime>) -> bool {
        self.hidden
            .iter()
            .any(|hidden| hidden.explains(partition, answer))
    }

    /// The sampled offsets and timestamps of the records that look-ups miss in `partition`.
    pub(super) fn hidden_marks(&self, partition: usize) -> impl Iterator<Item = &OffsetTime> {
        self.hidden
            .iter()
            .filter(move |hidden| hidden.partition == partition)
            .flat_map(|hidden| &hidden.marks)
    }

    /// The number of future-dated records that were found to hide other records from look-ups.
    pub(super) fn strays(&self) -> usize {
        self.hidden
            .iter()
            .filter(|hidden| hidden.cause == Cause::Stray)
            .count()
    }

    pub(super) fn has_too_many_strays(&self) -> bool {
        self.strays() > MAX_STRAYS
    }

    /// Whether the broker's look-up by timestamp fails to find existing records in any partition.
    pub(super) fn has_unsearchable_partitions(&self) -> bool {
        self.hidden
            .iter()
            .any(|hidden| hidden.cause == Cause::Unsearchable)
    }

    /// Looks for strays, which are future-dated records. A stray precedes a sampled record, but its
    /// timestamp is more than `ahead_ms` later. Returns whether any new strays were found.
    pub(super) fn find_strays(&mut self, sample: &Sample, ahead_ms: i64) -> Result<bool, Failure> {
        let known_strays = self.strays();
        for suspect in self.find_suspects(sample, ahead_ms)? {
            if self.has_too_many_strays() {
                break;
            }
            self.add_if_stray(&suspect, ahead_ms)?;
        }
        Ok(self.strays() > known_strays)
    }

    /// Finds records that may be future-dated, ordered by partition and offset.
    ///
    /// It looks up the timestamps of sampled records. An answer is suspect if it has a lower offset
    /// than the sampled record, but a much later timestamp.
    fn find_suspects(&self, sample: &Sample, ahead_ms: i64) -> Result<Vec<Suspect>, Failure> {
        let mut suspects = BTreeMap::new();
        for &Median { partition, mark } in &sample.medians {
            let Some(answer) = self.first_in(partition, mark.time_ms)? else {
                continue;
            };
            let is_ahead = answer.offset < mark.offset && answer.time_ms - mark.time_ms > ahead_ms;
            if !is_ahead || self.hides_records(partition, Some(answer)) {
                continue;
            }

            let suspect = suspects
                .entry((partition, answer.offset))
                .or_insert(Suspect {
                    partition,
                    mark: answer,
                    last_hidden_offset: mark.offset,
                });
            suspect.last_hidden_offset = suspect.last_hidden_offset.max(mark.offset);
        }
        Ok(suspects.into_values().collect())
    }

    /// Checks whether the suspect is really future-dated. If so, samples the records that it hides,
    /// and adds them to the index.
    fn add_if_stray(&mut self, suspect: &Suspect, ahead_ms: i64) -> Result<(), Failure> {
        let partition = suspect.partition;
        let next = self.next_visible(suspect, ahead_ms)?;
        let end = next.map_or(self.held[partition].end, |next| next.offset);
        let offsets = suspect.mark.offset..end;
        if !offsets.contains(&suspect.last_hidden_offset) {
            // The suspect's timestamp is correct. It only looked future-dated because the sampled
            // record arrived late.
            return Ok(());
        }

        let mut marks = self.read_marks(partition, offsets.clone(), PROBES);
        if let Some(first) = marks.first_mut() {
            first.offset = suspect.mark.offset;
        }
        self.add(Hidden {
            partition,
            offsets,
            cause: Cause::Stray,
            marks,
            next,
        });
        Ok(())
    }

    /// Finds the first record after the range that `suspect` hides from look-ups. The search skips
    /// up to [`MAX_STRAYS`] future-dated records, because one wrong clock may have stamped several.
    fn next_visible(
        &self,
        suspect: &Suspect,
        ahead_ms: i64,
    ) -> Result<Option<OffsetTime>, Failure> {
        let mut mark = suspect.mark;
        for _ in 0..MAX_STRAYS {
            if mark.offset >= suspect.last_hidden_offset {
                break;
            }
            let later_ms = mark.time_ms.saturating_add(ahead_ms);
            match self.first_in(suspect.partition, later_ms)? {
                Some(next) => mark = next,
                None => return Ok(None),
            }
        }
        Ok(Some(mark))
    }

    fn add(&mut self, hidden: Hidden) {
        if !hidden.marks.is_empty() {
            self.hidden.push(hidden);
            self.hidden.sort_by_key(|hidden| hidden.offsets.start);
        }
    }

    /// Samples the timestamps at `probes` places within `offsets`, and at the end of that range.
    fn read_marks(&self, partition: usize, offsets: Range<i64>, probes: i64) -> Vec<OffsetTime> {
        let mut marks = Sample::marks(self.source, partition, offsets.clone(), probes);

        let tail_start = offsets.start.max(offsets.end - RECORDS_PER_MEDIAN as i64);
        if let Some(last) = Sample::first_mark(self.source, partition, tail_start..offsets.end) {
            marks.push(OffsetTime {
                offset: offsets.end,
                time_ms: last.time_ms,
            });
        }
        keep_in_time_order(&marks)
    }
}

/// Drops each sample whose timestamp is out of order with its neighbours, or earlier than that of a
/// sample already kept. Each sample is the median of a few consecutive records, but all of those
/// records may have wrong timestamps.
fn keep_in_time_order(marks: &[OffsetTime]) -> Vec<OffsetTime> {
    let mut kept = Vec::new();
    for (position, mark) in marks.iter().enumerate() {
        let with_neighbours = &marks[position.saturating_sub(1)..marks.len().min(position + 2)];
        if with_neighbours.is_sorted_by_key(|mark| mark.time_ms) {
            kept.push(*mark);
        }
    }
    kept.dedup_by(|later, earlier| later.time_ms < earlier.time_ms);
    kept
}
