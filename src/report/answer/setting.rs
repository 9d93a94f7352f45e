//! Says how all runs of a result set were made, for the caption of a chart.

use super::aging::aging_paragraph;
use super::explain::unlike_production;
use super::finding_list::FindingList;
use super::headline::caption_clauses;
use super::wording::{paragraph, place_and_duration};
use crate::base::amounts::counted;
use crate::judge::result_set::ResultSet;
use crate::judge::sweep::Sweep;
use crate::judge::workload::{settings_of_each_system, workload_clause};
use crate::spec::info::RunInfo;

impl ResultSet {
    /// A paragraph on where the runs were measured, and one on their workload. A client that ages
    /// gets a third on its slowdown.
    pub(crate) fn setting(&self) -> Vec<String> {
        let runs: Vec<_> = self.sweeps.iter().flat_map(Sweep::runs).collect();
        let mut place = vec![place_and_duration(&runs)];
        place.extend(conditions(self));
        let mut paragraphs = vec![place.join(" "), workload(&self.sweeps)];
        paragraphs.extend(aging_paragraph(&self.sweeps));
        paragraphs
    }

    /// A sentence for each build and machine that made some of the runs.
    pub(crate) fn origins(&self) -> Vec<String> {
        let mut origins = Vec::new();
        for rate in self.sweeps.iter().flat_map(|sweep| &sweep.rates) {
            let origin = origin(&rate.info);
            if !origins.contains(&origin) {
                origins.push(origin);
            }
        }
        origins
    }
}

/// The sentences on how the runs differ from production.
fn conditions(results: &ResultSet) -> Vec<String> {
    let sweeps = &results.sweeps;
    let mut list = FindingList::<String>::default();
    for clause in caption_clauses(&results.conclusion) {
        list.add(clause);
    }
    if results.shows_worst_runs() {
        list.add("each point is the worst of its repeated runs");
    }
    for sweep in sweeps {
        for condition in conditions_of(sweep) {
            list.add_about(Some(sweep.name.as_str()), condition);
        }
    }
    let names: Vec<_> = sweeps.iter().map(|sweep| sweep.name.clone()).collect();
    list.sentences(&names)
}

fn conditions_of(sweep: &Sweep) -> Vec<&'static str> {
    let mut conditions = unlike_production(sweep);
    if sweep
        .runs()
        .any(|run| run.measured.consumer.pause.is_some())
    {
        conditions.push("a consumer was paused");
    }
    conditions
}

/// Describes the messages and the settings. It adds the roles and the rate if all runs agree in
/// them.
fn workload(sweeps: &[Sweep]) -> String {
    let mut clause = workload_clause(sweeps);

    let mut all_roles: Vec<_> = sweeps
        .iter()
        .map(|sweep| roles_in_words(&sweep.rates[0].info))
        .collect();
    all_roles.dedup();
    if let [roles] = all_roles.as_slice() {
        clause += &format!("; {roles}");
    }
    let mut rates: Vec<_> = sweeps
        .iter()
        .flat_map(Sweep::runs)
        .map(|run| run.rate())
        .collect();
    rates.dedup();
    if let [rate] = rates.as_slice() {
        clause += &format!("; {} messages/s", rate.grouped());
    }
    let mut clauses = vec![clause];
    clauses.extend(settings_of_each_system(sweeps));
    paragraph(&clauses)
}

pub(super) fn roles_in_words(info: &RunInfo) -> String {
    let producers = counted(info.spec.topic.producers.into(), "producer");
    let consumers = counted(info.spec.all_consumers().into(), "consumer");
    format!("{producers}, {consumers}")
}

/// Names the build, and the machine or the workers that ran the roles.
fn origin(info: &RunInfo) -> String {
    let mut text = format!("s3mq {}", info.origin.version);
    if !matches!(info.environment.build_profile.as_str(), "release" | "") {
        text += ", not fully optimized,";
    }
    if let Some(workers) = info.environment.workers {
        return format!("{text} on {}.", counted(workers.into(), "worker"));
    }
    let processors = counted(info.environment.machine.processors as u64, "processor");
    format!("{text} on {processors} ({}).", info.environment.machine.cpu)
}
