//! `{rate}.json`.

use serde_json::{Value, json};

use crate::model::result::{FORMAT_VERSION, ResultFile, RunInfo, StepReport};

/// The bytes of the file.
pub(crate) fn rate_json(info: &RunInfo, step: &StepReport) -> Vec<u8> {
    rate_json_of(json!(ResultFile {
        format_version: FORMAT_VERSION,
        run: info.clone(),
        result: step.clone()
    }))
}

/// The bytes of a file with these fields, and with the deprecated copies of some.
pub(crate) fn rate_json_of(mut file: Value) -> Vec<u8> {
    let result = &mut file["result"];
    for field in ["producer", "epoch"] {
        result["producer"][field] = result["producers"]
            .get(0)
            .map_or(Value::Null, |first| first[field].clone());
    }
    for role in ["producer", "consumer"] {
        result[role]["effort"] = result[role]["resources"].clone();
    }
    format!("{file:#}\n").into_bytes()
}
