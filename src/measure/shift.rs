//! Finds a single, lasting change in the lateness of commits.
//!
//! A store that gets slower once raises the latency without falling behind. A line through the
//! commits before and after that moment has a slope, and would pass for a growing backlog. So we
//! also fit two levels, and see which of the two describes the commits better.

use super::lateness::{Commit, Fit};

/// The fewest points on each side of a shift.
const MIN_SIDE: usize = 2;
/// Two levels describe the commits better than a line if they leave at most this share of its
/// squared residuals.
const BETTER_FIT: f64 = 0.5;
/// The same share for a shift that is certain enough to tell the user, and its fewest points on
/// each side.
const CERTAIN_FIT: f64 = 0.2;
const MIN_CERTAIN_SIDE: usize = 4;

/// From their first half to their second, the points after a shift rise by at most this share of
/// its height. Otherwise they are the start of a backlog, which two levels fit well too.
const MAX_LATER_RISE: f64 = 0.2;

/// A change from one level of lateness to another. Times are seconds since the clock anchor.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Shift {
    /// When the change happened. The point at this time may mix both levels.
    pub(crate) at: f64,
    /// The later level minus the earlier one, in seconds.
    pub(crate) height: f64,
    pub(crate) is_certain: bool,
}

impl Shift {
    /// The shift that describes these points better than a line does, if there is one.
    pub(super) fn find(points: &[Commit]) -> Option<Self> {
        let indexes = MIN_SIDE..points.len().saturating_sub(MIN_SIDE);
        let splits = indexes.map(|index| Split::new(points, index));
        let best = splits.min_by(|a, b| a.residue().total_cmp(&b.residue()))?;

        let mut others = points.to_vec();
        let between = others.remove(best.index);
        let line = Fit::new(&others, |point| (point.ready, point.lateness()));
        if best.residue() >= BETTER_FIT * line.residue {
            return None;
        }
        let height = best.after.mean - best.before.mean;
        let later = &points[best.index + 1..];
        let (first_half, second_half) = later.split_at(later.len() / 2);
        let later_rise = Level::new(second_half).mean - Level::new(first_half).mean;
        if later_rise > MAX_LATER_RISE * height.abs() {
            return None;
        }
        let shorter_side = best.index.min(others.len() - best.index);
        Some(Self {
            at: between.ready,
            height,
            is_certain: best.residue() < CERTAIN_FIT * line.residue
                && shorter_side >= MIN_CERTAIN_SIDE,
        })
    }
}

/// The levels of the points before and after the point with this index.
struct Split {
    index: usize,
    before: Level,
    after: Level,
}

impl Split {
    fn new(points: &[Commit], index: usize) -> Self {
        Self {
            index,
            before: Level::new(&points[..index]),
            after: Level::new(&points[index + 1..]),
        }
    }

    fn residue(&self) -> f64 {
        self.before.residue + self.after.residue
    }
}

/// The mean lateness of some points, and the sum of their squared residuals. Each point counts by
/// its messages.
struct Level {
    mean: f64,
    residue: f64,
}

impl Level {
    fn new(points: &[Commit]) -> Self {
        let mut messages = 0.0;
        let mut sum = 0.0;
        for point in points {
            messages += point.messages;
            sum += point.messages * point.lateness();
        }
        let mean = sum / messages;
        let square = |point: &Commit| point.messages * (point.lateness() - mean).powi(2);
        Self {
            mean,
            residue: points.iter().map(square).sum(),
        }
    }
}
