//! How many offsets a topic got, on average and at its peak.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use super::OffsetTime;
use super::index::Index;
use super::sample::Sample;
use crate::exit::Failure;

pub(super) const MINUTE_MS: i64 = 60_000;
pub(super) const HOUR_MS: i64 = 60 * MINUTE_MS;
pub(super) const DAY_MS: i64 = 24 * HOUR_MS;
/// The longest window. Older traffic may be unlike today's, and reading it takes requests.
const LONGEST_MS: i64 = 30 * DAY_MS;
/// The budget of look-ups by time, each of which reads a batch of an old segment. The peak is
/// sought in as many of the fullest partitions as the budget allows, and then counted in all
/// partitions.
pub(super) const SEARCH_LOOKUPS: usize = 20_000;
/// How many steps the length of a peak is divided into.
const STEPS: i64 = 12;
/// The search takes this many steps at once, and so sees at least 7/8 of any peak.
const STRIDE: i64 = 3;
/// This many of the busiest places are searched again, step by step.
const CANDIDATES: usize = 3;
/// The most records of a partition that may come long before its traffic: tests, or stray
/// timestamps.
const FORERUNNERS: i64 = 100;

/// The time up to now for which the topic shows all that was written.
pub(super) struct Window {
    pub(super) times_ms: Range<i64>,
    /// The offsets that each partition got within the window.
    pub(super) offsets: Vec<Range<i64>>,
    /// When the records begin, if earlier ones are gone and that is well within the retention.
    pub(super) trimmed_ms: Option<i64>,
    /// How many earlier records are left out, since they came long before the traffic.
    pub(super) forerunners: i64,
    is_compacted: bool,
}

pub(super) struct Peak {
    pub(super) times_ms: Range<i64>,
    /// Offsets a second.
    pub(super) rate: f64,
    /// The length of the busiest step within the peak, and its rate.
    pub(super) burst: (i64, f64),
    /// Whether the records that count towards the peak have timestamps near the peak's time.
    pub(super) is_in_order: bool,
}

impl Window {
    pub(super) fn find(
        index: &Index<'_>,
        now_ms: i64,
        is_compacted: bool,
    ) -> Result<Self, Failure> {
        let (shape, held) = (index.source.shape(), index.held);
        let retention_ms = shape.limit("retention.ms").filter(|ms| *ms <= LONGEST_MS);
        let earliest_ms = now_ms - retention_ms.unwrap_or(LONGEST_MS);
        let all = Vec::from_iter(0..held.len());
        let since = |time_ms| -> Result<_, Failure> {
            let firsts = index.first_since(time_ms, &all)?.into_iter().zip(held);
            let with_offsets = |(first, held): (Option<OffsetTime>, &Range<i64>)| {
                let first = first.filter(|first| first.offset < held.end);
                (
                    first.map(|first| first.time_ms),
                    first.map_or(held.end, |first| first.offset)..held.end,
                )
            };
            Ok(firsts.map(with_offsets).unzip::<_, _, Vec<_>, Vec<_>>())
        };
        let (firsts_ms, offsets) = since(earliest_ms)?;
        let most = offsets.iter().map(length).max().unwrap_or(0);
        // What a trimmed partition got before its first record is unknown. Quiet partitions are
        // ignored, since they would shorten the window for nothing.
        let is_trimmed = |at: &usize| {
            let start = offsets[*at].start;
            start > 0
                && (is_compacted || start == held[*at].start)
                && length(&offsets[*at]) >= most / 10
        };
        let trimmed_ms = (0..held.len())
            .filter(is_trimmed)
            .filter_map(|at| firsts_ms[at])
            .max();
        // A producer's clock may be a little ahead.
        let is_past = |ms: &i64| *ms < now_ms + MINUTE_MS;
        let trimmed_ms = trimmed_ms.filter(is_past);
        let is_young = offsets.iter().all(|offsets| offsets.start == 0);
        let begun_ms = firsts_ms
            .into_iter()
            .flatten()
            .min()
            .filter(|ms| is_young && is_past(ms));
        // If only age removes records, none of the retention is missing, and the topic was idle.
        let expires_by_age =
            retention_ms.is_some() && !is_compacted && shape.limit("retention.bytes").is_none();
        let start_ms = trimmed_ms
            .filter(|_| !expires_by_age)
            .or(begun_ms)
            .unwrap_or(earliest_ms)
            .min(now_ms - 1000);
        let window = Self {
            times_ms: start_ms..now_ms,
            offsets: since(start_ms)?.1,
            trimmed_ms: trimmed_ms.filter(|ms| ms - earliest_ms > (now_ms - earliest_ms) / 20),
            forerunners: 0,
            is_compacted,
        };
        window.skip_early_outliers(index)
    }

