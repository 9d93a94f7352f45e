//! Where the time of a message went.

use maud::{Markup, html};
use strum::VariantArray;

use super::axis::number;
use super::chart::colour;
use super::tables::share;
use crate::analysis::Sweep;
use crate::measure::Stage;
use crate::model::result::StepReport;
use crate::output::table::UNKNOWN;

/// A row for each rate.
pub(super) fn stages(sweeps: &[Sweep]) -> Markup {
    let steps = || {
        sweeps
            .iter()
            .flat_map(|sweep| sweep.steps().map(move |step| (sweep, step)))
    };
    if steps().all(|(_, step)| step.consumer.stages.is_empty()) {
        return html! {};
    }
    html! {
        h2 { "Where the time goes" }
        p { "A message passes these stages from left to right. Each cell is the mean time in milliseconds, and its bar shows \
             the stage's share of the latency. The floor is roughly the lowest mean latency possible: the wait for the next \
             commit, plus half the time of two PUTs and two GETs on the idle store, since these requests can overlap." }
        div.scroll tabindex="0" role="region" aria-label="Stages, mean ms" {
            table.shares {
                thead { tr { th scope="col" { "rate/s" } th scope="col" { "mean" } th scope="col" { "floor" }
                    @for stage in Stage::VARIANTS { th scope="col" { (<&str>::from(*stage).replace('_', " ")) } } } }
                tbody { @for (sweep, step) in steps() { (row(&sweep.name_of(sweeps, &step.rate.to_string()), sweep, step)) } }
            }
        }
    }
}

fn row(name: &str, sweep: &Sweep, step: &StepReport) -> Markup {
    let stages = &step.consumer.stages;
    let sum_us: f64 = stages.iter().map(|stage| stage.mean_us).sum();
    if sum_us <= 0.0 {
        return html! {};
    }
    html! {
        tr class={ "c" (colour(sweep)) } {
            th scope="row" { (name) }
            td { (number(sum_us / 1e3)) }
            td { (sweep.context.mean_floor_us(step).map_or_else(String::new, |us| number(us / 1e3))) }
            @for stage in Stage::VARIANTS {
                @match stages.iter().find(|summary| summary.stage == *stage) {
                    Some(summary) => (share(&number(summary.mean_us / 1e3), summary.mean_us / sum_us)),
                    // Older results lack a stage.
                    None => td { (UNKNOWN) },
                }
            }
        }
    }
}
