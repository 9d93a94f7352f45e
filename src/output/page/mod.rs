//! `s3mq report`: the results of one or more sweeps as a self-contained HTML file. The answer comes
//! first, then what one acts on, why the figures are as they are, and the evidence. Each chart has
//! its values in a table.

mod axis;
mod bill;
mod chart;
mod charts;
mod lead;
mod opening;
mod stages;
mod tables;
mod timelines;

use maud::{DOCTYPE, Markup, PreEscaped, html};

use super::cost_table::NO_NAT;
use super::findings::{comparison_rows, details, made_with};
use crate::analysis::{Answer, Kind, Production, ResultSet};
use charts::Curves;

/// The usual name of a report.
pub(crate) const FILE: &str = "report.html";
/// The report's name if the bench finished no rate, so that an earlier report stays in place.
pub(crate) const PARTIAL_FILE: &str = "report.partial.html";

/// The page loads nothing from elsewhere, even if a store's `Server` header contains HTML.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'";

/// The HTML page of a study.
///
/// # Errors
/// When a result file can't be read, on one line.
pub(crate) fn page(study: &ResultSet, answer: &Answer) -> Result<String, String> {
    let sweeps = &study.sweeps;
    let curves = Curves::read(sweeps)?;
    let lead = lead::chart(study, answer, &curves)?;
    let mut others = curves.overview(answer.rate);
    others.retain(|chart| chart.title != lead.title);
    let sentences = answer.sentences();
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(POLICY);
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { "s3mq: " (answer.headline) }
                style { (PreEscaped(include_str!("page.css"))) }
            }
            body {
                header { (opening::opening(study, answer, &sentences, &lead)) }
                main {
                    (opening::figures(answer))
                    @if !sentences.further.is_empty() {
                        h2 { "Also worth knowing" }
                        ul { @for sentence in &sentences.further { li { (sentence) } } }
                    }
                    @if let Some(production) = &answer.production { (in_production(production)) }
                    (stages::stages(sweeps))
                    (bill::bills(sweeps))
                    @if !others.is_empty() {
                        h2 { "More charts" }
                        div.charts { @for chart in &others { (chart.draw()) } }
                    }
                    h2 { "Over time" }
                    @for timeline in timelines::timelines(sweeps)? { (timeline) }
                    @if let Kind::Comparison(comparison) = &study.kind {
                        (tables::titled("Comparison", &comparison_rows(comparison)))
                    }
                    (tables::rates(sweeps))
                    (tables::integrity(sweeps))
                    (tables::subscriptions(sweeps))
                    @if sweeps.iter().any(|sweep| sweep.first().has_store()) { (tables::requests(sweeps)) }
                    (tables::hosts(sweeps))
                    h2 { "What was run" }
                    @for line in made_with(study) { p.about { (line) } }
                    @for note in sweeps.iter().flat_map(|sweep| &sweep.notes) { p.about { (note) } }
                    details {
                        summary { "Processes, stalls and other details" }
                        pre tabindex="0" role="region" aria-label="Details" { (details(study)) }
                    }
                    (tables::configuration(sweeps))
                    (method())
                }
                footer { p { "Made by s3mq " (env!("CARGO_PKG_VERSION")) ". Every figure is in the JSON and CSV files of the results." } }
                script { (PreEscaped(include_str!("hover.js"))) }
            }
        }
    };
    Ok(page.into_string())
}

fn in_production(production: &Production) -> Markup {
    html! {
        h2 { "In production" }
        p { (production.introduction()) }
        @for (index, (language, program)) in production.programs().into_iter().enumerate() {
            details open[index == 0] { summary { (language) } pre.code { (program) } }
        }
    }
}

fn method() -> Markup {
    html! {
        details {
            summary { "How this was measured, and what it doesn't say" }
            ul {
                li { "A message's latency runs from its due time, when it was scheduled to be sent, to its delivery. A stall therefore counts in full, even if it holds up the producer." }
                li { "The latencies leave out messages that were due during the warm-up, or after the last whole commit interval." }
                li { "Percentiles are nearest-rank, accurate to 0.1 %. A percentile with fewer than ten messages beyond it is unreliable, so it is left out or marked ~, except in the charts over time. The mark also appears if the run had too few commits to give the percentile an upper bound." }
                li { "Bands, and ranges labelled “95 % sure”, are 95 % confidence intervals. They show where the value of a much longer run would probably lie, judging by how much the sections of this run differ." }
                li { "The floor is roughly the lowest latency possible. It is the wait for the next commit plus half of a message's four round trips to the store, which were measured before the run." }
                li { "Costs use list prices, and the average rate if one was given. Requests were counted without the run's start and end, while storage and the requests of retention are calculated. Replication and transfer out of the region are not included. " (NO_NAT) }
                li { "Producers and consumers ran on one machine, unless latencies have a ±. That margin is the largest possible error from the clocks of different hosts." }
            }
        }
    }
}
