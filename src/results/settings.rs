//! Finds the settings in which runs differ, among those of a [`Scope`].

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use serde_json::Value;

use crate::base::system::machine::Machine;
use crate::results::result::StepReport;
use crate::results::scope::{Scope, blank_defaults_of_client};
use crate::spec::info::RunInfo;
use crate::spec::options::PollPolicy;
use crate::spec::setting::option_of_field;
use crate::spec::store::{comparable_header, refitted_model};
use crate::spec::variant::distinct;
use crate::spec::{GroupCommit, Topic};

/// The fields that an older result doesn't record. They hold placeholders, which are neither shown
/// nor compared.
#[derive(Clone, Debug, Default)]
pub(crate) struct MissingFields {
    /// The missing settings, by their paths in `run` of `{rate}.json`.
    pub(crate) settings: Vec<&'static str>,
    /// Whether the count of throttled requests is missing.
    pub(crate) throttled: bool,
    /// Whether the warm-up was recorded without being rounded to whole commit intervals.
    pub(crate) rounded_warmup: bool,
    /// Whether the cost was calculated for less than the whole topic.
    pub(crate) cost_of_topic: bool,
}

/// The settings of a rate that has run, or that is planned.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) info: RunInfo,
    /// The store's `Server` header.
    pub(crate) server: Option<String>,
    pub(crate) missing: MissingFields,
}

impl Settings {
    pub(crate) fn measured(info: &RunInfo, result: &StepReport, missing: &MissingFields) -> Self {
        Self {
            info: info.clone(),
            server: result.producer.store_server.clone(),
            missing: missing.clone(),
        }
    }

    pub(crate) fn planned(info: &RunInfo) -> Self {
        Self {
            info: info.clone(),
            server: None,
            missing: MissingFields::default(),
        }
    }

    /// The settings that have a value, as text, by their paths in `run` of `{rate}.json`, such as
    /// `machine.cpu`.
    pub(crate) fn by_name(&self) -> BTreeMap<String, String> {
        let mut info = self.info.clone();
        // The invocation only identifies the command that made a result, so it isn't a setting.
        info.origin.invocation = None;
        // The variant only repeats some of the other settings.
        info.origin.variant = Default::default();
        // These figures follow from the payload file and its field.
        info.key_stats = None;
        let workers = info.environment.worker_settings.take();
        let mut json = serde_json::json!(info);
        // What the run has left out has no effect on what it measured.
        json["asked_for"] = Value::Null;
        // Two fields store this one setting.
        json["chooses_group_commit"] = Value::Null;
        if info.spec.group_commit() == GroupCommit::Auto && info.spec.expects_group_commit() {
            json["group_commit"] = "auto".into();
        }

        if let Some(rows) = self.info.spec.rows() {
            // A summary stands for the rows. Their schema is too long to show, and their sizes
            // follow from the schema and the messages.
            let schema = &rows.table.schema;
            let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(schema.to_json()) as u32;
            let columns = schema.arrow().fields().len();
            json["rows"] = format!("{columns} columns (schema {hash:08x})").into();
        }

        if let Some(workers) = workers {
            // The leader's machine and its way to the store have no effect on the figures.
            json["machine"] = merged_machines(&workers.machines);
            json["store"] = Vec::from_iter(workers.stores).join("; ").into();
        }

        let mut settings = BTreeMap::new();
        flatten_json(String::new(), json, &mut settings);
        let server = Value::from(self.server.clone());
        flatten_json("store_server".to_owned(), server, &mut settings);
        settings.retain(|name, _| !self.missing.settings.contains(&name.as_str()));
        settings
    }

    /// Drops the backend's name from the store's description, since a worker records none.
    fn describe_store_as_a_worker(&mut self) {
        if self.info.spec.kafka().is_none()
            && let Some((_backend, address)) = self.info.environment.store.split_once(", ")
        {
            self.info.environment.store = address.to_owned();
        }
    }

    /// The part of [`Self::by_name`] that counts within `scope`.
    fn within(mut self, scope: Scope) -> BTreeMap<String, String> {
        self.server = self.server.as_deref().map(comparable_header);
        // A run that is about to join a sweep doesn't know the store's `Server` header yet.
        if scope == Scope::Sweep {
            self.server = None;
        }
        scope.narrow(&mut self.info);
        self.by_name()
    }

