//! Finds offsets by time, also where the broker's answers mislead.
//!
//! Asked for a time, a broker returns the first record whose timestamp is that time or later. A
//! record that arrived late is therefore counted at the time of its arrival. The broker's answers
//! hide records in two cases:
//!
//! - A stray is a record that is stamped ahead of its time. It is the answer for all times up to
//!   its timestamp, and so hides the records that follow it.
//! - The broker searches only one segment. If compaction has emptied that segment, the broker finds
//!   nothing, and the partition is unsearchable.
//!
//! In both cases, the index reads some of the hidden records to learn when they came.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use super::sample::{Median, RECORDS_PER_MEDIAN, Sample};
use super::{OffsetTime, ReadLimit, Source, length, nonempty_partitions};
use crate::exit::Failure;

/// How many stretches (short runs of records) are sampled among the records that one stray hides.
/// All unsearchable partitions share one budget of the same size.
const PROBES: i64 = 400;
/// The time limit for reading the unsearchable partitions.
const UNSEARCHABLE_TIMEOUT_MS: i64 = 10_000;
/// Up to this many strays are treated as isolated cases. More strays mean that a producer's clock
/// is wrong.
const MAX_STRAYS: usize = 8;

pub(super) struct Index<'a> {
    pub(super) source: &'a dyn Source,
    /// The offsets that each partition has.
    pub(super) held: &'a [Range<i64>],
    /// The stretches of hidden records, in the order of their offsets.
    hidden: Vec<Hidden>,
    /// The number of partitions that the broker can't search and that weren't read. Their times are
    /// extrapolated.
    pub(super) unread_partitions: usize,
}

/// Records that look-ups don't find.
struct Hidden {
    partition: usize,
    offsets: Range<i64>,
    cause: Cause,
    /// The offsets and times of some of the hidden records, in order.
    marks: Vec<OffsetTime>,
    /// The record that follows the hidden records.
    next: Option<OffsetTime>,
}

/// Why records are hidden.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    /// The first of the records is a stray: its timestamp is later than its arrival.
    Stray,
    /// The broker's look-up by time returns no record, although the partition has records.
    Unsearchable,
}

/// A record that may be a stray, because it is stamped well after sampled records that follow it.
struct Suspect {
    partition: usize,
    mark: OffsetTime,
    /// The offset of the last of those sampled records.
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

    /// Whether the broker may have given this `answer` in place of one of these records.
    fn explains(&self, partition: usize, answer: Option<OffsetTime>) -> bool {
        if partition != self.partition {
            return false;
        }
        match self.cause {
            Cause::Stray => answer.is_some_and(|mark| self.offsets.contains(&mark.offset)),
            Cause::Unsearchable => answer.is_none(),
        }
    }

    /// The first hidden record at or after a time. Offsets between two marks are interpolated.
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

    /// The partitions that have offsets, but in which the broker finds no record since time 0. The
    /// fullest comes first.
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

    /// Learns the times of these partitions by reading them. When the time is up, the remaining
    /// partitions are extrapolated.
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

    /// Assumes that these partitions filled at the same times as the partition whose times are
    /// known best.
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

    /// Copies the times of `known` to another partition, at the same relative offsets.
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

    /// The first record of each partition at or after a time, even if that record is hidden.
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

    /// Replaces a misleading answer of the broker. The replacement may be a later stray, which is
    /// then replaced in turn.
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

    /// Whether this answer of the broker hides records.
    pub(super) fn hides_records(&self, partition: usize, answer: Option<OffsetTime>) -> bool {
        self.hidden
            .iter()
            .any(|hidden| hidden.explains(partition, answer))
    }

    /// What is known of the hidden records of a partition.
    pub(super) fn hidden_marks(&self, partition: usize) -> impl Iterator<Item = &OffsetTime> {
        self.hidden
            .iter()
            .filter(move |hidden| hidden.partition == partition)
            .flat_map(|hidden| &hidden.marks)
    }

    /// The number of strays that were found to hide records.
    pub(super) fn strays(&self) -> usize {
        self.hidden
            .iter()
            .filter(|hidden| hidden.cause == Cause::Stray)
            .count()
    }

    pub(super) fn has_too_many_strays(&self) -> bool {
        self.strays() > MAX_STRAYS
    }

    /// Whether there is a partition in which the broker finds nothing for some times.
    pub(super) fn has_unsearchable_partitions(&self) -> bool {
        self.hidden
            .iter()
            .any(|hidden| hidden.cause == Cause::Unsearchable)
    }

    /// Looks for strays: records that precede a sampled record, but whose timestamp is more than
    /// `ahead_ms` later than the sampled record's. Returns whether it found new strays.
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

    /// Looks up the time of each of the sample's medians, and returns the answers that may be new
    /// strays, ordered by partition and offset.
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

    /// Reads and notes the records that a suspect hides, if it proves to be a stray.
    fn add_if_stray(&mut self, suspect: &Suspect, ahead_ms: i64) -> Result<(), Failure> {
        let partition = suspect.partition;
        let next = self.next_visible(suspect, ahead_ms)?;
        let end = next.map_or(self.held[partition].end, |next| next.offset);
        let offsets = suspect.mark.offset..end;
        if !offsets.contains(&suspect.last_hidden_offset) {
            // The suspect is on time, and the sampled record is late.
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

    /// The first record that a look-up finds beyond the records that a suspect hides. The search
    /// passes a few more strays on its way, because the same wrong clock may have stamped several
    /// records.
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

    /// Reads the times of `probes` stretches within these offsets, and the time at their end.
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

/// Drops each mark whose time is out of order with its neighbours, or earlier than that of a mark
/// already kept. Although each mark is a median, it can be wrong, because all records of a stretch
/// may have wrong timestamps.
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
