//! Tests whether commits are delivered later and later, which means that a backlog is growing. This
//! trend decides a rate's verdict.
//!
//! A commit's *lateness* is the time from when its newest message was scheduled to be ready for
//! sending until the commit is delivered. If a store keeps up with the rate, the lateness stays
//! level. If the store sustains only a fraction `s` of the rate, the lateness rises by `1 / s - 1`
//! seconds every second.
//!
//! Commits that were ready at about the same time are averaged into a *point*.

use std::collections::BTreeMap;
use std::time::Duration;

use statrs::distribution::{ContinuousCDF, StudentsT};

use super::Pacing;
use super::commit::Commit;
use super::fit::LineFit;
use super::shift::Shift;

/// The maximum number of data points that are kept. Beyond it, neighbouring points are merged.
const MAX_POINTS: usize = 64;
/// The maximum number of data points for fitting the trend. It is small, so that each point
/// averages many commits.
const MAX_TREND_POINTS: usize = 16;
/// The minimum number of data points for fitting a line.
const MIN_POINTS: usize = 4;
/// Data points from the warm-up are dropped only as long as this many points remain.
const ENOUGH_POINTS: usize = 6;
/// The one-sided significance level of the slope's confidence interval.
const ERROR_RATE: f64 = 0.002;
/// Replaces `ERROR_RATE` if the store is never idle and every point is more than `SLOW_SECONDS`
/// late. Such a store is probably overloaded, so less evidence of a growing lateness is enough.
const ERROR_RATE_IF_SLOW: f64 = 0.025;
const SLOW_SECONDS: f64 = 0.5;
/// The lateness counts as growing only if the slope's whole confidence interval is above this
/// threshold.
const MIN_GROWING_SLOPE: f64 = 0.01;
/// The lateness counts as level only if the slope's whole confidence interval is below this
/// threshold.
const MAX_LEVEL_SLOPE: f64 = 0.05;
/// The noise threshold for a change in lateness is the larger of these two: a time in seconds, and
/// a fraction of the commit interval. A smaller change may come from the scheduler or from polling.
const JITTER_SECONDS: f64 = 0.05;
const JITTER_INTERVALS: f64 = 0.125;

/// In a run shorter than this, rising lateness counts as a backlog only if the store was never idle
/// between commits.
const BRIEF_SECONDS: f64 = 2.5;
/// The trend is unknown instead of level if the last point's lateness exceeds the mean by this
/// much. The fitted line alone would hardly show a collapse at the end of a run.
const LATE_END_SECONDS: f64 = 1.0;

/// A climb is a lasting rise of the lateness that is detected without fitting a line. It must stay
/// this far above what a level trend allows.
const CLIMB_HEIGHT_SECONDS: f64 = 1.0;
/// How often the lateness must rise to count as a climb. Two rises can come from a single jump,
/// since a point may average commits from before and after the jump.
const MIN_RISES: usize = 3;

/// How the lateness of commits develops during a run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Trend {
    /// The lateness rises by `slope` seconds every second. `margin` is the uncertainty of the
    /// slope, and is `None` unless the slope comes from a fitted line.
    Growing {
        slope: f64,
        margin: Option<f64>,
    },
    Level,
    /// The run is too short to tell.
    Unknown,
}

impl Trend {
    /// The worse of two trends. If both grow, it is `self`.
    fn worse(self, other: Self) -> Self {
        match (self, other) {
            (Self::Level, _) | (Self::Unknown, Self::Growing { .. }) => other,
            _ => self,
        }
    }
}

/// A time series of how late commits reached a consumer. Commits are averaged in buckets of time,
/// so that memory use is bounded.
#[derive(Clone, Debug)]
pub(crate) struct Lateness {
    interval_seconds: f64,
    has_uneven_arrivals: bool,
    /// When the first commit was ready.
    origin: Option<f64>,
    /// The width of a bucket. All commits that were ready within one bucket are averaged into one
    /// data point.
    bucket_seconds: f64,
    /// The mean commit of each bucket, by the bucket's index. Bucket 0 contains `origin`.
    points: BTreeMap<i64, Commit>,
}

impl Lateness {
    pub(crate) fn new(commit_interval: Duration, pacing: Pacing) -> Self {
        let interval_seconds = commit_interval.as_secs_f64();
        Self {
            interval_seconds,
            has_uneven_arrivals: pacing != Pacing::Even,
            origin: None,
            bucket_seconds: jitter_seconds(interval_seconds),
            points: BTreeMap::new(),
        }
    }

