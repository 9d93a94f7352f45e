//! The top of the page. Its first screen has the verdict, the table and one chart, as
//! scripts/checks/browser.py checks.

use std::collections::BTreeSet;

use maud::{Markup, html};

use super::chart::{COLOURS, Chart};
use crate::analysis::{Answer, Decision, Kind, ResultSet, Sentences, Table};

pub(super) fn opening(
    study: &ResultSet,
    answer: &Answer,
    sentences: &Sentences,
    chart: &Chart,
) -> Markup {
    let kind = match study.kind {
        Kind::Sweep => "bench",
        Kind::Capacity(_) => "capacity",
        Kind::Tuning => "tuning",
        Kind::Runs => "repeated runs",
        Kind::Comparison(_) => "comparison",
        Kind::Transports => "beside Kafka",
        Kind::SideBySide => "side by side",
    };
    let servers = study
        .sweeps
        .iter()
        .filter_map(|sweep| sweep.first().producer.store_server.as_ref());
    html! {
        div.verdict.good[answer.is_good()].bad[answer.decision == Some(Decision::Missed)] {
            p.about { "s3mq " (kind) @for server in BTreeSet::from_iter(servers) { " · " (server) } " · " (answer.measured) }
            h1 data-mark=(answer.mark()) { (answer.headline) }
        }
        div.opening {
            div {
                (table(&answer.table))
                ul { @for sentence in sentences.caveats.iter().chain(&sentences.remarks) { li { (sentence) } } }
            }
            (chart.draw())
        }
    }
}

fn table(Table { head, rows }: &Table) -> Markup {
    // A phone has no room for these columns.
    let is_minor = |name: &str| ["p50", "95 % sure", "clocks"].contains(&name) && name != head[0];
    html! {
        div.scroll tabindex="0" role="region" aria-label="Answer" {
            table {
                thead { tr { @for name in head { @if name.is_empty() { td {} } @else { th.minor[is_minor(name)] scope="col" { (name) } } } } }
                tbody { @for row in rows { tr { @for (column, cell) in row.iter().enumerate() {
                    @if column == 0 { th scope="row" { (cell) } } @else { td.minor[is_minor(&head[column])] { (cell) } }
                } } } }
            }
        }
    }
}

/// The key figures of the rate that the answer is about.
pub(super) fn figures(answer: &Answer) -> Markup {
    html! {
        @if !answer.figures.is_empty() { h2 { "Key figures at " (answer.rate.grouped()) " messages/s" } }
        @for figures in answer.figures.chunk_by(|a, b| a.side == b.side) {
            dl class={ "figures" @if let Some(side) = figures[0].side { " side c" (side % COLOURS) } } { @for figure in figures {
                div {
                    dt { (figure.name) }
                    dd.value { (figure.value) }
                    @if let Some([(store, usd), (broker, broker_usd)]) = figure.bars {
                        dd.bars aria-hidden="true" { @for (class, name, own) in [("store", store, usd), ("broker", broker, broker_usd)] {
                            (name) span.(class) style=(format!("width:{:.1}%", 100.0 * own / usd.max(broker_usd).max(0.01))) {}
                        } }
                    }
                    dd { (figure.note) }
                }
            } }
        }
    }
}
