//! The tables of the page.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, html};

use crate::analysis::{RateResult, Sweep};
use crate::model::events::Purpose;
use crate::model::units::grouped;
use crate::output::findings::rate_rows;
use crate::output::process_table::consumer_latencies_ms;
use crate::output::table::{Row, UNKNOWN};

pub(super) fn rates(sweeps: &[Sweep]) -> Markup {
    html! { (titled("Rates", &rate_rows(sweeps))) (reasons(sweeps)) }
}

/// Why rates are not sustained.
fn reasons(sweeps: &[Sweep]) -> Markup {
    html! {
        ul { @for sweep in sweeps { @for rate in &sweep.rates { @for reason in &rate.result.verdict.reasons {
            li { (sweep.name_of(sweeps, &format!("{}/s", rate.result.rate))) ": " (reason) }
        } } } }
    }
}

pub(super) fn integrity(sweeps: &[Sweep]) -> Markup {
    let row = |rate: &RateResult| {
        let step = &rate.result;
        let consumer = &step.consumer;
        let integrity = &consumer.integrity;
        [
            step.producer.planned,
            step.producer.committed,
            consumer.received,
            consumer.lost(),
            integrity.duplicated(),
            integrity.out_of_order(),
            consumer.unreadable,
        ]
        .map(grouped)
        .into()
    };
    let head = [
        "planned",
        "committed",
        "received",
        "lost",
        "duplicated",
        "out of order",
        "unreadable",
    ];
    rate_table(sweeps, "Messages", &head, row)
}

/// A row for each subscription of the rates that have several.
pub(super) fn subscriptions(sweeps: &[Sweep]) -> Markup {
    let mut rows = Vec::new();
    for sweep in sweeps {
        for step in sweep.steps().filter(|step| step.subscriptions.len() > 1) {
            rows.extend(step.subscriptions.iter().map(|one| {
                let [p50, p99] = consumer_latencies_ms(&one.summary);
                let mut row =
                    Vec::from_iter((sweeps.len() > 1).then(|| ("sweep", sweep.name.clone())));
                row.extend([
                    ("rate/s", step.rate.to_string()),
                    ("subscription", one.name.to_string()),
                    ("received", grouped(one.summary.received)),
                    ("lost", grouped(one.summary.lost())),
                    ("duplicated", grouped(one.summary.integrity.duplicated())),
                    ("p50 ms", p50.unwrap_or_default()),
                    ("p99 ms", p99.unwrap_or_default()),
                ]);
                row
            }));
        }
    }
    html! { @if !rows.is_empty() { (titled("Subscriptions", &rows)) } }
}

pub(super) fn requests(sweeps: &[Sweep]) -> Markup {
    const PURPOSES: [(&str, Purpose); 8] = [
        ("data PUT", Purpose::DataPut),
        ("commit PUT", Purpose::CommitPut),
        ("log GET", Purpose::CommitGetHit),
        ("log GET in vain", Purpose::CommitGetMiss),
        ("data GET", Purpose::DataGet),
        ("LIST", Purpose::List),
        ("hedged GET", Purpose::HedgedGet),
        ("hedged PUT", Purpose::HedgedPut),
    ];
    let row = |rate: &RateResult| {
        let step = &rate.result;
        if !step.has_store() {
            return Vec::new();
        }
        let requests = [&step.producer.requests, &step.consumer.requests];
        let rows = || requests.iter().flat_map(|requests| &requests.rows);
        let attempts = |purpose| {
            requests
                .iter()
                .map(|requests| requests.attempts(purpose))
                .sum()
        };
        let counts = PURPOSES.iter().map(|&(_, purpose)| attempts(purpose));
        let throttled = match rate.missing.throttled {
            true => UNKNOWN.to_owned(),
            false => grouped(rows().map(|row| row.throttled).sum()),
        };
        counts
            .chain([rows().map(|row| row.failed).sum()])
            .map(grouped)
            .chain([throttled])
            .collect()
    };
    let head: Vec<_> = PURPOSES
        .iter()
        .map(|(name, _)| *name)
        .chain(["failed", "throttled"])
        .collect();
    rate_table(sweeps, "Requests", &head, row)
}