    /// Rounds the warm-up up to whole commit intervals.
    fn round_warmup(&mut self) {
        let spec = &mut self.info.spec;
        let interval = spec.batch_interval().as_secs_f64();
        spec.timing.warmup_seconds =
            (spec.timing.warmup_seconds / interval - 1e-9).ceil() * interval;
    }

    /// Adds the Kafka client defaults that this run's build lacked, but that the builds of other
    /// `runs` had.
    fn add_kafka_defaults_of(&mut self, runs: &[Self]) {
        if let Some(kafka) = self.info.spec.kafka_mut() {
            for other in runs.iter().filter_map(|run| run.info.spec.kafka()) {
                kafka.settings.extend(kafka.lacking_defaults_of(other));
            }
        }
    }

    /// The name of the run's built-in store model, if that model has since been refitted.
    fn outdated_model(&self) -> Option<&str> {
        refitted_model(self.server.as_deref()?)
    }

    fn has_current_model(&self) -> bool {
        if self.server.is_some() {
            self.info.environment.store_traits.is_modelled && self.outdated_model().is_none()
        } else {
            // A planned run has no header yet, so the model of a separate server isn't known.
            self.info.environment.store_model.is_some()
        }
    }
}

/// Describes several machines like one. Each property lists its different values.
fn merged_machines(machines: &[Machine]) -> Value {
    let mut values_by_name: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for machine in machines {
        let mut properties = BTreeMap::new();
        flatten_json(String::new(), serde_json::json!(machine), &mut properties);
        for (name, value) in properties {
            values_by_name.entry(name).or_default().insert(value);
        }
    }
    values_by_name
        .into_iter()
        .map(|(name, values)| (name, Vec::from_iter(values).join(", ")))
        .collect()
}

/// Adds each leaf of `value` to `leaves` under its dotted path. Nulls and empty texts are skipped.
fn flatten_json(path: String, value: Value, leaves: &mut BTreeMap<String, String>) {
    match value {
        Value::Object(fields) => {
            let dot = if path.is_empty() { "" } else { "." };
            for (name, field) in fields {
                flatten_json(format!("{path}{dot}{name}"), field, leaves);
            }
        }
        Value::Null => {}
        Value::String(text) => {
            if !text.is_empty() {
                leaves.insert(path, text);
            }
        }
        Value::Number(number) if number.is_f64() => {
            // Ten digits keep what a user has given, and drop the noise of a calculation.
            let rounded = format!("{:.9e}", number.as_f64().unwrap_or_default());
            let value: f64 = rounded.parse().unwrap_or_default();
            leaves.insert(path, value.to_string());
        }
        other => {
            leaves.insert(path, other.to_string());
        }
    }
}

/// The names of the settings that differ between the runs, among those of `scope`. A setting that
/// some run doesn't record is ignored, since that only shows that the builds differ.
pub(crate) fn differing_settings(runs: &[Settings], scope: Scope) -> BTreeSet<String> {
    let unrecorded: Vec<_> = runs
        .iter()
        .flat_map(|run| run.missing.settings.iter().copied())
        .collect();
    let any_lacks_rounded_warmup = runs.iter().any(|run| run.missing.rounded_warmup);
    let has_older_fleet = runs.iter().any(|run| {
        run.info.environment.workers.is_some() && run.info.environment.worker_settings.is_none()
    });
    let has_fleet = runs
        .iter()
        .any(|run| run.info.environment.worker_settings.is_some());

    // The defaults of two clients differ, and would hide the difference that matters.
    let clients = distinct(runs.iter().filter_map(|run| run.info.spec.client()));
    let compares_clients =
        clients.len() > 1 && runs.iter().all(|run| has_defaults_of_client(&run.info));

    let mut values_by_run = Vec::new();
    for run in runs {
        let mut settings = run.clone();
        if has_older_fleet {
            // Only the leaders can be compared, since the older fleet describes nothing else.
            settings.info.environment.worker_settings = None;
            settings.info.environment.unsigned_payload = false;
        } else if has_fleet {
            settings.describe_store_as_a_worker();
        }
        if any_lacks_rounded_warmup {
            settings.round_warmup();
        }
        if compares_clients {
            blank_defaults_of_client(&mut settings.info.spec);
        }
        settings.add_kafka_defaults_of(runs);
        // `by_name` leaves out the missing settings.
        settings.missing.settings.clone_from(&unrecorded);
        values_by_run.push(settings.within(scope));
    }

    let mut differing = BTreeSet::new();
    for name in values_by_run.iter().flat_map(BTreeMap::keys) {
        let first_value = values_by_run[0].get(name);
        if values_by_run.iter().any(|run| run.get(name) != first_value) {
            differing.insert(name.clone());
        }
    }
    differing
}

