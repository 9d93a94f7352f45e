//! Finds the period with a topic's highest rate, with a limited number of look-ups by timestamp.
//!
//! The search has three passes:
//!
//! 1. A coarse scan of the whole window, in the largest partitions.
//! 2. A fine scan around the busiest candidates, in the same partitions.
//! 3. A fine scan around the best candidate, in all partitions.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use super::index::Index;
use super::sample::Sample;
use super::window::Window;
use super::{OffsetTime, length, nonempty_partitions, per_second};
use crate::base::exit::Failure;

/// The budget of look-ups by timestamp, each of which makes the broker read a batch of an old
/// segment. The peak is located in as many of the largest partitions as the budget allows, and then
/// counted in all partitions.
pub(super) const SEARCH_LOOKUPS: usize = 20_000;
/// The resolution of the fine scan, in steps per peak period. For a peak of an hour, a step is five
/// minutes.
const STEPS: i64 = 12;
/// The resolution of the coarse scan, in steps between look-ups. With this stride, some candidate
/// period overlaps at least 7/8 of the true peak.
const STRIDE: i64 = 3;
/// How many of the busiest periods from the coarse scan get a fine scan.
const CANDIDATES: usize = 3;
/// The number of places within the peak at which records are read, to check their timestamps.
const SAMPLED_STRETCHES: i64 = 25;

/// The peak rate is trusted only if less than this fraction of its sampled timestamps lies long
/// before the peak, or in the future.
const MAX_IMPLAUSIBLE_SHARE: f64 = 0.08;

pub(super) struct Peak {
    pub(super) times_ms: Range<i64>,
    /// The mean rate during the peak, in offsets a second.
    pub(super) rate: f64,
    pub(super) burst: Burst,
    /// Whether the records in the peak's offset ranges have plausible timestamps. If not, `rate` is
    /// unreliable.
    pub(super) is_in_order: bool,
}

/// The busiest of the [`STEPS`] short intervals into which a peak is divided.
pub(super) struct Burst {
    pub(super) length_ms: i64,
    /// The rate during the burst, in offsets a second.
    pub(super) rate: f64,
}

impl Peak {
    /// Finds the period with the highest rate.
    ///
    /// A future-dated record makes the records after it seem to arrive all at once, which looks
    /// like a peak. So the search is repeated whenever it discovers such a record.
    pub(super) fn find(window: &Window, index: &mut Index<'_>) -> Result<Self, Failure> {
        loop {
            let (mut peak, sample) = Search::new(window, index).run()?;
            let has_new_strays = index.find_strays(&sample, window.stray_ms())?;
            if has_new_strays {
                continue;
            }
            if index.has_too_many_strays() {
                peak.is_in_order = false;
            }
            return Ok(peak);
        }
    }
}

struct Search<'a> {
    window: &'a Window,
    index: &'a Index<'a>,
    peak_ms: i64,
    step_ms: i64,
    /// Each partition's offset as a function of time, as far as the look-ups have revealed it.
    curves: Vec<Curve>,
}

impl<'a> Search<'a> {
    fn new(window: &'a Window, index: &'a Index<'a>) -> Self {
        let peak_ms = window.peak_ms();
        let curves = (0..window.offsets.len())
            .map(|partition| Curve::new(window, index, partition))
            .collect();
        Self {
            window,
            index,
            peak_ms,
            step_ms: peak_ms / STEPS,
            curves,
        }
    }

    /// Returns the busiest time, with a sample of its records.
    fn run(mut self) -> Result<(Peak, Sample), Failure> {
        let window = self.window;
        let mut partitions = nonempty_partitions(&window.offsets);
        partitions.sort_by_key(|partition| Reverse(length(&window.offsets[*partition])));
        let start_ms = self.find_start(&partitions)?;
        let times_ms = start_ms..start_ms + self.peak_ms;

        let plausible_ms = start_ms - window.slack_ms()..window.times_ms.end + window.slack_ms();
        let future_offsets = self.count_offsets_after(plausible_ms.end)?;
        let sample = self.sample(&times_ms);
        let one_percent_of_offsets = window.count() / 100;
        let is_in_order = future_offsets <= one_percent_of_offsets
            && sample.share_outside(plausible_ms) < MAX_IMPLAUSIBLE_SHARE;

        let rate = per_second(self.count(&partitions, times_ms.clone()), self.peak_ms);
        let peak = Peak {
            times_ms,
            rate: rate.max(window.rate()),
            burst: self.burst(start_ms, &partitions),
            is_in_order,
        };
        Ok((peak, sample))
    }

    /// Finds the start time of the peak, by one coarse scan and two fine scans. `partitions` must
    /// be sorted by descending size.
    fn find_start(&mut self, partitions: &[usize]) -> Result<i64, Failure> {
        let Range { start, end } = self.window.times_ms;
        let stride_ms = STRIDE * self.step_ms;
        let mut candidates: Vec<_> = (start..end).step_by(stride_ms as usize).collect();
        let lookups_per_partition = candidates.len() + CANDIDATES * (2 * STRIDE + STEPS) as usize;
        let affordable = partitions.len().min(SEARCH_LOOKUPS / lookups_per_partition);
        let fullest = &partitions[..affordable];

        self.look_up(candidates.clone(), fullest)?;
        candidates.sort_by_cached_key(|start_ms| Reverse(self.peak_count(fullest, *start_ms)));
        candidates.truncate(CANDIDATES);

        let best = self.refine(&candidates, fullest)?.unwrap_or(start);

        // Refine once more with all partitions, since the smaller ones may have peaked a little
        // earlier or later.
        Ok(self.refine(&[best], partitions)?.unwrap_or(best))
    }

