//! The tables of the page.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Html, html};

use super::prose::prose;
use crate::base::units::grouped;
use crate::judge::{Run, Sweep};
use crate::report::answer::Tone;
use crate::report::cells::{Percentile, UNKNOWN, attempts_of_both_roles, percentile_ms};
use crate::report::findings::{comparison_rows, comparison_tones, start_row};
use crate::report::table::{Row, column_names};
use crate::results::events::{ConsumerSummary, Purpose};
use crate::results::record::ComparedFigure;
use crate::results::result::StepReport;

const REQUEST_COLUMNS: [(&str, Purpose); 8] = [
    ("data PUT", Purpose::DataPut),
    ("commit PUT", Purpose::CommitPut),
    ("log GET", Purpose::CommitGetHit),
    ("log GET in vain", Purpose::CommitGetMiss),
    ("data GET", Purpose::DataGet),
    ("LIST", Purpose::List),
    ("hedged GET", Purpose::HedgedGet),
    ("hedged PUT", Purpose::HedgedPut),
];

/// The figures of a comparison, each with its finding.
pub(super) fn comparison(title: &str, figures: &[ComparedFigure]) -> Html {
    table(title, &comparison_rows(figures), &comparison_tones(figures))
}

/// A word for an outcome, with the colour and the mark of its tone.
pub(super) fn with_tone(text: &str, tone: Option<Tone>) -> Html {
    html! {
        @if let Some(tone) = tone {
            span.outcome.(<&str>::from(tone)) { (text) }
        } @else {
            (text)
        }
    }
}

/// Renders the table that accounts for the messages of each run, such as lost or duplicated ones.
pub(super) fn integrity(sweeps: &[Sweep]) -> Html {
    let mut rows = Vec::new();
    for sweep in sweeps {
        for run in sweep.runs() {
            let mut row = start_row(sweeps, sweep, &run.measured);
            row.extend(integrity_cells(&run.measured));
            rows.push(row);
        }
    }
    titled("Messages", &rows)
}

fn integrity_cells(step: &StepReport) -> Row {
    let consumer = &step.consumer;
    vec![
        ("planned", grouped(step.producer.planned)),
        ("committed", grouped(step.producer.committed)),
        ("received", grouped(consumer.received)),
        ("lost", consumer.lost_in_words()),
        ("duplicated", grouped(consumer.integrity.duplicated())),
        ("out of order", grouped(consumer.integrity.out_of_order())),
        ("unreadable", grouped(consumer.unreadable)),
    ]
}

/// A table with a row for each subscription. It covers only rates with several subscriptions.
pub(super) fn subscriptions(sweeps: &[Sweep]) -> Html {
    let mut rows = Vec::new();
    for sweep in sweeps {
        for run in sweep
            .runs()
            .filter(|run| run.measured.subscriptions.len() > 1)
        {
            for subscription in &run.measured.subscriptions {
                let mut row = start_row(sweeps, sweep, &run.measured);
                row.push(("subscription", subscription.name.to_string()));
                row.extend(subscription_cells(&subscription.summary));
                rows.push(row);
            }
        }
    }
    titled("Subscriptions", &rows)
}

fn subscription_cells(summary: &ConsumerSummary) -> Row {
    let p50 = percentile_ms(summary.latency.as_ref(), Percentile::P50);
    let p99 = percentile_ms(summary.latency.as_ref(), Percentile::P99);
    vec![
        ("received", grouped(summary.received)),
        ("lost", summary.lost_in_words()),
        ("duplicated", grouped(summary.integrity.duplicated())),
        ("p50 ms", p50.unwrap_or_default()),
        ("p99 ms", p99.unwrap_or_default()),
    ]
}

/// The requests of producers and consumers together, for each rate that used a store.
pub(super) fn requests(sweeps: &[Sweep]) -> Html {
    let mut rows = Vec::new();
    for sweep in sweeps {
        for rate in sweep.rates.iter().filter(|rate| rate.measured.has_store()) {
            let mut row = start_row(sweeps, sweep, &rate.measured);
            row.extend(request_cells(rate));
            rows.push(row);
        }
    }
    titled("Requests", &rows)
}

fn request_cells(rate: &Run) -> Row {
    let step = &rate.measured;
    let mut row = Row::new();
    for (name, purpose) in REQUEST_COLUMNS {
        row.push((name, grouped(attempts_of_both_roles(step, purpose))));
    }

    let mut failed = 0;
    let mut throttled = 0;
    for requests in [&step.producer.requests, &step.consumer.requests] {
        for counts in &requests.rows {
            failed += counts.failed;
            throttled += counts.throttled;
        }
    }
    row.push(("failed", grouped(failed)));
    if rate.missing.throttled {
        row.push(("throttled", UNKNOWN.to_owned()));
    } else {
        row.push(("throttled", grouped(throttled)));
    }
    row
}

