//! The chart of a choice among clients and Kafka: the latency of each against its cost.

use super::chart::{Chart, Line, Place, Quality, colour};
use super::curves::{Curves, SOURCE, Series};
use super::limits::{ShownRates, cost_limits, latency_limits};
use super::pins::{PinRequest, add_pin};
use crate::base::amounts::dollars;
use crate::base::units::Rate;
use crate::cost::KafkaCost;
use crate::judge::{Run, Sweep};
use crate::report::answer::bill_remark;
use crate::results::result::Outcome;

/// An amount of a candidate on the axis of costs.
struct Point {
    sweep_index: usize,
    usd: f64,
    /// What tells this amount from the candidate's other one.
    label: Option<String>,
}

/// Draws each sweep that has a cost. Kafka has a point for each cluster on which it is estimated.
/// `picks` has the index of the sweep to take, and then that for the other case.
pub(super) fn cost_against_latency(curves: &Curves, rate: Rate, picks: &[usize]) -> Chart {
    let sweeps = curves.sweeps;
    let mut points = Vec::new();
    let mut left_out = Vec::new();
    for (sweep_index, sweep) in sweeps.iter().enumerate() {
        match Point::all_of(sweep_index, sweep, rate) {
            Some(own) => points.extend(own),
            None => left_out.push(format!("{} has no cost at this rate.", sweep.name)),
        }
    }
    points.sort_by(|a, b| a.usd.total_cmp(&b.usd));

    let mut chart = Chart {
        title: format!(
            "p{} against cost at {} messages/s",
            curves.main_percentile,
            rate.grouped()
        ),
        x_name: "$ a month".to_owned(),
        places: points
            .iter()
            .map(|point| Place::new(point.usd, &dollars(point.usd)))
            .collect(),
        joins_gaps: true,
        has_only_markers: true,
        limits: latency_limits(sweeps, ShownRates::Only(rate)),
        assumptions: (!left_out.is_empty()).then(|| left_out.join(" ")),
        source: SOURCE.to_owned(),
        ..Chart::default()
    };
    for mut limit in cost_limits(sweeps, ShownRates::Only(rate)) {
        limit.is_vertical = true;
        chart.limits.push(limit);
    }
    for sweep_index in 0..sweeps.len() {
        add_markers(&mut chart, curves, rate, sweep_index, &points);
    }
    let mut advice: Vec<_> = picks.iter().zip(["take", "otherwise"]).collect();
    for point in points {
        let mut words = Vec::from_iter(point.label);
        // Only a candidate's cheapest point carries the advice.
        for (_, word) in advice.extract_if(.., |(index, _)| **index == point.sweep_index) {
            words.insert(0, word.to_owned());
        }
        let request = PinRequest {
            sweep_index: point.sweep_index,
            rate,
            x: point.usd,
            is_chosen: true,
            has_cost_axis: true,
            label: Some(words.join(": ")),
        };
        add_pin(&mut chart, curves, request);
    }
    chart.label_latencies();
    chart
}

impl Point {
    /// Returns `None` unless the sweep has sustained the rate, and has a cost.
    fn all_of(sweep_index: usize, sweep: &Sweep, rate: Rate) -> Option<Vec<Self>> {
        let run = sweep.run_at(rate)?;
        if run.outcome() != Outcome::Sustained {
            return None;
        }
        let point = |usd, label| Self {
            sweep_index,
            usd,
            label,
        };
        if run.measured.has_store() {
            return Some(vec![point(run.cost.ranked_usd(), None)]);
        }
        Some(match run.kafka_cost()? {
            KafkaCost::Given(usd) => vec![point(usd, None)],
            KafkaCost::Estimated(costs) => costs
                .iter()
                .map(|cost| point(cost.usd_per_month, Some(cost.cluster.name.to_string())))
                .collect(),
        })
    }
}

/// Adds a line whose only values are at the places of one sweep's points.
fn add_markers(
    chart: &mut Chart,
    curves: &Curves,
    rate: Rate,
    sweep_index: usize,
    points: &[Point],
) {
    let sweep = &curves.sweeps[sweep_index];
    let Some(run) = sweep.run_at(rate) else {
        return;
    };
    let mut series = Series::default();
    let mut qualities = Vec::new();
    for point in points {
        if point.sweep_index == sweep_index {
            series.push(curves.main_reading(sweep_index, rate));
            qualities.push(curves.quality(sweep_index, rate, curves.main_percentile));
        } else {
            series.push_gap();
            qualities.push(Quality::Firm);
        }
    }
    let mut line = Line::solid(legend_name(sweep, run), colour(sweep), series.latencies);
    line.qualities = qualities;
    chart.add_line_with_band(line, series.intervals);
}

/// A candidate's name, with what its amount assumes.
fn legend_name(sweep: &Sweep, run: &Run) -> String {
    let mut name = sweep.name.clone();
    if !sweep.carries_topic() {
        name += ", for reference";
    }
    let mut assumptions = run.cost.pace().to_owned();
    if !run.measured.has_store() && run.info.pricing.broker_usd_per_month.is_none() {
        assumptions += " without machines";
    }
    assumptions += &bill_remark(run);
    if !assumptions.is_empty() {
        name += &format!(" (cost{assumptions})");
    }
    name
}
