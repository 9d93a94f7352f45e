//! The figures of the rounds and the comparison of layers, without I/O.
//! `schemas/layers.schema.json` describes each field.

use serde::{Deserialize, Serialize};
use statrs::distribution::{Binomial, DiscreteCDF};
use statrs::statistics::{Data, Median};

use super::job::{Layer, Outcome};

/// The metrics of a layer, in the order of the tables. The first two come from the flood (the
/// throughput job), and the others from the paced job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Metric {
    MessagesPerSecond,
    /// Processor time per message.
    CpuUsPerMessage,
    /// The p50 latency minus half the commit interval. In every layer, a message waits half an
    /// interval on average for its batch to close.
    LatencyP50BeyondHalfIntervalUs,
    LatencyP50Us,
    LatencyP99Us,
    PacedCpuUsPerMessage,
}

impl Metric {
    pub(super) const ALL: [Self; 6] = [
        Self::MessagesPerSecond,
        Self::CpuUsPerMessage,
        Self::LatencyP50BeyondHalfIntervalUs,
        Self::LatencyP50Us,
        Self::LatencyP99Us,
        Self::PacedCpuUsPerMessage,
    ];

    pub(super) fn is_from_flood(self) -> bool {
        matches!(self, Self::MessagesPerSecond | Self::CpuUsPerMessage)
    }

    /// Extracts this metric from the outcome of a run.
    pub(super) fn value(self, run: &Outcome, half_interval_us: f64) -> f64 {
        let latency = run.latency.as_ref();
        let p50_us = latency.map_or(0, |latency| latency.p50_us);
        let p99_us = latency.map_or(0, |latency| latency.p99_us);
        match self {
            Self::MessagesPerSecond => run.messages_per_second,
            Self::CpuUsPerMessage | Self::PacedCpuUsPerMessage => run.cpu_us_per_message,
            Self::LatencyP50BeyondHalfIntervalUs => p50_us as f64 - half_interval_us,
            Self::LatencyP50Us => p50_us as f64,
            Self::LatencyP99Us => p99_us as f64,
        }
    }
}

/// A metric of a layer: its value in each round, and the best, the worst and the median of them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Row {
    pub(super) layer: Layer,
    pub(super) metric: Metric,
    pub(super) best: f64,
    pub(super) median: f64,
    pub(super) worst: f64,
    rounds: Vec<f64>,
    /// The fraction of the median latency, or of the median time per batch, that is spent on round
    /// trips to the store.
    store_share: Option<f64>,
    /// Whether `store_share` is at least 0.5, so that the store dominates the figure.
    pub(super) store_bound: bool,
}

impl Row {
    /// Summarizes the values in `rounds`, which must not be empty. The callback `store_share`
    /// computes the field of the same name from their median.
    pub(super) fn new(
        layer: Layer,
        metric: Metric,
        rounds: Vec<f64>,
        store_share: impl Fn(f64) -> Option<f64>,
    ) -> Self {
        let sorted = sorted(rounds.clone());
        let median = Data::new(sorted.clone()).median();
        let lowest = sorted[0];
        let highest = sorted[sorted.len() - 1];
        let is_higher_better = metric == Metric::MessagesPerSecond;
        let best = if is_higher_better { highest } else { lowest };
        let worst = if is_higher_better { lowest } else { highest };

        let store_share = store_share(median);
        let store_bound = store_share.is_some_and(|share| share >= 0.5);
        Self {
            layer,
            metric,
            best,
            median,
            worst,
            rounds,
            store_share,
            store_bound,
        }
    }

    fn spread(&self) -> f64 {
        (self.best - self.worst).abs()
    }
}

/// The comparison of a metric between two layers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Comparison {
    pub(super) upper: Layer,
    pub(super) lower: Layer,
    pub(super) metric: Metric,
    pub(super) ratio: Option<f64>,
    pub(super) indistinguishable: bool,
    /// Whether both layers are store-bound.
    pub(super) store_bound: bool,
    #[serde(default)]
    pub(super) paired: Option<PairedRatio>,
}

