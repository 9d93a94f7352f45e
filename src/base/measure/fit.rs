//! Least-squares fits through commits. Each commit is weighted by its number of messages.

use super::commit::Commit;

/// A weighted linear regression over commits.
pub(super) struct LineFit {
    pub(super) slope: f64,
    /// The weighted sum of the squared residuals.
    pub(super) squared_error: f64,
    /// The weighted sum of the squared deviations of x from its mean.
    pub(super) x_spread: f64,
}

impl LineFit {
    /// Fits a commit's lateness (y) against the time at which it was ready (x).
    pub(super) fn of_lateness(points: &[Commit]) -> Self {
        Self::new(points, |point| point.ready, Commit::lateness)
    }

    /// Fits the time of delivery (y) against the cumulative number of messages received (x).
    pub(super) fn of_deliveries(points: &[Commit]) -> Self {
        Self::new(points, |point| point.received, |point| point.delivered)
    }

    fn new(points: &[Commit], x: fn(&Commit) -> f64, y: fn(&Commit) -> f64) -> Self {
        let mean_x = weighted_mean(points, x);
        let mean_y = weighted_mean(points, y);
        let dx = |point: &Commit| x(point) - mean_x;
        let dy = |point: &Commit| y(point) - mean_y;

        let x_spread = weighted_sum(points, |point| dx(point).powi(2));
        let slope = weighted_sum(points, |point| dx(point) * dy(point)) / x_spread;
        let squared_error = weighted_sum(points, |point| (dy(point) - slope * dx(point)).powi(2));
        Self {
            slope,
            squared_error,
            x_spread,
        }
    }
}

/// The fit of a constant to the lateness of commits, which is their weighted mean.
pub(super) struct LevelFit {
    pub(super) mean: f64,
    /// The weighted sum of the squared deviations from the mean.
    pub(super) squared_error: f64,
}

impl LevelFit {
    pub(super) fn new(points: &[Commit]) -> Self {
        let mean = weighted_mean(points, Commit::lateness);
        let squared_error = weighted_sum(points, |point| (point.lateness() - mean).powi(2));
        Self {
            mean,
            squared_error,
        }
    }
}

fn weighted_sum(points: &[Commit], value: impl Fn(&Commit) -> f64) -> f64 {
    points
        .iter()
        .map(|point| point.messages * value(point))
        .sum()
}

fn weighted_mean(points: &[Commit], value: impl Fn(&Commit) -> f64) -> f64 {
    let messages: f64 = points.iter().map(|point| point.messages).sum();
    weighted_sum(points, value) / messages
}
