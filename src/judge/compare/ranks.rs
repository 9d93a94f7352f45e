//! Tests whether new runs are worse than a baseline's runs. The test is monotonic: making a new run
//! worse never makes the result less significant.
//!
//! Welch's test doesn't suit a gate: one very slow run raises its set's variance by more than its
//! mean, and so hides the difference. The Mann-Whitney test only counts the pairs of an old and a
//! new run in which the new one is worse.

use statrs::distribution::{ContinuousCDF, Normal, StudentsT};
use statrs::statistics::{Data, Median, Statistics};

/// Above this number of pairs of runs, the exact distribution is approximated by a normal one.
const MAX_EXACT_PAIRS: usize = 2_500;

/// The p-value of the hypothesis that the values in `after` are no higher than the values in
/// `before`. Raising a value in `after` never raises the p-value.
pub(super) fn p_value(before: &[f64], after: &[f64]) -> f64 {
    let no_higher = after
        .iter()
        .map(|new| before.iter().filter(|old| new <= *old).count())
        .sum();
    let by_ranks = chance_of_at_most(no_higher, before.len(), after.len());

    // If every new run is worse than every old run, also apply a t-test. Ranks alone may be too
    // weak: with five runs in each set their p-value is at least 1 / 252, which isn't significant
    // once it is corrected for 13 comparisons.
    if no_higher == 0 {
        by_ranks.min(by_distance(before, after))
    } else {
        by_ranks
    }
}

/// The cumulative distribution of the Mann-Whitney statistic: the probability that U is at most
/// `pairs`, for samples of `n` and `m` runs from the same distribution.
fn chance_of_at_most(pairs: usize, n: usize, m: usize) -> f64 {
    if n * m > MAX_EXACT_PAIRS {
        let all_pairs = (n * m) as f64;
        let runs = (n + m) as f64;
        let mean = all_pairs / 2.0;
        let standard_deviation = (all_pairs * (runs + 1.0) / 12.0).sqrt();
        return Normal::standard().cdf((pairs as f64 + 0.5 - mean) / standard_deviation);
    }

    // `orders[k]` counts the rankings of the runs for which U = k. It is the coefficient of q^k in
    // the product of (1 - q^(m + i)) / (1 - q^i), for i from 1 to n.
    let mut orders = vec![0_i128; n * m + 1];
    orders[0] = 1;
    for i in 1..=n {
        for k in (m + i..=n * m).rev() {
            orders[k] -= orders[k - m - i];
        }
        for k in i..=n * m {
            orders[k] += orders[k - i];
        }
    }

    let matching_orders: i128 = orders[..=pairs].iter().sum();
    let all_orders: i128 = orders.iter().sum();
    matching_orders as f64 / all_orders as f64
}

/// The p-value of a one-sided t-test that compares the median of `after` with the mean of `before`.
/// The variance is estimated from `before` alone.
fn by_distance(before: &[f64], after: &[f64]) -> f64 {
    let n = before.len() as f64;
    let m = after.len() as f64;
    // The variance of a median is π / 2 times that of a mean.
    let error = (before.variance() * (1.0 / n + std::f64::consts::FRAC_PI_2 / m)).sqrt();
    let distance = Data::new(after.to_vec()).median() - before.mean();
    match StudentsT::new(0.0, 1.0, n - 1.0) {
        Ok(distribution) => distribution.sf(distance / error.max(f64::EPSILON)),
        Err(_) => 1.0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_chances_are_those_of_counting_all_orders() {
        // A set bit is one of five new runs among twelve.
        let orders = (0_u32..1 << 12).filter(|order| order.count_ones() == 5);
        let pairs = |order: u32| {
            (0..12)
                .filter(|bit| (order >> bit) & 1 == 0)
                .map(|bit| (order >> bit).count_ones())
                .sum::<u32>()
        };
        let pairs = Vec::from_iter(orders.map(pairs));
        for most in 0..=35 {
            let share =
                pairs.iter().filter(|&&pairs| pairs <= most).count() as f64 / pairs.len() as f64;
            assert_eq!(
                [(5, 7), (7, 5)].map(|(n, m)| chance_of_at_most(most as usize, n, m)),
                [share; 2]
            );
        }
    }

    #[test]
    fn the_approximation_continues_the_exact_chances() {
        // Both are 1.645 standard deviations below their means.
        for chance in [
            chance_of_at_most(1_011, 50, 50),
            chance_of_at_most(1_032, 50, 51),
        ] {
            assert!((chance - 0.05).abs() < 0.001, "{chance}");
        }
    }
}
