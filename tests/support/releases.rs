//! The files in `tests/released`, which earlier releases wrote.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::harness::{S3mq, files_below, s3mq};

pub(crate) const RELEASES: [&str; 13] = [
    "4b0107a", "47941dd", "1f31d85", "4ea5684", "a9120da", "1fa03e05", "dba122c7", "32eef515",
    "c52a1b1b", "e4d9ef5f", "64fdaa76", "aa9af0a1", "8fa37ef5",
];

pub(crate) fn released(release: &str, name: &str) -> PathBuf {
    Path::new(crate::ROOT)
        .join("tests/released")
        .join(release)
        .join(name)
}

pub(crate) fn json(file: &Path) -> Value {
    serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
}

/// The `build_profile` of this build's results, as its version gives it.
fn build_profile() -> &'static str {
    let version = s3mq::cli::VERSION.trim_end_matches(')');
    if version.ends_with("debug build") {
        return "debug";
    }
    match version.split_once(", ") {
        Some((_, level)) => level,
        None => "release",
    }
}

/// A command whose directory has a folder for each release, with a copy of that release's results
/// from [`copy_results`].
pub(crate) fn with_results(arguments: &str) -> S3mq {
    let command = s3mq(arguments);
    for release in RELEASES {
        copy_results(release, "results", &command.path(release));
    }
    command
}

/// Copies a folder of a release to a new directory.
pub(crate) fn copy_released(release: &str, name: &str, to: &Path) {
    let from = released(release, name);
    fs::create_dir(to).unwrap();
    for name in files_below(&from) {
        let copy = to.join(&name);
        fs::create_dir_all(copy.parent().unwrap()).unwrap();
        fs::copy(from.join(&name), copy).unwrap();
    }
}

/// Copies results of a release to a new directory, and edits them to name this machine and this
/// build profile.
pub(crate) fn copy_results(release: &str, name: &str, to: &Path) {
    copy_released(release, name, to);

    let result_path = to.join("100.json");
    let mut result = json(&result_path);
    result["run"]["machine"] = serde_json::to_value(s3mq::Machine::this()).unwrap();
    if let Some(profile) = result["run"].get_mut("build_profile") {
        *profile = build_profile().into();
    }
    fs::write(result_path, result.to_string()).unwrap();
}
