//! The report's breakdown of latency by stage.

use maud::{Html, html};
use strum::VariantArray;

use super::axis::number;
use super::bars::{Bar, BarChart, Part};
use super::chart::AxisUnit;
use super::groups::{RunGroup, run_groups};
use crate::base::amounts::latency;
use crate::base::measure::Stage;
use crate::judge::{ResultSet, Run, Sweep};
use crate::report::cells::{UNKNOWN, stage_summary};
use crate::results::result::{Outcome, StepReport};

/// The parts of a bar. The last one is for a run whose stages weren't measured, such as Kafka's.
const PART_NAMES: [&str; 6] = [
    "waiting in the producer for a commit",
    "writing the data file",
    "committing, and finding the commit",
    "reading the data file",
    "waiting in the consumer",
    "not measured by stage",
];

/// The consecutive stages that each part stands for.
const PART_STAGES: [&[Stage]; 5] = [
    &[Stage::HandedOver, Stage::Sealed],
    &[Stage::Queued, Stage::Encoded, Stage::Stored],
    &[Stage::CommitSent, Stage::Discovered],
    &[Stage::Fetched, Stage::Decoded],
    &[Stage::Delivered],
];

const ABOUT_TABLE: &str = "\
    Each cell is the mean time in milliseconds. The best case is about the lowest mean latency \
    possible: the wait for the next commit, plus half the time of two PUTs and two GETs on the \
    idle store, since these requests can overlap. In an overloaded run, the first stages also \
    include the wait behind earlier batches.";

/// The section on the stages. It is empty if no stage was measured.
pub(super) fn section(results: &ResultSet) -> Html {
    if !results.sweeps.iter().flat_map(Sweep::runs).any(has_stages) {
        return html! {};
    }
    let chart = BarChart {
        title: "Mean latency, by stage".to_owned(),
        part_names: &PART_NAMES,
        range_name: "up to the slowest run",
        bars: run_groups(results).iter().filter_map(bar).collect(),
        limits: Vec::new(),
        unit: AxisUnit::Milliseconds,
    };
    html! {
        h2 { "Where does the time go?" }
        (chart.draw())
    }
}

/// The mean time of every stage of every run. It is empty if no stage was measured.
pub(super) fn table(sweeps: &[Sweep]) -> Html {
    if !sweeps.iter().flat_map(Sweep::runs).any(has_stages) {
        return html! {};
    }
    html! {
        h3 { "Stages" }
        p { (ABOUT_TABLE) }
        div.scroll tabindex="0" role="region" aria-label="Stages, mean ms" {
            table {
                thead { (header_row()) }
                tbody {
                    @for sweep in sweeps {
                        @for run in sweep.runs().filter(|run| has_stages(run)) {
                            (row(sweeps, sweep, run))
                        }
                    }
                }
            }
        }
    }
}

fn has_stages(run: &Run) -> bool {
    mean_us(&run.measured, Stage::VARIANTS) > 0.0
}

/// The mean time that a message of a run has spent in these stages together.
fn mean_us(step: &StepReport, stages: &[Stage]) -> f64 {
    let summaries = stages
        .iter()
        .filter_map(|&stage| stage_summary(step, stage));
    summaries.map(|summary| summary.mean_us).sum()
}

/// A run's mean latency. The stages can add up to more, because a stage leaves out the negative
/// times that the clocks of two hosts can give it.
fn mean_latency_us(step: &StepReport) -> f64 {
    match &step.consumer.latency {
        Some(summary) => summary.mean_us,
        None => mean_us(step, Stage::VARIANTS),
    }
}

/// The stages of the fastest run, and the range up to the slowest; `None` if nothing was measured.
fn bar(group: &RunGroup) -> Option<Bar> {
    let mut runs = group.runs.clone();
    runs.retain(|run| mean_latency_us(&run.measured) > 0.0);
    runs.sort_by(|a, b| mean_latency_us(&a.measured).total_cmp(&mean_latency_us(&b.measured)));
    let fastest = runs.first()?;
    let slowest = runs.last()?;
    let high_us = mean_latency_us(&slowest.measured);

    let mut label = mean_in_words(&fastest.measured);
    if label != mean_in_words(&slowest.measured) {
        label += &format!(" to {}", mean_in_words(&slowest.measured));
    }
    Some(Bar {
        name: group.name.clone(),
        colour: group.colour,
        parts: parts(fastest),
        high: high_us / 1e3,
        label,
        is_overloaded: runs.iter().any(|run| run.outcome() != Outcome::Sustained),
    })
}

/// A run's mean latency. That of a collapsed run lacks its slowest messages.
fn mean_in_words(step: &StepReport) -> String {
    let mean = latency(mean_latency_us(step) / 1e6);
    if step.verdict.outcome == Outcome::Collapsed {
        format!("over {mean}")
    } else if step.verdict.harness_bound {
        format!("~{mean}")
    } else {
        mean
    }
}

/// Divides a run's mean latency among its stages.
fn parts(run: &Run) -> Vec<Part> {
    let whole_ms = mean_latency_us(&run.measured) / 1e3;
    if !has_stages(run) {
        return vec![Part {
            index: PART_STAGES.len(),
            amount: whole_ms,
        }];
    }
    let mut parts = Vec::new();
    for (index, stages) in PART_STAGES.iter().enumerate() {
        let share = mean_us(&run.measured, stages) / mean_us(&run.measured, Stage::VARIANTS);
        parts.push(Part {
            index,
            amount: share * whole_ms,
        });
    }
    parts
}

fn header_row() -> Html {
    html! {
        tr {
            th scope="col" { "run" }
            th scope="col" { "mean" }
            th scope="col" { "best case" }
            @for &stage in Stage::VARIANTS {
                th scope="col" { (<&str>::from(stage).replace('_', " ")) }
            }
        }
    }
}

fn row(sweeps: &[Sweep], sweep: &Sweep, run: &Run) -> Html {
    let floor_ms = run.mean_floor_us().map(|us| number(us / 1e3));
    html! {
        tr {
            th scope="row" { (sweep.name_of_run(sweeps, run.rate())) }
            td { (number(mean_latency_us(&run.measured) / 1e3)) }
            td { (floor_ms.unwrap_or_default()) }
            @for &stage in Stage::VARIANTS {
                @if let Some(summary) = stage_summary(&run.measured, stage) {
                    td { (number(summary.mean_us / 1e3)) }
                } @else {
                    // Results of older releases don't record every stage.
                    td { (UNKNOWN) }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_has_each_stage_once_and_in_order() {
        assert_eq!(PART_STAGES.concat(), Stage::VARIANTS);
    }
}
