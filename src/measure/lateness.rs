//! Whether commits come later and later: the trend that decides a rate's verdict.
//!
//! A commit is as late as its newest message, counted from when the schedule had it ready to be
//! sent. A store that carries the rate keeps that level. One that carries a share `s` of it adds
//! `1 / s - 1` seconds to it every second.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use statrs::distribution::{ContinuousCDF, StudentsT};

use super::shift::Shift;

/// Neighbours are averaged beyond this many points.
const MAX_POINTS: usize = 16;
const MIN_POINTS: usize = 4;
/// Points of the warm-up are left out as long as this many points remain.
const ENOUGH_POINTS: usize = 6;
/// A slow commit delays the next ones, so a point covers this many times the least lateness, if the
/// run allows.
const INDEPENDENT: f64 = 4.0;
/// How often chance may put the true slope beyond one end of its interval.
const ERROR_RATE: f64 = 0.002;
/// The error rate for a store that is never idle and always late by more than `SLOW_SECONDS`, which
/// a healthy store rarely is.
const ERROR_RATE_IF_SLOW: f64 = 0.025;
const SLOW_SECONDS: f64 = 0.5;
/// The lateness grows if its slope is surely above `GROWING`, and is level if the slope is surely
/// below `LEVEL`.
const GROWING: f64 = 0.01;
const LEVEL: f64 = 0.05;
/// Growth by less than this many seconds, or this share of a commit interval, may come from the
/// scheduler or from polling.
const JITTER_SECONDS: f64 = 0.05;
const JITTER_INTERVALS: f64 = 0.125;

/// In a run shorter than this, only a store that is never idle can be behind.
const BRIEF_SECONDS: f64 = 2.5;
/// A collapse at the end of a run hardly moves the fitted line, so a last point that is this much
/// later than the mean leaves the trend unknown.
const LATE_END_SECONDS: f64 = 1.0;

/// A climb lasts at least `MIN_CLIMB_SECONDS`, and keeps the lateness `CLIMB_HEIGHT_SECONDS` above
/// what a level trend allows.
const MIN_CLIMB_SECONDS: f64 = 10.0;
const CLIMB_HEIGHT_SECONDS: f64 = 1.0;
/// One jump of the lateness can show as two rises, since a point may average commits from before
/// and after it.
const MIN_RISES: usize = 3;

/// A commit, or the mean of several. Times are seconds since the clock anchor.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Commit {
    /// The number of the commit's messages, which is its weight.
    pub(crate) messages: f64,
    /// When the commit was ready to be sent, according to the schedule.
    pub(crate) ready: f64,
    pub(crate) delivered: f64,
    /// How many messages the consumer had received, including this commit's.
    pub(crate) received: f64,
}

impl Commit {
    pub(super) fn lateness(&self) -> f64 {
        self.delivered - self.ready
    }

    fn merge(&mut self, other: Self) {
        self.messages += other.messages;
        let share = other.messages / self.messages;
        self.ready += share * (other.ready - self.ready);
        self.delivered += share * (other.delivered - self.delivered);
        self.received += share * (other.received - self.received);
    }
}

/// What the commits of a run show.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Trend {
    /// Commits come later by `slope` seconds a second, give or take `margin` if a line fits them.
    Growing {
        slope: f64,
        margin: Option<f64>,
    },
    Level,
    /// The run is too short to tell.
    Unknown,
}

/// The commits that a consumer got, in bounded memory.
#[derive(Clone, Debug)]
pub(crate) struct Lateness {
    interval_seconds: f64,
    has_uneven_arrivals: bool,
    /// When the first commit was ready, and how many seconds a point covers.
    origin: Option<f64>,
    width: f64,
    points: BTreeMap<i64, Commit>,
}

impl Lateness {
    pub(crate) fn new(commit_interval: Duration, has_uneven_arrivals: bool) -> Self {
        let interval_seconds = commit_interval.as_secs_f64();
        let width = jitter_seconds(interval_seconds);
        Self {
            interval_seconds,
            has_uneven_arrivals,
            origin: None,
            width,
            points: BTreeMap::new(),
        }
    }

    pub(crate) fn add(&mut self, commit: Commit) {
        self.place(commit);
        while self.points.len() > MAX_POINTS {
            *self = self.coarser();
        }
    }

    fn place(&mut self, commit: Commit) {
        let place = (commit.ready - *self.origin.get_or_insert(commit.ready)) / self.width;
        // The shift keeps commits that are on time off the edges.
        self.points
            .entry((place + 0.25).floor() as i64)
            .and_modify(|point| point.merge(commit))
            .or_insert(commit);
    }

