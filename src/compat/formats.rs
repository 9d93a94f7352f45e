//! The versions of the results format. An older result is upgraded as JSON when it is read; its
//! files stay as they are.

use serde_json::{Value, json};

use crate::analysis::MissingFields;
use crate::model::result::{FORMAT_FIELD, readable_format};
use crate::model::store::{StoreKind, StoreTraits};

/// Gives a `{rate}.json` the shape that this build writes. JSON that isn't a result is left for
/// deserialization to refuse.
pub(crate) fn upgrade(file: &mut Value) -> Result<MissingFields, String> {
    let format = match file.get(FORMAT_FIELD) {
        Some(version) => readable_format(version)?,
        None if file.pointer("/result/producers").is_some() => 2,
        None => 1,
    };
    let is_first = format == 1;
    if is_first {
        file.get_mut("run").into_iter().for_each(upgrade_first_run);
        file.get_mut("result")
            .into_iter()
            .for_each(upgrade_first_result);
    }
    let header = file["result"]["producer"]["store_server"]
        .as_str()
        .map(str::to_owned);
    let Some(run) = file.get_mut("run") else {
        return Ok(MissingFields::default());
    };
    fill(run, "", json!({ "tags": {}, "subscription": null }));
    let facts = store_facts(run, header.as_deref());
    fill(run, "", facts);
    let mut settings = fill_unrecorded(run);
    // Format 1 names the embedded store by its random port, and doesn't say whether it kept objects
    // in memory.
    if is_first && is_embedded(run) {
        settings.push("store");
    }
    Ok(MissingFields {
        settings,
        throttled: is_first,
        rounded_warmup: is_first,
    })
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
    let missing = placeholders.into_iter().filter_map(|(path, placeholder)| {
        let (object, name) = match path.split_once('.') {
            Some((parent, name)) => (run.get_mut(parent)?.as_object_mut()?, name),
            None => (run.as_object_mut()?, path),
        };
        (!object.contains_key(name))
            .then(|| object.insert(name.to_owned(), placeholder))
            .map(|_| path)
    });
    missing.collect()
}

fn is_embedded(run: &Value) -> bool {
    run["store"]
        .as_str()
        .is_some_and(|store| store.starts_with("embedded"))
}

/// `store_traits`, `region` and `priced_store`, which results up to 1f31d85 have only in words.
fn store_facts(run: &Value, header: Option<&str>) -> Value {
    let store = run["store"].as_str().unwrap_or_default();
    let host = store
        .split_once("://")
        .and_then(|(_, rest)| rest.split([':', '/', ',']).next());
    let region = store
        .split_once(" on AWS S3 in ")
        .and_then(|(_, rest)| rest.split(',').next());
    let placed = match region {
        _ if is_embedded(run) => StoreTraits {
            kind: StoreKind::Embedded,
            ..StoreTraits::default()
        },
        Some(_) => StoreTraits::at(None, store.contains("--x-s3`")),
        None => StoreTraits::at(host.or(Some("")), store.contains("--x-s3`")),
    };
    let (is_modelled, has_faults) = (
        store.contains("modelled: "),
        store.contains("faults injected"),
    );
    let priced_store = match run["prices"]["name"].as_str().unwrap_or_default() {
        "S3 Standard, us-east-1" => Some(StoreKind::Aws),
        "S3 Express One Zone, us-east-1" => Some(StoreKind::Express),
        "Cloudflare R2" => Some(StoreKind::R2),
        _ => None,
    };
    let traits = StoreTraits {
        is_modelled,
        has_faults,
        ..placed
    }
    .with_header(header);
    json!({ "store_traits": traits, "region": region, "priced_store": priced_store })
}

/// Adds the settings that had only one possible value in format 1.
fn upgrade_first_run(run: &mut Value) {
    fill(
        run,
        "",
        json!({ "producers": 1, "consumers": 1, "tables": 1, "group_commit": false }),
    );
    fill(
        run,
        "",
        json!({ "key_distribution": "uniform", "partition_by": "round_robin" }),
    );
    fill(
        run,
        "",
        json!({ "data_compression": "none", "objective": [] }),
    );
    fill(
        run,
        "/prices",
        json!({ "upload_gb": 0.0, "retrieval_gb": 0.0, "machines_hour": 0.0 }),
    );
    reword_faults(run, "/store");
}

fn upgrade_first_result(result: &mut Value) {
    fill(result, "", json!({ "retention": [] }));
    fill(
        result,
        "/consumer",
        json!({ "beyond_window": 0, "open_streams": [] }),
    );
    reword_faults(result, "/producer/store_server");
    // The zeros from here on are placeholders for what wasn't counted. Only `throttled` is ever
    // shown, and as unknown.
    fill(result, "/cost", json!({ "consumer_usd_per_month": 0.0 }));
    fill(result, "/producer", json!({ "data_bytes": 0 }));
    fill(result, "/consumer", json!({ "unstamped": 0 }));
    for (role, processes) in [("producer", "producers"), ("consumer", "consumers")] {
        let Some(summary) = result.get_mut(role) else {
            continue;
        };
        for requests in ["requests", "running_requests", "checkpoint_requests"] {
            for row in summary
                .get_mut(requests)
                .and_then(Value::as_array_mut)
                .into_iter()
                .flatten()
            {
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

/// Adds the `fields` that the object at `pointer` lacks.
fn fill(json: &mut Value, pointer: &str, fields: Value) {
    if let (Some(Value::Object(object)), Value::Object(fields)) =
        (json.pointer_mut(pointer), fields)
    {
        for (name, value) in fields {
            object.entry(name).or_insert(value);
        }
    }
}

/// Later formats name a store with faults in these words.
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
        for (store, header, traits) in [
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
        ] {
            let run = json!({ "store": store, "prices": { "name": "Cloudflare R2" } });
            let mut file = json!({ "format_version": 3, "run": run, "result": { "producer": { "store_server": header } } });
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
