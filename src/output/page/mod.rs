//! `s3mq report`: the results of one or more sweeps as a self-contained HTML file. The answer comes
//! first. It is followed by the reasons for the figures, by example programs, and by the evidence.
//! Each chart has its values in a table, and can be saved as a picture.

mod axis;
mod bill;
mod caption;
mod chart;
mod charts;
mod costs;
mod curves;
mod lead;
mod limits;
mod opening;
mod palette;
mod plan;
mod quality;
mod stages;
mod tables;
#[cfg(test)]
mod tests;
mod timelines;
mod variants;

use std::io;
use std::path::PathBuf;

use maud::{DOCTYPE, Markup, PreEscaped, html};

use super::cost_table::NO_NAT;
use super::findings::{baseline_sections, comparison_rows, details, settings_lines};
use super::hlog::SumError;
use crate::analysis::{Answer, ExamplePrograms, Kind, ReadError, ResultSet};
use caption::Caption;
use chart::Chart;
use curves::Curves;

pub(crate) use plan::PlanChart;

/// The usual name of a report.
pub(crate) const FILE: &str = "report.html";
/// The report's file name if the bench finished no rate. The name differs from the usual name so
/// that an earlier report isn't overwritten.
pub(crate) const PARTIAL_FILE: &str = "report.partial.html";
/// The name of the main chart's file, which stands beside the report.
pub(crate) const PICTURE_FILE: &str = "latency.svg";
/// The name of the main chart's file beside a [`PARTIAL_FILE`].
pub(crate) const PARTIAL_PICTURE_FILE: &str = "latency.partial.svg";

/// The content security policy. It lets the page load nothing from elsewhere, even if a store's
/// `Server` header contains HTML.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'";

/// Why the page can't be made. The text is one line.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PageError {
    #[error("cannot read {}: {cause}", file.display())]
    Io { file: PathBuf, cause: io::Error },
    #[error(transparent)]
    IntervalLog(#[from] SumError),
    #[error("{0}")]
    Timeline(ReadError),
    #[error("{0}")]
    Percentiles(String),
}

/// The HTML page of these results. It reads the interval log and the timeline of each rate.
pub(crate) fn page(results: &ResultSet, answer: &Answer) -> Result<String, PageError> {
    let sweeps = &results.sweeps;
    let curves = Curves::read(sweeps)?;
    let lead_chart = lead::chart(results, answer, &curves)?;
    let mut other_charts = charts::overview(&curves, answer.rate);
    if matches!(results.kind, Kind::Runs | Kind::Comparison(_)) {
        other_charts.insert(0, lead::by_run(&curves, answer.rate));
    }
    other_charts.retain(|chart| chart.title != lead_chart.title);
    let sentences = answer.sentences();
    let caption = Caption::new(results);
    let lead_figure = lead_chart.draw(&caption);

    let page = html! {
        (DOCTYPE)
        html lang="en" {
            (head(answer.headline()))
            body {
                header { (opening::opening(results, answer, &sentences, &lead_figure)) }
                main {
                    (baselines(results))
                    (opening::key_figures(answer))
                    (further_findings(&sentences.report_only))
                    (stages::stages(sweeps))
                    (bill::bills(sweeps))
                    (more_charts(&other_charts, &caption))
                    (timelines::timelines(sweeps, &caption)?)
                    @if let Some(examples) = &answer.example_programs {
                        (in_production(examples))
                    }
                    (result_tables(results))
                    (what_was_run(results))
                    (method())
                }
                (footer())
                script { (PreEscaped(include_str!("hover.js"))) }
                script { (PreEscaped(include_str!("save.js"))) }
            }
        }
    };
    Ok(page.into_string())
}

/// The chart that the report opens with, as an SVG file.
pub(crate) fn picture(results: &ResultSet, answer: &Answer) -> Result<String, PageError> {
    let curves = Curves::read(&results.sweeps)?;
    let chart = lead::chart(results, answer, &curves)?;
    Ok(chart.picture(&Caption::new(results)))
}

fn head(headline: &str) -> Markup {
    html! {
        head {
            meta charset="utf-8";
            meta http-equiv="Content-Security-Policy" content=(POLICY);
            meta name="viewport" content="width=device-width, initial-scale=1";
            title { "s3mq: " (headline) }
            style {
                (PreEscaped(palette::variables_css()))
                (PreEscaped(palette::dark_chart_css()))
                (PreEscaped(include_str!("page.css")))
            }
        }
    }
}