/// The workers of each sweep's first rate, if it had any.
pub(super) fn hosts(sweeps: &[Sweep]) -> Html {
    let mut rows = Vec::new();
    for sweep in sweeps {
        let Some(fleet) = &sweep.first().measured.fleet else {
            continue;
        };
        for worker in &fleet.hosts {
            let cpu_quota = match worker.host.cpu_quota {
                Some(quota) => quota.to_string(),
                None => "none".to_owned(),
            };
            let offset_ms = worker.offset_us as f64 / 1e3;
            rows.push(vec![
                ("worker", sweep.name_of(sweeps, &worker.host.name)),
                ("roles", worker.roles.join(", ")),
                ("processors", worker.host.machine.processors.to_string()),
                ("CPU quota", cpu_quota),
                ("clock ahead, ms", format!("{offset_ms:.1}")),
            ]);
        }
    }
    titled("Hosts", &rows)
}

/// A table below its heading; nothing if it has no rows.
fn titled(title: &str, rows: &[Row]) -> Html {
    html! {
        @if !rows.is_empty() {
            h3 { (title) }
            (table(title, rows, &[]))
        }
    }
}

/// `tones` are those of the rows' last cells.
fn table(title: &str, rows: &[Row], tones: &[Option<Tone>]) -> Html {
    let names = rows.first().map(column_names).unwrap_or_default();
    html! {
        div.scroll tabindex="0" role="region" aria-label=(title) {
            table {
                thead {
                    tr {
                        @for name in names {
                            th scope="col" { (name) }
                        }
                    }
                }
                tbody {
                    @for (index, row) in rows.iter().enumerate() {
                        (body_row(row, tones.get(index).copied().flatten()))
                    }
                }
            }
        }
    }
}

fn body_row(row: &Row, last_tone: Option<Tone>) -> Html {
    html! {
        tr {
            @for (column, (_, cell)) in row.iter().enumerate() {
                @if column == 0 {
                    th scope="row" { (cell) }
                } @else if column + 1 == row.len() {
                    td { (with_tone(cell, last_tone)) }
                } @else {
                    td { (cell) }
                }
            }
        }
    }
}

/// The value of each setting of a sweep, by the setting's name.
type SweepSettings = BTreeMap<String, String>;

/// The configuration of the sweeps. If there are several, the settings in which they differ come
/// first.
pub(super) fn configuration(sweeps: &[Sweep]) -> Html {
    let settings: Vec<_> = sweeps.iter().map(settings_of).collect();
    let names: BTreeSet<_> = settings.iter().flat_map(BTreeMap::keys).collect();
    let (differing, shared): (Vec<_>, Vec<_>) =
        names.into_iter().partition(|name| differs(&settings, name));
    html! {
        h3 { "Configuration, machine and prices" }
        div.scroll tabindex="0" role="region" aria-label="Configuration" {
            table {
                thead {
                    tr {
                        th scope="col" { "setting" }
                        @for sweep in sweeps {
                            th.text scope="col" { (sweep.name) }
                        }
                    }
                }
                tbody {
                    @for name in differing.iter().chain(&shared) {
                        (setting_row(&settings, name))
                    }
                }
            }
        }
    }
}

/// The settings of a sweep's first rate. A setting that older results lack is shown as unknown.
fn settings_of(sweep: &Sweep) -> SweepSettings {
    let rate = &sweep.rates[0];
    let mut settings = rate.settings().by_name();
    for &name in &rate.missing.settings {
        settings.insert(name.to_owned(), UNKNOWN.to_owned());
    }
    settings
}

fn differs(settings: &[SweepSettings], name: &str) -> bool {
    let first_value = settings[0].get(name);
    settings.iter().any(|sweep| sweep.get(name) != first_value)
}

/// The row of one setting. A value that all sweeps share spans all their columns.
fn setting_row(settings: &[SweepSettings], name: &str) -> Html {
    let value_in = |sweep: &SweepSettings| prose(sweep.get(name).map_or("", String::as_str));
    html! {
        tr {
            th scope="row" { (name) }
            @if differs(settings, name) {
                @for sweep in settings {
                    td.text colspan="1" { (value_in(sweep)) }
                }
            } @else {
                td.text colspan=(settings.len()) { (value_in(&settings[0])) }
            }
        }
    }
}
