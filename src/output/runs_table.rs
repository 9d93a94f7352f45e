//! The printed table that sums up several runs of the same sweep.

use statrs::statistics::{Data, Median};

use super::cells::{Percentile, UNSURE_MARK};
use super::table::{Row, text_table};
use crate::analysis::RunVerdict;
use crate::cost::MonthlyCost;
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;

/// The median, the lowest and the highest value of each figure, with one row for each rate.
pub(super) fn runs_table(runs: &[Vec<StepReport>]) -> String {
    let mut rates: Vec<_> = runs.iter().flatten().map(|step| step.rate).collect();
    rates.sort_unstable();
    rates.dedup();

    let rows = rates.into_iter().map(|rate| row(runs, rate));
    let table = text_table(rows, &[]);
    format!("the median of the runs (and the lowest and the highest):\n{table}")
}

fn row(runs: &[Vec<StepReport>], rate: Rate) -> Row {
    let mut steps: Vec<_> = runs
        .iter()
        .flatten()
        .filter(|step| step.rate == rate)
        .collect();
    let attempted = steps.len();
    let sustained = steps
        .iter()
        .filter(|step| RunVerdict::of(step) == RunVerdict::Sustained)
        .count();

    // The figures leave out collapsed runs, because their latencies lack the slow messages.
    steps.retain(|step| step.verdict.outcome != Outcome::Collapsed);
    vec![
        ("rate/s", rate.grouped()),
        ("sustained", format!("{sustained} of {attempted}")),
        ("p50 ms", latency_cell(&steps, Percentile::P50)),
        ("p99 ms", latency_cell(&steps, Percentile::P99)),
        ("$/month", cost_cell(&steps)),
    ]
}

/// The cell for one percentile over all runs, in milliseconds. It is marked with `~` if any run has
/// too few samples for this percentile.
fn latency_cell(steps: &[&StepReport], percentile: Percentile) -> String {
    let is_unsure = steps
        .iter()
        .any(|step| !percentile.mark_in(step).is_empty());
    let mark = if is_unsure { UNSURE_MARK } else { "" };
    let values_ms = steps
        .iter()
        .filter_map(|step| step.consumer.latency.as_ref())
        .map(|latency| percentile.us_in(latency) as f64 / 1e3)
        .collect();
    format!("{mark}{}", median_and_range(values_ms))
}

/// The cell for the high ends of the runs' costs. It is marked with `~` if any cost is in doubt.
fn cost_cell(steps: &[&StepReport]) -> String {
    let costs: Vec<_> = steps
        .iter()
        .filter_map(|step| MonthlyCost::if_known(step))
        .collect();
    let is_unsure = costs.iter().any(|cost| !cost.doubts.is_empty());
    let mark = if is_unsure { UNSURE_MARK } else { "" };
    let amounts = costs.iter().map(MonthlyCost::high_usd).collect();
    format!("{mark}{}", median_and_range(amounts))
}

fn median_and_range(mut values: Vec<f64>) -> String {
    values.sort_by(f64::total_cmp);
    match values[..] {
        [] => "-".to_owned(),
        [only] => format!("{only:.1}"),
        [low, .., high] => {
            let median = Data::new(values).median();
            format!("{median:.1} ({low:.1}-{high:.1})")
        }
    }
}
