//! The details of results as text, and the rows that the terminal, Markdown and HTML share.

use super::cells::UNKNOWN;
use super::cost_table::cost_table;
use super::log_age_table::log_age_table;
use super::sweep_notes::{kafka_settings, sweep_notes};
use super::table::{Row, table_of_outcomes};
use crate::console::terminal::{Styled, wrap_if_terminal};
use crate::judge::{Comparison, Kind, ResultSet, Run, Sweep};
use crate::report::answer::Tone;
use crate::results::record::ComparedFigure;
use crate::results::result::StepReport;
use crate::spec::info::RunInfo;
use crate::spec::setting::Setting;
use crate::spec::variant::varied_settings;

/// All tables and notes of each sweep.
pub(crate) fn details(results: &ResultSet) -> String {
    let sweeps = &results.sweeps;
    let mut parts = Vec::new();
    for sweep in sweeps {
        let tables = render_sweep(sweep.info(), &sweep.rates);
        parts.push(sweep.name_of(sweeps, &tables));
        let failures: Vec<_> = sweep.runs().flat_map(Run::failures).collect();
        parts.push(failures.join("\n"));
    }
    paragraphs(&parts)
}

/// The tables and notes of one sweep.
fn render_sweep(info: &RunInfo, runs: &[Run]) -> String {
    let mut parts = vec![sweep_notes(info, runs)];
    if let Some(table) = info.spec.table() {
        parts.extend([
            log_age_table(table.preload_versions, runs),
            cost_table(info, runs),
        ]);
    }
    parts.push(simulation_notes(info, runs).join("\n"));
    paragraphs(&parts)
}

/// Joins the parts that aren't empty, with a blank line between them.
fn paragraphs(parts: &[String]) -> String {
    let paragraphs: Vec<_> = parts
        .iter()
        .map(|part| part.trim_end())
        .filter(|part| !part.is_empty())
        .collect();
    paragraphs.join("\n\n")
}

/// Notes that the store is simulated: a line for its latency model and a line for its injected
/// faults, where these apply.
fn simulation_notes(info: &RunInfo, runs: &[Run]) -> Vec<String> {
    let mut notes = info.injected();
    let is_simulated =
        info.environment.store_traits.is_modelled || info.environment.store_traits.has_faults;
    if notes.is_empty() && is_simulated {
        // The bench didn't start this store, so only the `Server` header tells what it simulates.
        let server = runs
            .iter()
            .find_map(|run| run.measured.producer.store_server.as_ref());
        if let Some(server) = server {
            notes.push(format!("the store calls itself {server}"));
        }
    }
    for note in &mut notes {
        note.push_str("; these figures don't describe a real, healthy store");
    }
    notes
}

pub(super) fn comparison_rows(figures: &[ComparedFigure]) -> Vec<Row> {
    let heading = match varied_settings(figures.iter().map(|row| &row.variant))[..] {
        [] => None,
        [Setting::CommitInterval] => Some("commit interval"),
        _ => Some("variant"),
    };
    let mut rows = Vec::new();
    for row in figures.iter().map(ComparedFigure::for_people) {
        let mut cells = Row::new();
        if let Some(heading) = heading {
            cells.push((heading, row.variant.to_string()));
        }
        cells.extend([
            ("rate/s", row.rate.grouped()),
            ("figure", row.figure),
            ("before", row.before),
            ("after", row.after),
            ("change", row.change.unwrap_or_default()),
            ("95% CI", row.interval.unwrap_or_default()),
            ("finding", row.finding),
        ]);
        rows.push(cells);
    }
    rows
}

/// The tone of the finding that ends each of the [`comparison_rows`].
pub(super) fn comparison_tones(figures: &[ComparedFigure]) -> Vec<Option<Tone>> {
    let findings = figures.iter().map(|figure| figure.finding.as_str());
    findings.map(Tone::of_finding).collect()
}

/// The section of a report on the comparison with a baseline.
pub(super) struct BaselineSection<'a> {
    pub(super) title: String,
    pub(super) figures: &'a [ComparedFigure],
    /// The limits of `--fail-on`, their failures, and the comparison's notes.
    pub(super) notes: Vec<String>,
}