    pub(crate) fn add(&mut self, commit: Commit) {
        self.add_to_bucket(commit);
        while self.points.len() > MAX_POINTS {
            *self = self.coarser();
        }
    }

    fn add_to_bucket(&mut self, commit: Commit) {
        let origin = *self.origin.get_or_insert(commit.ready);
        let position = (commit.ready - origin) / self.bucket_seconds;
        // Regular commits would fall exactly on the edges of buckets, where jitter would decide
        // their bucket. An offset of a quarter of a bucket avoids that.
        let bucket = (position + 0.25).floor() as i64;
        self.points
            .entry(bucket)
            .and_modify(|point| point.merge(commit))
            .or_insert(commit);
    }

    /// Returns a copy with buckets of twice the width.
    fn coarser(&self) -> Self {
        let mut coarser = Self {
            bucket_seconds: 2.0 * self.bucket_seconds,
            points: BTreeMap::new(),
            ..*self
        };
        for &point in self.points.values() {
            coarser.add_to_bucket(point);
        }
        coarser
    }

    /// Returns a copy that is downsampled to at most [`MAX_TREND_POINTS`] points.
    fn for_trend(&self) -> Self {
        let mut merged = self.clone();
        while merged.points.len() > MAX_TREND_POINTS {
            merged = merged.coarser();
        }
        merged
    }

    pub(crate) fn points(&self) -> Vec<Commit> {
        self.points.values().copied().collect()
    }

    /// The worst trend among several series of commits, after the warm-up.
    pub(crate) fn trend(all_series: &[Self], warmup_end: f64) -> Trend {
        all_series
            .iter()
            .filter(|series| !series.points.is_empty())
            .map(|series| series.for_trend().own_trend(warmup_end, all_series.len()))
            .reduce(Trend::worse)
            .unwrap_or(Trend::Unknown)
    }

    /// The trend of this series, which is one of `series_count` that are tested together.
    fn own_trend(&self, warmup_end: f64, series_count: usize) -> Trend {
        let mut trend = self.fitted_trend(warmup_end, series_count);
        if trend != Trend::Level
            && let Some(shift) = self.shift(warmup_end)
        {
            // A one-time step in the lateness can look like a trend. Fit only the commits after the
            // step, which show whether the store still keeps up.
            let mut later = self.clone();
            later.points.retain(|_, point| point.ready > shift.at);
            trend = later.fitted_trend(warmup_end, series_count);
        }
        if let Some(earlier) = self.before_largest_rise()
            && let growth @ Trend::Growing { .. } = earlier.fitted_trend(warmup_end, series_count)
        {
            // A stall or a slowdown must not hide a backlog that was growing before it.
            trend = trend.worse(growth);
        }
        if trend == Trend::Unknown
            && let Some(slope) = self.climb()
        {
            return Trend::Growing {
                slope,
                margin: None,
            };
        }
        trend
    }

    /// The part of the series before its largest rise. Returns `None` if the lateness later falls
    /// back, since the store has then worked off whatever it was behind.
    fn before_largest_rise(&self) -> Option<Self> {
        let points = self.points();
        let rise_to = |index: usize| points[index].lateness() - points[index - 1].lateness();
        let risen = (1..points.len()).max_by(|&a, &b| rise_to(a).total_cmp(&rise_to(b)))?;
        // The point just before the rise may already include some of it.
        let last = points[risen.checked_sub(2)?];
        if least_lateness(&points[risen..]) <= last.lateness() {
            return None;
        }
        let mut earlier = self.clone();
        earlier.points.retain(|_, point| point.ready <= last.ready);
        Some(earlier)
    }

    /// Finds a step change in the lateness after the warm-up, if there was one.
    ///
    /// Short buckets give enough points on each side of a shift, while long buckets average out the
    /// noise. The search therefore doubles the bucket length until the shift is certain, or until
    /// it reaches the resolution that the trend uses.
    pub(crate) fn shift(&self, warmup_end: f64) -> Option<Shift> {
        let shift = self.shift_at_this_resolution(warmup_end);
        let is_certain = shift.is_some_and(|shift| shift.is_certain);
        if is_certain || self.points.len() <= MAX_TREND_POINTS {
            return shift;
        }
        self.coarser().shift(warmup_end)
    }

    fn shift_at_this_resolution(&self, warmup_end: f64) -> Option<Shift> {
        let shift = Shift::find(&self.after_warmup(warmup_end).points())?;
        let exceeds_jitter = shift.height.abs() > jitter_seconds(self.interval_seconds);
        exceeds_jitter.then_some(shift)
    }

