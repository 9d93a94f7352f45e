//! A histogram of latencies in microseconds, with three significant digits. It grows to hold any
//! value. Negative latencies (a clock was set back, or the clocks of two hosts disagree) are
//! counted separately and never clamped to zero.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::{Deserializer, Serializer, V2DeflateSerializer};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::percentiles::is_supported;

/// Latencies in microseconds. In an event, the histogram is encoded as in the interval logs of
/// HdrHistogram, so that those of several processes can be merged.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "Encoded", into = "Encoded")]
pub struct Latencies {
    histogram: Histogram<u64>,
    sum_us: u128,
    max_us: u64,
    min_us: u64,
    negative: u64,
}

impl Default for Latencies {
    fn default() -> Self {
        Self {
            histogram: empty_histogram(),
            sum_us: 0,
            max_us: 0,
            min_us: u64::MAX,
            negative: 0,
        }
    }
}

/// The form that latencies have in an event.
#[derive(Serialize, Deserialize, JsonSchema)]
struct Encoded {
    /// The compressed histogram, in base64.
    histogram: String,
    // The histogram doesn't keep the following values exactly. The sum is a float, because an event
    // can't contain a 128-bit integer.
    sum_us: f64,
    min_us: u64,
    max_us: u64,
    negative: u64,
}

impl From<Latencies> for Encoded {
    fn from(latencies: Latencies) -> Self {
        let Latencies {
            histogram,
            sum_us,
            max_us,
            min_us,
            negative,
        } = latencies;
        let mut bytes = Vec::new();
        // Writing to memory can't fail.
        let _ = V2DeflateSerializer::new().serialize(&histogram, &mut bytes);
        Self {
            histogram: BASE64.encode(bytes),
            sum_us: sum_us as f64,
            min_us,
            max_us,
            negative,
        }
    }
}

impl TryFrom<Encoded> for Latencies {
    type Error = String;

    fn try_from(encoded: Encoded) -> Result<Self, String> {
        let Encoded {
            histogram,
            sum_us,
            min_us,
            max_us,
            negative,
        } = encoded;
        let bytes = BASE64
            .decode(histogram)
            .map_err(|error| error.to_string())?;
        let decoded: Histogram<u64> = Deserializer::new()
            .deserialize(&mut bytes.as_slice())
            .map_err(|error| error.to_string())?;

        let mut histogram = empty_histogram();
        // The decoded histogram can't grow, so its values are added to one that can.
        histogram
            .add(decoded)
            .map_err(|error| format!("{error:?}"))?;
        Ok(Self {
            histogram,
            sum_us: sum_us as u128,
            min_us,
            max_us,
            negative,
        })
    }
}

#[expect(
    clippy::expect_used,
    reason = "three significant digits are within the crate's bounds"
)]
fn empty_histogram() -> Histogram<u64> {
    Histogram::new(3).expect("a histogram of three significant digits")
}

impl Latencies {
    /// Records `count` latencies of `latency_us` each.
    pub fn record(&mut self, latency_us: i64, count: u64) {
        if count == 0 {
            return;
        }
        let Ok(value_us) = u64::try_from(latency_us) else {
            self.negative += count;
            return;
        };
        // The histogram grows to hold any value up to 2^63, so this can't fail.
        let _ = self.histogram.record_n(value_us, count);
        self.sum_us += u128::from(value_us) * u128::from(count);
        self.max_us = self.max_us.max(value_us);
        self.min_us = self.min_us.min(value_us);
    }

    /// Removes all values, but keeps the memory for them.
    pub fn clear(&mut self) {
        self.histogram.reset();
        self.sum_us = 0;
        self.max_us = 0;
        self.min_us = u64::MAX;
        self.negative = 0;
    }

    /// Adds the values of `other`.
    pub fn merge(&mut self, other: &Self) {
        // Both have the same precision and grow to fit, so this can't fail.
        let _ = self.histogram.add(&other.histogram);
        self.sum_us += other.sum_us;
        self.max_us = self.max_us.max(other.max_us);
        self.min_us = self.min_us.min(other.min_us);
        self.negative += other.negative;
    }

    /// The underlying histogram, as needed for writing an interval log.
    pub fn histogram(&self) -> &Histogram<u64> {
        &self.histogram
    }