/// The median of the per-round ratios between two layers, with its 95 % confidence interval. The
/// interval narrows with more rounds, which the range from best to worst round does not.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct PairedRatio {
    pub(super) median: f64,
    pub(super) low: f64,
    pub(super) high: f64,
}

impl PairedRatio {
    /// Returns `None` with fewer than six rounds, or if a value isn't above zero.
    fn new(upper: &[f64], lower: &[f64]) -> Option<Self> {
        let mut ratios = Vec::new();
        for (&upper, &lower) in std::iter::zip(upper, lower) {
            let are_positive = upper.min(lower) > 0.0;
            if !are_positive {
                return None;
            }
            ratios.push(upper / lower);
        }

        let ratios = sorted(ratios);
        let excluded = excluded_at_each_end(ratios.len())?;
        Some(Self {
            median: Data::new(ratios.clone()).median(),
            low: ratios[excluded],
            high: ratios[ratios.len() - 1 - excluded],
        })
    }
}

/// How many of the sorted rounds lie outside the median's 95 % confidence interval, at each end.
/// Returns `None` if there are too few rounds for an interval.
///
/// This is the sign test: the number of rounds below the true median is binomial, whatever their
/// distribution.
fn excluded_at_each_end(rounds: usize) -> Option<usize> {
    let rounds_below_median = Binomial::new(0.5, rounds as u64).ok()?;
    (0..rounds)
        .take_while(|&count| rounds_below_median.cdf(count as u64) <= 0.025)
        .last()
}

fn sorted(mut values: Vec<f64>) -> Vec<f64> {
    values.sort_unstable_by(f64::total_cmp);
    values
}