    /// Detects an obvious overload: the lateness rose repeatedly, and stayed high for the whole
    /// second half of the run. Returns the mean slope of that rise, or `None` if there was no such
    /// rise.
    ///
    /// This test exists because a line fits an obvious overload badly. Under overload, batches
    /// grow, so there are few commits. Once batches fill whole data files, several uploads share
    /// the bandwidth and the lateness jumps. It falls again at the end, when no new uploads start.
    fn climb(&self) -> Option<f64> {
        let points = self.points();
        let [first, _, .., last] = &points[..] else {
            return None;
        };
        let halftime = (first.ready + last.ready) / 2.0;
        let middle = points.partition_point(|point| point.ready < halftime);
        let (first_half, second_half) = points.split_at(middle);
        let base = first_half
            .iter()
            .min_by(|a, b| a.lateness().total_cmp(&b.lateness()))?;

        let seconds = last.ready - base.ready;
        let rose_repeatedly = count_rises(&points, base) >= MIN_RISES.min(points.len() - 1);
        let stayed_high = second_half
            .iter()
            .all(|point| excess_rise(base, point) > CLIMB_HEIGHT_SECONDS);
        if rose_repeatedly && stayed_high {
            Some((last.lateness() - base.lateness()) / seconds)
        } else {
            None
        }
    }

    /// Classifies the trend by linear regression. The significance level is divided by
    /// `series_count`, the number of series tested (Bonferroni correction).
    fn fitted_trend(&self, warmup_end: f64, series_count: usize) -> Trend {
        let points = self.after_warmup(warmup_end).points();
        if points.len() < MIN_POINTS {
            return Trend::Unknown;
        }
        let Ok(students_t) = StudentsT::new(0.0, 1.0, degrees_of_freedom(&points)) else {
            return Trend::Unknown;
        };
        let slope = LineFit::of_lateness(&points).slope;
        let slope_error = self.slope_error(&points);
        let error_rate = self.error_rate(&points) / series_count as f64;
        let margin = students_t.inverse_cdf(1.0 - error_rate) * slope_error;

        if slope - margin > MIN_GROWING_SLOPE && self.may_be_growing(&points, slope) {
            Trend::Growing {
                slope,
                margin: Some(margin),
            }
        } else if slope + margin < MAX_LEVEL_SLOPE && may_be_level(&points) {
            Trend::Level
        } else {
            Trend::Unknown
        }
    }

    fn error_rate(&self, points: &[Commit]) -> f64 {
        let is_slow = self.is_never_idle(points) && least_lateness(points) > SLOW_SECONDS;
        if is_slow {
            ERROR_RATE_IF_SLOW
        } else {
            ERROR_RATE
        }
    }

    /// The standard error of the slope of a line through these points.
    fn slope_error(&self, points: &[Commit]) -> f64 {
        let line = LineFit::of_lateness(points);
        let mut squared_error = line.squared_error;
        // A store that is never idle delivers at its own pace. Uneven arrivals then add variance to
        // the lateness that says nothing about the store. So use the residuals of the delivery
        // times, if they are smaller.
        if self.has_uneven_arrivals && self.is_never_idle(points) {
            squared_error = squared_error.min(LineFit::of_deliveries(points).squared_error);
        }
        (squared_error / degrees_of_freedom(points) / line.x_spread).sqrt()
    }

    /// Whether a rise with this slope is large and long enough to come from a backlog.
    fn may_be_growing(&self, points: &[Commit], slope: f64) -> bool {
        let [first, .., last] = points else {
            return false;
        };
        let seconds = last.ready - first.ready;
        let exceeds_jitter = slope * seconds > jitter_seconds(self.interval_seconds);
        exceeds_jitter && (seconds >= BRIEF_SECONDS || self.is_never_idle(points))
    }

    /// Whether each commit was still under way when the next commit interval ended.
    fn is_never_idle(&self, points: &[Commit]) -> bool {
        least_lateness(points) > self.interval_seconds
    }

    /// A copy without the points of the warm-up. Some of those points are kept if fewer than
    /// `ENOUGH_POINTS` would remain otherwise.
    fn after_warmup(&self, warmup_end: f64) -> Self {
        let mut kept = self.clone();
        while kept.points.len() > ENOUGH_POINTS
            && let Some(first) = kept.points.first_entry()
            && first.get().ready <= warmup_end
        {
            first.remove();
        }
        kept
    }
}

