//! Finds the settings in which runs differ.
//!
//! Every field of [`RunInfo`] counts by default, including new fields. The `retain_*` methods
//! exclude a field by giving it the same value in all runs.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use serde_json::Value;

use crate::model::config::{MAX_UNTIL_DECIDED, defaults};
use crate::model::kafka::STICKY_MS;
use crate::model::result::{Deadlines, RunInfo};
use crate::model::store::{comparable_header, refitted_model};
use crate::model::units::Seconds;

/// What an older result doesn't record. It has placeholders there, which are neither shown nor
/// compared.
#[derive(Clone, Debug, Default)]
pub(crate) struct MissingFields {
    /// The missing settings, by their paths in `run` of `{rate}.json`.
    pub(crate) settings: Vec<&'static str>,
    /// Whether the count of throttled requests is missing.
    pub(crate) throttled: bool,
    /// Whether the recorded warm-up lacks its rounding to whole commit intervals.
    pub(crate) rounded_warmup: bool,
}

/// What a rate was run with, or is about to be.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(super) info: RunInfo,
    /// The store's `Server` header.
    pub(super) server: Option<String>,
    pub(super) missing: MissingFields,
}

impl Settings {
    pub(super) fn planned(info: &RunInfo) -> Self {
        Self {
            info: info.clone(),
            server: None,
            missing: MissingFields::default(),
        }
    }

    /// The settings that have a value, as text, by their paths in `run` of `{rate}.json`, such as
    /// `machine.cpu`.
    pub(crate) fn by_name(&self) -> BTreeMap<String, String> {
        fn add(path: String, value: Value, all: &mut BTreeMap<String, String>) {
            match value {
                Value::Object(fields) => {
                    let dot = if path.is_empty() { "" } else { "." };
                    fields
                        .into_iter()
                        .for_each(|(name, value)| add(format!("{path}{dot}{name}"), value, all));
                }
                Value::Null => {}
                Value::String(text) => all.extend((!text.is_empty()).then_some((path, text))),
                other => drop(all.insert(path, other.to_string())),
            }
        }
        let mut all = BTreeMap::new();
        // Which command made a result is no setting.
        let mut info = serde_json::to_value(RunInfo {
            invocation: None,
            ..self.info.clone()
        })
        .unwrap_or_default();
        if let Some(schema) = self.info.rows.as_ref().map(|rows| &rows.table.schema) {
            // A schema is too long to show, and the sizes follow from it and the messages.
            let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(schema.to_json()) as u32;
            info["rows"] = format!(
                "{} columns (schema {hash:08x})",
                schema.arrow().fields().len()
            )
            .into();
        }
        add(String::new(), info, &mut all);
        add(
            "store_server".to_owned(),
            self.server.clone().into(),
            &mut all,
        );
        all.retain(|name, _| !self.missing.settings.contains(&name.as_str()));
        all
    }

    /// Leaves out the settings that may differ between the rates of a sweep, even of a resumed
    /// sweep.
    pub(super) fn retain_sweep_wide(&mut self) {
        self.clear_build_details();
        // An error may advise a longer timeout for the rates that are left.
        self.info.deadlines = Deadlines {
            requests: defaults(),
            drain_timeout_seconds: Seconds::MAX,
        };
        // The measured time follows from other settings, which the user knows better.
        self.info.run.measured_seconds = 0.0;
        self.server = None;
    }

    /// Leaves out what has no effect on the figures.
    pub(super) fn retain_comparable(&mut self) {
        self.clear_build_details();
        let info = &mut self.info;
        (info.broker_usd_per_month, info.tags) = Default::default();
        info.run.percentiles = defaults();
        if let Some(faults) = &mut info.faults {
            // Only the fault rules count, not the file or flag that they came from.
            (faults.file, info.delays) = Default::default();
        }
    }

