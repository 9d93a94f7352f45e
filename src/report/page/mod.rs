//! `s3mq report`: the results of one or more sweeps as a self-contained HTML file.
//!
//! The page follows a reader's questions: does it carry my rate (`opening`), where does the time go
//! (`stages`), what does it cost (`costs`), and was the run steady (`timelines`)? All else is folded
//! in the `appendix`. Each line chart has its values in a table, and can be saved as a picture.

mod appendix;
mod axis;
mod bars;
mod candidates;
mod caption;
mod chart;
mod charts;
mod costs;
mod curves;
mod groups;
mod lead;
mod limits;
mod opening;
mod palette;
mod pins;
mod plan;
mod prose;
mod quality;
mod stages;
mod tables;
#[cfg(test)]
mod tests;
mod timelines;
mod variants;

use std::io;
use std::path::PathBuf;

use maud::{DOCTYPE, Html, html};

use super::findings::baseline_sections;
use crate::judge::ResultSet;
use crate::report::answer::Answer;
use crate::results::files::SumError;
use caption::Caption;
use curves::Curves;
use lead::LeadKind;

pub(crate) use plan::PlanChart;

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
    Percentiles(String),
}

/// The HTML page of these results. It reads the interval log and the timeline of each rate.
pub(crate) fn page(results: &ResultSet, answer: &Answer) -> Result<String, PageError> {
    let sweeps = &results.sweeps;
    let curves = Curves::read(sweeps)?;
    let caption = Caption::new(results);
    let lead_kind = LeadKind::choose(results, answer, &curves);
    let lead_chart = lead_kind.chart(results, answer, &curves);
    let percentiles = (lead_kind != LeadKind::ByPercentile)
        .then(|| charts::latency_by_percentile(&curves, answer.rate));

    let page = html! {
        (DOCTYPE)
        html lang="en" {
            (head(answer.heading()))
            body {
                header { (opening::opening(results, answer, &lead_chart.draw(&caption))) }
                main {
                    (baselines(results))
                    (stages::section(results))
                    (costs::section(results))
                    (timelines::section(sweeps, lead_kind, &caption))
                    (appendix::appendix(results, answer, percentiles.as_ref(), &caption))
                }
                (footer())
                script { (Html::from_already_escaped_const(include_str!("hover.js"))) }
                script { (Html::from_already_escaped_const(include_str!("save.js"))) }
            }
        }
    };
    Ok(page.into_string())
}

/// The chart that the report opens with, as an SVG file.
pub(crate) fn picture(results: &ResultSet, answer: &Answer) -> Result<String, PageError> {
    let curves = Curves::read(&results.sweeps)?;
    let lead_kind = LeadKind::choose(results, answer, &curves);
    let chart = lead_kind.chart(results, answer, &curves);
    Ok(chart.picture(&Caption::new(results)))
}

fn head(headline: &str) -> Html {
    html! {
        head {
            meta charset="utf-8";
            meta http-equiv="Content-Security-Policy" content=(POLICY);
            meta name="viewport" content="width=device-width, initial-scale=1";
            title { "s3mq: " (prose::plain(headline)) }
            style {
                (Html::from_already_escaped(palette::variables_css()))
                (Html::from_already_escaped(palette::dark_chart_css()))
                (Html::from_already_escaped_const(include_str!("page.css")))
            }
        }
    }
}

fn baselines(results: &ResultSet) -> Html {
    html! {
        @for section in baseline_sections(results) {
            h2 { (section.title) }
            (tables::comparison(&section.title, section.figures))
            (prose::list(&section.notes))
        }
    }
}

fn footer() -> Html {
    html! {
        footer {
            p {
                "Made by s3mq " (env!("CARGO_PKG_VERSION")) ". "
                "Every figure is in the JSON and CSV files of the results."
            }
        }
    }
}