fn jitter_seconds(interval_seconds: f64) -> f64 {
    JITTER_SECONDS.max(JITTER_INTERVALS * interval_seconds)
}

/// The degrees of freedom that remain after fitting a line to these points.
fn degrees_of_freedom(points: &[Commit]) -> f64 {
    points.len() as f64 - 2.0
}

fn least_lateness(points: &[Commit]) -> f64 {
    points
        .iter()
        .map(Commit::lateness)
        .fold(f64::INFINITY, f64::min)
}

/// Checks for two kinds of overload that a fitted line would miss: a collapse at the end of the
/// run, and a saturated link. Returns true if the points show neither.
fn may_be_level(points: &[Commit]) -> bool {
    let [first, .., last] = points else {
        return false;
    };
    let mean = points.iter().map(Commit::lateness).sum::<f64>() / points.len() as f64;
    let ends_in_time = last.lateness() < mean + LATE_END_SECONDS;
    // On a saturated link, all transfers may finish together after the run, so later commits look
    // less late. To rule that out, the first commit must arrive by the time the last is ready.
    let arrived_while_sending = first.delivered <= last.ready;
    ends_in_time && arrived_while_sending
}

/// The rise in lateness between two points, in seconds, minus the rise that [`MAX_LEVEL_SLOPE`]
/// tolerates.
fn excess_rise(from: &Commit, to: &Commit) -> f64 {
    to.lateness() - from.lateness() - MAX_LEVEL_SLOPE * (to.ready - from.ready)
}

