//! The latency distribution of one operation, defined by some of its percentiles.
//!
//! Each request draws a z-score from the standard normal distribution, where 0 stands for the
//! median. Between two given percentiles, the logarithm of the latency is linear in the z-score;
//! the first and the last segment are extrapolated. So two percentiles make a log-normal
//! distribution, and every given percentile is met exactly. The time to transfer the body is added
//! to this latency.

use std::collections::BTreeMap;

use rand::{Rng, RngExt};
use serde::Deserialize;

use super::transfer::{self, Transfer, TransferError};

/// The percentiles that a model's file can give, each with its key and its z-score.
const PERCENTILES: [(&str, f64); 11] = [
    ("p1_ms", -2.326_348),
    ("p5_ms", -1.644_854),
    ("p10_ms", -1.281_552),
    ("p25_ms", -0.674_490),
    ("p50_ms", 0.0),
    ("p75_ms", 0.674_490),
    ("p90_ms", 1.281_552),
    ("p95_ms", 1.644_854),
    ("p99_ms", P99_Z_SCORE),
    ("p999_ms", 3.090_232),
    ("p9999_ms", MAX_Z_SCORE),
];

/// The z-score of the 99.99th percentile. Draws are clamped to this distance from the median, since
/// nothing is known about rarer latencies.
const MAX_Z_SCORE: f64 = 3.719_016;

/// The z-score of the 99th percentile.
pub(super) const P99_Z_SCORE: f64 = 2.326_348;

/// The range of plausible latencies. A percentile outside it is refused, and a drawn latency is
/// clamped to it.
const MIN_MS: f64 = 0.001;
const MAX_MS: f64 = 60_000.0;

/// The latency distribution of one operation.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(try_from = "BTreeMap<String, f64>")]
pub(super) struct Times {
    /// The given percentiles in ascending order. There are at least two.
    points: Vec<Point>,
    /// The transfer speeds of bodies; `None` if the size of a body doesn't affect the latency.
    transfer: Option<Transfer>,
}

/// One percentile from the model's file.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Point {
    /// The percentile's z-score.
    z_score: f64,
    /// The natural logarithm of the percentile's latency in nanoseconds.
    ln_ns: f64,
}

/// An error in an operation's section of a model's file.
#[derive(Debug, thiserror::Error)]
pub(super) enum TimesError {
    #[error("there is no key `{}`; there are {}", .0.escape_debug(), known_keys().join(", "))]
    UnknownKey(String),
    #[error("`{0}` must be a number from {MIN_MS} to {MAX_MS}")]
    OutOfRange(&'static str),
    #[error("`{key}` must not be below `{previous_key}`")]
    Descending {
        key: &'static str,
        previous_key: &'static str,
    },
    #[error("must have `p50_ms` and another percentile")]
    TooFewPercentiles,
    #[error(transparent)]
    Transfer(#[from] TransferError),
}

/// The keys that an operation's table may have.
fn known_keys() -> Vec<&'static str> {
    let percentiles = PERCENTILES.into_iter().map(|(key, _)| key);
    percentiles.chain(transfer::KEYS).collect()
}

impl TryFrom<BTreeMap<String, f64>> for Times {
    type Error = TimesError;

    /// Reads one table of a model's file.
    fn try_from(table: BTreeMap<String, f64>) -> Result<Self, TimesError> {
        let known = known_keys();
        if let Some(unknown) = table.keys().find(|key| !known.contains(&key.as_str())) {
            return Err(TimesError::UnknownKey(unknown.clone()));
        }

        let mut points = Vec::new();
        let mut previous_key = "";
        let mut previous_ms = MIN_MS;
        for (key, z_score) in PERCENTILES {
            let Some(&ms) = table.get(key) else { continue };
            if !(MIN_MS..=MAX_MS).contains(&ms) {
                return Err(TimesError::OutOfRange(key));
            }
            if ms < previous_ms {
                return Err(TimesError::Descending { key, previous_key });
            }
            previous_key = key;
            previous_ms = ms;
            points.push(Point {
                z_score,
                ln_ns: (ms * 1e6).ln(),
            });
        }
        if !table.contains_key("p50_ms") || points.len() < 2 {
            return Err(TimesError::TooFewPercentiles);
        }
        Ok(Self {
            points,
            transfer: Transfer::read(&table)?,
        })
    }
}

impl Times {
    /// Interpolates the latency for a z-score, in nanoseconds. A z-score of 0 gives the median.
    pub(super) fn at_ns(&self, z_score: f64) -> u64 {
        let z_score = z_score.clamp(-MAX_Z_SCORE, MAX_Z_SCORE);
        let above = self.points.partition_point(|point| point.z_score < z_score);
        let upper = above.clamp(1, self.points.len() - 1);
        let left = self.points[upper - 1];
        let right = self.points[upper];
        let rise = right.ln_ns - left.ln_ns;
        let width = right.z_score - left.z_score;
        let ln_ns = left.ln_ns + rise * (z_score - left.z_score) / width;
        ln_ns.exp().clamp(MIN_MS * 1e6, MAX_MS * 1e6).round() as u64
    }

