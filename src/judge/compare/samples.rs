//! The values that a comparison tests: one figure at one rate, in each run of both sets.

use super::{Point, RunSet};
use crate::judge::figure::NoValue;
use crate::judge::run::Run;
use crate::judge::welch::MIN_RUNS;
use crate::results::result::Outcome;
use crate::spec::figure::{Figure, Unit};

/// Why a figure can't be compared at a rate.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotComparable {
    /// The figure leaves out messages, for the reason that [`Figure::gap`] gives.
    #[error("{0} in a run")]
    Gap(&'static str),
    #[error(transparent)]
    NoValue(#[from] NoValue),
    #[error("it is 0 in a run")]
    Zero,
    #[error("there are too few runs")]
    TooFewRuns,
}

/// The runs of one rate and variant in both sets.
pub(super) struct RateRuns<'a> {
    pub(super) point: Point,
    pub(super) before: Vec<&'a Run>,
    pub(super) after: Vec<&'a Run>,
}

impl<'a> RateRuns<'a> {
    pub(super) fn new(point: &Point, before: &'a RunSet, after: &'a RunSet) -> Self {
        Self {
            point: point.clone(),
            before: before.at(point),
            after: after.at(point),
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &'a Run> {
        self.before.iter().chain(&self.after).copied()
    }

    /// Whether both sets have enough runs to tell a difference from noise.
    pub(super) fn are_enough(&self) -> bool {
        self.before.len() >= MIN_RUNS && self.after.len() >= MIN_RUNS
    }

    /// The figure in each run. Fails if any run lacks the figure, because the remaining runs alone
    /// would be misleading.
    pub(super) fn samples(&self, figure: Figure) -> Result<Samples, NotComparable> {
        let value = |run: &&Run| self.value(figure, run);
        let before: Vec<_> = self.before.iter().map(value).collect::<Result<_, _>>()?;
        let after: Vec<_> = self.after.iter().map(value).collect::<Result<_, _>>()?;

        let clock_share = if figure.unit() == Unit::Seconds {
            let seconds = max_clock_uncertainty(&self.before) + max_clock_uncertainty(&self.after);
            seconds / geometric_mean(&before)
        } else {
            0.0
        };
        Ok(Samples {
            before,
            after,
            clock_share,
        })
    }

    fn value(&self, figure: Figure, run: &Run) -> Result<f64, NotComparable> {
        if let Some(gap) = figure.gap(&run.measured) {
            return Err(NotComparable::Gap(gap));
        }
        let mut value = figure.value(&run.measured)?;
        // Older results have no `bill`. If any run lacks it, all runs are compared by `cost` plus
        // polling.
        if figure == Figure::Cost && self.iter().any(|other| other.measured.bill.is_none()) {
            value = run.measured.cost.usd_per_month() + run.cost.polling_usd;
        }
        if value > 0.0 {
            Ok(value)
        } else {
            Err(NotComparable::Zero)
        }
    }
}

/// The values of a figure, in the order of the runs. All are above 0.
pub(super) struct Samples {
    pub(super) before: Vec<f64>,
    pub(super) after: Vec<f64>,
    /// The relative difference between the sets that the clocks of their hosts could account for.
    pub(super) clock_share: f64,
}

impl Samples {
    /// The median ratio of a second run to a first run, over all pairs. If the first set is scaled
    /// by it, a test of ranks finds no difference.
    pub(super) fn median_ratio(&self) -> f64 {
        let mut ratios = Vec::new();
        for after in &self.after {
            ratios.extend(self.before.iter().map(|before| after / before));
        }
        ratios.sort_by(f64::total_cmp);
        ratios[ratios.len() / 2]
    }

    /// The second set's geometric mean, divided by that of the first set.
    pub(super) fn ratio(&self) -> f64 {
        geometric_mean(&self.after) / geometric_mean(&self.before)
    }
}

pub(super) fn geometric_mean(values: &[f64]) -> f64 {
    let sum_of_logs: f64 = values.iter().map(|value| value.ln()).sum();
    (sum_of_logs / values.len() as f64).exp()
}

/// The largest uncertainty of the hosts' clocks in any of these runs, in seconds.
fn max_clock_uncertainty(runs: &[&Run]) -> f64 {
    runs.iter()
        .filter_map(|run| run.measured.uncertainty_seconds())
        .fold(0.0, f64::max)
}

pub(super) fn count_sustained(runs: &[&Run]) -> usize {
    runs.iter()
        .filter(|run| run.outcome() == Outcome::Sustained)
        .count()
}

pub(super) fn all_sustained(runs: &[&Run]) -> bool {
    count_sustained(runs) == runs.len()
}
