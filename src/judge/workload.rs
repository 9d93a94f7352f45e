//! The settings that every answer states, because its figures mean nothing without them: the size
//! of the messages, how long they are batched, and the client.

use super::sweep::Sweep;
use crate::base::amounts::listed;
use crate::base::units::grouped;
use crate::spec::info::RunInfo;
use crate::spec::kafka::KafkaInfo;
use crate::spec::variant::distinct;

/// The messages of these runs, as a clause. It goes on with the settings if all runs had the same
/// system: `messages of 100 bytes, commit interval 200 ms, client s3mq`.
pub(crate) fn workload_clause(sweeps: &[Sweep]) -> String {
    let infos = as_chosen(sweeps);
    clause_of_runs(&Vec::from_iter(&infos))
}

fn clause_of_runs(runs: &[&RunInfo]) -> String {
    let mut parts = vec![messages(runs)];
    if let [same] = &by_system(runs)[..] {
        parts.extend(settings(same));
        let clients = same.iter().filter_map(|run| run.client_with_version());
        parts.extend(one_or_two(clients).map(|client| format!("client {client}")));
    }
    parts.join(", ")
}

/// The messages and the settings of a plan, which is always for s3mq's own client.
pub(crate) fn planned_workload_clause(info: &RunInfo) -> String {
    let mut parts = vec![messages(&[info])];
    parts.extend(settings(&[info]));
    parts.join(", ")
}

/// The description of each run, with the choice of group commit that its producers have made.
fn as_chosen(sweeps: &[Sweep]) -> Vec<RunInfo> {
    let mut infos = Vec::new();
    for run in sweeps.iter().flat_map(Sweep::runs) {
        infos.push(run.info.with_group_commit(run.has_group_commit()));
    }
    infos
}

/// A clause for each of several systems, such as `s3mq: commit interval 600 ms, with group commit`.
pub(crate) fn settings_of_each_system(sweeps: &[Sweep]) -> Vec<String> {
    let infos = as_chosen(sweeps);
    let runs = Vec::from_iter(&infos);
    let systems = by_system(&runs);
    if systems.len() == 1 {
        return Vec::new();
    }
    let mut clauses = Vec::new();
    for same in systems {
        let clients = same.iter().filter_map(|run| run.client_with_version());
        let name = one_or_two(clients).unwrap_or("Kafka".to_owned());
        clauses.push(format!("{name}: {}", settings(&same).join(", ")));
    }
    clauses
}

fn by_system<'a>(runs: &[&'a RunInfo]) -> Vec<Vec<&'a RunInfo>> {
    let mut systems = Vec::new();
    for client in distinct(runs.iter().map(|run| run.spec.client())) {
        let same = runs.iter().filter(|run| run.spec.client() == client);
        systems.push(same.copied().collect());
    }
    systems
}

fn messages(runs: &[&RunInfo]) -> String {
    let are_rows = runs.iter().all(|run| run.spec.rows().is_some());
    let sizes = runs
        .iter()
        .map(|run| grouped(run.mean_message_bytes().round() as u64));
    match one_or_two(sizes) {
        Some(size) if are_rows => format!("rows of {size} bytes as JSON"),
        Some(size) => format!("messages of {size} bytes"),
        None if are_rows => "rows of several sizes".to_owned(),
        None => "messages of several sizes".to_owned(),
    }
}

/// The settings of runs that all had the same system, as phrases.
fn settings(runs: &[&RunInfo]) -> Vec<String> {
    let clusters: Vec<_> = runs.iter().filter_map(|run| run.spec.kafka()).collect();
    if !clusters.is_empty() {
        return settings_of_kafka(&clusters);
    }

    let intervals = runs.iter().map(|run| run.interval_name());
    let mut phrases = vec![match one_or_two(intervals) {
        Some(interval) => format!("commit interval {interval}"),
        None => "several commit intervals".to_owned(),
    }];
    match distinct(runs.iter().map(|run| run.spec.expects_group_commit()))[..] {
        [true] => phrases.push("with group commit".to_owned()),
        [_, _] => phrases.push("partly with group commit".to_owned()),
        _ => {}
    }
    let left_out = distinct(runs.iter().flat_map(|run| run.spec.left_out()));
    if !left_out.is_empty() {
        let names: Vec<_> = left_out.iter().map(ToString::to_string).collect();
        phrases.push(format!("without {}", listed(&names)));
    }
    phrases
}

fn settings_of_kafka(clusters: &[&KafkaInfo]) -> Vec<String> {
    let mut phrases = Vec::new();
    let lingers = clusters
        .iter()
        .filter_map(|cluster| cluster.settings.get("linger.ms").cloned());
    phrases.extend(one_or_two(lingers).map(|ms| format!("linger {ms} ms")));
    if clusters.iter().all(|cluster| cluster.codec().is_some()) {
        let codecs = clusters
            .iter()
            .filter_map(|cluster| cluster.codec().cloned());
        phrases.extend(one_or_two(codecs));
    }
    phrases.extend(one_or_two(
        clusters.iter().map(|cluster| cluster.durability.clone()),
    ));
    phrases
}

/// Joins the distinct values with "or". Returns `None` if there are none, or more than two. Longer
/// lists appear only in the results table and the report.
fn one_or_two(values: impl Iterator<Item = String>) -> Option<String> {
    let distinct = distinct(values);
    matches!(distinct.len(), 1 | 2).then(|| distinct.join(" or "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::tests::info_of;

    #[test]
    fn no_side_is_given_the_settings_of_another() {
        let [a, b, c] = [(777, "130"), (1_000, "auto"), (20, "130")].map(|(size, interval)| {
            info_of(&format!(
                "--message-size {size} --autocommit-duration-ms {interval}"
            ))
        });
        assert_eq!(
            clause_of_runs(&[&a, &a]),
            "messages of 777 bytes, commit interval 130 ms, client s3mq"
        );
        assert_eq!(
            clause_of_runs(&[&a, &b]),
            "messages of 777 or 1,000 bytes, commit interval 130 ms or auto, client s3mq"
        );
        assert!(clause_of_runs(&[&a, &b, &c]).starts_with("messages of several sizes"));
    }
}
