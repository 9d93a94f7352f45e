//! Statistics of the difference between two sets of runs. A run is one observation, however many
//! messages it has: the load on the machine and the store during a run shifts all of its latencies
//! together.
//!
//! Latencies, rates and costs are compared by their ratio, that is, by the difference of their
//! logarithms. Welch's t-test doesn't assume that the sets have equal variances (B. L. Welch: The
//! generalization of "Student's" problem when several different population variances are involved,
//! Biometrika 34, 1947). If many differences are tested, some look significant by chance; Holm's
//! method limits the probability of that to the stated level for all of them together (S. Holm: A
//! simple sequentially rejective multiple test procedure, Scandinavian Journal of Statistics 6,
//! 1979).

use statrs::distribution::{ContinuousCDF, StudentsT};

/// The significance level: one comparison in twenty may show a difference that isn't real.
pub(crate) const LEVEL: f64 = 0.05;
/// The minimum number of runs in each set. With fewer, the variance between runs is too uncertain.
pub(crate) const MIN_RUNS: usize = 5;
/// The relative resolution of percentiles. Runs with equal figures may really differ by this much.
const RESOLUTION: f64 = 0.001;

/// The ratio of two sets' geometric means, as a difference of logarithms.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogRatio {
    mean: f64,
    standard_error: f64,
    degrees_of_freedom: f64,
}

impl LogRatio {
    /// The ratio of `after` to `before`. `None` unless each has at least two values, all of them
    /// above 0.
    pub(crate) fn new(before: &[f64], after: &[f64]) -> Option<Self> {
        let before = LogMean::of(before)?;
        let after = LogMean::of(after)?;
        let variance = before.variance + after.variance;

        // The degrees of freedom follow Satterthwaite's approximation.
        let term = |set: &LogMean| set.variance.powi(2) / set.degrees_of_freedom;
        let degrees_of_freedom = variance.powi(2) / (term(&before) + term(&after));
        Some(Self {
            mean: after.mean - before.mean,
            standard_error: variance.sqrt(),
            degrees_of_freedom,
        })
    }

    pub(crate) fn ratio(&self) -> f64 {
        self.mean.exp()
    }

    /// The lower and the upper end of the ratio's 95 % confidence interval.
    pub(crate) fn interval(&self) -> [f64; 2] {
        let quantile = match self.distribution() {
            Some(distribution) => distribution.inverse_cdf(1.0 - LEVEL / 2.0),
            None => f64::INFINITY,
        };
        let margin = quantile * self.standard_error;
        [(self.mean - margin).exp(), (self.mean + margin).exp()]
    }

    /// The two-sided p-value of the hypothesis that the true ratio differs from 1 by at most a
    /// factor of `1 + margin`.
    pub(crate) fn p_value(&self, margin: f64) -> f64 {
        let Some(distribution) = self.distribution() else {
            return 1.0;
        };
        let distance = self.mean.abs() - margin.ln_1p();
        let one_sided = distribution.sf(distance / self.standard_error);
        (2.0 * one_sided).min(1.0)
    }

    fn distribution(&self) -> Option<StudentsT> {
        StudentsT::new(0.0, 1.0, self.degrees_of_freedom).ok()
    }
}

/// The mean of the logarithms of a set's values.
struct LogMean {
    mean: f64,
    /// The variance of the mean, not of the single values.
    variance: f64,
    degrees_of_freedom: f64,
}

impl LogMean {
    fn of(values: &[f64]) -> Option<Self> {
        if values.len() < 2 || !values.iter().all(|value| *value > 0.0 && value.is_finite()) {
            return None;
        }

        let count = values.len() as f64;
        let mean = values.iter().map(|value| value.ln()).sum::<f64>() / count;
        let squares: f64 = values.iter().map(|value| (value.ln() - mean).powi(2)).sum();
        // Equal values may hide rounding errors, so the variance has a floor: that of a uniform
        // distribution of width `RESOLUTION`.
        let variance = (squares / (count - 1.0)).max(RESOLUTION.powi(2) / 12.0);
        Some(Self {
            mean,
            variance: variance / count,
            degrees_of_freedom: count - 1.0,
        })
    }
}

/// The p-values, adjusted for multiple comparisons by Holm's method.
pub(crate) fn holm(p_values: &[f64]) -> Vec<f64> {
    let mut order: Vec<_> = (0..p_values.len()).collect();
    order.sort_by(|&a, &b| p_values[a].total_cmp(&p_values[b]));

    let mut adjusted = vec![0.0; p_values.len()];
    let mut highest = 0.0_f64;
    for (rank, index) in order.into_iter().enumerate() {
        let remaining_tests = (p_values.len() - rank) as f64;
        highest = highest.max(p_values[index] * remaining_tests).min(1.0);
        adjusted[index] = highest;
    }
    adjusted
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values are from `scipy.stats.ttest_ind(log(after), log(before),
    /// equal_var=False)`.
    #[test]
    fn matches_scipy() {
        let before = [50.0, 52.0, 51.0, 49.0, 53.0];
        let after = [55.0, 57.0, 61.0, 54.0, 58.0];

        let ratio = LogRatio::new(&before, &after).unwrap();

        let close = |a: f64, b: f64| assert!((a - b).abs() < 1e-6, "{a} {b}");
        close(ratio.ratio(), EXPECTED[0]);
        close(ratio.degrees_of_freedom, EXPECTED[1]);
        close(ratio.p_value(0.0), EXPECTED[2]);
        close(ratio.interval()[0], EXPECTED[3]);
        close(ratio.interval()[1], EXPECTED[4]);
        assert!(ratio.p_value(0.05) > ratio.p_value(0.0));
        assert_eq!(ratio.p_value(0.2), 1.0);
    }

    const EXPECTED: [f64; 5] = [
        1.117_055_450,
        6.870_616_534,
        0.003_502_122_7,
        1.051_592_029,
        1.186_594_082,
    ];

    #[test]
    fn sets_without_any_spread_are_still_compared() {
        let same = LogRatio::new(&[10.0; 5], &[10.0; 5]).unwrap();
        assert!(same.p_value(0.01) > 0.9);
        assert!(LogRatio::new(&[10.0; 5], &[11.0; 5]).unwrap().p_value(0.01) < 1e-6);
    }

    #[test]
    fn sets_without_a_ratio_are_not_compared() {
        assert!(LogRatio::new(&[1.0], &[1.0, 2.0]).is_none());
        assert!(LogRatio::new(&[0.0, 1.0], &[1.0, 2.0]).is_none());
    }

    #[test]
    fn applies_the_holm_correction() {
        let adjusted = holm(&[0.04, 0.01, 0.03, 0.005]);
        let expected = [0.06, 0.03, 0.06, 0.02];
        assert!(
            adjusted
                .iter()
                .zip(expected)
                .all(|(a, b)| (a - b).abs() < 1e-12),
            "{adjusted:?}"
        );
        assert_eq!(holm(&[0.9, 0.8]), [1.0, 1.0]);
    }
}
