//! The details of results as text, and the rows that the terminal, Markdown and HTML share.

use super::console::fitted;
use super::cost_table::{cost_table, footprint_table};
use super::process_table::process_table;
use super::table::{
    Row, UNKNOWN, aligned, kafka_settings, latency_ms, log_age_table, runs_table, table,
};
use crate::analysis::{
    CatchUp, Comparison, Kind, ResultSet, RunContext, Sweep, Traffic, cost_mark, failed,
    interval_name,
};
use crate::model::result::{RunInfo, StepReport};

/// All tables and notes of each sweep.
pub(crate) fn details(study: &ResultSet) -> String {
    let runs = Vec::from_iter(
        study
            .sweeps
            .iter()
            .map(|sweep| Vec::from_iter(sweep.steps().cloned())),
    );
    let mut parts = Vec::from_iter(matches!(study.kind, Kind::Runs).then(|| runs_table(&runs)));
    for (sweep, steps) in study.sweeps.iter().zip(&runs) {
        parts.push(sweep.name_of(&study.sweeps, &render_sweep(&sweep.rates[0].run, steps)));
        parts.push(failed(&sweep.context.objective, steps).join("\n"));
    }
    paragraphs(&parts)
}

/// The tables and notes of one sweep.
pub(crate) fn render_sweep(info: &RunInfo, steps: &[StepReport]) -> String {
    let mut parts = vec![table(info, steps) + &process_table(&info.run, steps)];
    if steps.iter().all(StepReport::has_store) {
        parts.extend([
            log_age_table(info.run.preload_versions, steps),
            footprint_table(info, steps),
            cost_table(info, steps),
        ]);
    }
    parts.push(injected(info, steps.iter()).join("\n"));
    paragraphs(&parts)
}

fn paragraphs(parts: &[String]) -> String {
    Vec::from_iter(
        parts
            .iter()
            .map(|part| part.trim_end())
            .filter(|part| !part.is_empty()),
    )
    .join("\n\n")
}

/// A line for the store's model and one for its injected faults, if it has them.
fn injected<'a>(info: &RunInfo, mut steps: impl Iterator<Item = &'a StepReport>) -> Vec<String> {
    let mut injected = info.injected();
    if injected.is_empty() && (info.store_traits.is_modelled || info.store_traits.has_faults) {
        // A store that the bench didn't start says so in its name.
        let name = steps.find_map(|step| step.producer.store_server.as_ref());
        injected.extend(name.map(|name| format!("the store calls itself {name}")));
    }
    injected
        .iter()
        .map(|done| format!("{done}; these figures don't describe a real, healthy store"))
        .collect()
}

/// Whether a rate meets its objective; empty if it has none.
fn objective_cell(context: &RunContext, step: &StepReport) -> String {
    let has_one = context
        .objective
        .iter()
        .any(|one| one.applies_to(Some(step.rate)));
    if has_one {
        <&str>::from(context.decision(step)).to_owned()
    } else {
        String::new()
    }
}

pub(super) fn comparison_rows(comparison: &Comparison) -> Vec<Row> {
    let rows = comparison.rows.iter().map(|row| {
        vec![
            ("rate/s", row.rate.to_string()),
            ("figure", row.name()),
            ("before", row.before.clone()),
            ("after", row.after.clone()),
            ("change", row.change().unwrap_or_default()),
            ("95 % interval", row.interval().unwrap_or_default()),
            ("finding", row.finding.to_string()),
        ]
    });
    rows.collect()
}

/// The table of a comparison, its notes and its verdict.
pub(crate) fn render_comparison(comparison: &Comparison) -> String {
    let mut text = String::from_iter(comparison.losses.iter().map(|loss| format!("{loss}\n")));
    text += &aligned(comparison_rows(comparison).into_iter(), &["95 % interval"]);
    let verdict = comparison.verdict("the first set", "the second");
    let sentences = comparison
        .notes
        .iter()
        .cloned()
        .chain([verdict])
        .chain(comparison.pass());
    text + &fitted(&Vec::from_iter(sentences).join("\n"), std::io::stdout())
}