/// The workers of each sweep's first rate, if it had any.
pub(super) fn hosts(sweeps: &[Sweep]) -> Markup {
    let mut rows = Vec::new();
    for sweep in sweeps {
        rows.extend(
            sweep
                .first()
                .fleet
                .iter()
                .flat_map(|fleet| &fleet.hosts)
                .map(|worker| {
                    vec![
                        ("worker", sweep.name_of(sweeps, &worker.host.name)),
                        ("roles", worker.roles.join(", ")),
                        (
                            "CPU quota",
                            worker
                                .host
                                .cpu_quota
                                .map_or("none".to_owned(), |quota| quota.to_string()),
                        ),
                        (
                            "clock ahead, ms",
                            format!("{:.1}", worker.offset_us as f64 / 1e3),
                        ),
                    ]
                }),
        );
    }
    html! { @if !rows.is_empty() { (titled("Hosts", &rows)) } }
}

/// A table with a row for each rate of each sweep that has `cells`.
fn rate_table(
    sweeps: &[Sweep],
    title: &str,
    head: &[&'static str],
    cells: impl Fn(&RateResult) -> Vec<String>,
) -> Markup {
    let row = |sweep: &Sweep, rate: &RateResult| {
        let mut row = Vec::from_iter((sweeps.len() > 1).then(|| ("sweep", sweep.name.clone())));
        row.push(("rate/s", rate.result.rate.to_string()));
        let cells = Some(cells(rate)).filter(|cells| !cells.is_empty())?;
        row.extend(head.iter().copied().zip(cells));
        Some(row)
    };
    titled(
        title,
        &Vec::from_iter(
            sweeps
                .iter()
                .flat_map(|sweep| sweep.rates.iter().filter_map(|rate| row(sweep, rate))),
        ),
    )
}

/// A cell with a bar for its `share` of the row.
pub(super) fn share(text: &str, share: f64) -> Markup {
    html! { td.share style=(format!("--share:{:.1}%", (100.0 * share).clamp(0.0, 100.0))) { (text) } }
}

/// A table below its heading.
pub(super) fn titled(title: &str, rows: &[Row]) -> Markup {
    html! {
        h2 { (title) }
        div.scroll tabindex="0" role="region" aria-label=(title) {
            table {
                thead { tr { @for (name, _) in rows.first().into_iter().flatten() { th scope="col" { (name) } } } }
                tbody { @for row in rows { tr { @for (column, (_, cell)) in row.iter().enumerate() {
                    @if column == 0 { th scope="row" { (cell) } } @else { td { (cell) } }
                } } } }
            }
        }
    }
}

/// The configuration of the sweeps. If there are several, the settings in which they differ come
/// first.
pub(super) fn configuration(sweeps: &[Sweep]) -> Markup {
    let shown = |rate: &RateResult| {
        let mut settings = rate.settings().by_name();
        settings.extend(
            rate.missing
                .settings
                .iter()
                .map(|&name| (name.to_owned(), UNKNOWN.to_owned())),
        );
        settings
    };
    let settings: Vec<_> = sweeps.iter().map(|sweep| shown(&sweep.rates[0])).collect();
    let names: BTreeSet<_> = settings.iter().flat_map(BTreeMap::keys).collect();
    let differs = |name: &String| {
        settings
            .iter()
            .any(|others| others.get(name) != settings[0].get(name))
    };
    let (different, same): (Vec<_>, Vec<_>) = names.into_iter().partition(|name| differs(name));
    html! {
        details {
            summary { "Configuration, machine and prices" }
            div.scroll tabindex="0" role="region" aria-label="Configuration" {
                table {
                    thead { tr { th scope="col" { "setting" } @for sweep in sweeps { th.text scope="col" { (sweep.name) } } } }
                    tbody { @for name in different.iter().chain(&same) { tr {
                        th scope="row" { (name) }
                        @let shown = if differs(name) { settings.len() } else { 1 };
                        @for own in &settings[..shown] { td.text colspan=(settings.len() / shown) {
                            (own.get(*name).map_or("", String::as_str))
                        } }
                    } } }
                }
            }
        }
    }
}
