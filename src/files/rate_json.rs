//! `{rate}.json`: the result of one rate, with the settings of its run.

use serde_json::{Value, json};

use crate::model::info::RunInfo;
use crate::model::result::{FORMAT_VERSION, ResultFile, StepReport};

/// The bytes of the file.
pub(crate) fn rate_json(info: &RunInfo, step: &StepReport) -> Vec<u8> {
    let file = ResultFile {
        format_version: FORMAT_VERSION,
        run: info.clone(),
        result: step.clone(),
    };
    rate_json_of(json!(file))
}

/// Serializes `file` as the content of `{rate}.json`. Some fields are also copied to their
/// deprecated names.
pub(crate) fn rate_json_of(mut file: Value) -> Vec<u8> {
    let result = &mut file["result"];
    for field in ["producer", "epoch"] {
        result["producer"][field] = match result["producers"].get(0) {
            Some(first_producer) => first_producer[field].clone(),
            None => Value::Null,
        };
    }
    for role in ["producer", "consumer"] {
        result[role]["effort"] = result[role]["resources"].clone();
    }
    format!("{file:#}\n").into_bytes()
}