    fn coarser(&self) -> Self {
        let mut coarser = Self {
            width: 2.0 * self.width,
            points: BTreeMap::new(),
            ..*self
        };
        self.points.values().for_each(|&point| coarser.place(point));
        coarser
    }

    pub(crate) fn points(&self) -> Vec<Commit> {
        self.points.values().copied().collect()
    }

    /// The trend of the worst of `all`, after a warm-up that ends at `warm`.
    pub(crate) fn trend(all: &[Self], warm: f64) -> Trend {
        let trends = all.iter().filter(|one| !one.points.is_empty());
        let trends = trends.map(|one| one.own_trend(warm, all.len()));
        let worse = |a, b| match (a, b) {
            (Trend::Level, _) | (Trend::Unknown, Trend::Growing { .. }) => b,
            _ => a,
        };
        trends.reduce(worse).unwrap_or(Trend::Unknown)
    }

    /// The trend of these commits, which are one of the `tested` series.
    fn own_trend(&self, warm: f64, tested: usize) -> Trend {
        let mut trend = self.fitted_trend(warm, tested);
        if trend != Trend::Level
            && let Some(shift) = self.shift(warm)
        {
            // Only the commits after a shift show whether the store still keeps up.
            let mut later = self.clone();
            later.points.retain(|_, point| point.ready > shift.at);
            trend = later.fitted_trend(warm, tested);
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

    /// A lasting change of the lateness after a warm-up that ends at `warm`, if there was one.
    pub(crate) fn shift(&self, warm: f64) -> Option<Shift> {
        let shift = Shift::find(&self.after_warmup(warm).points())?;
        (shift.height.abs() > jitter_seconds(self.interval_seconds)).then_some(shift)
    }

    /// The mean slope of a lateness that rose again and again, and stayed high for the whole second
    /// half of the run.
    ///
    /// A line fits a plain overload badly. Its batches grow, so there are few commits. Once they
    /// fill data files, several uploads share the bandwidth and the lateness leaps; it falls again
    /// at the end, when no new upload joins them.
    fn climb(&self) -> Option<f64> {
        let points = self.points();
        let [first, _, .., last] = &points[..] else {
            return None;
        };
        let (early, late) = points
            .split_at(points.partition_point(|point| 2.0 * point.ready < first.ready + last.ready));
        let base = early
            .iter()
            .min_by(|a, b| a.lateness().total_cmp(&b.lateness()))?;
        let above_level = |from: &Commit, to: &Commit| {
            to.lateness() - from.lateness() - LEVEL * (to.ready - from.ready)
        };
        let next_rise = |top: &&Commit| {
            points
                .iter()
                .find(|point| point.ready > top.ready && above_level(top, point) > 0.0)
        };
        let rises = std::iter::successors(Some(base), next_rise).count() - 1;
        let seconds = last.ready - base.ready;
        let climbs = seconds >= MIN_CLIMB_SECONDS
            && rises >= MIN_RISES.min(points.len() - 1)
            && late
                .iter()
                .all(|point| above_level(base, point) > CLIMB_HEIGHT_SECONDS);
        climbs.then(|| (last.lateness() - base.lateness()) / seconds)
    }

    /// The trend according to a fitted line. The error rate is divided among the `tested` series.
    fn fitted_trend(&self, warm: f64, tested: usize) -> Trend {
        let points = self.independent_points(warm);
        let t = StudentsT::new(0.0, 1.0, points.len() as f64 - 2.0)
            .ok()
            .filter(|_| points.len() >= MIN_POINTS);
        let (Some(t), [first, .., last]) = (t, &points[..]) else {
            return Trend::Unknown;
        };
        let Fit {
            slope,
            mut residue,
            spread,
        } = Fit::new(&points, |point| (point.ready, point.lateness()));
        let is_always_above = |seconds: f64| points.iter().all(|point| point.lateness() > seconds);
        let is_slow = is_always_above(self.interval_seconds.max(SLOW_SECONDS));
        let error_rate = if is_slow {
            ERROR_RATE_IF_SLOW
        } else {
            ERROR_RATE
        } / tested as f64;
        // A store that is never idle delivers at its own pace, so uneven arrivals are no noise of
        // the store.
        if self.has_uneven_arrivals && is_always_above(self.interval_seconds) {
            residue =
                residue.min(Fit::new(&points, |point| (point.received, point.delivered)).residue);
        }
        let margin =
            t.inverse_cdf(1.0 - error_rate) * (residue / (points.len() - 2) as f64 / spread).sqrt();
        let seconds = last.ready - first.ready;
        let is_plausible = slope * seconds > jitter_seconds(self.interval_seconds)
            && (seconds >= BRIEF_SECONDS || is_always_above(self.interval_seconds));
        let mean = points.iter().map(Commit::lateness).sum::<f64>() / points.len() as f64;
        // Transfers that share a thin line may all end together after the run. Their lateness then
        // falls, but shows nothing.
        let arrived_while_sending = first.delivered <= last.ready;
        if slope - margin > GROWING && is_plausible {
            Trend::Growing {
                slope,
                margin: Some(margin),
            }
        } else if slope + margin < LEVEL
            && last.lateness() < mean + LATE_END_SECONDS
            && arrived_while_sending
        {
            Trend::Level
        } else {
            Trend::Unknown
        }
    }

    /// These commits without those of the warm-up, as far as enough remain.
    fn after_warmup(&self, warm: f64) -> Self {
        let mut kept = self.clone();
        while kept.points.len() > ENOUGH_POINTS
            && let Some(first) = kept
                .points
                .first_entry()
                .filter(|first| first.get().ready <= warm)
        {
            first.remove();
        }
        kept
    }

    fn independent_points(&self, warm: f64) -> Vec<Commit> {
        let mut kept = self.after_warmup(warm);
        let least = kept
            .points
            .values()
            .map(Commit::lateness)
            .fold(f64::INFINITY, f64::min);
        while kept.width < INDEPENDENT * least
            && let Some(coarser) =
                Some(kept.coarser()).filter(|coarser| coarser.points.len() >= MIN_POINTS)
        {
            kept = coarser;
        }
        kept.points()
    }
}

fn jitter_seconds(interval_seconds: f64) -> f64 {
    JITTER_SECONDS.max(JITTER_INTERVALS * interval_seconds)
}

/// A line by weighted least squares.
pub(super) struct Fit {
    slope: f64,
    /// The sums of the squares of the residuals, and of x around its mean.
    pub(super) residue: f64,
    spread: f64,
}

impl Fit {
    pub(super) fn new(points: &[Commit], xy: impl Fn(&Commit) -> (f64, f64)) -> Self {
        let sum = |term: &dyn Fn(f64, f64) -> f64| -> f64 {
            points
                .iter()
                .map(|point| point.messages * term(xy(point).0, xy(point).1))
                .sum()
        };
        let weight = sum(&|_, _| 1.0);
        let (mean_x, mean_y) = (sum(&|x, _| x) / weight, sum(&|_, y| y) / weight);
        let spread = sum(&|x, _| (x - mean_x).powi(2));
        let slope = sum(&|x, y| (x - mean_x) * (y - mean_y)) / spread;
        Self {
            slope,
            residue: sum(&|x, y| (y - mean_y - slope * (x - mean_x)).powi(2)),
            spread,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A commit a second, each late by what `late` gives for its second.
    fn run(commits: u32, late: impl Fn(f64) -> f64) -> Lateness {
        let mut lateness = Lateness::new(Duration::from_secs(1), false);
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
        assert!(
            matches!(trend, Trend::Growing { slope, .. } if (slope - 0.2).abs() < 1e-9),
            "{trend:?}"
        );
        assert_eq!(Lateness::trend(&[run(4, |_| 3.0)], 1.0), Trend::Level);
    }

    #[test]
    fn bursts_that_share_a_commit_do_not_hide_an_overload() {
        // These commits are from a real run. The third commit was closed soon after a burst, and so
        // seems later than the others.
        let mut lateness = Lateness::new(Duration::from_secs(1), true);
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
        assert!(matches!(
            Lateness::trend(&[lateness], 1.0),
            Trend::Growing { .. }
        ));
    }

    #[test]
    fn polling_and_scheduling_jitter_is_no_growth() {
        assert_eq!(
            Lateness::trend(&[run(8, |second| 0.015 * second)], 0.0),
            Trend::Level
        );
        let mut brief = Lateness::new(Duration::from_millis(100), false);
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
        assert!(
            matches!(trend, Trend::Growing { slope, .. } if (slope - 0.1).abs() < 1e-9),
            "{trend:?}"
        );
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
        assert!(matches!(
            Lateness::trend(&[short, behind, level], 0.0),
            Trend::Growing { .. }
        ));
    }

    #[test]
    fn a_climb_that_bends_is_growth_and_one_jump_is_no_climb() {
        let bent = run(60, |second| 2.0 + (0.5 * second).min(24.0 - 0.2 * second));
        assert_eq!(bent.fitted_trend(6.0, 1), Trend::Unknown);
        assert!(matches!(
            Lateness::trend(&[bent], 6.0),
            Trend::Growing { .. }
        ));
        for jump in (2..60).map(f64::from) {
            for recovery in [0.0, 0.1] {
                let late = |second| {
                    if second < jump {
                        0.1
                    } else {
                        20.0 - recovery * (second - jump)
                    }
                };
                assert_eq!(run(60, late).climb(), None, "at {jump} s");
            }
        }
    }
}