    /// Scans the start times less than [`STRIDE`] steps from each of the `candidates`, and returns
    /// the start of the period with the most records.
    fn refine(&mut self, candidates: &[i64], partitions: &[usize]) -> Result<Option<i64>, Failure> {
        let mut starts_ms = Vec::new();
        let mut lookups_ms = Vec::new();
        for candidate_ms in candidates {
            let after_steps = |steps: i64| candidate_ms + steps * self.step_ms;
            starts_ms.extend((1 - STRIDE..STRIDE).map(after_steps));
            // Counting a period needs the offset at its end too, so look up `STEPS` further steps.
            lookups_ms.extend((1 - STRIDE..STRIDE + STEPS).map(after_steps));
        }
        self.look_up(lookups_ms, partitions)?;

        let busiest = starts_ms
            .into_iter()
            .filter(|start_ms| self.window.times_ms.contains(start_ms))
            .max_by_key(|start_ms| self.peak_count(partitions, *start_ms));
        Ok(busiest)
    }

    /// Looks up the offsets at `times_ms`, and adds them to `self.curves`. Times outside the window
    /// are skipped.
    fn look_up(&mut self, mut times_ms: Vec<i64>, partitions: &[usize]) -> Result<(), Failure> {
        if partitions.is_empty() {
            return Ok(());
        }
        times_ms.retain(|ms| self.window.times_ms.contains(ms));
        let answers = self.index.source.first_since(&times_ms, partitions)?;
        for (asked_ms, firsts) in times_ms.into_iter().zip(answers) {
            for (partition, first) in partitions.iter().zip(firsts) {
                self.add_answer(*partition, asked_ms, first);
            }
        }
        Ok(())
    }

    fn add_answer(&mut self, partition: usize, asked_ms: i64, first: Option<OffsetTime>) {
        if self.index.hides_records(partition, first) {
            return;
        }
        // In a compacted topic, use the timestamp of the record that was found. The timestamps of
        // removed records are unknown, and this way their offsets are interpolated evenly.
        let time_ms = match first {
            Some(first) if self.window.is_compacted => first.time_ms,
            _ => asked_ms,
        };
        let end = self.window.offsets[partition].end;
        let offset = first.map_or(end, |first| first.offset.min(end));
        if time_ms < self.window.times_ms.end {
            self.curves[partition].points.insert(time_ms, offset);
        }
    }

    /// Estimates how many offsets were appended to these partitions during `times_ms`.
    fn count(&self, partitions: &[usize], times_ms: Range<i64>) -> f64 {
        partitions
            .iter()
            .map(|partition| &self.curves[*partition])
            .map(|curve| curve.offset_at(times_ms.end) - curve.offset_at(times_ms.start))
            .sum()
    }

    /// Estimates how many offsets were appended to these partitions in the `peak_ms` after
    /// `start_ms`.
    fn peak_count(&self, partitions: &[usize], start_ms: i64) -> i64 {
        self.count(partitions, start_ms..start_ms + self.peak_ms) as i64
    }

    fn burst(&self, peak_start_ms: i64, partitions: &[usize]) -> Burst {
        let highest_count = (0..STEPS)
            .map(|step| peak_start_ms + step * self.step_ms)
            .map(|start_ms| self.count(partitions, start_ms..start_ms + self.step_ms))
            .fold(0.0, f64::max);
        Burst {
            length_ms: self.step_ms,
            rate: per_second(highest_count, self.step_ms),
        }
    }

    /// Looks up how many offsets seem to have been written at or after `time_ms`.
    fn count_offsets_after(&self, time_ms: i64) -> Result<i64, Failure> {
        let reached = self.window.offsets_at(self.index, time_ms)?;
        let counts = reached
            .into_iter()
            .zip(&self.window.offsets)
            .map(|(reached, offsets)| offsets.end - reached);
        Ok(counts.sum())
    }

    /// Samples the records that were appended during `times_ms`, according to the look-ups.
    fn sample(&self, times_ms: &Range<i64>) -> Sample {
        let mut offsets = Vec::new();
        for curve in &self.curves {
            let start = curve.offset_at(times_ms.start) as i64;
            let end = curve.offset_at(times_ms.end) as i64;
            offsets.push(start..end);
        }
        Sample::for_times(self.index.source, &offsets, SAMPLED_STRETCHES)
    }
}

/// A partition's end offset as a piecewise linear function of time.
struct Curve {
    /// Maps a time in Unix milliseconds to the offset that the partition had reached by then.
    points: BTreeMap<i64, i64>,
}

impl Curve {
    /// Creates a curve from the points that are known without a look-up: the start and the end of
    /// the window, and the records that the index has sampled.
    fn new(window: &Window, index: &Index<'_>, partition: usize) -> Self {
        let offsets = &window.offsets[partition];
        let mut points = BTreeMap::new();
        for mark in index.hidden_marks(partition) {
            if window.times_ms.contains(&mark.time_ms) {
                points.insert(mark.time_ms, mark.offset.clamp(offsets.start, offsets.end));
            }
        }
        points.insert(window.times_ms.start, offsets.start);
        points.insert(window.times_ms.end, offsets.end);
        Self { points }
    }

    /// The offset at a time, interpolated between the nearest points.
    fn offset_at(&self, time_ms: i64) -> f64 {
        let before = self.points.range(..=time_ms).next_back();
        let after = self.points.range(time_ms..).next();
        if let Some((from_ms, from)) = before
            && let Some((to_ms, to)) = after
            && from_ms < to_ms
        {
            let growth = (to - from) as f64 * (time_ms - from_ms) as f64 / (to_ms - from_ms) as f64;
            return *from as f64 + growth;
        }
        before.or(after).map_or(0.0, |(_, offset)| *offset as f64)
    }
}