/// Whether the user has chosen none of the settings in which clients have different defaults.
fn has_defaults_of_client(info: &RunInfo) -> bool {
    let Some(table) = info.spec.table() else {
        return true;
    };
    let has_default_reading = match table.queue() {
        Some(queue) => queue.notifications && queue.hedging,
        None => table.poll == PollPolicy::Adaptive,
    };
    has_default_reading && table.given_checkpoint_interval.is_none()
}

/// Returns a note if some runs used a built-in store model from before its refit, while other runs
/// use a current model.
pub(crate) fn refit_note(runs: &[Settings]) -> Option<String> {
    let name = runs.iter().find_map(Settings::outdated_model)?;
    if !runs.iter().any(Settings::has_current_model) {
        return None;
    }
    Some(format!("the store model {name} was refitted in s3mq 0.1.7"))
}

/// The name of a setting as a user knows it: by its option if it has one, and otherwise in words.
pub(crate) fn display_name(name: &str) -> String {
    option_of_field(name).unwrap_or_else(|| name.replace(['_', '.'], " "))
}

/// Like [`display_name`], for the middle of a sentence, where a field's name needs quotes.
pub(crate) fn quoted_name(name: &str) -> String {
    option_of_field(name).unwrap_or_else(|| format!("`{name}`"))
}

/// The Kafka client defaults that the builds of some runs had and others lacked, as `KEY=VALUE`.
pub(crate) fn later_kafka_defaults(runs: &[Settings]) -> BTreeSet<String> {
    let clients: Vec<_> = runs
        .iter()
        .filter_map(|run| run.info.spec.kafka())
        .collect();
    let mut defaults = BTreeSet::new();
    for client in &clients {
        for other in &clients {
            for (key, value) in client.lacking_defaults_of(other) {
                defaults.insert(format!("{key}={value}"));
            }
        }
    }
    defaults
}