    /// Adds the values of a histogram that was read from a log. Extremes are then known to within
    /// 0.1 % only.
    ///
    /// # Errors
    /// When its values don't fit.
    pub fn add_histogram(
        &mut self,
        histogram: &Histogram<u64>,
    ) -> Result<(), hdrhistogram::AdditionError> {
        self.histogram.add(histogram)?;
        if !histogram.is_empty() {
            self.sum_us += (histogram.mean() * histogram.len() as f64).round() as u128;
            self.max_us = self.max_us.max(histogram.max());
            self.min_us = self.min_us.min(histogram.min());
        }
        Ok(())
    }

    /// The number of recorded latencies, excluding negative latencies.
    pub fn count(&self) -> u64 {
        self.histogram.len()
    }

    /// How many negative values were recorded.
    pub fn negative(&self) -> u64 {
        self.negative
    }

    /// The nearest-rank percentile in microseconds. It is at most 0.1 % too high, and never above
    /// the largest value. `None` if nothing was recorded.
    pub fn percentile_us(&self, percentile: f64) -> Option<u64> {
        if self.count() == 0 {
            return None;
        }
        let us = self.histogram.value_at_quantile(percentile / 100.0);
        Some(us.clamp(self.min_us, self.max_us))
    }

    /// Computes the summary statistics; `None` if nothing was recorded.
    pub fn summary(&self) -> Option<LatencySummary> {
        let at = |percentile| self.percentile_us(percentile);
        Some(LatencySummary {
            count: self.count(),
            min_us: self.min_us,
            mean_us: self.sum_us as f64 / self.count() as f64,
            p50_us: at(50.0)?,
            p75_us: at(75.0)?,
            p85_us: at(85.0)?,
            p95_us: at(95.0)?,
            p99_us: at(99.0)?,
            max_us: self.max_us,
            unsupported_percentiles: unsupported_percentiles(self.count(), &[50, 75, 85, 95, 99]),
        })
    }
}

/// Returns those of `percentiles` that can't be estimated reliably from only `count` values.
pub(super) fn unsupported_percentiles(count: u64, percentiles: &[u8]) -> Vec<u8> {
    percentiles
        .iter()
        .copied()
        .filter(|&percentile| !is_supported(f64::from(percentile), count))
        .collect()
}

