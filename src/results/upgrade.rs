//! The versions of the results format. An older result is upgraded as JSON when it is read; its
//! files stay as they are.

use serde_json::{Value, json};

use crate::results::result::{FORMAT_FIELD, FormatError, readable_format};
use crate::results::settings::MissingFields;
use crate::spec::store::{BucketType, StoreKind, StoreTraits};
use crate::spec::variant::VariedOption;

/// Upgrades the content of a `{rate}.json` to the format that this build writes. JSON that isn't a
/// result causes no error here, because deserialization rejects it later.
pub(super) fn upgrade(file: &mut Value) -> Result<MissingFields, FormatError> {
    let format = match file.get(FORMAT_FIELD) {
        Some(version) => readable_format(version)?,
        None if file.pointer("/result/producers").is_some() => 2,
        None => 1,
    };
    let is_format_1 = format == 1;
    if is_format_1 {
        if let Some(run) = file.get_mut("run") {
            upgrade_format_1_run(run);
        }
        if let Some(result) = file.get_mut("result") {
            upgrade_format_1_result(result);
        }
    }

    let header = file["result"]["producer"]["store_server"]
        .as_str()
        .map(str::to_owned);
    let Some(run) = file.get_mut("run") else {
        return Ok(MissingFields::default());
    };
    add_missing(run, json!({ "tags": {}, "subscription": null }));
    let facts = store_facts(run, header.as_deref());
    add_missing(run, facts);
    if let Some(option) = varied_option(run) {
        add_missing(run, json!({ "variant": [option] }));
    }

    let mut settings = fill_unrecorded(run);
    // The store of such a run counts as unknown: format 1 identifies the embedded store only by its
    // random port, and doesn't say whether it kept objects in memory.
    if is_format_1 && is_embedded(run) {
        settings.push("store");
    }
    Ok(MissingFields {
        settings,
        throttled: is_format_1,
        rounded_warmup: is_format_1,
        cost_of_topic: false,
    })
}

/// Infers what a bench has varied. Results up to commit 32eef515 have no `variant`. Their bench
/// could vary either the commit interval or the transport.
fn varied_option(run: &Value) -> Option<VariedOption> {
    let invocation = &run["invocation"];
    if invocation["commit_intervals"].is_array() {
        let interval = serde_json::from_value(run["autocommit_duration_ms"].clone()).ok()?;
        return Some(VariedOption::interval(interval));
    }
    let transport = serde_json::from_value(invocation["subdirectory"].clone()).ok()?;
    Some(VariedOption::transport(transport))
}

/// Adds placeholders for the settings that not every release records, and returns the names of
/// those that were missing.
fn fill_unrecorded(run: &mut Value) -> Vec<&'static str> {
    let placeholders = [
        ("begun", json!("")),
        ("build_profile", json!("")),
        ("measured_seconds", json!(0)),
        ("percentiles", json!("50")),
        ("prices.source", json!("")),
        ("notifications", json!(false)),
        ("hedging", json!(false)),
        ("store_model.key_lock_ms", json!(0)),
        ("store_model.notifications", json!(false)),
    ];

    let mut missing = Vec::new();
    for (path, placeholder) in placeholders {
        let (parent, name) = match path.split_once('.') {
            Some((parent, name)) => (run.get_mut(parent), name),
            None => (Some(&mut *run), path),
        };
        if let Some(Value::Object(parent)) = parent
            && !parent.contains_key(name)
        {
            parent.insert(name.to_owned(), placeholder);
            missing.push(path);
        }
    }
    missing
}

fn is_embedded(run: &Value) -> bool {
    run["store"]
        .as_str()
        .is_some_and(|store| store.starts_with("embedded"))
}

/// Infers `store_traits`, `region` and `priced_store`. Results up to commit 1f31d85 have these
/// facts only in the descriptions of the store and the prices.
fn store_facts(run: &Value, header: Option<&str>) -> Value {
    let store = run["store"].as_str().unwrap_or_default();
    let host = store
        .split_once("://")
        .and_then(|(_, rest)| rest.split([':', '/', ',']).next());
    let region = store
        .split_once(" on AWS S3 in ")
        .and_then(|(_, rest)| rest.split(',').next());
    let bucket_type = if store.contains("--x-s3`") {
        BucketType::Directory
    } else {
        BucketType::GeneralPurpose
    };

    let mut traits = if is_embedded(run) {
        StoreTraits {
            kind: StoreKind::Embedded,
            ..StoreTraits::default()
        }
    } else if region.is_some() {
        StoreTraits::at(None, bucket_type)
    } else {
        // An unknown host is passed as empty, because `None` stands for AWS.
        StoreTraits::at(Some(host.unwrap_or_default()), bucket_type)
    };
    traits.is_modelled = store.contains("modelled: ");
    traits.has_faults = store.contains("faults injected");
    let traits = traits.with_header(header);

    let priced_store = match run["prices"]["name"].as_str().unwrap_or_default() {
        "S3 Standard, us-east-1" => Some(StoreKind::Aws),
        "S3 Express One Zone, us-east-1" => Some(StoreKind::Express),
        "Cloudflare R2" => Some(StoreKind::R2),
        _ => None,
    };
    json!({ "store_traits": traits, "region": region, "priced_store": priced_store })
}