    /// Also leaves out the commit interval, and the settings that follow from it.
    pub(super) fn retain_untuned(&mut self) {
        self.retain_comparable();
        let RunInfo {
            run,
            poll_interval_ms,
            until_decided,
            ..
        } = &mut self.info;
        // The run that confirms an interval is longer.
        (run.seconds_to_stream, *until_decided) = (MAX_UNTIL_DECIDED, false);
        (run.commit, run.group_commit) = (defaults(), defaults());
        (*poll_interval_ms, run.warmup_seconds, run.measured_seconds) = Default::default();
    }

    fn clear_build_details(&mut self) {
        let info = &mut self.info;
        (
            info.begun,
            info.version,
            info.deltalake_version,
            info.objective,
        ) = Default::default();
        if let Some(kafka) = &mut info.kafka {
            kafka.librdkafka_version.clear();
            // This property follows from the linger and the build.
            kafka.settings.remove(STICKY_MS);
        }
        // The share that zstd leaves follows from the messages.
        info.zstd_share = None;
        // The prices themselves count.
        info.priced_store = None;
        // These follow from the store, and older results lack them. Kafka's estimate is in no
        // figure of a rate.
        (
            info.region,
            info.store_traits.is_on_loopback,
            info.kms_per_million,
            info.kafka_prices,
        ) = Default::default();
        self.server = self.server.as_deref().map(comparable_header);
    }
}

/// The names of the settings that differ between the runs after `reduce` was applied. A setting
/// that some run doesn't record is ignored, as a difference between the builds.
pub(super) fn differing(runs: &[Settings], reduce: fn(&mut Settings)) -> BTreeSet<String> {
    let unknown: Vec<_> = runs
        .iter()
        .flat_map(|run| run.missing.settings.iter().copied())
        .collect();
    let rounds_warmup = runs.iter().any(|run| run.missing.rounded_warmup);
    let reduced = runs.iter().cloned().map(|mut settings| {
        let run = &mut settings.info.run;
        if rounds_warmup {
            let interval = run.commit.interval().as_secs_f64();
            run.warmup_seconds = run
                .warmup_seconds
                .map(|given| (given / interval - 1e-9).ceil() * interval);
        }
        if let Some(kafka) = &mut settings.info.kafka {
            for other in runs.iter().filter_map(|run| run.info.kafka.as_ref()) {
                kafka.settings.extend(kafka.lacking_defaults_of(other));
            }
        }
        settings.missing.settings.clone_from(&unknown);
        reduce(&mut settings);
        settings.by_name()
    });
    let runs: Vec<_> = reduced.collect();
    let differs = |name: &&String| {
        runs.windows(2)
            .any(|two| two[0].get(*name) != two[1].get(*name))
    };
    runs.iter()
        .flat_map(BTreeMap::keys)
        .filter(differs)
        .cloned()
        .collect()
}

/// Says so if only some of these runs had a built-in model as it was before its refit.
pub(super) fn refit_between(runs: &[Settings]) -> Option<String> {
    let old_model = |run: &Settings| Some(refitted_model(run.server.as_deref()?)?.to_owned());
    let name = runs.iter().find_map(old_model)?;
    // A planned run has no header yet, so the model of a separate server isn't known for it.
    let has_new_model = |run: &Settings| match &run.server {
        Some(_) => run.info.store_traits.is_modelled && old_model(run).is_none(),
        None => run.info.store_model.is_some(),
    };
    let has_both = runs.iter().any(has_new_model);
    has_both.then(|| format!("the store model {name} was refitted in s3mq 0.1.7"))
}

/// The name of a setting as a user knows it: by its option if that is spelled differently, and
/// otherwise in words.
pub(super) fn for_users(name: &str) -> String {
    match name {
        "autocommit_duration_ms" => "--commit-interval (ms)".to_owned(),
        "seconds_to_stream" => "--duration (s)".to_owned(),
        "until_decided" => "--duration auto".to_owned(),
        "message_bytes" => "--message-size (bytes)".to_owned(),
        _ => match name.strip_prefix("kafka.settings.") {
            Some(property) => format!("--kafka-config {property}"),
            None => name.replace(['_', '.'], " "),
        },
    }
}

