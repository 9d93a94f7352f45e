//! The report's breakdown of the monthly bill.

use maud::{Markup, html};

use super::chart::colour;
use super::tables::share_cell;
use crate::analysis::Sweep;
use crate::cost::{MonthlyCost, minimum_usd};
use crate::model::amounts::three_digits;
use crate::model::cost::bill::{Bill, Charges};
use crate::model::result::{Outcome, StepReport};

const INTRODUCTION: &str = "\
    Each cell is a part of the monthly bill in dollars, and its bar shows that part's share. The \
    minimum cost counts only what can't be avoided: writing, reading and storing the data files, \
    and writing and reading one commit per commit interval. If a bill is a range, the parts add up to \
    its low end.";

/// A sustained rate that costs money.
struct BilledRate<'a> {
    sweep: &'a Sweep,
    step: &'a StepReport,
    bill: Bill,
}

/// The column of one charge.
struct Column {
    name: &'static str,
    /// The index of the charge in [`Charges::named`].
    index: usize,
}

impl Column {
    fn usd_in(&self, bill: &Bill) -> f64 {
        let (_, usd) = bill.parts.named()[self.index];
        usd
    }
}

/// The section on the bills, with a row for each sustained rate. It is empty if none costs money.
pub(super) fn bills(sweeps: &[Sweep]) -> Markup {
    let rates = billed_rates(sweeps);
    if rates.is_empty() {
        return html! {};
    }
    let columns = charged_columns(&rates);
    html! {
        @if sweeps.iter().any(|sweep| sweep.context.shows_dollars()) {
            h2 { "Where the money goes" }
        } @else {
            h2 { "The same traffic on S3" }
        }
        p { (INTRODUCTION) }
        div.scroll tabindex="0" role="region" aria-label="Bill, $ a month" {
            table.shares {
                thead { (header_row(&columns)) }
                tbody {
                    @for rate in &rates {
                        (row(sweeps, rate, &columns))
                    }
                }
            }
        }
    }
}

fn billed_rates(sweeps: &[Sweep]) -> Vec<BilledRate<'_>> {
    let mut rates = Vec::new();
    for sweep in sweeps {
        for step in sweep.steps() {
            let Some(bill) = step.bill else {
                continue;
            };
            if step.verdict.outcome == Outcome::Sustained && bill.usd_per_month > 0.0 {
                rates.push(BilledRate { sweep, step, bill });
            }
        }
    }
    rates
}

/// A column for each charge that any of the rates has to pay.
fn charged_columns(rates: &[BilledRate]) -> Vec<Column> {
    let mut columns = Vec::new();
    for (index, (name, _)) in Charges::default().named().into_iter().enumerate() {
        let column = Column { name, index };
        if rates.iter().any(|rate| column.usd_in(&rate.bill) > 0.0) {
            columns.push(column);
        }
    }
    columns
}

fn header_row(columns: &[Column]) -> Markup {
    html! {
        tr {
            th scope="col" { "run" }
            th scope="col" { "$ a month" }
            th scope="col" { "minimum cost" }
            @for column in columns {
                th scope="col" { (column.name) }
            }
        }
    }
}

fn row(sweeps: &[Sweep], rate: &BilledRate, columns: &[Column]) -> Markup {
    let BilledRate { sweep, step, bill } = rate;
    html! {
        tr class={ "c" (colour(sweep)) } {
            th scope="row" { (sweep.name_of_run(sweeps, step.rate)) }
            td { (MonthlyCost::of_run(step)) }
            td { (minimum_usd(step).map(three_digits).unwrap_or_default()) }
            @for column in columns {
                @let usd = column.usd_in(bill);
                (share_cell(&three_digits(usd), usd / bill.usd_per_month))
            }
        }
    }
}
