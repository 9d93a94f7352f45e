//! The charts of latency.

use super::axis::{Scale, percentile_x};
use super::chart::{Chart, Dash, GREY, Line, Place, Quality, colour};
use super::costs::cost_over_rates;
use super::curves::{Curve, Curves, SOURCE, Series};
use super::limits::{ShownRates, latency_limits};
use crate::analysis::Sweep;
use crate::model::units::Rate;

/// The maximum number of lines in one chart. A reader couldn't distinguish more lines.
const MAX_LINES: usize = 8;
/// Confidence intervals are drawn only if there are at most this many sweeps, because more bands
/// would hide each other.
const MAX_SWEEPS_WITH_BANDS: usize = 4;
/// Floors are drawn only if there are at most this many sweeps, because a reader couldn't
/// distinguish more floors.
const MAX_SWEEPS_WITH_FLOORS: usize = 2;

/// The charts that suit results of any kind. `rate` is the rate that the answer is about.
pub(super) fn overview(curves: &Curves, rate: Rate) -> Vec<Chart> {
    let mut charts = vec![latency_by_percentile(curves, rate)];
    if all_rates(curves.sweeps).len() > 1 {
        charts.push(latency_over_rates(curves));
        charts.push(cost_over_rates(curves.sweeps));
    }
    charts
}

/// The latency against the rate, for the report. A single sweep also shows its floor.
pub(super) fn latency_over_rates(curves: &Curves) -> Chart {
    let mut chart = percentiles_over_rates(curves);
    if let [sweep] = curves.sweeps {
        let rates = all_rates(curves.sweeps);
        let series = series_over_rates(curves, 0, &rates, curves.main_percentile);
        let name = format!("best case of p{}", curves.main_percentile);
        chart
            .lines
            .push(floor_line(curves.sweeps, sweep, &name, series.floors));
    }
    chart
}

/// The latency against the rate, with its values written beside the points.
pub(super) fn labelled_latency_over_rates(curves: &Curves) -> Chart {
    let mut chart = percentiles_over_rates(curves);
    chart.title = "End-to-end latency against rate".to_owned();
    chart.label_latencies();
    chart
}

/// The p50, the p99 and the main percentile of each sweep against the rate.
fn percentiles_over_rates(curves: &Curves) -> Chart {
    let sweeps = curves.sweeps;
    let rates = all_rates(sweeps);
    let percentiles = curves.key_percentiles();

    let mut chart = empty_chart_over_rates("Latency against rate, ms", &rates, SOURCE);
    chart.limits = latency_limits(sweeps, ShownRates::All);
    if sweeps.len() > 1 {
        // A linear axis would press the lines of the fastest sweep together.
        chart.y_scale = Scale::Log;
    }
    for (sweep_index, sweep) in sweeps.iter().enumerate() {
        for &percentile in &percentiles {
            let series = series_over_rates(curves, sweep_index, &rates, percentile);
            let mut line = latency_line(sweeps, sweep, &format!("p{percentile}"), series.latencies);
            for (quality, &rate) in line.qualities.iter_mut().zip(&rates) {
                *quality = curves.quality(sweep_index, rate, percentile);
            }
            line.dash = Dash::of_percentile(percentile);
            let runs = sweeps
                .iter()
                .filter(|run| run.colour == sweep.colour)
                .count();
            if runs > 1 {
                let name = sweep.series(sweeps);
                line.shared_name = Some(format!("{name}: p{percentile} of {runs} runs"));
            }
            if sweeps.len() <= MAX_SWEEPS_WITH_BANDS {
                chart.add_line_with_band(line, series.intervals);
            } else {
                chart.lines.push(line);
            }
        }
    }
    chart
}

fn series_over_rates(
    curves: &Curves,
    sweep_index: usize,
    rates: &[Rate],
    percentile: f64,
) -> Series {
    let mut series = Series::default();
    for &rate in rates {
        series.push(curves.reading(sweep_index, rate, percentile));
    }
    series
}

