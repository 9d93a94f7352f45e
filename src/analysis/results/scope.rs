//! Says which parts of a run's description count when runs are compared.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::model::info::RunInfo;
use crate::model::kafka::STICKY_MS;

/// What a comparison of settings covers.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Scope {
    /// What all rates of a sweep share, even those of a resumed sweep.
    Sweep,
    /// What has an effect on the figures.
    Figures,
    /// Like `Figures`, with the user's tags.
    FiguresAndTags,
    /// Like `Figures`, without what `tune` varies.
    Untuned,
}

/// The version of Kafka's client never counts, and neither does a fact that follows from the store.
const INCIDENTAL: [&str; 2] = ["kafka.librdkafka_version", "store_traits.is_on_loopback"];

/// The settings that change what is reported, but none of the figures.
const ONLY_REPORTED: [&str; 2] = ["broker_usd_per_month", "percentiles"];

/// The file or flag that fault rules came from.
const SOURCES_OF_FAULTS: [&str; 2] = ["faults.file", "delays"];

/// What `tune` varies: how producers commit, the settings that follow from that, and the duration,
/// because the run that confirms an interval is longer.
const TUNED: [&str; 7] = [
    "autocommit_duration_ms",
    "group_commit",
    "poll_interval_ms",
    "warmup_seconds",
    "measured_seconds",
    "seconds_to_stream",
    "until_decided",
];

impl Scope {
    /// Keeps those `settings` of `info` that count. They are named by their paths in its JSON.
    pub(super) fn narrow(self, settings: &mut BTreeMap<String, String>, info: &RunInfo) {
        let fields = self.fields(info);
        settings.retain(|path, _| {
            let field = path.split('.').next().unwrap_or(path);
            fields.contains(field)
        });
        for path in self.exceptions(info) {
            settings.remove(path);
        }
        // s3mq derives this property from `linger.ms`, and older builds didn't record it.
        settings.remove(&format!("kafka.settings.{STICKY_MS}"));
    }

    /// The names of all fields in the groups that count.
    fn fields(self, info: &RunInfo) -> BTreeSet<String> {
        // The pattern names every group, so that the compiler asks whether a new group counts.
        let RunInfo {
            environment,
            settings,
            content,
            requests,
            pricing,
            tags,
            deadlines,
            origin: _,
            compression: _,
            price_basis: _,
            goals: _,
        } = info;

        let mut groups = vec![
            json!(environment),
            json!(settings),
            json!(content),
            json!(requests),
            json!(pricing),
        ];
        if matches!(self, Self::Sweep | Self::FiguresAndTags) {
            groups.push(json!({ "tags": tags }));
        }
        // A sweep's deadlines may differ, because an error may advise raising them and resuming.
        if self != Self::Sweep {
            groups.push(json!({ "deadlines": deadlines }));
        }

        let mut fields = BTreeSet::new();
        for group in groups.iter().filter_map(Value::as_object) {
            fields.extend(group.keys().cloned());
        }
        // A run that is about to join a sweep doesn't know the store's `Server` header yet.
        if self != Self::Sweep {
            fields.insert("store_server".to_owned());
        }
        fields
    }

    /// The paths that don't count although their group does.
    fn exceptions(self, info: &RunInfo) -> Vec<&'static str> {
        let mut paths = INCIDENTAL.to_vec();
        if self == Self::Sweep {
            // The measured time is derived from other settings. A difference is reported for those
            // settings instead, because they are more familiar to the user.
            paths.push("measured_seconds");
            return paths;
        }

        paths.extend(ONLY_REPORTED);
        // Older results have their delays only as the flag's text, and not as rules.
        if info.environment.faults.is_some() {
            paths.extend(SOURCES_OF_FAULTS);
        }
        if self == Self::Untuned {
            paths.extend(TUNED);
        }
        paths
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_segment_of_a_named_path_is_a_field() {
        let schema = schemars::schema_for!(RunInfo).to_value().to_string();
        let lists = [&INCIDENTAL[..], &ONLY_REPORTED, &SOURCES_OF_FAULTS, &TUNED];
        for path in lists.concat() {
            for field in path.split('.') {
                assert!(schema.contains(&format!("\"{field}\":{{")), "{path}");
            }
        }
    }
}
