//! The span of time that a topic's rates are calculated from, and the average rate in that span.

use std::ops::Range;

use super::index::Index;
use super::sample::Sample;
use super::{DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS, length, per_second};
use crate::base::exit::Failure;

/// The maximum length of the window. Older traffic may differ from today's, and costs more requests
/// to examine.
const LONGEST_MS: i64 = 30 * DAY_MS;
const SHORTEST_MS: i64 = SECOND_MS;
/// How far a producer's clock may be ahead of ours.
const CLOCK_SKEW_MS: i64 = MINUTE_MS;
/// How many of a partition's first records may be ignored because they came long before its regular
/// traffic. Such records are test messages, or have wrong timestamps.
const MAX_EARLY_OUTLIERS: i64 = 100;

/// The average rate is trusted only if at most this fraction of the sampled timestamps lies far
/// outside the window.
const MAX_IMPLAUSIBLE_SHARE: f64 = 0.02;

/// The period over which a topic's rates are calculated. It ends now, and reaches back only as far
/// as the offsets still show how many records were written.
pub(super) struct Window {
    pub(super) times_ms: Range<i64>,
    /// The range of offsets that was appended to each partition during the window.
    pub(super) offsets: Vec<Range<i64>>,
    /// The time up to which records have been deleted. It is set only if they were deleted well
    /// before their age required it.
    pub(super) trimmed_ms: Option<i64>,
    /// The number of initial records that are excluded, because they came long before the regular
    /// traffic.
    pub(super) early_outliers: i64,
    pub(super) is_compacted: bool,
}

impl Window {
    pub(super) fn find(
        index: &Index<'_>,
        now_ms: i64,
        is_compacted: bool,
    ) -> Result<Self, Failure> {
        let metadata = index.source.metadata();
        let retention_ms = metadata
            .retention_limit("retention.ms")
            .filter(|ms| *ms <= LONGEST_MS);
        let earliest_ms = now_ms - retention_ms.unwrap_or(LONGEST_MS);

        let tails = tails_since(index, earliest_ms)?;
        let is_past = |ms: &i64| *ms < now_ms + CLOCK_SKEW_MS;
        let trimmed_ms = trimmed_until_ms(&tails, index.held, is_compacted).filter(is_past);
        let first_write_ms = first_write_ms(&tails).filter(is_past);

        // If only age removes records, then no record within the retention is missing. A late first
        // record then means that the topic was idle, and that time belongs to the window.
        let expires_only_by_age = retention_ms.is_some()
            && !is_compacted
            && metadata.retention_limit("retention.bytes").is_none();
        let start_ms = match trimmed_ms {
            Some(trimmed_ms) if !expires_only_by_age => trimmed_ms,
            _ => first_write_ms.unwrap_or(earliest_ms),
        };
        let start_ms = start_ms.min(now_ms - SHORTEST_MS);

        let tails = tails_since(index, start_ms)?;
        let is_well_within_retention = |ms: &i64| ms - earliest_ms > (now_ms - earliest_ms) / 20;
        let window = Self {
            times_ms: start_ms..now_ms,
            offsets: tails.into_iter().map(|tail| tail.offsets).collect(),
            trimmed_ms: trimmed_ms.filter(is_well_within_retention),
            early_outliers: 0,
            is_compacted,
        };
        window.skip_early_outliers(index)
    }

    /// Moves the window's start past the topic's first few records if they came long before the
    /// rest, since the idle time in between would lower the average rate.
    fn skip_early_outliers(mut self, index: &Index<'_>) -> Result<Self, Failure> {
        let Range { start, end } = self.times_ms;
        let Some(traffic_start_ms) = self.time_after_first_records(index) else {
            return Ok(self);
        };
        if !(start..end - SHORTEST_MS).contains(&traffic_start_ms) {
            return Ok(self);
        }

        let new_starts = self.offsets_at(index, traffic_start_ms)?;
        let early_records: i64 = new_starts.iter().sum();
        let all_records: i64 = self.offsets.iter().map(|offsets| offsets.end).sum();
        // The early records are outliers if their share of the time is at least ten times their
        // share of the records, and at least 5 %.
        let share_of_time = (traffic_start_ms - start) as f64 / (end - start) as f64;
        let min_share = (10.0 * early_records as f64 / all_records as f64).max(0.05);
        if share_of_time < min_share {
            return Ok(self);
        }

        self.times_ms.start = traffic_start_ms;
        for (offsets, new_start) in self.offsets.iter_mut().zip(new_starts) {
            offsets.start = new_start;
        }
        self.trimmed_ms = None;
        self.early_outliers = early_records;
        Ok(self)
    }

