//! The report's breakdown of latency by stage.

use maud::{Markup, html};
use strum::VariantArray;

use super::axis::number;
use super::chart::colour;
use super::tables::share_cell;
use crate::analysis::{Sweep, latency};
use crate::measure::Stage;
use crate::model::result::StepReport;
use crate::output::cells::{UNKNOWN, stage_summary};

/// Consecutive stages that a bar shows as one segment.
struct Segment {
    name: &'static str,
    stages: &'static [Stage],
}

const SEGMENTS: [Segment; 5] = [
    Segment {
        name: "waiting for the next commit",
        stages: &[Stage::HandedOver, Stage::Sealed],
    },
    Segment {
        name: "writing the data file",
        stages: &[Stage::Queued, Stage::Encoded, Stage::Stored],
    },
    Segment {
        name: "committing, and finding the commit",
        stages: &[Stage::CommitSent, Stage::Discovered],
    },
    Segment {
        name: "reading the data file",
        stages: &[Stage::Fetched, Stage::Decoded],
    },
    Segment {
        name: "delivering in order",
        stages: &[Stage::Delivered],
    },
];

const ABOUT_BARS: &str = "\
    A message passes these stages from left to right. Each bar divides a run's mean latency \
    among the stages. In an overloaded run, the first stage also includes the wait behind earlier \
    batches.";
const ABOUT_TABLE: &str = "\
    Each cell is the mean time in milliseconds. The best case is about the lowest mean latency \
    possible: the wait for the next commit, plus half the time of two PUTs and two GETs on the \
    idle store, since these requests can overlap.";

/// The section on the stages, with a bar for each run. It is empty if no stage was measured.
pub(super) fn stages(sweeps: &[Sweep]) -> Markup {
    let mut runs = Vec::new();
    for sweep in sweeps {
        for step in sweep.steps() {
            if mean_us(step, Stage::VARIANTS) > 0.0 {
                runs.push((sweep, step));
            }
        }
    }
    if runs.is_empty() {
        return html! {};
    }
    html! {
        h2 { "Where the time goes" }
        p { (ABOUT_BARS) }
        ul.legend {
            @for (index, segment) in SEGMENTS.iter().enumerate() {
                li { span class={ "swatch c" (index) } {} (segment.name) }
            }
        }
        div.stacks {
            @for (sweep, step) in &runs {
                span { (sweep.name_of_run(sweeps, step.rate)) }
                (bar(step))
            }
        }
        details {
            summary { "All stages" }
            p { (ABOUT_TABLE) }
            div.scroll tabindex="0" role="region" aria-label="Stages, mean ms" {
                table.shares {
                    thead { (header_row()) }
                    tbody {
                        @for (sweep, step) in &runs {
                            (row(sweeps, sweep, step))
                        }
                    }
                }
            }
        }
    }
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

/// A run's stacked bar, and its mean latency. All bars are equally long, since one overloaded run
/// would otherwise make the others invisible.
fn bar(step: &StepReport) -> Markup {
    let total_us = mean_us(step, Stage::VARIANTS);
    html! {
        div.stack {
            @for (index, segment) in SEGMENTS.iter().enumerate() {
                @let us = mean_us(step, segment.stages);
                span role="img"
                    class={ "c" (index) }
                    style=(format!("width:{:.1}%", 100.0 * us / total_us))
                    title={ (segment.name) ": " (latency(us / 1e6)) } {}
            }
        }
        b { (latency(mean_latency_us(step) / 1e6)) }
    }
}

fn header_row() -> Markup {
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

fn row(sweeps: &[Sweep], sweep: &Sweep, step: &StepReport) -> Markup {
    let total_us = mean_us(step, Stage::VARIANTS);
    let floor_ms = sweep.context.mean_floor_us(step).map(|us| number(us / 1e3));
    html! {
        tr class={ "c" (colour(sweep)) } {
            th scope="row" { (sweep.name_of_run(sweeps, step.rate)) }
            td { (number(mean_latency_us(step) / 1e3)) }
            td { (floor_ms.unwrap_or_default()) }
            @for &stage in Stage::VARIANTS {
                @if let Some(summary) = stage_summary(step, stage) {
                    (share_cell(&number(summary.mean_us / 1e3), summary.mean_us / total_us))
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
        assert_eq!(
            SEGMENTS.map(|segment| segment.stages).concat(),
            Stage::VARIANTS
        );
    }
}
