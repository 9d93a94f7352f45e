//! Finds how far single runs differ, and whether that is beyond their noise.

use std::ops::RangeInclusive;

use crate::base::units::Rate;
use crate::judge::run::Run;
use crate::judge::sweep::Sweep;
use crate::results::result::{Outcome, StepReport};
use crate::spec::figure::Figure;

/// Two single runs count as different if one figure is at least this many times the other.
const DIFFERENT_RATIO: f64 = 1.1;

/// Two sweeps, compared by one figure at one rate.
pub(crate) struct Difference<'a> {
    pub(crate) figure: Figure,
    pub(crate) lowest: &'a Sweep,
    pub(crate) highest: &'a Sweep,
    pub(crate) ratio: f64,
    /// Whether the uncertainties of both values are known, and don't overlap.
    is_clear: bool,
}

impl<'a> Difference<'a> {
    fn new(figure: Figure, lowest: &'a Sweep, highest: &'a Sweep, rate: Rate) -> Option<Self> {
        let low = lowest.run_at(rate)?;
        let high = highest.run_at(rate)?;
        Some(Self {
            figure,
            lowest,
            highest,
            ratio: figure.value(&high.measured).ok()? / figure.value(&low.measured).ok()?,
            is_clear: is_clearly_below(figure, low, high) == Some(true),
        })
    }

    /// Compares the highest value with the lowest that one other setting gives; `None` if chance
    /// may explain their difference.
    pub(crate) fn find(figure: Figure, sweeps: &[&'a Sweep], rate: Rate) -> Option<Self> {
        let ranked = ranked_by(figure, sweeps, rate);
        let highest = ranked.last()?;
        let lowest = ranked
            .iter()
            .find(|sweep| differ_in_one_option(sweep, highest))?;
        Self::new(figure, lowest, highest, rate).filter(Self::is_beyond_noise)
    }

    /// Compares the two lowest values; `None` if any sweep has no value.
    pub(crate) fn of_best_two(figure: Figure, sweeps: &[&'a Sweep], rate: Rate) -> Option<Self> {
        let ranked = ranked_by(figure, sweeps, rate);
        if ranked.len() < sweeps.len() {
            return None;
        }
        Self::new(figure, ranked.first()?, ranked.get(1)?, rate)
    }

    pub(crate) fn is_large(&self) -> bool {
        self.ratio.is_finite() && self.ratio >= DIFFERENT_RATIO
    }

    pub(crate) fn is_beyond_noise(&self) -> bool {
        self.is_large() && self.is_clear
    }
}

/// The sweeps that sustain a rate and have a figure there, the lowest value first.
fn ranked_by<'a>(figure: Figure, sweeps: &[&'a Sweep], rate: Rate) -> Vec<&'a Sweep> {
    let mut values = Vec::new();
    for &sweep in sweeps {
        if let Some(run) = sweep.run_at(rate)
            && run.outcome() == Outcome::Sustained
            && let Ok(value) = figure.value(&run.measured)
        {
            values.push((value, sweep));
        }
    }
    values.sort_by(|(a, _), (b, _)| a.total_cmp(b));
    values.into_iter().map(|(_, sweep)| sweep).collect()
}

/// Only then can a difference be put down to an option.
fn differ_in_one_option(a: &Sweep, b: &Sweep) -> bool {
    let options = a.variant.options.iter();
    let own = options.filter(|option| !b.variant.options.contains(option));
    own.count() == 1
}

/// Returns `None` if the uncertainty of the figure is unknown.
fn is_clearly_below(figure: Figure, low: &Run, high: &Run) -> Option<bool> {
    match figure {
        Figure::Percentile(percentile) => {
            let low = closed_interval_us(&low.measured, percentile)?;
            let high = closed_interval_us(&high.measured, percentile)?;
            Some(low.end() < high.start())
        }
        Figure::Cost => Some(low.cost.possible().highest < high.cost.possible().lowest),
        _ => None,
    }
}

/// The confidence interval of a percentile, widened by the uncertainty of the clocks; `None` if its
/// lower bound is unknown. A missing upper bound is inferred by mirroring the lower bound around the
/// measured value, on a logarithmic scale. Otherwise a short run's interval would overlap that of
/// every slower run.
fn closed_interval_us(step: &StepReport, percentile: f64) -> Option<RangeInclusive<u64>> {
    let bounds = step.bounds(percentile)?;
    let seconds = Figure::Percentile(percentile).value(step).ok()?;
    if bounds.low_us == 0 {
        return None;
    }
    let high_us = match bounds.high_us {
        Some(high_us) => high_us,
        None => ((seconds * 1e6).powi(2) / bounds.low_us as f64) as u64,
    };
    let clocks_us = (step.uncertainty_seconds().unwrap_or(0.0) * 1e6) as u64;
    Some(bounds.low_us.saturating_sub(clocks_us)..=high_us.saturating_add(clocks_us))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{judged, with_p99};

    #[test]
    fn runs_whose_intervals_overlap_differ_by_noise() {
        let bounded = judged(&with_p99(200, 250, Some(300)), &[]);
        let open = judged(&with_p99(200, 250, None), &[]);
        let slower = judged(&with_p99(290, 330, None), &[]);
        let much_slower = judged(&with_p99(320, 330, None), &[]);
        let p99 = Figure::Percentile(99.0);

        assert_eq!(is_clearly_below(p99, &bounded, &slower), Some(false));
        assert_eq!(is_clearly_below(p99, &open, &slower), Some(false));
        assert_eq!(is_clearly_below(p99, &open, &much_slower), Some(true));
    }
}