/// The percentile plot of HdrHistogram's tools. If several sweeps all have `rate`, only that rate
/// is shown, so that each sweep keeps its colour.
pub(super) fn latency_by_percentile(curves: &Curves, rate: Rate) -> Chart {
    let sweeps = curves.sweeps;
    let is_common_rate = sweeps.len() > 1 && sweeps.iter().all(|sweep| sweep.step(rate).is_some());
    let shows_one_rate = is_common_rate || all_rates(sweeps) == [rate];

    let mut candidates: Vec<_> = curves.all.iter().collect();
    let mut shown_rates = ShownRates::All;
    if shows_one_rate {
        candidates.retain(|curve| curve.rate == rate);
        shown_rates = ShownRates::Only(rate);
    }
    let shown = thinned_out(&candidates);
    let percentiles = all_percentiles(&shown);

    let mut chart = Chart {
        title: "Latency by percentile, ms".to_owned(),
        x_name: "percentile".to_owned(),
        x_scale: Scale::Percentile,
        places: percentiles.iter().copied().map(percentile_place).collect(),
        joins_gaps: true,
        limits: latency_limits(sweeps, shown_rates),
        source: format!("{} of {} rates. {SOURCE}", shown.len(), curves.all.len()),
        ..Chart::default()
    };
    for curve in shown {
        let sweep = &sweeps[curve.sweep_index];
        let mut series = Series::default();
        let mut qualities = Vec::new();
        for &percentile in &percentiles {
            series.push(curves.reading(curve.sweep_index, curve.rate, percentile));
            qualities.push(curves.quality(curve.sweep_index, curve.rate, percentile));
        }

        let name = format!("{}/s", curve.rate.grouped());
        let mut line = latency_line(sweeps, sweep, &name, series.latencies);
        if qualities.contains(&Quality::Unsustained) {
            // A cross at each percentile would take the place of all the line's markers.
            line.name += " (not sustained)";
        } else {
            line.qualities = qualities;
        }
        // Several rates get no bands, because their bands would hide each other.
        if shows_one_rate && sweeps.len() <= MAX_SWEEPS_WITH_BANDS {
            chart.add_line_with_band(line, series.intervals);
        } else {
            chart.lines.push(line);
        }
        if shows_one_rate && sweeps.len() <= MAX_SWEEPS_WITH_FLOORS {
            let floor = floor_line(sweeps, sweep, "best case", series.floors);
            chart.lines.push(floor);
        }
    }
    chart
}

fn percentile_place(percentile: f64) -> Place {
    Place::new(percentile_x(percentile), &format!("{percentile}%"))
}

/// A line of latencies. Its name ends in "(slow client)" if Kafka's client held messages back at
/// any rate.
fn latency_line(sweeps: &[Sweep], sweep: &Sweep, name: &str, values: Vec<Option<f64>>) -> Line {
    let mut name = name.to_owned();
    if sweeps.len() > 1 {
        name = format!("{}: {name}", sweep.full_name());
    }
    let is_held_back = sweep
        .steps()
        .any(|step| step.kafka_limits.client_limit().is_some());
    if is_held_back {
        name.push_str(" (slow client)");
    }
    Line::solid(name, colour(sweep), values)
}

/// A dotted line for a sweep's latency floor. It is grey if there is only one sweep, and otherwise
/// has the colour of its sweep.
fn floor_line(sweeps: &[Sweep], sweep: &Sweep, name: &str, values: Vec<Option<f64>>) -> Line {
    let colour = if sweeps.len() == 1 {
        GREY
    } else {
        colour(sweep)
    };
    Line::dotted(sweep.name_of(sweeps, name), colour, values)
}

/// The percentiles of all curves, each once and in ascending order.
fn all_percentiles(curves: &[&Curve]) -> Vec<f64> {
    let mut percentiles: Vec<_> = curves
        .iter()
        .flat_map(|curve| curve.percentiles())
        .collect();
    percentiles.sort_by(f64::total_cmp);
    percentiles.dedup();
    percentiles
}

/// The rates of all sweeps, each once and in ascending order.
pub(super) fn all_rates(sweeps: &[Sweep]) -> Vec<Rate> {
    let mut rates: Vec<_> = sweeps
        .iter()
        .flat_map(|sweep| &sweep.rates)
        .map(|rate| rate.result.rate)
        .collect();
    rates.sort_unstable();
    rates.dedup();
    rates
}

/// A chart with a place for each rate, and no lines yet.
pub(super) fn empty_chart_over_rates(title: &str, rates: &[Rate], source: &str) -> Chart {
    let places: Vec<_> = rates
        .iter()
        .map(|rate| Place::new(rate.per_second(), rate))
        .collect();
    let is_evenly_spaced = places
        .windows(3)
        .all(|three| (three[0].at + three[2].at - 2.0 * three[1].at).abs() < 1e-6);
    Chart {
        title: title.to_owned(),
        x_name: "messages/s".to_owned(),
        x_scale: if is_evenly_spaced {
            Scale::Linear
        } else {
            Scale::Auto
        },
        places,
        has_ticks_at_places: true,
        joins_gaps: true,
        source: source.to_owned(),
        ..Chart::default()
    }
}

/// At most [`MAX_LINES`] elements, evenly spaced, with the first and the last among them.
fn thinned_out<T: Copy>(all: &[T]) -> Vec<T> {
    let count = all.len().min(MAX_LINES);
    if count <= 1 {
        return all.to_vec();
    }
    let last_index = all.len() - 1;
    (0..count)
        .map(|i| all[i * last_index / (count - 1)])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selection_keeps_the_first_and_the_last() {
        let all: Vec<_> = (0..100).collect();
        let shown = thinned_out(&all);
        assert_eq!(shown.len(), MAX_LINES);
        assert_eq!(shown[0], 0);
        assert_eq!(shown[MAX_LINES - 1], 99);

        assert_eq!(thinned_out(&all[..1]), [0]);
        assert!(thinned_out::<u8>(&[]).is_empty());
    }
}