/// Figures of a set of latencies, in microseconds. Percentiles are nearest-rank, within 0.1 %.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LatencySummary {
    /// How many values.
    pub count: u64,
    /// Smallest, exact.
    pub min_us: u64,
    /// Mean, exact.
    pub mean_us: f64,
    /// Median.
    pub p50_us: u64,
    /// 75th percentile.
    pub p75_us: u64,
    /// 85th percentile.
    pub p85_us: u64,
    /// 95th percentile.
    pub p95_us: u64,
    /// 99th percentile.
    pub p99_us: u64,
    /// Largest, exact.
    pub max_us: u64,
    /// Which of the percentiles (`[95, 99]`) have fewer than ten values beyond them and say little.
    pub unsupported_percentiles: Vec<u8>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn nearest_rank(sorted: &[u64], percentile: f64) -> u64 {
        let rank = (percentile / 100.0 * sorted.len() as f64).ceil().max(1.0) as usize;
        sorted[rank - 1]
    }

    proptest! {
        // Each case fills and scans histograms of tens of thousands of buckets.
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn percentiles_are_nearest_rank_within_a_thousandth(
            values in proptest::collection::vec(0u64..200_000_000, 1..400),
        ) {
            let mut latencies = Latencies::default();
            for &value in &values {
                latencies.record(value as i64, 1);
            }
            let mut sorted = values;
            sorted.sort_unstable();

            for percentile in [50.0, 75.0, 85.0, 95.0, 99.0, 99.9, 100.0] {
                let exact = nearest_rank(&sorted, percentile);
                let got = latencies.percentile_us(percentile).unwrap();
                prop_assert!(got >= exact, "p{}: {}, not {}", percentile, got, exact);
                let highest = exact as f64 * 1.001;
                prop_assert!(got as f64 <= highest, "p{}: {}, not {}", percentile, got, exact);
                prop_assert!(got <= sorted[sorted.len() - 1]);
            }
        }

        #[test]
        fn merging_equals_recording_into_one(
            a in proptest::collection::vec(-1000i64..1_000_000_000, 0..100),
            b in proptest::collection::vec(-1000i64..1_000_000_000, 0..100),
        ) {
            let of = |values: &[i64]| {
                let mut latencies = Latencies::default();
                for &value in values {
                    latencies.record(value, 1);
                }
                latencies
            };
            let mut merged = of(&a);
            merged.merge(&of(&b));
            let whole = of(&[a, b].concat());
            prop_assert_eq!(merged.summary(), whole.summary());
            prop_assert_eq!(merged.negative(), whole.negative());
        }

        #[test]
        fn latencies_round_trip_through_serde(
            values in proptest::collection::vec(-1000i64..1_000_000_000_000, 0..100),
            more in proptest::collection::vec(0i64..1_000_000_000, 0..10),
        ) {
            let mut latencies = Latencies::default();
            for &value in &values {
                latencies.record(value, 1);
            }
            let event = serde_json::to_string(&latencies).unwrap();
            let mut read: Latencies = serde_json::from_str(&event).unwrap();
            for latencies in [&mut latencies, &mut read] {
                for &value in &more {
                    latencies.record(value, 1);
                }
            }
            prop_assert_eq!(read.summary(), latencies.summary());
            prop_assert_eq!(read.negative(), latencies.negative());
        }
    }

    #[test]
    fn clear_resets_everything() {
        let mut latencies = Latencies::default();
        for us in [-5, 3_000_000, 7] {
            latencies.record(us, 2);
        }

        latencies.clear();
        assert!(latencies.summary().is_none());
        assert_eq!(latencies.negative(), 0);

        latencies.record(1_000, 1);
        let mut new = Latencies::default();
        new.record(1_000, 1);
        assert_eq!(latencies.summary(), new.summary());
    }

    #[test]
    fn percentiles_of_few_values_are_recorded_values() {
        let values_us = [1_000_003_u64, 2_000_006, 3_000_009];
        for count in 1..=values_us.len() {
            let recorded_us = &values_us[..count];
            let mut latencies = Latencies::default();
            for &us in recorded_us {
                latencies.record(us as i64, 1);
            }

            let summary = latencies.summary().unwrap();

            assert_eq!(summary.max_us, recorded_us[count - 1]);
            assert!(summary.p99_us <= summary.max_us, "{count} values");
            assert!(summary.p50_us >= summary.min_us, "{count} values");
            for (name, percentile_us) in [
                ("p50", summary.p50_us),
                ("p75", summary.p75_us),
                ("p85", summary.p85_us),
                ("p95", summary.p95_us),
                ("p99", summary.p99_us),
            ] {
                let is_recorded = recorded_us
                    .iter()
                    .any(|&us| percentile_us.abs_diff(us) <= us / 1_000);
                assert!(is_recorded, "{name} of {recorded_us:?} is {percentile_us}");
            }
        }
    }

    #[test]
    fn percentiles_with_fewer_than_ten_values_beyond_them_are_marked() {
        for (count, unsupported) in [
            (1, &[50, 75, 85, 95, 99][..]),
            (19, &[50, 75, 85, 95, 99]),
            (20, &[75, 85, 95, 99]),
            (199, &[95, 99]),
            (200, &[99]),
            (999, &[99]),
            (1_000, &[]),
        ] {
            let mut latencies = Latencies::default();
            latencies.record(5, count);
            assert_eq!(
                latencies.summary().unwrap().unsupported_percentiles,
                unsupported,
                "{count}"
            );
        }
    }

    #[test]
    fn nothing_recorded_has_no_percentiles() {
        assert_eq!(Latencies::default().summary(), None);

        let mut negative = Latencies::default();
        negative.record(-5, 2);
        assert_eq!(negative.summary(), None);
        assert_eq!(negative.negative(), 2);
    }

    #[test]
    fn values_beyond_any_range_are_kept() {
        let mut latencies = Latencies::default();
        latencies.record(i64::MAX, 1);
        latencies.record(1, 1);
        assert_eq!(latencies.count(), 2);
        assert_eq!(latencies.summary().unwrap().max_us, i64::MAX as u64);
    }
}
