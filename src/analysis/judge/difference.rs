//! Finds how far the variants of a bench differ, if that is beyond the noise of their runs.

use std::ops::RangeInclusive;

use super::figure::Figure;
use crate::analysis::Sweep;
use crate::cost::MonthlyCost;
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;

/// Two single runs count as different if one figure is at least this many times the other.
pub(crate) const DIFFERENT_RATIO: f64 = 1.1;

/// The sweep with the highest value of a figure, and the lowest that one other setting gives.
pub(crate) struct Difference<'a> {
    pub(crate) figure: Figure,
    pub(crate) lowest: &'a Sweep,
    pub(crate) highest: &'a Sweep,
    pub(crate) ratio: f64,
}

impl<'a> Difference<'a> {
    /// Compares the sweeps that sustain a rate; `None` if chance may explain their difference.
    pub(crate) fn find(figure: Figure, sweeps: &[&'a Sweep], rate: Rate) -> Option<Self> {
        let mut values = Vec::new();
        for &sweep in sweeps {
            if let Some(step) = sweep.step(rate)
                && step.verdict.outcome == Outcome::Sustained
                && let Ok(value) = figure.value(step)
            {
                values.push((value, sweep));
            }
        }
        values.sort_by(|(a, _), (b, _)| a.total_cmp(b));

        let &(high, highest) = values.last()?;
        let &(low, lowest) = values
            .iter()
            .find(|(_, sweep)| differ_in_one_option(sweep, highest))?;
        let ratio = high / low;
        let is_clear = is_clearly_below(figure, lowest.step(rate)?, highest.step(rate)?)?;
        let is_large = ratio.is_finite() && ratio >= DIFFERENT_RATIO;
        (is_clear && is_large).then_some(Self {
            figure,
            lowest,
            highest,
            ratio,
        })
    }
}

/// Only then can a difference be put down to an option.
fn differ_in_one_option(a: &Sweep, b: &Sweep) -> bool {
    let options = a.context.variant.options.iter();
    let own = options.filter(|option| !b.context.variant.options.contains(option));
    own.count() == 1
}

/// Returns `None` if the uncertainty of the figure is unknown.
fn is_clearly_below(figure: Figure, low: &StepReport, high: &StepReport) -> Option<bool> {
    match figure {
        Figure::Percentile(percentile) => {
            let low = closed_interval_us(low, percentile)?;
            let high = closed_interval_us(high, percentile)?;
            Some(low.end() < high.start())
        }
        Figure::Cost => Some(
            MonthlyCost::of_run(low).possible().highest
                < MonthlyCost::of_run(high).possible().lowest,
        ),
        _ => None,
    }
}

/// Whether two runs' confidence intervals of a percentile overlap, so that their difference may be
/// chance.
pub(crate) fn intervals_overlap(a: &StepReport, b: &StepReport, percentile: f64) -> bool {
    let Some(a) = closed_interval_us(a, percentile) else {
        return false;
    };
    let Some(b) = closed_interval_us(b, percentile) else {
        return false;
    };
    a.start() <= b.end() && b.start() <= a.end()
}

/// The confidence interval of a percentile; `None` if its lower bound is unknown. A missing upper
/// bound is inferred by mirroring the lower bound around the measured value, on a logarithmic
/// scale. Otherwise a short run's interval would overlap that of every slower run.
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
    Some(bounds.low_us..=high_us)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::with_p99;

    #[test]
    fn runs_whose_intervals_overlap_differ_by_noise() {
        let (bounded, open) = (with_p99(200, 250, Some(300)), with_p99(200, 250, None));
        let slower = with_p99(290, 330, None);
        assert!(
            intervals_overlap(&bounded, &slower, 99.0)
                && intervals_overlap(&slower, &bounded, 99.0)
        );
        assert!(intervals_overlap(&open, &slower, 99.0));
        assert!(!intervals_overlap(&open, &with_p99(320, 330, None), 99.0));
    }
}