/// Whether two candidates were given the same work, so that their results can be compared.
pub(crate) fn is_same_workload(a: &RunInfo, b: &RunInfo) -> bool {
    let (one, other) = (&a.spec.topic, &b.spec.topic);
    let records = |topic: &Topic| topic.payload_file.as_ref().map(|file| file.records);
    let same_messages = one.message.bytes() == other.message.bytes()
        && records(one) == records(other)
        && one.key_count == other.key_count
        && one.key_field == other.key_field
        && one.message.compression_ratio == other.message.compression_ratio;
    let same_schedule = one.arrival == other.arrival && one.average_rate == other.average_rate;
    let same_roles = one.producers == other.producers
        && one.consumers == other.consumers
        && one.tables == other.tables;
    let subscriptions_of_a: BTreeSet<_> = one.subscription_names().iter().collect();
    let subscriptions_of_b: BTreeSet<_> = other.subscription_names().iter().collect();

    same_messages && same_schedule && same_roles && subscriptions_of_a == subscriptions_of_b
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::kafka::STICKY_MS;
    use crate::spec::tests::info_of;

    #[test]
    fn a_later_default_of_kafkas_client_is_a_difference_of_the_builds() {
        let settings_of = |version: &str, settings: &[(&str, &str)]| {
            let settings: BTreeMap<_, _> = settings.iter().copied().collect();
            let kafka = serde_json::json!({ "librdkafka_version": version, "brokers": 1, "partitions": 6,
                "replication_factor": 1, "settings": settings, "durability": "", "is_durable": false });
            let mut info = info_of("");
            crate::spec::tests::put_on_kafka(&mut info, serde_json::from_value(kafka).unwrap());
            Settings::planned(&info)
        };
        let later = |more| {
            settings_of(
                "2.17",
                &[&crate::spec::kafka::LATER_DEFAULTS[..], &[more]].concat(),
            )
        };
        let differs = |runs: &[Settings]| Vec::from_iter(differing_settings(runs, Scope::Figures));

        let both = [settings_of("2.16", &[]), later(("batch.size", "16384"))];
        assert_eq!(differs(&both), [""; 0]);
        assert_eq!(
            differs(&[later((STICKY_MS, "10")), later((STICKY_MS, "200"))]),
            [""; 0]
        );
        assert!(later_kafka_defaults(&both).contains("isolation.level=read_uncommitted"));

        for runs in [
            [settings_of("2.16", &[]), later(("batch.size", "100"))],
            [
                settings_of("2.16", &[("batch.size", "100")]),
                later(("batch.size", "16384")),
            ],
            [
                later(("batch.size", "1000000")),
                later(("batch.size", "16384")),
            ],
        ] {
            assert_eq!(differs(&runs), ["kafka.settings.batch.size"]);
        }
    }

    #[test]
    fn each_comparison_ignores_its_irrelevant_settings() {
        let settings_of = |flags, server: &str| Settings {
            server: Some(server.to_owned()),
            ..Settings::planned(&info_of(flags))
        };
        let base = settings_of("", "s3mq/0.1.0");
        let differs = |other: &Settings, scope| {
            Vec::from_iter(differing_settings(&[base.clone(), other.clone()], scope))
        };

        let mut later = settings_of("--percentiles 50", "s3mq/0.2.0");
        later.info.origin.version = "0.2.0".to_owned();
        assert!(differs(&later, Scope::Figures).is_empty());
        assert_eq!(differs(&later, Scope::Sweep), ["percentiles"]);
        assert_eq!(
            differs(&settings_of("", "MinIO"), Scope::Figures),
            ["store_server"]
        );

        let mut faster = settings_of("--autocommit-duration-ms 100 --keys 5", "s3mq/0.1.0");
        assert_eq!(
            differs(&faster, Scope::Figures),
            ["autocommit_duration_ms", "keys", "poll_interval_ms"]
        );
        faster.missing.settings.push("keys");
        assert_eq!(
            differs(&faster, Scope::Figures),
            ["autocommit_duration_ms", "poll_interval_ms"]
        );
    }

    #[test]
    fn a_setting_is_shown_without_the_noise_of_its_calculation() {
        for (seconds, shown) in [(0.1 + 0.2, "0.3"), (86_400.0, "86400"), (4e-7, "0.0000004")] {
            let mut info = info_of("");
            info.spec.timing.warmup_seconds = seconds;
            assert_eq!(Settings::planned(&info).by_name()["warmup_seconds"], shown);
        }
    }

    /// A fleet whose leader and workers reach the store at these addresses.
    fn fleet(leader: &str, workers: Option<&str>) -> Settings {
        let mut info = info_of("");
        info.environment.workers = Some(2);
        info.environment.store = leader.to_owned();
        info.environment.machine.cpu = leader.to_owned();
        info.environment.unsigned_payload = workers.is_none();
        info.environment.worker_settings = workers.map(|store| crate::spec::info::WorkerSettings {
            machines: vec![Machine::this()],
            stores: [store.to_owned()].into(),
        });
        Settings::planned(&info)
    }

    #[test]
    fn a_local_bench_and_a_fleet_can_have_the_same_store() {
        for (address, differs) in [("bucket `a` at x", false), ("bucket `b` at x", true)] {
            let mut local = info_of("");
            local.environment.store = "minio, bucket `a` at x".to_owned();
            let runs = [Settings::planned(&local), fleet("pod", Some(address))];

            let differing = differing_settings(&runs, Scope::Figures);

            assert_eq!(differing.contains("store"), differs, "{address}");
        }
    }

    #[test]
    fn fleets_are_compared_by_their_workers() {
        for (case, other, expected) in [
            ("another leader", fleet("laptop", Some("minio")), &[][..]),
            ("another store", fleet("pod", Some("ceph")), &["store"]),
            ("an older result", fleet("pod", None), &[]),
        ] {
            let runs = [fleet("pod", Some("minio")), other];

            let differing = differing_settings(&runs, Scope::Figures);

            assert_eq!(Vec::from_iter(differing), expected, "{case}");
        }
    }

    #[test]
    fn the_same_faults_from_another_source_are_no_difference() {
        let runs = ["--delay commit-put=30ms", "faults.toml"].map(|source| {
            let mut info = crate::spec::tests::info_of("");
            info.environment.store = format!("embedded, in memory, faults injected: {source}");
            info.environment.faults = Some(crate::spec::info::FaultRules {
                file: source.to_owned(),
                seed: 0,
                rules: Vec::new(),
            });
            Settings::planned(&info)
        });

        for scope in [Scope::Sweep, Scope::Figures] {
            assert_eq!(differing_settings(&runs, scope), BTreeSet::new());
        }
    }
}