/// The defaults of Kafka's client that only the builds of some runs have, as `KEY=VALUE`.
pub(super) fn later_kafka_defaults(runs: &[Settings]) -> BTreeSet<String> {
    let all = || runs.iter().filter_map(|run| run.info.kafka.as_ref());
    let lacking = all().flat_map(|one| all().flat_map(|other| one.lacking_defaults_of(other)));
    lacking
        .map(|(key, value)| format!("{key}={value}"))
        .collect()
}

/// Whether two transports were given the same work, so that they can be held against each other.
pub(super) fn is_same_workload(a: &RunInfo, b: &RunInfo) -> bool {
    let of = |info: &RunInfo| {
        let (run, processes) = (&info.run, info.run.processes);
        let messages = (
            info.message.bytes(),
            info.payload_file.as_ref().map(|file| file.records),
        );
        let roles = (processes.producers, processes.consumers, processes.tables);
        (
            messages,
            roles,
            run.arrival.arrival,
            run.keys.keys,
            BTreeSet::from_iter(run.subscription.names().cloned()),
        )
    };
    of(a) == of(b) && (a.average_rate, a.compression_ratio) == (b.average_rate, b.compression_ratio)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::tests::info_of;

    #[test]
    fn a_later_default_of_kafkas_client_is_a_difference_of_the_builds() {
        let of = |version: &str, settings: &[(&str, &str)]| {
            let settings: BTreeMap<_, _> = settings.iter().copied().collect();
            let kafka = serde_json::json!({ "librdkafka_version": version, "brokers": 1, "partitions": 6,
                "replication_factor": 1, "settings": settings, "durability": "", "is_durable": false });
            Settings::planned(&RunInfo {
                kafka: serde_json::from_value(kafka).unwrap(),
                ..info_of("")
            })
        };
        let later = |more| {
            of(
                "2.17",
                &[&crate::model::kafka::LATER_DEFAULTS[..], &[more]].concat(),
            )
        };
        let differs =
            |runs: &[Settings]| Vec::from_iter(differing(runs, Settings::retain_comparable));
        let both = [of("2.16", &[]), later(("batch.size", "16384"))];
        assert_eq!(differs(&both), [""; 0]);
        assert_eq!(
            differs(&[later((STICKY_MS, "10")), later((STICKY_MS, "200"))]),
            [""; 0]
        );
        assert!(later_kafka_defaults(&both).contains("isolation.level=read_uncommitted"));
        for runs in [
            [of("2.16", &[]), later(("batch.size", "100"))],
            [
                of("2.16", &[("batch.size", "100")]),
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
        let of = |flags, server: &str| Settings {
            server: Some(server.to_owned()),
            ..Settings::planned(&info_of(flags))
        };
        let base = of("", "s3mq/0.1.0");
        let differs = |other: &Settings, reduce| {
            Vec::from_iter(differing(&[base.clone(), other.clone()], reduce))
        };
        let mut later = of("--percentiles 50", "s3mq/0.2.0");
        later.info.version = "0.2.0".to_owned();
        assert!(differs(&later, Settings::retain_comparable).is_empty());
        assert_eq!(
            differs(&later, Settings::retain_sweep_wide),
            ["percentiles"]
        );
        assert_eq!(
            differs(&of("", "MinIO"), Settings::retain_comparable),
            ["store_server"]
        );

        let mut faster = of("--autocommit-duration-ms 100 --keys 5", "s3mq/0.1.0");
        assert_eq!(
            differs(&faster, Settings::retain_comparable),
            ["autocommit_duration_ms", "keys", "poll_interval_ms"]
        );
        assert_eq!(differs(&faster, Settings::retain_untuned), ["keys"]);
        faster.missing.settings.push("keys");
        assert!(differs(&faster, Settings::retain_untuned).is_empty());
    }
}
