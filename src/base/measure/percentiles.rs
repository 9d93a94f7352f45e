//! Which percentiles a report shows.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::latency::Latencies;
use super::meter::REPORTED_PERCENTILES;

/// A sorted list of distinct percentiles, each above 0 and at most 100.
#[derive(Clone, Debug, PartialEq)]
pub struct Percentiles(Vec<f64>);

impl Percentiles {
    /// The maximum number of percentiles in the list.
    pub const MAX: usize = 20;

    /// The percentiles in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = f64> {
        self.0.iter().copied()
    }

    /// These percentiles and the default ones, which the tables always show.
    pub(crate) fn with_defaults(&self) -> Self {
        let mut all = [&self.0[..], &REPORTED_PERCENTILES].concat();
        all.sort_by(f64::total_cmp);
        all.dedup();
        Self(all)
    }

    /// The percentiles as column names: `p50`, `p99.9`.
    pub fn names(&self) -> impl Iterator<Item = String> {
        self.iter().map(|percentile| format!("p{percentile}"))
    }

    /// The values of the percentiles; empty if nothing was recorded.
    pub fn of(&self, latencies: &Latencies) -> Vec<ChosenPercentile> {
        self.iter()
            .filter_map(|percentile| {
                let us = latencies.percentile_us(percentile)?;
                let supported = is_supported(percentile, latencies.count());
                Some(ChosenPercentile {
                    percentile,
                    us,
                    supported,
                })
            })
            .collect()
    }
}

impl Default for Percentiles {
    fn default() -> Self {
        Self(REPORTED_PERCENTILES.into())
    }
}

impl FromStr for Percentiles {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut percentiles = text
            .split(',')
            .map(parse_percentile)
            .collect::<Result<Vec<_>, _>>()?;
        percentiles.sort_by(f64::total_cmp);
        percentiles.dedup();
        if percentiles.len() > Self::MAX {
            return Err(format!("more than {} percentiles", Self::MAX));
        }
        Ok(Self(percentiles))
    }
}

fn parse_percentile(text: &str) -> Result<f64, String> {
    match text.trim().parse::<f64>() {
        Ok(percentile) if percentile > 0.0 && percentile <= 100.0 => Ok(percentile),
        _ => Err(format!(
            "`{text}` is not a percentile above 0 and at most 100"
        )),
    }
}

impl fmt::Display for Percentiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let texts: Vec<_> = self
            .iter()
            .map(|percentile| percentile.to_string())
            .collect();
        f.write_str(&texts.join(","))
    }
}

/// A percentile is reliable only if at least this many messages are expected above it.
pub(super) const MIN_MESSAGES_BEYOND: f64 = 10.0;

/// Whether `count` values are enough to estimate a percentile, which requires ten values to be
/// expected above it. With fewer, another run may well give a very different result. The 99th
/// percentile needs a thousand values, and the median needs twenty.
pub(crate) fn is_supported(percentile: f64, count: u64) -> bool {
    // The tolerance is for rounding errors: 99.9 % of 10,000 leave 9.999999999999432.
    count as f64 * (100.0 - percentile) / 100.0 > MIN_MESSAGES_BEYOND - 1e-6
}

/// The minimum number of values for a reliable estimate of a percentile; infinite for the 100th.
pub(crate) fn values_to_support(percentile: f64) -> f64 {
    MIN_MESSAGES_BEYOND * 100.0 / (100.0 - percentile)
}

/// A percentile that was chosen, and its value.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ChosenPercentile {
    /// The percentile, above 0 and at most 100.
    pub percentile: f64,
    /// The percentile's value, in microseconds; nearest-rank, within 0.1 %.
    pub us: u64,
    /// Whether at least ten values are expected beyond the percentile; otherwise it says little.
    pub supported: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_choice_is_sorted_and_survives_its_text_form() {
        let percentiles: Percentiles = "99.9, 50,75,50".parse().unwrap();
        assert_eq!(percentiles.to_string(), "50,75,99.9");
        assert_eq!(percentiles.to_string().parse(), Ok(percentiles.clone()));
        assert_eq!(
            percentiles.names().collect::<Vec<_>>(),
            ["p50", "p75", "p99.9"]
        );
        assert_eq!(Percentiles::default().to_string(), "50,75,85,95,99");
    }

    #[test]
    fn invalid_percentiles_are_refused() {
        let many: Vec<_> = (1..=21).map(|percentile| percentile.to_string()).collect();
        for text in [
            "",
            "0",
            "-1",
            "101",
            "x",
            "50,",
            "nan",
            "inf",
            &many.join(","),
        ] {
            assert!(text.parse::<Percentiles>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_percentile_needs_ten_values_beyond_it() {
        for (percentile, count, supported) in [
            (50.0, 20, true),
            (50.0, 19, false),
            (99.0, 1_000, true),
            (99.0, 999, false),
            (99.9, 10_000, true),
            (99.9, 9_999, false),
            (100.0, u64::MAX, false),
        ] {
            assert_eq!(
                is_supported(percentile, count),
                supported,
                "{percentile} of {count}"
            );
        }
    }
}
