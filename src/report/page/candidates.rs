//! The chart of a choice among clients and Kafka: the latency of each against its cost.

use super::chart::{Chart, Line, Place, colour};
use super::curves::{Curves, SOURCE, Series};
use super::limits::{ShownRates, cost_limits, latency_limits};
use super::pins::{PinRequest, add_pin};
use crate::base::amounts::dollars;
use crate::base::units::Rate;
use crate::cost::KafkaCost;
use crate::judge::{Run, Sweep};
use crate::results::result::Outcome;

/// A candidate's place on the axis of costs.
struct Point {
    sweep_index: usize,
    usd: f64,
    /// The candidate's name, with what its amount assumes.
    name: String,
}

/// Draws a point for each sweep that has a cost. `pick` is the index of the sweep to take.
pub(super) fn cost_against_latency(curves: &Curves, rate: Rate, pick: Option<usize>) -> Chart {
    let sweeps = curves.sweeps;
    let mut points = Vec::new();
    let mut left_out = Vec::new();
    for (sweep_index, sweep) in sweeps.iter().enumerate() {
        match Point::new(sweep_index, sweep, rate) {
            Some(point) => points.push(point),
            None => left_out.push(format!(
                "{} has no cost, since it didn't sustain the rate.",
                sweep.name
            )),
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
    for (place_index, point) in points.iter().enumerate() {
        point.add_marker(&mut chart, curves, rate, place_index);
        let is_chosen = pick == Some(point.sweep_index);
        let request = PinRequest {
            sweep_index: point.sweep_index,
            rate,
            x: point.usd,
            is_chosen,
            has_cost_axis: true,
            label: None,
        };
        add_pin(&mut chart, curves, request);
    }
    chart.label_latencies();
    chart
}

impl Point {
    /// Returns `None` unless the sweep has sustained the rate.
    fn new(sweep_index: usize, sweep: &Sweep, rate: Rate) -> Option<Self> {
        let run = sweep.run_at(rate)?;
        if run.outcome() != Outcome::Sustained {
            return None;
        }
        let mut name = sweep.name.clone();
        let mut usd = run.cost.ranked_usd();
        if run.measured.has_store() {
            name += &assumptions_of_store(run);
        } else {
            let cost = run.kafka_cost()?;
            usd = cost.range().lowest;
            if let KafkaCost::Estimated(estimates) = &cost {
                name += &format!(", {}, without machines", estimates.first()?.cluster.name);
            }
        }
        Some(Self {
            sweep_index,
            usd,
            name,
        })
    }

    /// Adds a line whose only value is at this point's place.
    fn add_marker(&self, chart: &mut Chart, curves: &Curves, rate: Rate, place_index: usize) {
        let mut series = Series::default();
        for index in 0..chart.places.len() {
            if index == place_index {
                series.push(curves.main_reading(self.sweep_index, rate));
            } else {
                series.push_gap();
            }
        }
        let colour = colour(&curves.sweeps[self.sweep_index]);
        let mut line = Line::solid(self.name.clone(), colour, series.latencies);
        line.qualities[place_index] =
            curves.quality(self.sweep_index, rate, curves.main_percentile);
        chart.add_line_with_band(line, series.intervals);
    }
}

fn assumptions_of_store(run: &Run) -> String {
    let mut text = String::new();
    if run.deployment.machines_usd() > 0.0 {
        text += ", all machines";
    } else if !run.deployment.is_billed {
        text += &format!(", at {} prices", run.price_list());
    }
    if run.measured.client.ages() {
        text += ", at this pace";
    }
    text
}
