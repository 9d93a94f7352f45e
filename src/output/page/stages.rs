//! The report's breakdown of latency by stage.

use maud::{Markup, html};
use strum::VariantArray;

use super::axis::number;
use super::chart::colour;
use super::tables::share_cell;
use crate::analysis::Sweep;
use crate::measure::Stage;
use crate::model::result::StepReport;
use crate::output::cells::{UNKNOWN, stage_summary};

const INTRODUCTION: &str = "\
    A message passes these stages from left to right. Each cell is the mean time in milliseconds, \
    and its bar shows the stage's share of the latency. The floor is roughly the lowest mean \
    latency possible: the wait for the next commit, plus half the time of two PUTs and two GETs \
    on the idle store, since these requests can overlap.";

/// The section on the stages, with a row for each rate. It is empty if no stage was measured.
pub(super) fn stages(sweeps: &[Sweep]) -> Markup {
    let has_stages = sweeps
        .iter()
        .flat_map(Sweep::steps)
        .any(|step| !step.consumer.stages.is_empty());
    if !has_stages {
        return html! {};
    }
    html! {
        h2 { "Where the time goes" }
        p { (INTRODUCTION) }
        div.scroll tabindex="0" role="region" aria-label="Stages, mean ms" {
            table.shares {
                thead { (header_row()) }
                tbody {
                    @for sweep in sweeps {
                        @for step in sweep.steps() {
                            (row(sweeps, sweep, step))
                        }
                    }
                }
            }
        }
    }
}

fn header_row() -> Markup {
    html! {
        tr {
            th scope="col" { "rate/s" }
            th scope="col" { "mean" }
            th scope="col" { "floor" }
            @for &stage in Stage::VARIANTS {
                th scope="col" { (<&str>::from(stage).replace('_', " ")) }
            }
        }
    }
}

fn row(sweeps: &[Sweep], sweep: &Sweep, step: &StepReport) -> Markup {
    let total_us: f64 = step.consumer.stages.iter().map(|stage| stage.mean_us).sum();
    if total_us <= 0.0 {
        return html! {};
    }
    let floor_ms = sweep.context.mean_floor_us(step).map(|us| number(us / 1e3));
    html! {
        tr class={ "c" (colour(sweep)) } {
            th scope="row" { (sweep.name_of(sweeps, &step.rate.to_string())) }
            td { (number(total_us / 1e3)) }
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
