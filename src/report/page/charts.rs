//! The charts of latency.

use super::axis::{Scale, percentile_x};
use super::chart::{Chart, Dash, GREY, Line, Place, colour};
use super::curves::{Curve, Curves, SOURCE, Series};
use super::limits::{ShownRates, latency_limits};
use crate::base::units::Rate;
use crate::judge::Sweep;
use crate::results::result::Outcome;

/// Confidence intervals are drawn only if there are at most this many sweeps, because more bands
/// would hide each other.
const MAX_SWEEPS_WITH_BANDS: usize = 4;
/// Floors are drawn only if there are at most this many sweeps, because a reader couldn't
/// distinguish more floors.
const MAX_SWEEPS_WITH_FLOORS: usize = 2;

/// The p50, the p99 and the main percentile of each sweep against the rate.
pub(super) fn latency_over_rates(curves: &Curves) -> Chart {
    let sweeps = curves.sweeps;
    let rates = all_rates(sweeps);
    let percentiles = curves.key_percentiles();

    let mut chart = empty_chart_over_rates(&rates);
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
                .filter(|run| run.family == sweep.family)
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
    chart.label_latencies();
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

/// The percentile plot of HdrHistogram's tools. `rate` is the rate that the answer is about.
pub(super) fn latency_by_percentile(curves: &Curves, rate: Rate) -> Chart {
    let sweeps = curves.sweeps;
    let shows_one_rate = all_rates(sweeps) == [rate];

    let shown: Vec<_> = curves.all.iter().collect();
    let mut shown_rates = ShownRates::All;
    let mut title = "Latency by percentile".to_owned();
    if shows_one_rate {
        shown_rates = ShownRates::Only(rate);
        title += &format!(" at {} messages/s", rate.grouped());
    }
    let percentiles = all_percentiles(&shown);

    let mut chart = Chart {
        title,
        x_name: "percentile".to_owned(),
        x_scale: Scale::Percentile,
        places: percentiles.iter().copied().map(percentile_place).collect(),
        joins_gaps: true,
        limits: latency_limits(sweeps, shown_rates),
        source: SOURCE.to_owned(),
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
        line.set = set_name(sweeps, sweep, curve.rate);
        if let Some(verdict) = qualities
            .iter()
            .find_map(|quality| quality.unsteady_verdict())
        {
            // A cross at each percentile would take the place of all the line's markers.
            line.name += &format!(" ({})", verdict.word());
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
    chart.summarize_if_crowded();
    chart
}

/// Names the runs that one range may stand for. They share a colour, and all or none of them are
/// sustained, since an overloaded run would stretch the range of the others.
pub(super) fn set_name(sweeps: &[Sweep], sweep: &Sweep, rate: Rate) -> String {
    let mut parts = Vec::new();
    let alike = sweeps.iter().filter(|other| other.family == sweep.family);
    match alike.count() {
        count if count == sweeps.len() => {}
        1 => parts.push(sweep.full_name()),
        _ => parts.push(sweep.series(sweeps)),
    }
    if let Some(run) = sweep.run_at(rate)
        && run.outcome() != Outcome::Sustained
    {
        parts.push(run.verdict.word().to_owned());
    }
    parts.join(", ")
}

fn percentile_place(percentile: f64) -> Place {
    Place::new(percentile_x(percentile), &format!("{percentile}%"))
}

/// A line of latencies, which is named after its sweep if there are several.
fn latency_line(sweeps: &[Sweep], sweep: &Sweep, name: &str, values: Vec<Option<f64>>) -> Line {
    let mut name = name.to_owned();
    if sweeps.len() > 1 {
        name = format!("{}: {name}", sweep.full_name());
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
        .map(|rate| rate.rate())
        .collect();
    rates.sort_unstable();
    rates.dedup();
    rates
}

/// A chart with a place for each rate, and no lines yet.
fn empty_chart_over_rates(rates: &[Rate]) -> Chart {
    let places: Vec<_> = rates
        .iter()
        .map(|rate| Place::new(rate.per_second(), &rate.grouped()))
        .collect();
    let is_evenly_spaced = places
        .windows(3)
        .all(|three| (three[0].at + three[2].at - 2.0 * three[1].at).abs() < 1e-6);
    Chart {
        title: "End-to-end latency against rate".to_owned(),
        x_name: "messages/s".to_owned(),
        x_scale: if is_evenly_spaced {
            Scale::Linear
        } else {
            Scale::Auto
        },
        places,
        has_ticks_at_places: true,
        joins_gaps: true,
        source: SOURCE.to_owned(),
        ..Chart::default()
    }
}
