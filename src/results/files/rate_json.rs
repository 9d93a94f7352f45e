//! `{rate}.json`: the result of one rate, with the settings of its run.

use serde_json::json;

use crate::results::result::{FORMAT_VERSION, ResultFile, StepReport};
use crate::spec::info::RunInfo;

/// The bytes of the file.
pub(crate) fn rate_json(info: &RunInfo, step: &StepReport) -> Vec<u8> {
    let file = ResultFile {
        format_version: FORMAT_VERSION,
        run: info.clone(),
        result: step.clone(),
    };
    format!("{:#}\n", json!(file)).into_bytes()
}
