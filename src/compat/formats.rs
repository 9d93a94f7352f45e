//! The versions of the results format. An older result is upgraded as JSON when it is read; its files stay as they are.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::model::result::{FORMAT_FIELD, RunInfo, readable_format};

/// The first format that counts throttled requests.
pub(crate) const COUNTS_THROTTLED: u64 = 2;
/// What is shown in place of a value that a format lacks.
pub(crate) const UNKNOWN: &str = "unknown";

/// Settings that not every format records.
const LATER_SETTINGS: [&str; 9] = [
    "begun",
    "build_profile",
    "measured_seconds",
    "percentiles",
    "prices.source",
    "notifications",
    "hedging",
    "store_model.key_lock_ms",
    "store_model.notifications",
];

/// Gives a `{rate}.json` the shape of the present format, and returns the format that it was written in. What is no result
/// is left for deserialization to refuse.
pub(crate) fn upgrade(file: &mut Value) -> Result<u64, String> {
    let format = match file.get(FORMAT_FIELD) {
        Some(version) => readable_format(version)?,
        None if file.pointer("/result/producers").is_some() => 2,
        None => 1,
    };
    if format == 1 {
        file.get_mut("run").into_iter().for_each(upgrade_first_run);
        file.get_mut("result").into_iter().for_each(upgrade_first_result);
    }
    if let Some(Value::Object(run)) = file.get_mut("run") {
        run.retain(|name, value| match name.as_str() {
            // After format 1, `faults` has the delays too.
            "delays" => format == 1 && value != "",
            // It is empty in rates that `--resume` added to a sweep of format 1.
            "begun" => value != "",
            _ => true,
        });
    }
    Ok(format)
}

/// An upgraded run as its type. Settings that its format doesn't record get placeholders, which must not be shown.
pub(crate) fn typed(mut run: Value) -> serde_json::Result<RunInfo> {
    fill(
        &mut run,
        "",
        json!({ "begun": "", "build_profile": "", "measured_seconds": 0, "percentiles": "50" }),
    );
    fill(&mut run, "", json!({ "tags": {}, "subscription": null, "notifications": false, "hedging": false }));
    fill(&mut run, "/store_model", json!({ "key_lock_ms": 0, "notifications": false }));
    serde_json::from_value(run)
}

/// Adds the settings that had only one possible value in format 1.
fn upgrade_first_run(run: &mut Value) {
    fill(run, "", json!({ "producers": 1, "consumers": 1, "tables": 1, "group_commit": false }));
    fill(run, "", json!({ "key_distribution": "uniform", "partition_by": "round_robin" }));
    fill(run, "", json!({ "data_compression": "none", "objective": [] }));
    fill(run, "/prices", json!({ "upload_gb": 0.0, "retrieval_gb": 0.0, "machines_hour": 0.0 }));
    reword_faults(run, "/store");
}

fn upgrade_first_result(result: &mut Value) {
    fill(result, "", json!({ "retention": [] }));
    fill(result, "/consumer", json!({ "beyond_window": 0, "open_streams": [] }));
    reword_faults(result, "/producer/store_server");
    // The zeros from here on are placeholders for what wasn't counted. Only `throttled` is ever shown, and as unknown:
    // see `COUNTS_THROTTLED`.
    fill(result, "/cost", json!({ "consumer_usd_per_month": 0.0 }));
    fill(result, "/producer", json!({ "data_bytes": 0 }));
    fill(result, "/consumer", json!({ "unstamped": 0 }));
    for (role, processes) in [("producer", "producers"), ("consumer", "consumers")] {
        let Some(summary) = result.get_mut(role) else { continue };
        for requests in ["requests", "running_requests", "checkpoint_requests"] {
            for row in summary.get_mut(requests).and_then(Value::as_array_mut).into_iter().flatten() {
                fill(row, "", json!({ "throttled": 0 }));
            }
        }
        let resources = json!({ "resources": summary.get("effort") });
        fill(summary, "", resources);
        let mut process = summary.clone();
        fill(&mut process, "", json!({ "number": 1, "table": 1 }));
        fill(result, "", json!({ processes: [process] }));
    }
}

/// Adds those of `fields` that the object at `pointer` lacks.
fn fill(json: &mut Value, pointer: &str, fields: Value) {
    if let (Some(Value::Object(object)), Value::Object(fields)) = (json.pointer_mut(pointer), fields) {
        for (name, value) in fields {
            object.entry(name).or_insert(value);
        }
    }
}

/// Reports recognize a store with faults by these words.
fn reword_faults(json: &mut Value, pointer: &str) {
    if let Some(Value::String(text)) = json.pointer_mut(pointer) {
        for earlier in ["faults on purpose", "delayed on purpose"] {
            *text = text.replace(earlier, "faults injected");
        }
    }
}

/// Whether a run had this setting and doesn't record it.
pub(crate) fn is_unknown(run: &BTreeMap<String, String>, setting: &str) -> bool {
    let applies = !setting.starts_with("store_model.") || run.contains_key("store_model.name");
    applies && LATER_SETTINGS.contains(&setting) && !run.contains_key(setting)
}

/// Reduces the settings of runs to what all of them record, so that runs with the same options have equal settings. The rest
/// belongs to the difference between the releases.
pub(crate) fn align(runs: &mut [BTreeMap<String, String>]) {
    let unknown: Vec<_> =
        LATER_SETTINGS.into_iter().filter(|name| runs.iter().any(|run| is_unknown(run, name))).collect();
    for run in runs {
        run.retain(|name, _| !unknown.contains(&name.as_str()));
        // Only format 1 lacks it.
        if unknown.contains(&"build_profile") {
            align_with_first(run);
        }
    }
}

fn align_with_first(run: &mut BTreeMap<String, String>) {
    // Format 1 names the embedded store by its random port. Its model and faults are settings of their own.
    if let Some(store) = run.get_mut("store").filter(|store| store.starts_with("embedded, ")) {
        "embedded".clone_into(store);
    }
    // Format 1 has the warm-up as it was given; later ones round it up to whole commit intervals.
    let number = |name: &str| run.get(name)?.parse::<f64>().ok().filter(|number| *number > 0.0);
    if let Some((warmup, interval_ms)) = number("warmup_seconds").zip(number("autocommit_duration_ms")) {
        let intervals = (warmup * 1e3 / interval_ms - 1e-9).ceil();
        run.insert("warmup_seconds".to_owned(), (intervals * interval_ms / 1e3).to_string());
    }
}