    /// Estimates when regular traffic began, from the timestamps just after the first few records
    /// of the largest partition.
    fn time_after_first_records(&self, index: &Index<'_>) -> Option<i64> {
        let (partition, offsets) = self
            .offsets
            .iter()
            .enumerate()
            .max_by_key(|(_, offsets)| length(offsets))?;
        if offsets.is_empty() {
            return None;
        }
        let skipped = (length(offsets) / 50).min(MAX_EARLY_OUTLIERS);
        let rest = offsets.start + skipped..offsets.end;
        let mark = Sample::first_mark(index.source, partition, rest)?;
        Some(mark.time_ms)
    }

    /// The offset that each partition had reached at `time_ms`. If the records of that time have
    /// been removed, the partition's oldest remaining offset is used.
    pub(super) fn offsets_at(&self, index: &Index<'_>, time_ms: i64) -> Result<Vec<i64>, Failure> {
        let firsts = index.first_in_each_partition(time_ms)?;
        let reached = firsts
            .into_iter()
            .zip(&self.offsets)
            .map(|(first, offsets)| match first {
                Some(first) => first.offset.min(offsets.end),
                None => offsets.end,
            });
        Ok(reached.collect())
    }

    /// Whether the window is shorter than the retention because records were removed.
    pub(super) fn is_truncated(&self) -> bool {
        self.trimmed_ms
            .is_some_and(|ms| ms <= self.times_ms.start + SHORTEST_MS + CLOCK_SKEW_MS)
    }

    /// The number of offsets in the window.
    pub(super) fn count(&self) -> i64 {
        self.offsets.iter().map(length).sum()
    }

    /// The average rate, in offsets a second.
    pub(super) fn rate(&self) -> f64 {
        per_second(self.count() as f64, length(&self.times_ms))
    }

    /// The length of the period over which the peak rate is averaged.
    pub(super) fn peak_ms(&self) -> i64 {
        let window_ms = length(&self.times_ms);
        if window_ms >= 2 * HOUR_MS {
            HOUR_MS
        } else if window_ms >= 2 * MINUTE_MS {
            MINUTE_MS
        } else {
            window_ms
        }
    }

    /// The threshold for treating a record as future-dated. A timestamp that is further ahead than
    /// this would inflate the peak rate.
    pub(super) fn stray_ms(&self) -> i64 {
        self.peak_ms() / 20
    }

    /// Whether the sampled records have timestamps in or near the window.
    pub(super) fn is_in_order(&self, sample: &Sample) -> bool {
        let slack_ms = self.slack_ms();
        let plausible_ms = self.times_ms.start - slack_ms..self.times_ms.end + slack_ms;
        sample.share_outside(plausible_ms) <= MAX_IMPLAUSIBLE_SHARE
    }

    /// The tolerance for timestamps outside the window. It allows for clock skew, and for events
    /// that reach their producers late.
    pub(super) fn slack_ms(&self) -> i64 {
        (length(&self.times_ms) / 24).clamp(MINUTE_MS, HOUR_MS)
    }
}

/// The records of a partition from a given time up to its end.
struct Tail {
    /// The timestamp of the first record; `None` if the tail is empty.
    first_ms: Option<i64>,
    offsets: Range<i64>,
}

/// Looks up each partition's range of offsets from `time_ms` to its end.
fn tails_since(index: &Index<'_>, time_ms: i64) -> Result<Vec<Tail>, Failure> {
    let firsts = index.first_in_each_partition(time_ms)?;
    let tails = firsts
        .into_iter()
        .zip(index.held)
        .map(|(first, held)| match first {
            Some(first) if first.offset < held.end => Tail {
                first_ms: Some(first.time_ms),
                offsets: first.offset..held.end,
            },
            _ => Tail {
                first_ms: None,
                offsets: held.end..held.end,
            },
        });
    Ok(tails.collect())
}

/// The time from which no partition is missing records; `None` if no partition was trimmed.
///
/// A trimmed partition has lost its old records, so its traffic is known only from its first
/// remaining record on. This returns the latest such timestamp. Partitions with little traffic are
/// ignored, since they would shorten the window needlessly.
fn trimmed_until_ms(tails: &[Tail], held: &[Range<i64>], is_compacted: bool) -> Option<i64> {
    let longest = tails.iter().map(|tail| length(&tail.offsets)).max()?;
    let mut latest_ms = None;
    for (tail, held) in tails.iter().zip(held) {
        let start = tail.offsets.start;
        let is_trimmed = start > 0 && (is_compacted || start == held.start);
        let is_quiet = length(&tail.offsets) < longest / 10;
        if is_trimmed && !is_quiet {
            latest_ms = latest_ms.max(tail.first_ms);
        }
    }
    latest_ms
}

/// The time of the topic's very first record, if the topic is so young that all `tails` begin at
/// offset 0.
fn first_write_ms(tails: &[Tail]) -> Option<i64> {
    if tails.iter().any(|tail| tail.offsets.start != 0) {
        return None;
    }
    tails.iter().filter_map(|tail| tail.first_ms).min()
}