/// The main figures of each rate of each sweep.
pub(super) fn rate_rows(sweeps: &[Sweep]) -> Vec<Row> {
    let has_objective = sweeps
        .iter()
        .any(|sweep| !sweep.context.objective.is_empty());
    let has_fleet = sweeps
        .iter()
        .flat_map(Sweep::steps)
        .any(|step| step.fleet.is_some());
    let has_pause = sweeps
        .iter()
        .flat_map(Sweep::steps)
        .any(|step| step.consumer.pause.is_some());
    let row = |sweep: &Sweep, step: &StepReport| {
        let ms = |percentile| latency_ms(step, percentile);
        let mut row = Vec::from_iter((sweeps.len() > 1).then(|| ("sweep", sweep.name.clone())));
        row.extend([
            ("rate/s", step.rate.to_string()),
            ("verdict", step.verdict.to_string()),
            (
                "achieved/s",
                step.producer
                    .achieved_rate
                    .map_or_else(String::new, |rate| format!("{rate:.1}")),
            ),
            ("p50 ms", ms(50)),
            ("p99 ms", ms(99)),
            ("max ms", ms(100)),
        ]);
        let margin = step
            .uncertainty_seconds()
            .map(|seconds| format!("{:.1}", seconds * 1e3));
        row.extend(has_fleet.then(|| ("± ms", margin.unwrap_or_default())));
        let catch_up = CatchUp::new(step).map(|catch_up| catch_up.to_string());
        row.extend(has_pause.then(|| ("catching up", catch_up.unwrap_or_default())));
        let requests = step
            .has_store()
            .then(|| format!("{:.1}", Traffic::measured(step).load().requests()));
        let estimate = || {
            Some(format!(
                "{:.2} + machines",
                sweep.context.kafka_estimate(step)?.usd_per_month()
            ))
        };
        let usd = step
            .usd_per_month()
            .map(|usd| format!("{}{usd:.2}", cost_mark(step)))
            .or_else(estimate);
        row.extend([
            ("$ a month", usd.unwrap_or_else(|| UNKNOWN.to_owned())),
            ("requests/s", requests.unwrap_or_default()),
        ]);
        row.extend(has_objective.then(|| ("objective", objective_cell(&sweep.context, step))));
        row
    };
    sweeps
        .iter()
        .flat_map(|sweep| sweep.steps().map(|step| row(sweep, step)))
        .collect()
}

/// The settings that the figures depend on most: one line for each sweep, or for each set of runs
/// that are alike.
pub(super) fn made_with(study: &ResultSet) -> Vec<String> {
    let mut sweeps = Vec::from_iter(&study.sweeps);
    let is_side_by_side = matches!(study.kind, Kind::SideBySide | Kind::Transports);
    sweeps.dedup_by(|a, b| a.set == b.set && !is_side_by_side);
    let line = |sweep: &&Sweep| {
        let run = &sweep.rates[0].run;
        let name = if is_side_by_side {
            &sweep.name
        } else {
            &sweep.set
        };
        let commits = match (&study.kind, &sweep.context.kafka) {
            (_, Some(kafka)) => format!(", {}", kafka_settings(kafka)),
            (Kind::Tuning, _) => String::new(),
            _ => format!(
                ", commit interval: {}",
                interval_name(sweep.context.commit_interval())
            ),
        };
        let subscriptions =
            match Vec::from_iter(run.run.subscription.names().map(ToString::to_string)) {
                names if names.len() > 1 => format!(" in each of {}", names.join(" and ")),
                _ => String::new(),
            };
        let messages = match run.rows {
            Some(_) => format!("rows of {} bytes as JSON", run.message.bytes()),
            None => format!("messages of {} bytes", run.message.bytes()),
        };
        format!(
            "{name}: {}{}; {messages}, producers: {}, consumers: {}{subscriptions}{commits}; begun {}, s3mq {}",
            run.store,
            sweep
                .first()
                .producer
                .store_server
                .as_ref()
                .map(|server| format!(" ({server})"))
                .unwrap_or_default(),
            run.run.processes.producers,
            run.run.processes.consumers,
            if run.begun.is_empty() {
                UNKNOWN
            } else {
                &run.begun
            },
            run.version
        )
    };
    sweeps.iter().map(line).collect()
}