    /// The nanoseconds that transferring `bytes` adds to a request. Pass the same z-score as to
    /// [`Self::at_ns`].
    pub(super) fn transfer_ns(&self, bytes: u64, z_score: f64) -> u64 {
        let Some(transfer) = &self.transfer else {
            return 0;
        };
        let seconds = transfer.seconds(bytes, z_score.clamp(-MAX_Z_SCORE, MAX_Z_SCORE));
        (seconds * 1e9) as u64
    }
}

/// Draws a z-score from the standard normal distribution.
pub(super) fn draw(random: &mut impl Rng) -> f64 {
    random.sample(rand_distr::StandardNormal)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use rand::SeedableRng;
    use rand::rngs::SmallRng;

    fn table(entries: &[(&str, f64)]) -> BTreeMap<String, f64> {
        entries
            .iter()
            .map(|(key, value)| ((*key).to_owned(), *value))
            .collect()
    }

    /// What share of draws lies below a percentile.
    fn share(key: &str) -> f64 {
        let digits = key.trim_start_matches('p').trim_end_matches("_ms");
        // p5 is 5 %, p999 is 99.9 %.
        let whole = digits.len().min(2);
        digits.parse::<f64>().unwrap() / 10_f64.powi((digits.len() - whole) as i32) / 100.0
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn samples_match_the_given_percentiles(
            seed: u64,
            // Eleven doublings stay below the longest time allowed.
            first_ms in 0.05_f64..20.0,
            chosen in proptest::collection::vec(
                (proptest::bool::ANY, 1.01_f64..2.0),
                PERCENTILES.len(),
            ),
        ) {
            let mut ms = first_ms;
            let mut given = Vec::new();
            for ((key, _), (is_given, factor)) in PERCENTILES.into_iter().zip(chosen) {
                if is_given || key == "p50_ms" || key == "p99_ms" {
                    ms *= factor;
                    given.push((key, ms));
                }
            }
            let times = Times::try_from(table(&given)).unwrap();

            let mut random = SmallRng::seed_from_u64(seed);
            const DRAWS: usize = 20_000;
            let drawn: Vec<_> = (0..DRAWS).map(|_| times.at_ns(draw(&mut random))).collect();

            for (key, ms) in given {
                let count = drawn.iter().filter(|ns| **ns as f64 <= ms * 1e6).count();
                let below = count as f64 / DRAWS as f64;
                // Five standard deviations of a count, at least a few draws.
                let allowed = 5.0 * (share(key) * (1.0 - share(key)) / DRAWS as f64).sqrt() + 5e-4;
                prop_assert!((below - share(key)).abs() < allowed, "{key}: {below} of {times:?}");
            }
        }
    }

    #[test]
    fn hits_given_percentiles_and_extrapolates_the_tail() {
        let given = [
            ("p10_ms", 8.0),
            ("p50_ms", 10.0),
            ("p90_ms", 20.0),
            ("p99_ms", 80.0),
        ];
        let times = Times::try_from(table(&given)).unwrap();
        for (key, ms) in given {
            let (_, z_score) = PERCENTILES
                .into_iter()
                .find(|(name, _)| *name == key)
                .unwrap();
            assert_eq!(times.at_ns(z_score), (ms * 1e6) as u64, "{key}");
        }
        assert_eq!(times.at_ns(9.0), times.at_ns(MAX_Z_SCORE));
        assert_eq!(times.at_ns(-9.0), times.at_ns(-MAX_Z_SCORE));
        let factor = |from: f64, to: f64| times.at_ns(to) as f64 / times.at_ns(from) as f64;
        assert!((factor(1.5, 2.0) - factor(3.0, 3.5)).abs() < 1e-6);
        assert!((factor(-1.0, -0.5) - factor(-3.0, -2.5)).abs() < 1e-6);
    }

    #[test]
    fn transfer_time_follows_the_bandwidth() {
        let mut entries = vec![("p50_ms", 1.0), ("p99_ms", 2.0)];
        let times = Times::try_from(table(&entries)).unwrap();
        assert_eq!(times.transfer_ns(1 << 30, 0.0), 0);
        entries.push(("bytes_per_second", 1e6));
        let times = Times::try_from(table(&entries)).unwrap();
        for z_score in [-P99_Z_SCORE, 0.0, P99_Z_SCORE] {
            assert_eq!(times.transfer_ns(2_500, z_score), 2_500_000);
        }
    }
}