/// Adds the settings that had only one possible value in format 1.
fn upgrade_format_1_run(run: &mut Value) {
    let settings = json!({
        "producers": 1,
        "consumers": 1,
        "tables": 1,
        "group_commit": false,
        "key_distribution": "uniform",
        "partition_by": "round_robin",
        "data_compression": "none",
        "objective": [],
    });
    add_missing(run, settings);
    let prices = json!({ "upload_gb": 0.0, "retrieval_gb": 0.0, "machines_hour": 0.0 });
    add_missing_at(run, "/prices", prices);
    reword_faults(run, "/store");
}

/// Adds the figures that format 1 lacks, and lists its one producer and one consumer as processes.
fn upgrade_format_1_result(result: &mut Value) {
    add_missing(result, json!({ "retention": [] }));
    add_missing_at(
        result,
        "/consumer",
        json!({ "beyond_window": 0, "open_streams": [] }),
    );
    reword_faults(result, "/producer/store_server");

    // Format 1 didn't record these figures. The zeros are placeholders, and are never shown.
    add_missing_at(result, "/cost", json!({ "consumer_usd_per_month": 0.0 }));
    add_missing_at(result, "/producer", json!({ "data_bytes": 0 }));
    add_missing_at(result, "/consumer", json!({ "unstamped": 0 }));

    for (role, processes) in [("producer", "producers"), ("consumer", "consumers")] {
        let Some(summary) = result.get_mut(role) else {
            continue;
        };
        upgrade_format_1_summary(summary);
        let mut process = summary.clone();
        add_missing(&mut process, json!({ "number": 1, "table": 1 }));
        add_missing(result, json!({ processes: [process] }));
    }
}

/// Upgrades the summary of the producer or the consumer.
fn upgrade_format_1_summary(summary: &mut Value) {
    for requests in ["requests", "running_requests", "checkpoint_requests"] {
        let Some(Value::Array(rows)) = summary.get_mut(requests) else {
            continue;
        };
        for row in rows {
            // Throttled requests weren't counted, so this placeholder is shown as unknown.
            add_missing(row, json!({ "throttled": 0 }));
        }
    }
    let resources = json!({ "resources": summary.get("effort") });
    add_missing(summary, resources);
}

/// Adds the `fields` that `json` lacks, if it is an object.
fn add_missing(json: &mut Value, fields: Value) {
    if let Value::Object(object) = json
        && let Value::Object(fields) = fields
    {
        for (name, value) in fields {
            object.entry(name).or_insert(value);
        }
    }
}

/// Adds the `fields` that the object at `pointer` lacks.
fn add_missing_at(json: &mut Value, pointer: &str, fields: Value) {
    if let Some(object) = json.pointer_mut(pointer) {
        add_missing(object, fields);
    }
}

/// Replaces format 1's words for a store with faults by the words of later formats.
fn reword_faults(json: &mut Value, pointer: &str) {
    if let Some(Value::String(text)) = json.pointer_mut(pointer) {
        for earlier in ["faults on purpose", "delayed on purpose"] {
            *text = text.replace(earlier, "faults injected");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn infers_the_store_of_an_older_result_from_its_description() {
        let cases = [
            (
                "s3, bucket `b` on AWS S3 in us-east-1",
                "",
                json!(["aws", false, false]),
            ),
            (
                "s3, bucket `b--use1-az4--x-s3` on AWS S3 in us-east-1",
                "AmazonS3",
                json!(["express", false, false]),
            ),
            (
                "s3, bucket `b` at https://id.r2.cloudflarestorage.com, SSE",
                "",
                json!(["r2", false, false]),
            ),
            (
                "minio, bucket `b` at http://minio:9000",
                "MinIO (faults injected)",
                json!(["other", false, true]),
            ),
            (
                "embedded, in memory, modelled: s3-express",
                "",
                json!(["embedded", true, false]),
            ),
        ];

        for (store, header, traits) in cases {
            let run = json!({ "store": store, "prices": { "name": "Cloudflare R2" } });
            let result = json!({ "producer": { "store_server": header } });
            let mut file = json!({ "format_version": 3, "run": run, "result": result });

            upgrade(&mut file).unwrap();

            let read = ["kind", "is_modelled", "has_faults"]
                .map(|name| &file["run"]["store_traits"][name]);
            assert_eq!(json!(read), traits, "{store}");
            assert_eq!(file["run"]["priced_store"], "r2");
            assert_eq!(
                file["run"]["region"] == "us-east-1",
                store.contains("on AWS")
            );

            let typed = file["run"]["store_traits"].clone();
            file["run"]["store"] = "embedded, faults injected".into();
            upgrade(&mut file).unwrap();
            assert_eq!(file["run"]["store_traits"], typed, "{store}");
        }
    }
}
