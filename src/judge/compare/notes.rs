//! Notes that help to interpret a comparison.

use super::samples::RateRuns;
use super::{RunSet, is_mixed};
use crate::base::system::machine::MachineLoad;
use crate::base::units::Rate;
use crate::judge::currency::is_unpriced;
use crate::judge::welch::MIN_RUNS;
use crate::results::result::StepReport;
use crate::results::settings::later_kafka_defaults;
use crate::spec::client::Client;

/// The notes on two sets as a whole.
pub(super) fn on_sets(before: &RunSet, after: &RunSet) -> Vec<String> {
    let mut notes = Vec::new();
    let differences = before.differences_from(after);
    if !differences.is_empty() {
        notes.push(format!("made differently: {}", differences.join("; ")));
    }
    for (name, set) in [("first", before), ("second", after)] {
        if let Some(reason) = &set.records.why_partial {
            notes.push(format!("the {name} set is partial, since {reason}"));
        }
        if let Some(failure) = &set.records.failed_check {
            notes.push(format!(
                "the {name} set has failed its own check: {failure}"
            ));
        }
        if set
            .steps()
            .any(|run| run.has_host_with(MachineLoad::is_overloaded_by_others))
        {
            notes.push(format!(
                "other programs overloaded a machine during the {name} set"
            ));
        }
        notes.extend_from_slice(&set.notes);
    }
    let mut runs = before.steps().chain(after.steps());
    if let Some(client) = runs.find_map(|run| run.client.filter(|client| client.ages())) {
        notes.push(format!(
            "the commits of {client} slow as its log grows, so its figures hold only for runs of \
             this length"
        ));
    }
    notes.extend(on_library_versions(before, after));
    notes.extend(on_kafka_defaults(before, after));
    notes.extend(on_costs(before, after).into_iter().map(str::to_owned));

    if before.len().min(after.len()) < MIN_RUNS {
        notes.push(format!(
            "with fewer than {MIN_RUNS} runs a side, a difference can't be told from noise; use \
             `s3mq bench --repeat {MIN_RUNS}`"
        ));
    }
    if before.ran_before(after) || after.ran_before(before) {
        let note = "one set was run after the other: a change in the machine or the store could \
                    explain a difference; alternate their runs to rule that out";
        notes.push(note.to_owned());
    }

    let new_rates: Vec<_> = after
        .rates()
        .difference(&before.rates())
        .map(Rate::to_string)
        .collect();
    if !new_rates.is_empty() {
        notes.push(format!(
            "only the second set has the rate {}",
            new_rates.join(", ")
        ));
    }

    for variant in after.variants_beside(before) {
        if !before.has_variant(&variant) {
            notes.push(format!("only the second set has the variant {variant}"));
        }
    }
    notes
}

/// Returns a note if the runs have measured different versions of the deltalake library.
fn on_library_versions(before: &RunSet, after: &RunSet) -> Option<String> {
    let mut versions = Vec::new();
    for run in before.runs.iter().chain(&after.runs).flatten() {
        let version = run.info.origin.deltalake_version.as_str();
        if run.measured.client == Some(Client::Deltalake) && !versions.contains(&version) {
            versions.push(version);
        }
    }
    if versions.len() < 2 {
        return None;
    }
    Some(format!(
        "the builds differ in their version of deltalake: {}",
        versions.join(" and ")
    ))
}

/// Returns a note if the builds that made the runs give Kafka's client different defaults.
fn on_kafka_defaults(before: &RunSet, after: &RunSet) -> Option<String> {
    let settings = [before.settings(), after.settings()].concat();
    let defaults: Vec<_> = later_kafka_defaults(&settings).into_iter().collect();
    if defaults.is_empty() {
        return None;
    }
    Some(format!(
        "the builds differ in Kafka's client: only the newer spreads partitions over clients, and \
         sets {}",
        defaults.join(", ")
    ))
}

/// The notes on what the compared costs include.
fn on_costs(before: &RunSet, after: &RunSet) -> Vec<&'static str> {
    let has_steady_load = |step: &StepReport| step.producer.steady_load.is_some();
    let steps: Vec<_> = before.steps().chain(after.steps()).collect();

    let mut notes = Vec::new();
    let is_own_store = after.runs.iter().flatten().all(|rate| {
        let server = rate.measured.producer.store_server.as_deref();
        is_unpriced(&rate.info, server)
    });
    if is_own_store {
        notes.push("the cost is that of the same traffic on S3");
    }
    if before.steps().any(has_steady_load) != after.steps().any(has_steady_load) {
        notes.push(
            "the cost of one set includes the start and end of its runs, and is higher for that",
        );
    }
    if is_mixed(steps.iter().map(|step| step.bill.is_some())) {
        notes.push(
            "the cost leaves out stored log entries, checkpoints and calculated retention, which \
             older results lack",
        );
    }
    let mut runs = before.runs.iter().chain(&after.runs).flatten();
    if runs.any(|run| run.cost.polling_usd > 0.0) {
        notes.push("the cost includes an estimate of the polls that notifications saved");
    }
    notes
}

/// The notes on ways in which the runs of one rate were measured differently.
pub(super) fn on_rate(runs: &RateRuns) -> Vec<String> {
    let point = &runs.point;
    let mostly_notified = runs
        .iter()
        .filter_map(|run| run.measured.consumer.discovery.as_ref())
        .map(|discovery| discovery.notified > discovery.polled);

    let mut notes = Vec::new();
    if is_mixed(mostly_notified) {
        notes.push(format!(
            "{point}: some runs found commits by notification, others by polling"
        ));
    }
    if is_mixed(runs.iter().map(|run| run.measured.has_steady_state())) {
        notes.push(format!(
            "{point}: only some costs are of the steady state; the others include the start"
        ));
    }
    notes
}
