//! The top of the page. The verdict and the main chart must be visible without scrolling, which
//! scripts/checks/browser.py checks.

use std::collections::BTreeSet;

use maud::{Markup, html};

use super::chart::COLOURS;
use crate::analysis::{Answer, CostBars, Kind, ResultSet, Sentences, Table};

/// The columns of the answer's table that a phone has no room for.
const MINOR_COLUMNS: [&str; 8] = [
    "p50",
    "95% CI",
    "clocks",
    "requests/s",
    "objects/month",
    "objects kept",
    "bytes/month",
    "bytes kept",
];
/// The columns whose cells may take several lines.
const WORD_COLUMNS: [&str; 3] = ["verdict", "objective", "a month"];

pub(super) fn opening(
    results: &ResultSet,
    answer: &Answer,
    sentences: &Sentences,
    chart: &Markup,
) -> Markup {
    html! {
        (verdict(results, answer))
        div.opening {
            (chart)
            div {
                (answer_table(&answer.table))
                ul {
                    @for sentence in sentences.caveats.iter().chain(&sentences.remarks) {
                        li { (sentence) }
                    }
                }
            }
        }
    }
}

/// The headline, below a line that says what was measured.
fn verdict(results: &ResultSet, answer: &Answer) -> Markup {
    let kind = match results.kind {
        Kind::Sweep | Kind::Variants => "bench",
        Kind::Capacity(_) => "capacity",
        Kind::Tuning => "tuning",
        Kind::Runs => "repeated runs",
        Kind::Comparison(_) => "comparison",
        Kind::Transports => "beside Kafka",
        Kind::SideBySide => "side by side",
    };
    let servers: BTreeSet<_> = results
        .sweeps
        .iter()
        .filter_map(|sweep| sweep.first().producer.store_server.as_ref())
        .filter(|server| !answer.measured.contains(server.as_str()))
        .collect();
    let is_missed = answer.is_missed();
    html! {
        div.verdict.good[answer.is_good()].bad[is_missed] {
            p.about {
                "s3mq " (kind)
                @for server in servers {
                    " · " (server)
                }
                " · " (answer.measured)
            }
            h1 data-mark=(answer.mark()) { (answer.headline()) }
        }
    }
}

fn answer_table(table: &Table) -> Markup {
    html! {
        div.scroll tabindex="0" role="region" aria-label="Answer" {
            table {
                thead { (header_row(&table.head)) }
                tbody {
                    @for cells in &table.rows {
                        (body_row(&table.head, cells))
                    }
                }
            }
        }
    }
}

fn header_row(head: &[String]) -> Markup {
    html! {
        tr {
            @for name in head {
                @if name.is_empty() {
                    td {}
                } @else {
                    th.minor[is_minor(head, name)] scope="col" {
                        // A wide table may break a heading such as "objects/month".
                        @for part in name.split_inclusive('/') { (part) wbr; }
                    }
                }
            }
        }
    }
}

fn body_row(head: &[String], cells: &[String]) -> Markup {
    html! {
        tr {
            @for (column, cell) in cells.iter().enumerate() {
                @if column == 0 {
                    th scope="row" { (cell) }
                } @else {
                    @let name = head[column].as_str();
                    td.minor[is_minor(head, name)].words[WORD_COLUMNS.contains(&name)] { (cell) }
                }
            }
        }
    }
}

/// Whether a phone hides this column. The first column always stays, because it names the rows.
fn is_minor(head: &[String], name: &str) -> bool {
    if name == "a month" {
        // The column that marks the cheapest interval takes the place of the cost.
        return head.iter().any(|other| other == "choice");
    }
    if name == "verdict" {
        // Only a sustained rate meets an objective.
        return head.iter().any(|other| other == "objective");
    }
    MINOR_COLUMNS.contains(&name) && name != head[0]
}

/// Renders the answer's key figures, with one list for each store, cluster or run compared.
pub(super) fn key_figures(answer: &Answer) -> Markup {
    if answer.figures.is_empty() {
        return html! {};
    }
    html! {
        h2 { "Key figures at " (answer.rate.grouped()) " messages/s" }
        @for figures in answer.figures.chunk_by(|a, b| a.sweep_index == b.sweep_index) {
            dl class=(list_classes(figures[0].sweep_index)) {
                @for figure in figures {
                    div {
                        dt { (figure.name) }
                        dd.value { (figure.value) }
                        @if let Some(costs) = figure.bars {
                            (cost_bars(costs))
                        }
                        dd { (figure.note) }
                    }
                }
            }
        }
    }
}

/// The CSS classes of a list of key figures. A sweep's list has the sweep's colour.
fn list_classes(sweep_index: Option<usize>) -> String {
    match sweep_index {
        Some(index) => format!("figures side c{}", index % COLOURS),
        None => "figures".to_owned(),
    }
}

/// Draws the costs of the store and of the broker as two bars. The higher cost has the full width.
fn cost_bars(costs: CostBars) -> Markup {
    let CostBars {
        store_name,
        store_usd,
        broker_usd,
    } = costs;
    let full_width_usd = store_usd.max(broker_usd).max(0.01);
    let width = |usd: f64| format!("width:{:.1}%", 100.0 * usd / full_width_usd);
    html! {
        dd.bars aria-hidden="true" {
            (store_name)
            span.store style=(width(store_usd)) {}
            "broker"
            span.broker style=(width(broker_usd)) {}
        }
    }
}
