//! The settings that every answer states, because its figures mean nothing without them: the size
//! of the messages, how long they are batched, and the client.

use crate::base::units::grouped;
use crate::judge::words::interval_name;
use crate::spec::info::RunInfo;
use crate::spec::options::CommitInterval;
use crate::spec::variant::distinct;

#[derive(Clone, Debug, Default)]
pub(crate) struct Workload {
    /// The mean size of a message, or of a row's JSON.
    bytes: u64,
    is_rows: bool,
    /// The commit interval; `None` for Kafka.
    interval: Option<CommitInterval>,
    has_group_commit: bool,
    /// The client's name, with its version if it is another project's; `None` for Kafka.
    client: Option<String>,
    checkpoint_interval: u64,
    /// The `linger.ms` of Kafka's client; `None` for Delta.
    linger_ms: Option<String>,
}

impl Workload {
    pub(crate) fn new(info: &RunInfo) -> Self {
        let mut workload = Self {
            bytes: info.mean_message_bytes().round() as u64,
            is_rows: info.spec.rows().is_some(),
            has_group_commit: info.spec.has_group_commit(),
            client: info.client_with_version(),
            checkpoint_interval: info.spec.checkpoint_interval(),
            ..Self::default()
        };
        match info.spec.kafka() {
            Some(kafka) => workload.linger_ms = kafka.settings.get("linger.ms").cloned(),
            None => workload.interval = Some(info.spec.commit_interval()),
        }
        workload
    }

    /// The workload of a plan, which is always for s3mq's own client and so doesn't name it.
    pub(crate) fn planned(info: &RunInfo) -> Self {
        Self {
            client: None,
            ..Self::new(info)
        }
    }

    /// Describes the workloads of the compared runs in one clause, such as
    /// `messages of 100 bytes, commit interval 200 ms, client s3mq`.
    pub(crate) fn in_words(sides: &[Self]) -> String {
        let are_rows = sides.iter().all(|side| side.is_rows);
        let sizes = sides.iter().map(|side| grouped(side.bytes));
        let mut clause = match one_or_two(sizes) {
            Some(size) if are_rows => format!("rows of {size} bytes as JSON"),
            Some(size) => format!("messages of {size} bytes"),
            None if are_rows => "rows of several sizes".to_owned(),
            None => "messages of several sizes".to_owned(),
        };

        let intervals = sides.iter().filter_map(|side| side.interval);
        if let Some(interval) = one_or_two(intervals.map(interval_name)) {
            clause += &format!(", commit interval {interval}");
        }
        // A bench may have turned group commit on by itself.
        let on_stores = sides.iter().filter(|side| side.interval.is_some());
        match distinct(on_stores.map(|side| side.has_group_commit))[..] {
            [true] => clause += ", with group commit",
            [_, _] => clause += ", partly with group commit",
            _ => {}
        }
        let clients = sides.iter().filter_map(|side| side.client.clone());
        if let Some(client) = one_or_two(clients) {
            clause += &format!(", client {client}");
        }
        if let Some(intervals) = checkpoint_intervals_of_two_clients(sides) {
            clause += &format!(", a checkpoint every {intervals} versions");
        }

        let lingers = sides.iter().filter_map(|side| side.linger_ms.clone());
        if let Some(linger_ms) = one_or_two(lingers) {
            clause += &format!(", Kafka's linger {linger_ms} ms");
        }
        clause
    }
}

/// The checkpoint intervals of two clients, in the clients' order; `None` unless they differ.
fn checkpoint_intervals_of_two_clients(sides: &[Workload]) -> Option<String> {
    let on_stores = sides.iter().filter(|side| side.client.is_some());
    let pairs = on_stores.map(|side| (&side.client, side.checkpoint_interval));
    match distinct(pairs)[..] {
        [(one, first), (other, second)] if one != other && first != second => {
            Some(format!("{} or {}", grouped(first), grouped(second)))
        }
        _ => None,
    }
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
            Workload::new(&info_of(&format!(
                "--message-size {size} --autocommit-duration-ms {interval}"
            )))
        });
        assert_eq!(
            Workload::in_words(&[a.clone(), a.clone()]),
            "messages of 777 bytes, commit interval 130 ms, client s3mq"
        );
        assert_eq!(
            Workload::in_words(&[a.clone(), b.clone()]),
            "messages of 777 or 1,000 bytes, commit interval 130 ms or auto, client s3mq"
        );
        assert!(Workload::in_words(&[a, b, c]).starts_with("messages of several sizes"));
    }
}