/// Counts the new peaks of the lateness after `base`. A peak counts only if the slope from the
/// previous peak exceeds [`MAX_LEVEL_SLOPE`].
fn count_rises(points: &[Commit], base: &Commit) -> usize {
    let mut peak = base;
    let mut rises = 0;
    for point in points {
        if point.ready > peak.ready && excess_rise(peak, point) > 0.0 {
            peak = point;
            rises += 1;
        }
    }
    rises
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    /// A commit a second, each late by what `late` gives for its second.
    fn run(commits: u32, late: impl Fn(f64) -> f64) -> Lateness {
        let mut lateness = Lateness::new(Duration::from_secs(1), Pacing::Even);
        for ready in (1..=commits).map(f64::from) {
            lateness.add(Commit {
                messages: 100.0,
                ready,
                delivered: ready + late(ready),
                received: 100.0 * ready,
            });
        }
        lateness
    }

    #[test]
    fn a_trend_needs_four_commits() {
        let growing = |second| 1.0 + 0.2 * second;
        assert_eq!(Lateness::trend(&[run(3, growing)], 1.0), Trend::Unknown);
        let trend = Lateness::trend(&[run(4, growing)], 1.0);
        assert_matches!(trend, Trend::Growing { slope, .. } if (slope - 0.2).abs() < 1e-9);
        assert_eq!(Lateness::trend(&[run(4, |_| 3.0)], 1.0), Trend::Level);
    }

    #[test]
    fn bursts_that_share_a_commit_do_not_hide_an_overload() {
        // These commits are from a real run. The third commit was closed soon after a burst, and so
        // seems later than the others.
        let mut lateness = Lateness::new(Duration::from_secs(1), Pacing::Random);
        for (messages, ready, delivered, received) in [
            (100.0, 0.5, 1.894, 100.0),
            (100.0, 1.5, 3.163, 200.0),
            (200.0, 3.16, 5.755, 400.0),
            (100.0, 4.5, 7.039, 500.0),
        ] {
            lateness.add(Commit {
                messages,
                ready,
                delivered,
                received,
            });
        }
        assert_matches!(Lateness::trend(&[lateness], 1.0), Trend::Growing { .. });
    }

    #[test]
    fn a_late_stall_does_not_hide_the_growth_before_it() {
        for at in (30..58).map(f64::from) {
            let stalled = run(60, |second| {
                0.04 * second + if second < at { 0.0 } else { 8.0 }
            });
            let trend = Lateness::trend(&[stalled], 6.0);
            assert_matches!(trend, Trend::Growing { .. }, "at {at} s");
        }
    }

    #[test]
    fn polling_and_scheduling_jitter_is_no_growth() {
        assert_eq!(
            Lateness::trend(&[run(8, |second| 0.015 * second)], 0.0),
            Trend::Level
        );
        let mut brief = Lateness::new(Duration::from_millis(100), Pacing::Even);
        for ready in (1..=20).map(|commit| f64::from(commit) / 10.0) {
            brief.add(Commit {
                messages: 10.0,
                ready,
                delivered: 1.04 * ready,
                received: 100.0 * ready,
            });
        }
        assert_eq!(Lateness::trend(&[brief], 0.0), Trend::Level);
    }

    #[test]
    fn a_stall_that_is_worked_off_is_no_growth() {
        let stalled = |commits| {
            run(commits, |second| {
                if (12.0..18.0).contains(&second) {
                    18.1 - second
                } else {
                    0.1
                }
            })
        };
        assert_eq!(Lateness::trend(&[stalled(20)], 2.0), Trend::Unknown);
        assert_eq!(Lateness::trend(&[stalled(200)], 2.0), Trend::Level);
    }

    #[test]
    fn one_lasting_shift_is_no_growth_unless_the_lateness_grows_after_it() {
        for at in (6..28).map(f64::from) {
            let shifted = [run(30, |second| if second < at { 0.1 } else { 0.9 })];
            let trend = Lateness::trend(&shifted, 3.0);
            assert!(!matches!(trend, Trend::Growing { .. }), "at {at} s");
        }
        let late = |second: f64| {
            if second < 15.0 {
                0.1
            } else {
                20.0 + 0.1 * second
            }
        };
        let trend = Lateness::trend(&[run(30, late)], 3.0);
        assert_matches!(trend, Trend::Growing { slope, .. } if (slope - 0.1).abs() < 1e-9);
    }

    #[test]
    fn a_clear_shift_is_certain_in_a_run_of_any_length() {
        for commits in 24..300 {
            let seconds = f64::from(commits);
            for at in [0.3 * seconds, 0.7 * seconds] {
                let shifted = run(commits, |second| if second < at { 0.1 } else { 0.9 });
                let shift = shifted.shift(0.1 * seconds);
                let is_certain = shift.is_some_and(|shift| shift.is_certain);
                assert!(is_certain, "at {at} of {seconds} s");
            }
        }
    }

    #[test]
    fn a_backlog_that_begins_late_is_no_shift() {
        for start in (30..50).map(f64::from) {
            let behind = run(64, |second| 0.1 + 0.25 * (second - start).max(0.0));
            assert_eq!(behind.shift(0.0), None, "from {start} s");
        }
    }

    #[test]
    fn a_collapse_at_the_end_of_a_long_run_is_not_level() {
        assert_eq!(
            Lateness::trend(&[run(600, |second| 0.1 + (second - 570.0).max(0.0))], 30.0),
            Trend::Unknown
        );
    }

    #[test]
    fn commits_that_all_arrive_after_the_run_are_not_level() {
        assert_eq!(
            Lateness::trend(&[run(24, |second| 72.0 - second)], 2.0),
            Trend::Unknown
        );
    }

    #[test]
    fn the_warm_up_of_a_long_run_is_left_out() {
        let filling = run(12, |second| 0.2 * second.min(4.0));
        assert_ne!(filling.fitted_trend(0.0, 1), Trend::Level);
        assert_eq!(filling.fitted_trend(3.0, 1), Trend::Level);
    }

    #[test]
    fn the_worst_consumer_counts_and_one_without_messages_does_not() {
        let [idle, level, short] = [0, 60, 2].map(|commits| run(commits, |_| 0.1));
        assert_eq!(Lateness::trend(&[idle, level.clone()], 0.0), Trend::Level);
        assert_eq!(
            Lateness::trend(&[short.clone(), level.clone()], 0.0),
            Trend::Unknown
        );
        let behind = run(50_000, |second| 0.02 * second);
        assert!(behind.points.len() <= MAX_POINTS);
        assert_matches!(
            Lateness::trend(&[short, behind, level], 0.0),
            Trend::Growing { .. }
        );
    }

    #[test]
    fn a_climb_that_bends_is_growth_and_one_jump_is_no_climb() {
        let bent = run(60, |second| 2.0 + (0.5 * second).min(24.0 - 0.2 * second));
        assert!(bent.for_trend().climb().is_some());
        assert_matches!(Lateness::trend(&[bent], 6.0), Trend::Growing { .. });
        for jump in (2..60).map(f64::from) {
            for recovery in [0.0, 0.1] {
                let late = |second| {
                    if second < jump {
                        0.1
                    } else {
                        20.0 - recovery * (second - jump)
                    }
                };
                assert_eq!(run(60, late).for_trend().climb(), None, "at {jump} s");
            }
        }
    }
}