impl Comparison {
    /// Compares two layers. They are indistinguishable, and get no ratio, if there was only one
    /// round, or if their medians differ by less than the spread of either layer's rounds. A ratio
    /// also needs both medians above zero: a latency minus half the commit interval can be
    /// negative.
    pub(super) fn new(upper: &Row, lower: &Row) -> Self {
        let difference = (upper.median - lower.median).abs();
        let one_round = upper.rounds.len().min(lower.rounds.len()) < 2;
        let indistinguishable = one_round || difference < upper.spread().max(lower.spread());
        let has_ratio = !indistinguishable && lower.median > 0.0 && upper.median > 0.0;
        Self {
            upper: upper.layer,
            lower: lower.layer,
            metric: upper.metric,
            ratio: has_ratio.then(|| upper.median / lower.median),
            indistinguishable,
            store_bound: upper.store_bound && lower.store_bound,
            paired: PairedRatio::new(&upper.rounds, &lower.rounds),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(metric: Metric, rounds: &[f64], share: f64) -> Row {
        Row::new(Layer::Raw, metric, rounds.to_vec(), |_| Some(share))
    }

    fn times(rounds: &[f64]) -> Row {
        row(Metric::LatencyP50Us, rounds, 1.0)
    }

    fn ratio(upper: &Row, lower: &Row) -> Option<f64> {
        Comparison::new(upper, lower).ratio
    }

    #[test]
    fn the_best_is_the_lowest_time_and_the_highest_rate() {
        let figures = times(&[3.0, 1.0, 2.0]);
        assert_eq!(figures.best, 1.0);
        assert_eq!(figures.median, 2.0);
        assert_eq!(figures.worst, 3.0);
        assert_eq!(figures.rounds, [3.0, 1.0, 2.0]);

        let figures = row(Metric::MessagesPerSecond, &[3.0, 1.0, 2.0], 1.0);
        assert_eq!(figures.best, 3.0);
        assert_eq!(figures.median, 2.0);
        assert_eq!(figures.worst, 1.0);
    }

    #[test]
    fn the_median_of_an_even_count_is_between_the_two_in_the_middle() {
        assert_eq!(times(&[4.0, 1.0, 2.0, 9.0]).median, 3.0);
        assert_eq!(times(&[5.0]).median, 5.0);
    }

    #[test]
    fn what_differs_by_more_than_its_rounds_has_a_ratio() {
        assert_eq!(
            ratio(&times(&[3.0, 3.1, 2.9]), &times(&[1.5, 1.4, 1.6])),
            Some(2.0)
        );
    }

    #[test]
    fn what_differs_by_less_than_the_rounds_of_either_is_indistinguishable() {
        let steady = times(&[10.0, 10.1, 9.9]);
        let restless = times(&[11.0, 9.0, 14.0]);

        assert_eq!(ratio(&steady, &restless), None);
        assert_eq!(ratio(&restless, &steady), None);
    }

    #[test]
    fn a_difference_as_large_as_the_spread_is_one() {
        assert_eq!(
            ratio(&times(&[3.0, 4.0, 5.0]), &times(&[2.0, 2.0, 2.0])),
            Some(2.0)
        );
        // Rounds without any spread differ by nothing.
        assert_eq!(ratio(&times(&[2.0, 2.0]), &times(&[2.0, 2.0])), Some(1.0));
    }

    #[test]
    fn a_single_round_tells_nothing_apart() {
        assert_eq!(ratio(&times(&[100.0]), &times(&[1.0, 1.0])), None);
        assert_eq!(ratio(&times(&[1.0, 1.0]), &times(&[100.0])), None);
    }

    #[test]
    fn there_is_no_multiple_of_nothing() {
        // A latency that is below half the interval.
        assert_eq!(ratio(&times(&[5.0, 5.0]), &times(&[-1.0, -1.0])), None);
        assert!(!Comparison::new(&times(&[5.0, 5.0]), &times(&[-1.0, -1.0])).indistinguishable);
        assert_eq!(ratio(&times(&[-5.0, -5.0]), &times(&[1.0, 1.0])), None);
        assert_eq!(ratio(&times(&[5.0, 5.0]), &times(&[0.0, 0.0])), None);
    }

    #[test]
    fn the_interval_of_a_ratio_has_the_ranks_of_the_sign_test() {
        // From the test's tables, for 95 %.
        let ranks = [
            (5, None),
            (6, Some((1, 6))),
            (9, Some((2, 8))),
            (20, Some((6, 15))),
            (100, Some((40, 61))),
        ];
        for (rounds, ranks) in ranks {
            let upper: Vec<_> = (1..=rounds).rev().map(f64::from).collect();
            let paired = PairedRatio::new(&upper, &vec![1.0; upper.len()]);
            assert_eq!(
                paired.map(|paired| (paired.low as u32, paired.high as u32)),
                ranks
            );
        }
    }

    #[test]
    fn a_store_that_slows_down_does_not_widen_the_interval() {
        let lower = [1.0, 2.0, 3.0, 4.0, 5.0, 6.0];
        let comparison = Comparison::new(&times(&lower.map(|time| 1.5 * time)), &times(&lower));
        assert!(comparison.indistinguishable);
        assert_eq!(
            comparison.paired,
            Some(PairedRatio {
                median: 1.5,
                low: 1.5,
                high: 1.5
            })
        );
        assert_eq!(
            PairedRatio::new(&lower, &lower.map(|time| time - 1.0)),
            None
        );
    }

    #[test]
    fn half_of_the_time_is_the_stores() {
        let is_store_bound = |share| row(Metric::LatencyP50Us, &[1.0], share).store_bound;
        assert!(is_store_bound(0.5));
        assert!(is_store_bound(3.0));
        assert!(!is_store_bound(0.499));
    }

    #[test]
    fn a_comparison_has_a_ratio_or_says_that_there_is_none() {
        let row = |layer, rounds: &[f64], share| {
            Row::new(layer, Metric::LatencyP50Us, rounds.to_vec(), |_| {
                Some(share)
            })
        };
        let raw = row(Layer::Raw, &[10.0, 11.0], 1.0);
        let queue = row(Layer::Queue, &[20.0, 22.0], 0.1);
        let service = row(Layer::Service, &[19.0, 25.0], 1.0);

        let queue_to_raw = Comparison::new(&queue, &raw);
        assert_eq!(queue_to_raw.ratio, Some(2.0));
        assert!(!queue_to_raw.indistinguishable);
        assert!(!queue_to_raw.store_bound);

        let service_to_queue = Comparison::new(&service, &queue);
        assert_eq!(service_to_queue.ratio, None);
        assert!(service_to_queue.indistinguishable);

        assert!(Comparison::new(&service, &raw).store_bound);
    }
}
