//! Finds offsets by time, also where the broker's answers mislead.
//!
//! A broker answers with the first record that has at least the timestamp asked for. So a late
//! record counts when it arrived, but one that is stamped ahead of its time hides all that follow
//! it until then. And the broker searches only one segment: if compaction has emptied that, it
//! finds nothing. In both cases, records are read to learn when the hidden ones came.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use super::rates::length;
use super::sample::Sample;
use super::{OffsetTime, Source};
use crate::exit::Failure;

/// How many places are read for the records behind a stray (a record that is stamped ahead of its
/// time), or for all partitions that the broker can't search.
const PROBES: i64 = 400;
/// The time limit for reading the partitions that the broker can't search.
const BLIND_MS: i64 = 10_000;
/// The most strays that count as exceptions. More mean that a producer's clock is wrong.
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
    /// Whether the first record is stamped ahead. Otherwise the broker finds nothing.
    is_behind_stray: bool,
    /// The offsets and times of some of the hidden records, in order.
    marks: Vec<OffsetTime>,
    /// The record that follows the hidden records.
    next: Option<OffsetTime>,
}

impl Hidden {
    fn explains(&self, partition: usize, answer: Option<OffsetTime>) -> bool {
        let is_stray =
            |mark: OffsetTime| self.is_behind_stray && self.offsets.contains(&mark.offset);
        partition == self.partition && answer.map_or(!self.is_behind_stray, is_stray)
    }

