//! The input files of benches, and ways to read their results.

use std::fs;
use std::path::PathBuf;

use serde_json::Value;
use tempfile::TempDir;

use crate::support::common::python::interpreter;
use crate::support::harness::Finished;
use crate::support::snapshots::masked;

/// Masks the measured figures of a text, which any change of the queue's requests may move.
/// Settings and limits stay.
pub(crate) fn without_figures(text: &str) -> String {
    let figures = [
        (r"\$[1-9][0-9,.]*", "$$[N]"),
        (r"it is [0-9.]+ m?s", "it is [TIME]"),
        (r" +[+-]?[0-9.]+ % to [+-]?[0-9.]+ %", " [INTERVAL]"),
        (
            r"(p50|p99)( \|)? +(\\?~)?[0-9]+ ms( \|)? +(\\?~)?[0-9]+ ms",
            "$1$2 ${3}[N] ms$4 ${5}[N] ms",
        ),
        (r" +(\\?~)?[0-9]+\.[0-9] (ms|s|%|a second)", " ${1}[N] $2"),
        (r"[1-9][0-9]* by ", "[N] by "),
    ];
    let mut text = text.to_owned();
    for (pattern, mask) in figures {
        text = masked(&text, pattern, mask);
    }
    text
}

/// The lines of a command that ran with `--json`.
pub(crate) fn json_lines(finished: &Finished) -> Vec<Value> {
    finished
        .stdout
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// Runs scripts/checks/decisions.py to check a decision against the files that a command left.
pub(crate) fn recompute(finished: &Finished, arguments: &str) {
    let mut script = interpreter();
    script
        .args(["-m", "scripts.checks.decisions"])
        .args(arguments.split(' '))
        .args(["--binary", crate::PROGRAM])
        .env("PYTHONPATH", crate::ROOT)
        .current_dir(finished.path("."));
    let output = script.output().unwrap();
    finished.check(
        output.status.success(),
        format_args!("{script:?}: {output:?}"),
    );
}

/// Writes a file outside the directory of the command that reads it. The file is deleted when the
/// returned directory is dropped.
pub(crate) fn toml_file(text: &str) -> (TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("file.toml");
    fs::write(&path, text).unwrap();
    (directory, path)
}

/// One field of each of the producers or consumers of a result.
pub(crate) fn counts(accounts: &Value, field: &str) -> Vec<u64> {
    accounts
        .as_array()
        .unwrap()
        .iter()
        .map(|account| account[field].as_u64().unwrap())
        .collect()
}

/// The sorted due times of the messages in these raw files, in microseconds after the first.
pub(crate) fn due_us(finished: &Finished, names: &[&str]) -> Vec<i64> {
    let mut due_us = Vec::new();
    for name in names {
        let text = finished.read(&format!("benchmark-results/{name}.raw.csv"));
        for row in text.lines().skip(1) {
            let (first_cell, _) = row.split_once(',').unwrap();
            due_us.push(first_cell.parse::<i64>().unwrap());
        }
    }
    due_us.sort_unstable();
    let first_us = due_us[0];
    due_us.iter().map(|us| us - first_us).collect()
}

/// The headline of a report's page.
pub(crate) fn headline(page: &str) -> &str {
    let start = page.find("<h1").unwrap();
    let end = page.find("</h1>").unwrap() + "</h1>".len();
    &page[start..end]
}

/// Writes a latency model with constant times as a [`toml_file`], after `change` has edited its
/// text.
pub(crate) fn model_file(change: impl Fn(String) -> String) -> (TempDir, PathBuf) {
    let times_ms = [
        ("get", 20),
        ("get-absent", 10),
        ("head", 10),
        ("put", 40),
        ("put-conditional", 60),
        ("list", 10),
        ("delete", 10),
    ];
    let mut model = "name = 'constant'\nseed = 3\n".to_owned();
    for (operation, ms) in times_ms {
        model += &format!("[operations.{operation}]\np50_ms = {ms}\np99_ms = {ms}\n");
    }
    toml_file(&change(model))
}

/// The verdict in the result file of a rate. Asserts that summary.csv agrees.
#[track_caller]
pub(crate) fn verdict_of(finished: &Finished, rate: &str) -> Value {
    let result = finished.result(rate);
    let verdict = result["result"]["verdict"].clone();
    let summary = finished.read("benchmark-results/summary.csv");
    let outcome = verdict["outcome"].as_str().unwrap();
    finished.check(
        summary.contains(&format!("\n{rate},{outcome},")),
        "summary.csv says otherwise",
    );
    verdict
}
