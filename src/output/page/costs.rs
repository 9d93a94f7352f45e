//! The report's chart of the cost against the rate.

use super::chart::{AxisUnit, Chart, Dash, Line, Quality, colour};
use super::charts::{all_rates, empty_chart_over_rates};
use super::limits::{ShownRates, cost_limits};
use crate::analysis::{Sweep, cost_basis};
use crate::cost::{ClusterName, MonthlyCost};
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;

const SOURCE: &str = "\
    Requests, retention and storage of the sustained rates, from {rate}.json. A bill that is a \
    range is drawn at its high end.";

pub(super) fn cost_over_rates(sweeps: &[Sweep]) -> Chart {
    let rates = all_rates(sweeps);
    let title = if sweeps.iter().any(|sweep| sweep.context.shows_dollars()) {
        "Cost against rate, $ a month"
    } else {
        "The same traffic on S3, $ a month"
    };
    let mut chart = empty_chart_over_rates(title, &rates, SOURCE);
    chart.y_unit = AxisUnit::Dollars;
    chart.limits = cost_limits(sweeps, ShownRates::All);
    chart.assumptions = cost_assumptions(sweeps);
    for sweep in sweeps {
        if sweep.first().has_store() {
            chart.lines.push(store_line(sweeps, sweep, &rates));
            continue;
        }
        for cluster in ClusterName::ALL {
            chart
                .lines
                .extend(cluster_line(sweeps, sweep, &rates, cluster));
        }
    }
    chart
}

/// A sentence on what the costs of a chart are for.
pub(super) fn cost_assumptions(sweeps: &[Sweep]) -> Option<String> {
    let runs = sweeps.iter().flat_map(Sweep::runs);
    Some(format!("The {}.", cost_basis(runs)?))
}

fn store_line(sweeps: &[Sweep], sweep: &Sweep, rates: &[Rate]) -> Line {
    let mut name = sweep.name_of(sweeps, &format!("on {}", sweep.context.prices));
    if sweep.first().client.ages() {
        name += ", at each run's pace";
    }
    let mut line = Line::solid(name, colour(sweep), vec![None; rates.len()]);
    for (index, &rate) in rates.iter().enumerate() {
        let Some(cost) = sustained_step(sweep, rate).map(MonthlyCost::of_run) else {
            continue;
        };
        line.values[index] = Some(cost.high_usd());
        if !cost.doubts.is_empty() {
            line.qualities[index] = Quality::Rough;
        }
    }
    line
}

/// The estimates of a sweep on Kafka; `None` if it has none for this cluster. A price that the user
/// gave is drawn as a limit instead.
fn cluster_line(
    sweeps: &[Sweep],
    sweep: &Sweep,
    rates: &[Rate],
    cluster: ClusterName,
) -> Option<Line> {
    let usd_at = |&rate: &Rate| {
        let cost = sweep.context.kafka_cost(sustained_step(sweep, rate)?)?;
        Some(cost.on(cluster)?.usd_per_month)
    };
    let values: Vec<_> = rates.iter().map(usd_at).collect();
    if values.iter().all(Option::is_none) {
        return None;
    }

    let name = sweep.name_of(sweeps, &format!("{cluster}, without machines"));
    let mut line = Line::solid(name, colour(sweep), values);
    line.dash = dash_of(cluster);
    Some(line)
}

pub(super) fn dash_of(cluster: ClusterName) -> Dash {
    match cluster {
        ClusterName::Tuned | ClusterName::Yours => Dash::Solid,
        ClusterName::Default => Dash::Dashed,
    }
}

fn sustained_step(sweep: &Sweep, rate: Rate) -> Option<&StepReport> {
    sweep
        .step(rate)
        .filter(|step| step.verdict.outcome == Outcome::Sustained)
}
