//! The settings without which a quoted figure means nothing.

use super::interval_name;
use crate::model::config::CommitInterval;
use crate::model::result::RunInfo;
use crate::model::units::grouped;

#[derive(Clone, Debug, Default)]
pub(super) struct Workload {
    /// The mean size of a message, or of a row's JSON.
    bytes: u64,
    is_rows: bool,
    /// Only a table has a commit interval, and only Kafka's client a linger.
    interval: Option<CommitInterval>,
    linger_ms: Option<String>,
}

impl Workload {
    pub(super) fn new(info: &RunInfo) -> Self {
        Self {
            bytes: info.mean_message_bytes().round() as u64,
            is_rows: info.rows.is_some(),
            interval: info
                .kafka
                .is_none()
                .then_some(info.run.commit.autocommit_duration_ms),
            linger_ms: info
                .kafka
                .as_ref()
                .and_then(|kafka| kafka.settings.get("linger.ms").cloned()),
        }
    }

    /// The workloads of all sides, as a clause.
    pub(super) fn in_words(all: &[&Self]) -> String {
        let (what, json) = if all.iter().all(|one| one.is_rows) {
            ("rows", " as JSON")
        } else {
            ("messages", "")
        };
        let sizes = either(all.iter().map(|one| grouped(one.bytes)));
        let intervals = either(all.iter().filter_map(|one| one.interval.map(interval_name)));
        let lingers = either(all.iter().filter_map(|one| one.linger_ms.clone()));
        let parts = [
            Some(sizes.map_or(format!("{what} of several sizes"), |size| {
                format!("{what} of {size} bytes{json}")
            })),
            intervals.map(|interval| format!("commit interval {interval}")),
            lingers.map(|ms| format!("Kafka's linger {ms} ms")),
        ];
        Vec::from_iter(parts.into_iter().flatten()).join(", ")
    }
}

/// The distinct values joined by "or"; `None` unless there are one or two. The table and the report
/// show longer lists.
fn either(values: impl Iterator<Item = String>) -> Option<String> {
    let mut distinct = Vec::new();
    for value in values {
        if !distinct.contains(&value) {
            distinct.push(value);
        }
    }
    matches!(distinct.len(), 1 | 2).then(|| distinct.join(" or "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::tests::info_of;

    #[test]
    fn no_side_is_given_the_settings_of_another() {
        let [a, b, c] = [(777, "130"), (1_000, "auto"), (20, "130")].map(|(size, interval)| {
            Workload::new(&info_of(&format!(
                "--message-size {size} --autocommit-duration-ms {interval}"
            )))
        });
        assert_eq!(
            Workload::in_words(&[&a, &a]),
            "messages of 777 bytes, commit interval 130 ms"
        );
        assert_eq!(
            Workload::in_words(&[&a, &b]),
            "messages of 777 or 1,000 bytes, commit interval 130 ms or auto"
        );
        assert!(Workload::in_words(&[&a, &b, &c]).starts_with("messages of several sizes"));
    }
}