pub(super) fn baseline_sections(results: &ResultSet) -> Vec<BaselineSection<'_>> {
    let mut sections = Vec::new();
    for baseline in &results.conclusion.baselines {
        let Some(comparison) = &baseline.comparison else {
            continue;
        };
        let mut notes = Vec::new();
        for limit in &baseline.fail_on {
            notes.push(format!("limit: --fail-on '{limit}'"));
        }
        for failure in &comparison.failures {
            notes.push(format!("failed: {failure}"));
        }
        notes.extend_from_slice(&comparison.notes);
        sections.push(BaselineSection {
            title: format!("Comparison with the baseline “{}”", baseline.name),
            figures: &comparison.figures,
            notes,
        });
    }
    sections
}

/// The table of a comparison, its notes and its verdict.
pub(crate) fn render_comparison(comparison: &Comparison) -> Styled {
    let mut text = Styled::default();
    for loss in &comparison.losses {
        text.push_str(&format!("{loss}\n"));
    }
    let figures = comparison.figures();
    let rows = comparison_rows(&figures);
    let tones = comparison_tones(&figures);
    // The rate and the figure name a row, after the variant if there is one.
    let has_variants = !varied_settings(figures.iter().map(|row| &row.variant)).is_empty();
    let name_columns = 2 + usize::from(has_variants);
    text.append(&table_of_outcomes(&rows, &tones, name_columns));

    let mut sentences = comparison.notes.clone();
    sentences.push(comparison.verdict("the first set", "the second"));
    sentences.extend(comparison.pass_sentence());
    text.push_str(&wrap_if_terminal(&sentences.join("\n"), std::io::stdout()));
    text
}

/// The first cells of a rate's row: the name of its sweep, if there are several, and the rate.
pub(super) fn start_row(sweeps: &[Sweep], sweep: &Sweep, step: &StepReport) -> Row {
    let mut row = Row::new();
    if sweeps.len() > 1 {
        row.push(("sweep", sweep.name.clone()));
    }
    row.push(("rate/s", step.rate.grouped()));
    row
}

/// The settings that the figures depend on most: one line for each sweep, or for each set of runs
/// that are alike.
pub(super) fn settings_lines(results: &ResultSet) -> Vec<String> {
    let mut lines = Vec::new();
    if matches!(results.kind, Kind::SideBySide | Kind::Variants) {
        for sweep in &results.sweeps {
            lines.push(settings_line(&sweep.name, sweep));
        }
    } else {
        let sweeps = &results.sweeps;
        for runs in sweeps.chunk_by(|a, b| a.series(sweeps) == b.series(sweeps)) {
            let first_run = &runs[0];
            lines.push(settings_line(&first_run.series(sweeps), first_run));
        }
    }
    lines
}

fn settings_line(name: &str, sweep: &Sweep) -> String {
    let info = &sweep.rates[0].info;
    let mut line = format!("{name}: {}", info.environment.store);
    if let Some(server) = &sweep.first().measured.producer.store_server {
        line.push_str(&format!(" ({server})"));
    }
    line.push_str(&format!("; {}", describe_workload(info)));

    if let Some(kafka) = sweep.info().spec.kafka() {
        line.push_str(&format!(", {}", kafka_settings(kafka)));
    } else {
        let interval = sweep.info().interval_name();
        line.push_str(&format!(", commit interval: {interval}"));
    }

    if let Some(client) = info.client_with_version() {
        line.push_str(&format!(", client: {client}"));
    }
    let begun = if info.origin.begun.is_empty() {
        UNKNOWN
    } else {
        &info.origin.begun
    };
    line.push_str(&format!("; begun {begun}, s3mq {}", info.origin.version));
    line
}

/// The size of the messages, and the numbers of producers and consumers.
fn describe_workload(info: &RunInfo) -> String {
    let messages = match info.spec.rows() {
        Some(_) => format!("rows of {} bytes as JSON", info.spec.topic.message.bytes()),
        None => format!("messages of {} bytes", info.spec.topic.message.bytes()),
    };
    let spec = &info.spec;
    let mut text = format!(
        "{messages}, producers: {}, consumers: {}",
        spec.topic.producers,
        spec.consumers()
    );
    let subscriptions: Vec<_> = spec
        .subscription_names()
        .iter()
        .map(ToString::to_string)
        .collect();
    if subscriptions.len() > 1 {
        text.push_str(&format!(" in each of {}", subscriptions.join(" and ")));
    }
    text
}
