//! The folded sections at the end of the page. They have every fact that the page has left out.

use maud::{Html, html};

use super::caption::Caption;
use super::chart::Chart;
use super::prose::{list, plain};
use super::{stages, tables, timelines};
use crate::judge::{Kind, ResultSet};
use crate::report::answer::Answer;
use crate::report::calls::Calls;
use crate::report::cost_table::NO_NAT;
use crate::report::findings::{details, settings_lines};

/// `percentiles` is the chart of the latency by percentile, unless the page opens with it.
pub(super) fn appendix(
    results: &ResultSet,
    answer: &Answer,
    percentiles: Option<&Chart>,
    caption: &Caption,
) -> Html {
    html! {
        h2 { "In detail" }
        (further_findings(results, answer))
        (folded("All figures", &all_figures(results, answer)))
        @if let Some(chart) = percentiles {
            (folded("Percentiles", &chart.draw(caption)))
        }
        (folded("Each run over time", &timelines::each_run(&results.sweeps, caption)))
        (calls(results))
        (folded("Settings, machine and method", &settings_and_method(results)))
    }
}

fn folded(title: &str, content: &Html) -> Html {
    html! {
        details {
            summary { (title) }
            (content)
        }
    }
}

/// The findings that the answer has no room for, and why each rate isn't sustained.
fn further_findings(results: &ResultSet, answer: &Answer) -> Html {
    let sweeps = &results.sweeps;
    let mut findings = answer.sentences_beside_costs().report_only;
    for sweep in sweeps {
        for run in sweep.runs() {
            let name = sweep.name_of_run(sweeps, run.rate());
            for reason in run.assessment.reasons() {
                findings.push(format!("{name}: {reason}"));
            }
        }
    }
    if findings.is_empty() {
        return html! {};
    }
    folded("Further findings", &list(&findings))
}

fn all_figures(results: &ResultSet, answer: &Answer) -> Html {
    let sweeps = &results.sweeps;
    let key_figures: Vec<_> = answer.figures.iter().map(ToString::to_string).collect();
    html! {
        @if let Kind::Comparison(comparison) = &results.kind {
            h3 { "Comparison" }
            (tables::comparison("Comparison", &comparison.figures()))
        }
        @if !key_figures.is_empty() {
            h3 { "At " (answer.rate.grouped()) " messages/s" }
            (list(&key_figures))
        }
        (stages::table(sweeps))
        (tables::integrity(sweeps))
        (tables::subscriptions(sweeps))
        (tables::requests(sweeps))
        h3 { "Notes, the age of the log, and bills" }
        pre tabindex="0" role="region" aria-label="Details" { (plain(&details(results))) }
    }
}

fn calls(results: &ResultSet) -> Html {
    let clients = Calls::of_each_client(results);
    if clients.is_empty() {
        return html! {};
    }
    let content = html! {
        @for calls in &clients {
            @for listing in &calls.listings {
                h3 { (calls.client) " in " (listing.language) }
                pre.code { (listing.code) }
            }
            p { "These calls have the settings of the run at " (calls.run_name) "." }
            (list(&calls.notes))
        }
    };
    folded("Use these settings in a program", &content)
}

fn settings_and_method(results: &ResultSet) -> Html {
    let sweeps = &results.sweeps;
    html! {
        (list(&settings_lines(results)))
        h3 { "Method" }
        (method())
        (tables::hosts(sweeps))
        (tables::configuration(sweeps))
    }
}

fn method() -> Html {
    html! {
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
                 commits to give the percentile an upper bound, or if a slow machine may have \
                 raised it."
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