    /// Starts the window later if the topic's first few records would take up much of it.
    fn skip_early_outliers(self, index: &Index<'_>) -> Result<Self, Failure> {
        let Range { start, end } = self.times_ms;
        let fullest = self
            .offsets
            .iter()
            .enumerate()
            .max_by_key(|(_, offsets)| length(offsets));
        let Some((partition, offsets)) = fullest.filter(|(_, offsets)| !offsets.is_empty()) else {
            return Ok(self);
        };
        let rest = offsets.start + (length(offsets) / 50).min(FORERUNNERS)..offsets.end;
        let marks = Sample::marks(index.source, partition, rest, 1);
        let Some(begun_ms) = marks
            .first()
            .map(|mark| mark.time_ms)
            .filter(|ms| (start..end - 1000).contains(ms))
        else {
            return Ok(self);
        };
        let starts = self.offsets_at(index, begun_ms)?;
        let (before, all): (i64, i64) = (
            starts.iter().sum(),
            self.offsets.iter().map(|offsets| offsets.end).sum(),
        );
        let share_of_time = (begun_ms - start) as f64 / (end - start) as f64;
        if share_of_time < (10.0 * before as f64 / all as f64).max(0.05) {
            return Ok(self);
        }
        let offsets = starts
            .iter()
            .zip(&self.offsets)
            .map(|(start, offsets)| *start..offsets.end)
            .collect();
        Ok(Self {
            times_ms: begun_ms..end,
            offsets,
            trimmed_ms: None,
            forerunners: before,
            ..self
        })
    }

    /// The offset that each partition had reached at a time, or its oldest if that is later.
    pub(super) fn offsets_at(&self, index: &Index<'_>, time_ms: i64) -> Result<Vec<i64>, Failure> {
        let firsts = index.first_since(time_ms, &Vec::from_iter(0..self.offsets.len()))?;
        let reached = |(first, offsets): (Option<OffsetTime>, &Range<i64>)| {
            first.map_or(offsets.end, |first| first.offset.min(offsets.end))
        };
        Ok(firsts.into_iter().zip(&self.offsets).map(reached).collect())
    }

    /// Whether the window is shorter than the retention because records were removed.
    pub(super) fn is_truncated(&self) -> bool {
        self.trimmed_ms
            .is_some_and(|ms| ms <= self.times_ms.start + 1000 + MINUTE_MS)
    }

    pub(super) fn count(&self) -> i64 {
        self.offsets.iter().map(length).sum()
    }

    /// Offsets a second.
    pub(super) fn rate(&self) -> f64 {
        per_second(self.count() as f64, length(&self.times_ms))
    }

    /// The length of the peak: an hour, or a minute if the window is shorter than two hours.
    fn span_ms(&self) -> i64 {
        let all_ms = length(&self.times_ms);
        [HOUR_MS, MINUTE_MS]
            .into_iter()
            .find(|span| all_ms >= 2 * span)
            .unwrap_or(all_ms)
    }

    /// A record that is stamped further ahead than this would raise the peak.
    pub(super) fn stray_ms(&self) -> i64 {
        self.span_ms() / 20
    }

    /// Finds the busiest time. The records that a stray hides look like a peak, so the search is
    /// repeated whenever it finds a stray.
    pub(super) fn peak(&self, index: &mut Index<'_>) -> Result<Peak, Failure> {
        loop {
            let (peak, sample) = self.busiest(index)?;
            if !index.find_strays(&sample, self.stray_ms())? {
                return Ok(Peak {
                    is_in_order: peak.is_in_order && !index.has_too_many_strays(),
                    ..peak
                });
            }
        }
    }

    /// The busiest time, with a sample of its records.
    fn busiest(&self, index: &Index<'_>) -> Result<(Peak, Sample), Failure> {
        let (Range { start, end }, span) = (self.times_ms.clone(), self.span_ms());
        let step = span / STEPS;
        let mut fullest =
            Vec::from_iter((0..self.offsets.len()).filter(|at| !self.offsets[*at].is_empty()));
        fullest.sort_by_key(|at| Reverse(length(&self.offsets[*at])));
        let mut starts = Vec::from_iter((start..end).step_by((STRIDE * step) as usize));
        let of_a_partition = starts.len() + CANDIDATES * (2 * STRIDE + STEPS) as usize;
        let searched = &fullest[..fullest.len().min(SEARCH_LOOKUPS / of_a_partition)];
        let mut curves = Curves::new(self, index);

        curves.look_up(&starts, searched)?;
        starts.sort_by_cached_key(|at| Reverse(curves.count(searched, *at..at + span) as i64));
        let around =
            |at: i64, more: i64| (1 - STRIDE..STRIDE + more).map(move |steps| at + steps * step);
        let candidates = &starts[..starts.len().min(CANDIDATES)];
        let times = Vec::from_iter(candidates.iter().flat_map(|at| around(*at, STEPS)));
        curves.look_up(&times, searched)?;
        let begins = candidates
            .iter()
            .flat_map(|at| around(*at, 0))
            .filter(|at| self.times_ms.contains(at));
        let begin = begins
            .max_by_key(|at| curves.count(searched, *at..at + span) as i64)
            .unwrap_or(start);

        // A few partitions may have had their share of the peak a little earlier or later.
        curves.look_up(&Vec::from_iter(around(begin, STEPS)), &fullest)?;
        let begins = around(begin, 0).filter(|at| self.times_ms.contains(at));
        let begin = begins
            .max_by_key(|at| curves.count(&fullest, *at..at + span) as i64)
            .unwrap_or(begin);
        let steps = Vec::from_iter((0..=STEPS).map(|steps| begin + steps * step));
        let in_steps = steps
            .windows(2)
            .map(|two| curves.count(&fullest, two[0]..two[1]));
        let times_ms = begin..begin + span;
        let in_peak =
            |at: usize| curves.offset(at, begin) as i64..curves.offset(at, begin + span) as i64;
        let in_peak = Vec::from_iter((0..self.offsets.len()).map(in_peak));
        let slack_ms = self.slack_ms();
        let reached = self
            .offsets_at(index, end + slack_ms)?
            .into_iter()
            .zip(&self.offsets);
        let from_the_future: i64 = reached
            .map(|(reached, offsets)| offsets.end - reached)
            .sum();
        let sample = Sample::for_times(index.source, &in_peak, 25);
        let peak = Peak {
            rate: per_second(curves.count(&fullest, times_ms.clone()), span).max(self.rate()),
            burst: (step, per_second(in_steps.fold(0.0, f64::max), step)),
            is_in_order: from_the_future <= self.count() / 100
                && sample.share_outside(begin - slack_ms..end + slack_ms) < 0.08,
            times_ms,
        };
        Ok((peak, sample))
    }