fn baselines(results: &ResultSet) -> Markup {
    html! {
        @for section in baseline_sections(results) {
            (tables::titled(&section.title, &section.rows))
            ul {
                @for note in &section.notes {
                    li { (note) }
                }
            }
        }
    }
}

fn further_findings(sentences: &[String]) -> Markup {
    html! {
        @if !sentences.is_empty() {
            h2 { "Also worth knowing" }
            ul {
                @for sentence in sentences {
                    li { (sentence) }
                }
            }
        }
    }
}

/// The example programs that use the measured settings. Only the first is unfolded.
fn in_production(examples: &ExamplePrograms) -> Markup {
    html! {
        h2 { "In production" }
        p { (examples.introduction) }
        @for (index, (language, program)) in examples.programs.iter().enumerate() {
            details open[index == 0] {
                summary { (language) }
                pre.code { (program) }
            }
        }
    }
}

fn more_charts(charts: &[Chart], caption: &Caption) -> Markup {
    html! {
        @if !charts.is_empty() {
            h2 { "More charts" }
            div.charts {
                @for chart in charts {
                    (chart.draw(caption))
                }
            }
        }
    }
}

fn result_tables(results: &ResultSet) -> Markup {
    let sweeps = &results.sweeps;
    html! {
        @if let Kind::Comparison(comparison) = &results.kind {
            (tables::titled("Comparison", &comparison_rows(&comparison.figures())))
        }
        (tables::rates(sweeps))
        (tables::integrity(sweeps))
        (tables::subscriptions(sweeps))
        @if sweeps.iter().any(|sweep| sweep.first().has_store()) {
            (tables::requests(sweeps))
        }
        (tables::hosts(sweeps))
    }
}

fn what_was_run(results: &ResultSet) -> Markup {
    html! {
        h2 { "What was run" }
        @for line in settings_lines(results) {
            p.about { (line) }
        }
        @for note in results.sweeps.iter().flat_map(|sweep| &sweep.notes) {
            p.about { (note) }
        }
        details {
            summary { "Processes, stalls and other details" }
            pre tabindex="0" role="region" aria-label="Details" { (details(results)) }
        }
        (tables::configuration(&results.sweeps))
    }
}

fn method() -> Markup {
    html! {
        details {
            summary { "How this was measured, and what it doesn't say" }
            ul {
                li {
                    "A message's latency runs from its due time, when it was scheduled to be \
                     sent, to its delivery. A stall therefore counts in full, even if it holds up \
                     the producer."
                }
                li {
                    "The latencies leave out messages that were due during the warm-up, or after \
                     the last whole commit interval."
                }
                li {
                    "Percentiles are nearest-rank, accurate to 0.1 %. A percentile with fewer \
                     than ten messages beyond it is unreliable, so it is left out or marked ~, \
                     except in the charts over time. The mark also appears if the run had too few \
                     commits to give the percentile an upper bound."
                }
                li {
                    "Bands, and ranges labelled “95% CI”, are 95% confidence intervals. They \
                     show where the value of a much longer run would probably lie, judging by how \
                     much the sections of this run differ."
                }
                li {
                    "Stored objects and bytes are given only for runs that were sustained and \
                     steady, since a month would multiply the error of any other run."
                }
                li {
                    "The best case is about the lowest latency possible. It is the wait for the \
                     next commit plus half of a message's four round trips to the store, which \
                     were measured before the run."
                }
                li {
                    "Costs use list prices, and the average rate if one was given. Requests were \
                     counted without the run's start and end, while storage and the requests of \
                     retention are calculated. Replication and transfer out of the region are not \
                     included."
                    " " (NO_NAT)
                }
                li {
                    "Producers and consumers ran on one machine, unless latencies have a ±. That \
                     margin is the largest possible error from the clocks of different hosts."
                }
            }
        }
    }
}

fn footer() -> Markup {
    html! {
        footer {
            p {
                "Made by s3mq " (env!("CARGO_PKG_VERSION")) ". "
                "Every figure is in the JSON and CSV files of the results."
            }
        }
    }
}
