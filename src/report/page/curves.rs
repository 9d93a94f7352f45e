//! The latencies that the charts show, as read from the interval logs.

use super::PageError;
use super::chart::ConfidenceInterval;
use crate::base::input;
use crate::base::measure::{Latencies, Percentiles};
use crate::base::units::Rate;
use crate::judge::{Run, Sweep};
use crate::results::files::latencies_of_log;
use crate::results::result::Outcome;
use crate::spec::assertion::Assertion;

const PERCENTILES: &str = "10,25,50,75,90,95,98,99,99.5,99.8,99.9,99.95,99.99,99.999";

/// The note below each chart of these latencies.
pub(super) const SOURCE: &str = "\
    From the interval logs, {rate}.hlog. A run is left out if a consumer never caught up. So are \
    percentiles with fewer than ten messages beyond them.";

/// The latencies of all rates. Collapsed rates are left out, because their latencies lack the slow
/// messages.
pub(super) struct Curves<'a> {
    pub(super) sweeps: &'a [Sweep],
    /// The percentile that the charts are mainly about.
    pub(super) main_percentile: f64,
    pub(super) all: Vec<Curve>,
}

/// The latencies of one rate in one sweep.
pub(super) struct Curve {
    pub(super) sweep_index: usize,
    pub(super) rate: Rate,
    /// A point for each percentile that has enough messages.
    points: Vec<Point>,
}

struct Point {
    percentile: f64,
    ms: f64,
}

/// A chart's data for one latency percentile at one message rate. Unknown values are `None`.
#[derive(Default)]
pub(super) struct Reading {
    pub(super) ms: Option<f64>,
    interval_ms: Option<ConfidenceInterval>,
    pub(super) floor_ms: Option<f64>,
}

/// The data of one line in a chart. Each vector has one element per x position.
#[derive(Default)]
pub(super) struct Series {
    pub(super) latencies: Vec<Option<f64>>,
    pub(super) intervals: Vec<Option<ConfidenceInterval>>,
    pub(super) floors: Vec<Option<f64>>,
}

impl Series {
    pub(super) fn push(&mut self, reading: Reading) {
        self.latencies.push(reading.ms);
        self.intervals.push(reading.interval_ms);
        self.floors.push(reading.floor_ms);
    }

    /// Appends an x position at which the line has no value.
    pub(super) fn push_gap(&mut self) {
        self.push(Reading::default());
    }
}

impl Curve {
    pub(super) fn percentiles(&self) -> impl Iterator<Item = f64> {
        self.points.iter().map(|point| point.percentile)
    }

    fn ms(&self, percentile: f64) -> Option<f64> {
        let point = self
            .points
            .iter()
            .find(|point| point.percentile == percentile)?;
        Some(point.ms)
    }
}

impl<'a> Curves<'a> {
    pub(super) fn read(sweeps: &'a [Sweep]) -> Result<Self, PageError> {
        let percentiles = PERCENTILES.parse().map_err(PageError::Percentiles)?;
        let mut curves = Vec::new();
        for (sweep_index, sweep) in sweeps.iter().enumerate() {
            for rate in &sweep.rates {
                if rate.measured.verdict.outcome == Outcome::Collapsed {
                    continue;
                }
                curves.push(Curve {
                    sweep_index,
                    rate: rate.rate(),
                    points: read_points(rate, &percentiles)?,
                });
            }
        }
        Ok(Self {
            sweeps,
            main_percentile: main_percentile(sweeps, &curves),
            all: curves,
        })
    }

    pub(super) fn reading(&self, sweep_index: usize, rate: Rate, percentile: f64) -> Reading {
        let sweep = &self.sweeps[sweep_index];
        let Some(run) = sweep.run_at(rate) else {
            return Reading::default();
        };
        let ms = self
            .curve(sweep_index, rate)
            .and_then(|curve| curve.ms(percentile));
        let interval_ms = match run.measured.bounds(percentile) {
            Some(bounds) if ms.is_some() && bounds.low_us > 0 => Some(ConfidenceInterval {
                low: bounds.low_us as f64 / 1e3,
                high: bounds.high_us.map(|us| us as f64 / 1e3),
            }),
            _ => None,
        };
        let floor_seconds = run.floor_seconds(percentile);
        Reading {
            ms,
            interval_ms,
            floor_ms: floor_seconds.map(|seconds| seconds * 1e3),
        }
    }

    /// The p50, the p99 and the main percentile, each once and in ascending order.
    pub(super) fn key_percentiles(&self) -> Vec<f64> {
        let mut percentiles = vec![50.0, 99.0, self.main_percentile];
        percentiles.sort_by(f64::total_cmp);
        percentiles.dedup();
        percentiles
    }

    /// The reading of the main percentile.
    pub(super) fn main_reading(&self, sweep_index: usize, rate: Rate) -> Reading {
        self.reading(sweep_index, rate, self.main_percentile)
    }

    fn curve(&self, sweep_index: usize, rate: Rate) -> Option<&Curve> {
        self.all
            .iter()
            .find(|curve| curve.sweep_index == sweep_index && curve.rate == rate)
    }
}

/// The highest percentile on which the objective sets a limit. If the objective limits no
/// percentile, returns p99, or the median if no rate has enough messages for a p99.
fn main_percentile(sweeps: &[Sweep], curves: &[Curve]) -> f64 {
    let highest_limited = sweeps
        .iter()
        .flat_map(|sweep| sweep.objective())
        .filter_map(Assertion::percentile)
        .reduce(f64::max);
    if let Some(percentile) = highest_limited {
        return percentile;
    }
    let has_p99 = curves.iter().any(|curve| curve.ms(99.0).is_some());
    if has_p99 { 99.0 } else { 50.0 }
}

/// Reads `percentiles` from a rate's interval log, and adds the percentiles that the user chose.
fn read_points(rate: &Run, percentiles: &Percentiles) -> Result<Vec<Point>, PageError> {
    let mut values = percentiles.of(&read_log(rate)?);
    values.extend_from_slice(&rate.measured.consumer.percentiles);
    values.retain(|value| value.supported);
    let points = values.iter().map(|value| Point {
        percentile: value.percentile,
        ms: value.us as f64 / 1e3,
    });
    Ok(points.collect())
}

fn read_log(rate: &Run) -> Result<Latencies, PageError> {
    let file = rate.file_with_extension("hlog");
    let name = file.display().to_string();
    let log = input::read_log(&file).map_err(|cause| PageError::Io { file, cause })?;
    Ok(latencies_of_log(&name, &log)?)
}