    /// Whether the sampled records have timestamps in or near the window.
    pub(super) fn is_in_order(&self, sample: &Sample) -> bool {
        sample.share_outside(
            self.times_ms.start - self.slack_ms()..self.times_ms.end + self.slack_ms(),
        ) <= 0.02
    }

    /// How far outside the window a timestamp may be. Clocks differ a little, and events reach
    /// their producers late.
    fn slack_ms(&self) -> i64 {
        (length(&self.times_ms) / 24).clamp(MINUTE_MS, HOUR_MS)
    }
}

/// For each partition, the offsets that it is known to have reached by some times.
struct Curves<'a> {
    window: &'a Window,
    index: &'a Index<'a>,
    points: Vec<BTreeMap<i64, i64>>,
}

impl<'a> Curves<'a> {
    fn new(window: &'a Window, index: &'a Index<'a>) -> Self {
        let Range { start, end } = window.times_ms;
        let points = |(at, offsets): (usize, &Range<i64>)| {
            let hidden = index
                .hidden_marks(at)
                .filter(|mark| window.times_ms.contains(&mark.time_ms));
            let hidden =
                hidden.map(|mark| (mark.time_ms, mark.offset.clamp(offsets.start, offsets.end)));
            hidden
                .chain([(start, offsets.start), (end, offsets.end)])
                .collect()
        };
        Self {
            window,
            index,
            points: window.offsets.iter().enumerate().map(points).collect(),
        }
    }

    fn look_up(&mut self, times_ms: &[i64], partitions: &[usize]) -> Result<(), Failure> {
        let Window {
            times_ms: window_ms,
            offsets,
            is_compacted,
            ..
        } = self.window;
        let is_wanted = |ms: &i64| window_ms.contains(ms) && !partitions.is_empty();
        let times_ms = Vec::from_iter(times_ms.iter().copied().filter(is_wanted));
        for (asked_ms, firsts) in times_ms
            .iter()
            .zip(self.index.source.first_since(&times_ms, partitions)?)
        {
            for (at, first) in partitions.iter().zip(firsts) {
                if self.index.hides_records(*at, first) {
                    continue;
                }
                // When the offsets that compaction has emptied were written is unknown, so they are
                // spread evenly.
                let time_ms = first
                    .filter(|_| *is_compacted)
                    .map_or(*asked_ms, |first| first.time_ms);
                let end = offsets[*at].end;
                if time_ms < window_ms.end {
                    self.points[*at]
                        .insert(time_ms, first.map_or(end, |first| first.offset.min(end)));
                }
            }
        }
        Ok(())
    }

    fn offset(&self, partition: usize, time_ms: i64) -> f64 {
        let points = &self.points[partition];
        match (
            points.range(..=time_ms).next_back(),
            points.range(time_ms..).next(),
        ) {
            (Some((from_ms, from)), Some((to_ms, to))) if from_ms < to_ms => {
                *from as f64
                    + (to - from) as f64 * (time_ms - from_ms) as f64 / (to_ms - from_ms) as f64
            }
            (before, after) => before.or(after).map_or(0.0, |(_, offset)| *offset as f64),
        }
    }

    fn count(&self, partitions: &[usize], times_ms: Range<i64>) -> f64 {
        partitions
            .iter()
            .map(|at| self.offset(*at, times_ms.end) - self.offset(*at, times_ms.start))
            .sum()
    }
}

pub(super) fn length(range: &Range<i64>) -> i64 {
    range.end - range.start
}

pub(super) fn per_second(count: f64, ms: i64) -> f64 {
    count * 1e3 / ms as f64
}
