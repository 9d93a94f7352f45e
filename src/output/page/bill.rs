//! What a month's bill pays for.

use maud::{Markup, html};

use super::chart::colour;
use super::tables::share;
use crate::analysis::{Sweep, cost_mark};
use crate::model::bill::Charges;
use crate::model::result::Outcome;

/// A row for each sustained rate.
pub(super) fn bills(sweeps: &[Sweep]) -> Markup {
    let steps = sweeps
        .iter()
        .flat_map(|sweep| sweep.steps().map(move |step| (sweep, step)));
    let bills: Vec<_> = steps
        .filter(|(_, step)| step.verdict.outcome == Outcome::Sustained)
        .filter_map(|(sweep, step)| Some((sweep, step, step.bill?)))
        .filter(|(.., bill)| bill.usd_per_month > 0.0)
        .collect();
    if bills.is_empty() {
        return html! {};
    }
    let names = Charges::default().named().map(|(name, _)| name);
    let is_charged = |&index: &usize| {
        bills
            .iter()
            .any(|(.., bill)| bill.parts.named()[index].1 > 0.0)
    };
    let shown = Vec::from_iter((0..names.len()).filter(is_charged));
    html! {
        h2 { "Where the money goes" }
        p { "Each cell is a part of the monthly bill in dollars, and its bar shows that part's share. The minimum cost counts \
             only what can't be avoided: writing, reading and storing the data files, and writing and reading one commit per \
             commit interval." }
        div.scroll tabindex="0" role="region" aria-label="Bill, $ a month" {
            table.shares {
                thead { tr { th scope="col" { "rate/s" } th scope="col" { "$ a month" } th scope="col" { "minimum cost" }
                    @for &index in &shown { th scope="col" { (names[index]) } } } }
                tbody { @for (sweep, step, bill) in &bills { tr class={ "c" (colour(sweep)) } {
                    th scope="row" { (sweep.name_of(sweeps, &step.rate.to_string())) }
                    td { (cost_mark(step)) (format!("{:.2}", bill.usd_per_month)) }
                    td { (format!("{:.2}", bill.floor.total())) }
                    @for usd in shown.iter().map(|&index| bill.parts.named()[index].1) {
                        (share(&format!("{usd:.2}"), usd / bill.usd_per_month))
                    }
                } } }
            }
        }
    }
}
