//! Detects a step change in the lateness of commits, here called a shift.
//!
//! A store that gets slower once raises the latency without falling behind. A line through the
//! commits before and after that moment has a slope, and would be mistaken for a growing backlog.
//! So we also fit a step function with two levels, and check whether it fits better than the line.

use statrs::statistics::{Data, Median};

use super::commit::Commit;
use super::fit::{LevelFit, LineFit};

/// The minimum number of data points both before and after a shift.
const MIN_SIDE: usize = 2;
/// Only a certain shift is reported to the user. Its squared error must be less than this fraction
/// of a line's.
const CERTAIN_FIT: f64 = 0.2;
/// Replaces `MIN_SIDE` for a certain shift.
const MIN_CERTAIN_SIDE: usize = 4;
/// A shift counts as certain only if at least this fraction of the points lies before it, and
/// likewise after it. A level that lasts less long may be temporary.
const MIN_CERTAIN_SIDE_SHARE: f64 = 0.125;

/// How much the lateness may keep rising after a shift, as a fraction of the shift's height. The
/// rise is measured between the two halves of the later points. A larger rise is the start of a
/// backlog, which a step function would also fit well.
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
    /// Fits a step function to the points. Returns the step if it fits better than a line,
    /// and if the lateness doesn't keep rising after it.
    pub(super) fn find(points: &[Commit]) -> Option<Self> {
        let indexes = MIN_SIDE..points.len().saturating_sub(MIN_SIDE);
        let splits = indexes.map(|index| Split::new(points, index));
        let best = splits.min_by(|a, b| a.squared_error().total_cmp(&b.squared_error()))?;

        // The step function ignores the point at the step. For a fair comparison, the line must
        // ignore that point too.
        let mut others = points.to_vec();
        let between = others.remove(best.index);
        let line = LineFit::of_lateness(&others);
        if best.squared_error() >= line.squared_error {
            return None;
        }

        let height = best.after.mean - best.before.mean;
        let later_rise = rise_within(&points[best.index + 1..]);
        if later_rise > MAX_LATER_RISE * height.abs() {
            return None;
        }

        let shorter_side = best.index.min(others.len() - best.index);
        let both_levels_last = shorter_side >= MIN_CERTAIN_SIDE
            && shorter_side as f64 >= MIN_CERTAIN_SIDE_SHARE * others.len() as f64;
        Some(Self {
            at: between.ready,
            height,
            is_certain: best.squared_error() < CERTAIN_FIT * line.squared_error && both_levels_last,
        })
    }
}

/// A candidate step function: one constant for the points before `index`, and another for the
/// points after it.
struct Split {
    index: usize,
    before: LevelFit,
    after: LevelFit,
}

impl Split {
    fn new(points: &[Commit], index: usize) -> Self {
        Self {
            index,
            before: LevelFit::new(&points[..index]),
            after: LevelFit::new(&points[index + 1..]),
        }
    }

    fn squared_error(&self) -> f64 {
        self.before.squared_error + self.after.squared_error
    }
}

/// The median lateness of the second half of these points minus that of the first half, in seconds.
/// With means, one late commit at the end would count as a rise.
fn rise_within(points: &[Commit]) -> f64 {
    let (first_half, second_half) = points.split_at(points.len() / 2);
    median_lateness(second_half) - median_lateness(first_half)
}

fn median_lateness(points: &[Commit]) -> f64 {
    let seconds: Vec<f64> = points.iter().map(|point| point.lateness()).collect();
    Data::new(seconds).median()
}
