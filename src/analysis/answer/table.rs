//! The one table of an answer.

use super::Side;
use crate::analysis::doubt::{marked_cost, marked_latency, range};
use crate::analysis::figure::{Figure, dollars, latency};
use crate::analysis::{CatchUp, RunContext};
use crate::model::result::{Outcome, StepReport};

/// What follows the dollars in a cell with Kafka's estimate.
pub(super) const ESTIMATE: &str = "+ machines (estimate)";

/// A row for each rate, side or candidate. Cells have their units.
#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    pub(crate) head: Vec<String>,
    pub(crate) rows: Vec<Vec<String>>,
}

impl Table {
    /// Builds a table from rows that name their columns. A column without values is left out.
    pub(super) fn new(rows: Vec<Vec<(String, String)>>) -> Self {
        let is_used = |column: usize| rows.iter().any(|row| !row[column].1.is_empty());
        let columns =
            Vec::from_iter((0..rows.first().map_or(0, Vec::len)).filter(|&column| is_used(column)));
        Self {
            head: columns
                .iter()
                .map(|&column| rows[0][column].0.clone())
                .collect(),
            rows: rows
                .iter()
                .map(|row| {
                    columns
                        .iter()
                        .map(|&column| row[column].1.clone())
                        .collect()
                })
                .collect(),
        }
    }

    pub(crate) fn hide_estimates(&mut self) {
        for cell in self
            .rows
            .iter_mut()
            .flatten()
            .filter(|cell| cell.ends_with(ESTIMATE))
        {
            "see the report".clone_into(cell);
        }
    }

    /// Builds a row for each rate of each side. `heading` heads the column with the sides' names.
    pub(super) fn from_sides(heading: &str, sides: &[Side]) -> Self {
        let mut steps = Vec::from_iter(
            sides
                .iter()
                .flat_map(|side| side.steps.iter().map(move |&step| (side, step))),
        );
        steps.sort_by_key(|(_, step)| step.rate);
        let has_rates = steps.iter().any(|(_, step)| step.rate != steps[0].1.rate);
        let limited = Vec::from_iter(
            steps
                .iter()
                .flat_map(|(side, step)| side.context.percentiles(step)),
        );
        let deciding = limited.iter().copied().reduce(f64::max).unwrap_or(99.0);
        let mut percentiles = [50.0, 99.0, deciding].to_vec();
        percentiles.sort_by(f64::total_cmp);
        percentiles.dedup();
        let row = |&(side, step): &(&Side, &StepReport)| {
            let cell =
                |name: &str, text: Option<String>| (name.to_owned(), text.unwrap_or_default());
            let mut row = vec![
                cell(heading, side.name.clone()),
                cell("rate/s", has_rates.then(|| step.rate.grouped())),
            ];
            for &percentile in &percentiles {
                row.push(cell(
                    &format!("p{percentile}"),
                    Some(percentile_cell(step, percentile)),
                ));
                if percentile == deciding {
                    let ends = step
                        .bounds(percentile)
                        .and_then(|bounds| Some((bounds.low_us, bounds.high_us?)));
                    row.push(cell("95 % sure", ends.map(|(low, high)| range(low, high))));
                }
            }
            row.extend([
                cell(
                    "clocks",
                    step.uncertainty_seconds()
                        .map(|seconds| format!("± {}", latency(seconds))),
                ),
                cell(
                    "catching up",
                    CatchUp::new(step).map(|catch_up| catch_up.to_string()),
                ),
                cell("verdict", Some(verdict_cell(step, side.context))),
                cell("a month", cost_cell(step, side.context)),
            ]);
            row
        };
        Self::new(steps.iter().map(row).collect())
    }
}

/// A percentile, marked `~` if the run is too short for it. A collapsed rate lacks its slow
/// messages, so it gets a dash.
fn percentile_cell(step: &StepReport, percentile: f64) -> String {
    let Some(summary) = step
        .consumer
        .latency
        .as_ref()
        .filter(|_| step.verdict.outcome != Outcome::Collapsed)
    else {
        return "-".to_owned();
    };
    let usual = [(50, summary.p50_us), (99, summary.p99_us)]
        .into_iter()
        .find(|&(p, _)| f64::from(p) == percentile);
    let seconds = usual
        .map(|(_, us)| us as f64 / 1e6)
        .or(Figure::Percentile(percentile).value(step).ok());
    seconds.map_or("-".to_owned(), |seconds| {
        marked_latency(step, percentile, seconds)
    })
}

fn verdict_cell(step: &StepReport, context: &RunContext) -> String {
    let word: &str = match step.verdict.outcome {
        Outcome::Sustained if step.tentative || !context.limits(step).is_empty() => {
            context.decision(step).into()
        }
        outcome => outcome.into(),
    };
    match (step.producer.interrupted, step.verdict.harness_bound) {
        (true, _) => format!("{word} (partial, {:.0} s)", step.producer.sending_seconds),
        (false, true) => format!("{word} (slow client)"),
        (false, false) => word.to_owned(),
    }
}

/// A rate that isn't sustained has no steady state, and so no cost.
fn cost_cell(step: &StepReport, context: &RunContext) -> Option<String> {
    if step.verdict.outcome != Outcome::Sustained {
        return None;
    }
    if !step.has_store() {
        let estimate = context
            .kafka_estimate(step)
            .map(|cost| cost.usd_per_month());
        return estimate
            .map(|usd| format!("{} {ESTIMATE}", dollars(usd)))
            .or(context.broker_usd.map(dollars));
    }
    let usd = marked_cost(step);
    Some(if context.is_billed {
        usd
    } else {
        format!("{usd} at {} prices", context.price_list())
    })
}
