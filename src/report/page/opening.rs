//! The top of the page. The verdict and the main chart must be visible without scrolling, which
//! scripts/checks/browser.py checks.

use std::collections::BTreeSet;

use maud::{Html, html};

use super::prose::{list, prose};
use super::tables::with_tone;
use crate::judge::{Kind, ResultSet};
use crate::report::answer::{Answer, Content, Detail, Table, Tone};

pub(super) fn opening(results: &ResultSet, answer: &Answer, chart: &Html) -> Html {
    let sentences = answer.sentences_beside_costs();
    let notes = results.sweeps.iter().flat_map(|sweep| &sweep.notes);
    html! {
        (verdict(results, answer))
        div.opening {
            (chart)
            div {
                @if results.conclusion.choice.is_some() {
                    (answer_table(&answer.table))
                } @else {
                    // The cost has a chart of its own.
                    (answer_table(&answer.table.without_cost()))
                }
                (list(sentences.caveats.iter().chain(&sentences.remarks).chain(notes)))
            }
        }
    }
}

/// The headline, below a line that says what was measured.
fn verdict(results: &ResultSet, answer: &Answer) -> Html {
    let kind = match results.kind {
        Kind::Sweep | Kind::Variants => "bench",
        Kind::Capacity(_) => "capacity",
        Kind::Runs => "repeated runs",
        Kind::Comparison(_) => "comparison",
        Kind::SideBySide => "side by side",
    };
    let servers: BTreeSet<_> = results
        .sweeps
        .iter()
        .filter_map(|sweep| sweep.first().measured.producer.store_server.as_ref())
        .filter(|server| !answer.measured.contains(server.as_str()))
        .collect();
    let subheading = answer.subheading();
    html! {
        div.verdict.(answer.tone().map(<&str>::from).unwrap_or_default()) {
            p.about {
                "s3mq " (kind)
                @for server in servers {
                    " · " (server)
                }
                " · " (answer.measured)
            }
            h1 data-mark=(answer.mark()) { (prose(answer.heading())) }
            @if !subheading.is_empty() {
                p.subheading { (prose(&subheading)) }
            }
        }
    }
}

fn answer_table(table: &Table) -> Html {
    html! {
        div.scroll tabindex="0" role="region" aria-label="Answer" {
            table {
                thead { (header_row(table)) }
                tbody {
                    @for row in 0..table.rows.len() {
                        (body_row(table, row))
                    }
                }
            }
        }
    }
}

fn header_row(table: &Table) -> Html {
    html! {
        tr {
            @for (index, column) in table.columns.iter().enumerate() {
                @if column.heading.is_empty() {
                    td {}
                } @else {
                    th.minor[is_minor(table, index)] scope="col" {
                        // A wide table may break a heading such as "objects/month".
                        @for part in column.heading.split_inclusive('/') { (part) wbr; }
                    }
                }
            }
        }
    }
}

fn body_row(table: &Table, row: usize) -> Html {
    html! {
        tr {
            @for (index, cell) in table.rows[row].iter().enumerate() {
                @if index == 0 {
                    th scope="row" { (cell) }
                } @else {
                    td.minor[is_minor(table, index)].words[may_wrap(table, index)] {
                        (with_tone(cell, table.tones[row][index]))
                    }
                }
            }
        }
    }
}

/// Whether the cells of a column may take several lines.
fn may_wrap(table: &Table, index: usize) -> bool {
    let content = table.columns[index].content;
    matches!(
        content,
        Content::Verdict | Content::Objective | Content::Cost
    )
}

/// Whether a phone hides this column. The first column always stays, because it names the rows.
fn is_minor(table: &Table, index: usize) -> bool {
    let column = &table.columns[index];
    if column.content == Content::Verdict {
        // A run may meet `--assert` without being sustained, so only good verdicts give way.
        let is_good = |row: &Vec<Option<Tone>>| row[index] == Some(Tone::Good);
        return table.position(Content::Objective).is_some() && table.tones.iter().all(is_good);
    }
    match column.detail {
        None | Some(Detail::CatchUp | Detail::Throughput) => false,
        Some(_) => index > 0,
    }
}