    /// The first hidden record at or after a time. Offsets between two marks are interpolated.
    fn first_since(&self, time_ms: i64) -> Option<OffsetTime> {
        let at = self.marks.partition_point(|mark| mark.time_ms < time_ms);
        let Some(to) = self.marks.get(at) else {
            return self.next;
        };
        let Some(from) = self.marks[..at].last() else {
            return Some(*to);
        };
        let share = (time_ms - from.time_ms) as f64 / (to.time_ms - from.time_ms) as f64;
        Some(OffsetTime {
            offset: from.offset + (share * (to.offset - from.offset) as f64).ceil() as i64,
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
        let used = Vec::from_iter((0..held.len()).filter(|at| !held[*at].is_empty()));
        if used.is_empty() {
            return Ok(index);
        }
        let firsts = source
            .first_since(&[0], &used)?
            .concat()
            .into_iter()
            .zip(used);
        let mut blind =
            Vec::from_iter(firsts.filter_map(|(first, at)| first.is_none().then_some(at)));
        blind.sort_by_key(|at| Reverse(length(&held[*at])));
        let deadline_ms = source.now_ms() + BLIND_MS;
        for (done, partition) in blind.iter().copied().enumerate() {
            if source.now_ms() >= deadline_ms {
                index.extrapolate(&blind[done..]);
                break;
            }
            let Ok(stretch) = source.read(partition, held[partition].clone(), 1, 1) else {
                break;
            };
            let Some(first) = stretch.records.first() else {
                continue;
            };
            let offsets = first.mark.offset..held[partition].end;
            let marks = index.marks(
                partition,
                offsets.clone(),
                (PROBES / blind.len() as i64).max(2),
            );
            index.add(Hidden {
                partition,
                offsets,
                is_behind_stray: false,
                marks,
                next: None,
            });
        }
        Ok(index)
    }

    /// Assumes that these partitions filled at the same times as the partition whose times are
    /// known best.
    fn extrapolate(&mut self, partitions: &[usize]) {
        let Some(known) = self.hidden.iter().max_by_key(|hidden| hidden.marks.len()) else {
            return;
        };
        let from = &self.held[known.partition];
        let alike = Vec::from_iter(partitions.iter().map(|&partition| {
            let to = &self.held[partition];
            let scale = length(to) as f64 / length(from) as f64;
            let scaled =
                |offset: i64| to.start + ((offset - from.start) as f64 * scale).round() as i64;
            let marks = known
                .marks
                .iter()
                .map(|mark| OffsetTime {
                    offset: scaled(mark.offset),
                    ..*mark
                })
                .collect();
            let offsets = scaled(known.offsets.start)..to.end;
            Hidden {
                partition,
                offsets,
                is_behind_stray: false,
                marks,
                next: None,
            }
        }));
        self.unread_partitions = alike.len();
        alike.into_iter().for_each(|hidden| self.add(hidden));
    }

    /// As [`Source::first_since`], for one time.
    pub(super) fn first_since(
        &self,
        time_ms: i64,
        partitions: &[usize],
    ) -> Result<Vec<Option<OffsetTime>>, Failure> {
        let answers = self
            .source
            .first_since(&[time_ms], partitions)?
            .concat()
            .into_iter()
            .zip(partitions);
        let corrected = |(answer, at): (Option<OffsetTime>, &usize)| {
            self.hidden.iter().fold(answer, |answer, hidden| {
                match hidden.explains(*at, answer) {
                    true => hidden.first_since(time_ms),
                    false => answer,
                }
            })
        };
        Ok(answers.map(corrected).collect())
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

    /// How often records were found hidden behind one that is stamped ahead.
    pub(super) fn strays(&self) -> usize {
        self.hidden
            .iter()
            .filter(|hidden| hidden.is_behind_stray)
            .count()
    }

    pub(super) fn has_too_many_strays(&self) -> bool {
        self.strays() > MAX_STRAYS
    }

    /// Whether there is a partition in which the broker finds nothing for some times.
    pub(super) fn has_blind_partitions(&self) -> bool {
        self.hidden.len() > self.strays()
    }

    /// Looks for strays: records that hide sampled records by being stamped more than `ahead_ms`
    /// later. Returns whether it found new strays.
    pub(super) fn find_strays(&mut self, sample: &Sample, ahead_ms: i64) -> Result<bool, Failure> {
        let mut suspects = BTreeMap::new();
        for (partition, probe) in sample.medians.iter().copied() {
            let first = self
                .first_since(probe.time_ms, &[partition])?
                .pop()
                .flatten();
            let is_ahead = |first: &OffsetTime| {
                first.offset < probe.offset && first.time_ms - probe.time_ms > ahead_ms
            };
            if let Some(first) = first
                .filter(is_ahead)
                .filter(|first| !self.hides_records(partition, Some(*first)))
            {
                let (_, last) = suspects
                    .entry((partition, first.offset))
                    .or_insert((first, probe.offset));
                *last = probe.offset.max(*last);
            }
        }
        let known = self.hidden.len();
        for ((partition, _), (stray, probed)) in suspects {
            if self.has_too_many_strays() {
                break;
            }
            // The same clock may have stamped some more.
            let mut next = Some(stray);
            for _ in 0..MAX_STRAYS {
                let Some(ahead) = next.filter(|next| next.offset < probed) else {
                    break;
                };
                next = self
                    .first_since(ahead.time_ms.saturating_add(ahead_ms), &[partition])?
                    .pop()
                    .flatten();
            }
            let offsets = stray.offset..next.map_or(self.held[partition].end, |next| next.offset);
            // Otherwise it is the probe that is late.
            if offsets.contains(&probed) {
                let mut marks = self.marks(partition, offsets.clone(), PROBES);
                marks
                    .iter_mut()
                    .take(1)
                    .for_each(|first| first.offset = stray.offset);
                self.add(Hidden {
                    partition,
                    offsets,
                    is_behind_stray: true,
                    marks,
                    next,
                });
            }
        }
        Ok(self.hidden.len() > known)
    }

    fn add(&mut self, hidden: Hidden) {
        if !hidden.marks.is_empty() {
            self.hidden.push(hidden);
            self.hidden.sort_by_key(|hidden| hidden.offsets.start);
        }
    }

    /// Samples the times at `places` places within these offsets, and at their end.
    fn marks(&self, partition: usize, offsets: Range<i64>, places: i64) -> Vec<OffsetTime> {
        let mut marks = Sample::marks(self.source, partition, offsets.clone(), places);
        let end = Sample::marks(
            self.source,
            partition,
            offsets.start.max(offsets.end - 9)..offsets.end,
            1,
        );
        marks.extend(end.first().map(|last| OffsetTime {
            offset: offsets.end,
            ..*last
        }));
        // A whole place may be stamped wrongly: it has to fit between its neighbours.
        let fits = |at: &usize| {
            let around =
                Vec::from_iter(marks[at.saturating_sub(1)..].iter().take(2 + (*at).min(1)));
            around.is_sorted_by_key(|mark| mark.time_ms)
        };
        let mut marks = Vec::from_iter((0..marks.len()).filter(fits).map(|at| marks[at]));
        marks.dedup_by(|later, earlier| later.time_ms < earlier.time_ms);
        marks
    }
}
