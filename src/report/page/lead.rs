//! The large chart that a report opens with. It is chosen to show why the verdict holds.

use super::axis::{Scale, percentile_x};
use super::candidates::cost_against_latency;
use super::chart::{Chart, Line, Place, colour};
use super::charts::{all_rates, latency_by_percentile, latency_over_rates};
use super::curves::{Curves, SOURCE, Series};
use super::limits::{ShownRates, latency_limits};
use super::pins::{PinRequest, add_pin};
use super::timelines::Timelines;
use super::variants::latency_over_option;
use crate::base::amounts::latency;
use crate::base::units::Rate;
use crate::judge::choice::Choice;
use crate::judge::variants::is_store_beside_kafka;
use crate::judge::{Kind, ResultSet, Sweep};
use crate::report::answer::Answer;
use crate::results::result::Outcome;

/// What the chart draws the latency against.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum LeadKind {
    OverRates,
    ByCandidate,
    ByRun,
    ByVariant,
    OverTime,
    ByPercentile,
}

impl LeadKind {
    pub(super) fn choose(results: &ResultSet, answer: &Answer, curves: &Curves) -> Self {
        match results.kind {
            _ if all_rates(curves.sweeps).len() > 1 => Self::OverRates,
            _ if results.conclusion.choice.is_some() => Self::ByCandidate,
            Kind::Runs | Kind::Comparison(_) => Self::ByRun,
            Kind::Variants if !is_store_beside_kafka(curves.sweeps) => Self::ByVariant,
            _ if is_single_unsteady_run(curves, answer.rate) => Self::OverTime,
            _ => Self::ByPercentile,
        }
    }

    pub(super) fn chart(self, results: &ResultSet, answer: &Answer, curves: &Curves) -> Chart {
        let rate = answer.rate;
        match self {
            Self::OverRates => {
                let has_choice = results.conclusion.choice.is_some();
                over_rates(curves, (has_choice || !answer.costs_more()).then_some(rate))
            }
            Self::ByCandidate => {
                let mut picks = results.conclusion.picks();
                // The chart has no amounts for another retention or compression.
                let choice = results.conclusion.choice.as_ref();
                if choice.is_some_and(Choice::falls_back_on_another_topic) {
                    picks.truncate(1);
                }
                cost_against_latency(curves, rate, &picks)
            }
            Self::ByRun => by_run(curves, rate),
            Self::ByVariant => latency_over_option(curves, rate),
            Self::OverTime => over_time(curves.sweeps, rate),
            Self::ByPercentile => by_percentile(curves, rate),
        }
    }
}

/// Whether there is only one sweep, and its rate either was not sustained or has no value for the
/// main percentile.
fn is_single_unsteady_run(curves: &Curves, rate: Rate) -> bool {
    let [sweep] = curves.sweeps else {
        return false;
    };
    let is_sustained = sweep.first().outcome() == Outcome::Sustained;
    !is_sustained || curves.main_reading(0, rate).ms.is_none()
}

/// Marks the runs that meet the objective at the `chosen` rate.
fn over_rates(curves: &Curves, chosen: Option<Rate>) -> Chart {
    let mut chart = latency_over_rates(curves);
    for (sweep_index, sweep) in curves.sweeps.iter().enumerate() {
        for run in sweep.runs() {
            let request = PinRequest {
                has_cost_axis: false,
                sweep_index,
                rate: run.rate(),
                x: run.rate().per_second(),
                is_chosen: chosen == Some(run.rate()),
                label: None,
            };
            add_pin(&mut chart, curves, request);
        }
    }
    chart
}

/// The timeline of the only rate in `sweeps`.
fn over_time(sweeps: &[Sweep], answer_rate: Rate) -> Chart {
    let mut chart = Timelines::read(sweeps, ShownRates::All).percentiles_chart();
    chart.limits = latency_limits(sweeps, ShownRates::Only(answer_rate));
    chart
}

fn by_percentile(curves: &Curves, rate: Rate) -> Chart {
    let percentile = curves.main_percentile;
    let is_single_sweep = curves.sweeps.len() == 1;
    let mut chart = latency_by_percentile(curves, rate);
    for sweep_index in 0..curves.sweeps.len() {
        let mark = curves.quality(sweep_index, rate, percentile).mark();
        let label = match curves.main_reading(sweep_index, rate).ms {
            Some(ms) if is_single_sweep => {
                Some(format!("p{percentile}: {mark}{}", latency(ms / 1e3)))
            }
            _ => None,
        };
        let request = PinRequest {
            has_cost_axis: false,
            sweep_index,
            rate,
            x: percentile_x(percentile),
            is_chosen: is_single_sweep,
            label,
        };
        add_pin(&mut chart, curves, request);
    }
    chart
}

/// The latency of each run, with a line for each set of runs. The reader can thus compare a
/// difference between the sets with the scatter within them.
fn by_run(curves: &Curves, rate: Rate) -> Chart {
    let sweeps = curves.sweeps;
    let sweep_indices: Vec<_> = (0..sweeps.len()).collect();
    let sets: Vec<_> = sweep_indices
        .chunk_by(|&a, &b| sweeps[a].series(sweeps) == sweeps[b].series(sweeps))
        .collect();
    let runs = sets.iter().map(|set| set.len()).max().unwrap_or(0);

    let mut chart = Chart {
        title: format!(
            "p{} of each run at {} messages/s",
            curves.main_percentile,
            rate.grouped()
        ),
        x_name: "run".to_owned(),
        x_scale: Scale::Count,
        places: (1..=runs).map(|run| Place::new(run as f64, &run)).collect(),
        joins_gaps: true,
        limits: latency_limits(sweeps, ShownRates::Only(rate)),
        source: SOURCE.to_owned(),
        ..Chart::default()
    };
    for set in sets {
        add_set_of_runs(&mut chart, curves, set, rate);
    }
    chart
}

/// Adds the pins, the latency and the floor of one set. Each of its runs is a sweep.
fn add_set_of_runs(chart: &mut Chart, curves: &Curves, sweep_indices: &[usize], rate: Rate) {
    let mut series = Series::default();
    for run_index in 0..chart.places.len() {
        let Some(&sweep_index) = sweep_indices.get(run_index) else {
            series.push_gap();
            continue;
        };
        series.push(curves.main_reading(sweep_index, rate));
        let request = PinRequest {
            has_cost_axis: false,
            sweep_index,
            rate,
            x: chart.places[run_index].at,
            is_chosen: false,
            label: None,
        };
        add_pin(chart, curves, request);
    }

    let first_run = &curves.sweeps[sweep_indices[0]];
    let name = first_run.series(curves.sweeps);
    let mut line = Line::solid(name.clone(), colour(first_run), series.latencies);
    for (quality, &sweep_index) in line.qualities.iter_mut().zip(sweep_indices) {
        *quality = curves.quality(sweep_index, rate, curves.main_percentile);
    }
    let floor = Line::dotted(
        format!("{name}: best case"),
        colour(first_run),
        series.floors,
    );
    chart.add_line_with_band(line, series.intervals);
    chart.lines.push(floor);
}
