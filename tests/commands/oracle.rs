//! The figures against an independent computation, and the results against the published schema.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;
use tempfile::TempDir;

use crate::support::common::python::interpreter;

#[test]
#[ignore = "needs Python"]
fn every_figure_of_a_sweep_is_what_the_raw_values_give() {
    let results = Results::from_bench(
        "--range-start 500 --range-end 1000 --range-step 500 --seconds-to-stream 4 \
         --autocommit-duration-ms 100 --interval-seconds 0.3 --checkpoint-interval 15 --preload-versions 20",
    );
    results.agree_with_the_oracle(&["500", "1000"]);
    results.are_of_the_schema();
}

#[test]
#[ignore = "needs Python"]
fn every_figure_of_several_processes_is_what_their_raw_values_give() {
    for (processes, rate) in [
        ("--producers 3 --consumers 2", "600"),
        (concat!("--consumers 2 --payload-file ", env!("CARGO_MANIFEST_DIR"), "/README.md"), "700"),
        ("--producers 4 --tables 2 --keys 30 --key-distribution zipf --partition-by key", "800"),
        ("--consumers 2 --subscription a,b --subscription-type key_shared --keys 30 --nack-rate 0.01", "900"),
    ] {
        let results = Results::from_bench(&format!(
            "--rate {rate} --seconds-to-stream 4 --autocommit-duration-ms 100 --interval-seconds 0.3 {processes} \
             --checkpoint-interval 30 --arrival burst"
        ));
        results.agree_with_the_oracle(&[rate]);
        results.are_of_the_schema();
    }
}

#[test]
#[ignore = "needs Python"]
fn every_figure_of_a_consumer_that_paused_is_what_the_raw_values_give() {
    for consumers in ["1", "3"] {
        let results = Results::from_bench(&format!(
            "--rate 600 --seconds-to-stream 6 --autocommit-duration-ms 100 --interval-seconds 0.3 --consumer-pause 1.5 \
             --producers 2 --consumers {consumers}"
        ));
        results.agree_with_the_oracle(&["600"]);
        results.are_of_the_schema();
    }
}

/// Histograms are added up, and each process's own stay beside the sum.
#[test]
#[ignore = "needs Python"]
fn the_oracle_finds_a_wrong_figure_of_several_consumers() {
    let results = Results::from_bench(
        "--rate 600 --seconds-to-stream 2 --autocommit-duration-ms 100 --producers 2 --consumers 2",
    );
    let result = &results.json("600")["result"];
    let p99_us = |account: &Value| account["latency"]["p99_us"].as_i64().unwrap();
    let (whole, own) = (p99_us(&result["consumer"]), p99_us(&result["consumers"][1]));
    let seconds = |us: i64| format!("{}.{:06}", us / 1_000_000, us % 1_000_000);
    for (account, us) in [("/result/consumer", whole), ("/result/consumers/1", own)] {
        results.disagree_where("600.json", &format!("{account}/latency/p99_us"), us * 1003 / 1000);
    }
    for (file, (right, wrong)) in [
        ("600.csv", (seconds(whole), seconds(whole * 1003 / 1000))),
        ("600.consumer-2.csv", (seconds(own), seconds(own * 1003 / 1000))),
        ("600.consumer-1.hlog", ("Tag=e2e,".to_owned(), "Tag=other,".to_owned())),
        ("600.hlog", ("Tag=e2e,".to_owned(), "Tag=other,".to_owned())),
    ] {
        results.disagree_with(file, &right, &wrong);
    }
}

#[test]
#[ignore = "needs Python"]
fn the_figures_of_a_few_messages_are_what_the_raw_values_give() {
    let results = Results::from_bench(
        "--range-start 2 --range-end 2 --range-step 1 --seconds-to-stream 4 --warmup-seconds 0 \
         --autocommit-duration-ms 200 --interval-seconds 0.3",
    );
    let latency = &results.json("2")["result"]["consumer"]["latency"];
    assert_eq!(latency["unsupported_percentiles"], serde_json::json!([50, 75, 85, 95, 99]));
    assert!(results.stdout.contains("\n~ too few commits or messages"), "{}", results.stdout);
    results.agree_with_the_oracle(&["2"]);
    results.are_of_the_schema();
}

#[test]
#[ignore = "needs Python"]
fn a_rate_of_which_nothing_was_delivered_has_a_readable_result() {
    // The consumer polls when it starts and then not again before the drain deadline.
    let results = Results::from_bench(
        "--range-start 10 --range-end 10 --range-step 1 --seconds-to-stream 1 --autocommit-duration-ms 100 \
         --poll fixed --poll-interval-ms 20000 --drain-timeout-seconds 0.2",
    );
    let result = &results.json("10")["result"];
    assert_eq!(result["verdict"]["outcome"], "collapsed");
    assert_eq!(result["consumer"]["received"], 0);
    results.have_nothing_measured("10");
}

#[test]
#[ignore = "needs Python"]
fn a_message_within_the_warm_up_has_a_readable_result() {
    let results = Results::from_bench(
        "--range-start 1 --range-end 1 --range-step 1 --seconds-to-stream 1 --autocommit-duration-ms 100",
    );
    let consumer = &results.json("1")["result"]["consumer"];
    assert_eq!((&consumer["received"], &consumer["warmup"]), (&Value::from(1), &Value::from(1)));
    results.have_nothing_measured("1");
}

#[test]
#[ignore = "needs Python"]
fn the_oracle_finds_a_wrong_figure_in_any_file() {
    let results = Results::from_bench(
        "--range-start 200 --range-end 200 --range-step 1 --seconds-to-stream 2 --autocommit-duration-ms 100",
    );
    let latency = &results.json("200")["result"]["consumer"]["latency"];
    let (p50_us, max_us) = (latency["p50_us"].as_i64().unwrap(), latency["max_us"].as_i64().unwrap());
    let seconds = |us: i64| format!("{}.{:06}", us / 1_000_000, us % 1_000_000);
    results.disagree_where("200.json", "/result/consumer/latency/p50_us", p50_us * 1003 / 1000);
    for (file, right, wrong) in [
        ("200.csv", seconds(p50_us), seconds(p50_us * 997 / 1000)),
        ("summary.csv", seconds(max_us), seconds(max_us + 1)),
        // A message that was received in the second interval came in the first.
        ("200.intervals.csv", "\n1.000000,".to_owned(), "\n1.000000,1".to_owned()),
        ("200.hlog", "Tag=e2e,".to_owned(), "Tag=other,".to_owned()),
    ] {
        results.disagree_with(file, &right, &wrong);
    }
}

#[test]
#[ignore = "needs Python"]
fn the_committed_layers_are_of_their_schema() {
    let results = Path::new(env!("CARGO_MANIFEST_DIR")).join("benches/results/layers.json");
    assert_of_schema("layers.schema.json", &[results]);
}

/// What a bench on the embedded store left behind.
struct Results {
    directory: TempDir,
    /// The standard output of the bench and of `report --markdown`.
    stdout: String,
}

impl Results {
    fn from_bench(flags: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_s3mq"));
        command
            .args(["bench", "--raw-output", "--quiet", "--output-dir", "."])
            .args(flags.split_whitespace());
        let output = command.env_clear().current_dir(directory.path()).output().unwrap();
        assert!(output.status.success(), "{command:?}: {output:?}");
        let report = crate::support::harness::s3mq("report --markdown").arg(directory.path()).run();
        let details = report.exits(0).stdout.replace("\n    ", "\n");
        let results = Self { directory, stdout: String::from_utf8(output.stdout).unwrap() + &details };
        results.have_numbers_only();
        results
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn json(&self, rate: &str) -> Value {
        serde_json::from_slice(&fs::read(self.path(&format!("{rate}.json"))).unwrap()).unwrap()
    }

    fn have_numbers_only(&self) {
        for entry in fs::read_dir(self.directory.path()).unwrap() {
            let path = entry.unwrap().path();
            // Base64 may spell anything.
            if path.extension().is_some_and(|extension| extension != "hlog") {
                check_numbers(&fs::read_to_string(&path).unwrap(), &path);
            }
        }
        check_numbers(&self.stdout, Path::new("standard output"));
    }

    fn have_nothing_measured(&self, rate: &str) {
        let consumer = &self.json(rate)["result"]["consumer"];
        assert_eq!(
            (&consumer["latency"], &consumer["stages"]),
            (&Value::Null, &Value::from(Vec::<Value>::new()))
        );
        let rows = fs::read_to_string(self.path(&format!("{rate}.csv"))).unwrap();
        assert_eq!(rows, "time_from_start,p50,p75,p85,p95,p99\n");
        let mut table =
            self.stdout.lines().skip_while(|line| !(line.starts_with("rate/s") && line.contains("sent")));
        let table_row = table.find(|line| line.trim_start().starts_with(&format!("{rate} "))).unwrap();
        assert!(table_row.split_whitespace().filter(|cell| *cell == "-").count() >= 6, "{}", self.stdout);
        self.agree_with_the_oracle(&[rate]);
        self.are_of_the_schema();
    }

    /// Checks that the oracle notices a wrong figure in a file.
    fn disagree_with(&self, file: &str, right: &str, wrong: &str) {
        let path = self.path(file);
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.contains(right), "{file} has no {right:?}:\n{text}");
        // Change the last occurrence, which in `{rate}.csv` is in the final row.
        let (head, tail) = text.rsplit_once(right).unwrap();
        self.disagree(file, &format!("{head}{wrong}{tail}"))
    }

    /// Checks that the oracle notices if the figure at this pointer of a JSON file is `wrong`.
    fn disagree_where(&self, file: &str, pointer: &str, wrong: i64) {
        let mut document: Value = serde_json::from_slice(&fs::read(self.path(file)).unwrap()).unwrap();
        *document.pointer_mut(pointer).unwrap() = wrong.into();
        self.disagree(file, &document.to_string())
    }

    fn disagree(&self, file: &str, with: &str) {
        let path = self.path(file);
        let text = fs::read_to_string(&path).unwrap();
        fs::write(&path, with).unwrap();
        let output = self.oracle();
        let said = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(1), "{file}: {said}");
        assert!(said.contains("DISAGREE"), "{file}: {said}");
        fs::write(&path, text).unwrap();
    }

    fn oracle(&self) -> Output {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/oracle.py");
        interpreter().arg(script).arg(self.directory.path()).output().unwrap()
    }

    fn agree_with_the_oracle(&self, rates: &[&str]) {
        let output = self.oracle();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success(), "{said}\n{}", String::from_utf8_lossy(&output.stderr));
        for file in rates.iter().flat_map(|rate| {
            ["json", "csv", "intervals.csv", "hlog"]
                .map(|kind| format!("{rate}.{kind}"))
                .into_iter()
                .chain([format!("summary.csv, rate {rate}")])
        }) {
            let compared =
                said.lines().any(|line| line.starts_with(&format!("{file}: ")) && line.contains("agree"));
            assert!(compared, "{file} was not compared:\n{said}");
        }
        // With `--nocapture`, this shows how closely the figures agree.
        println!("{said}");
    }

    fn are_of_the_schema(&self) {
        let files = fs::read_dir(self.directory.path()).unwrap().flatten().map(|entry| entry.path());
        let files: Vec<_> = files.filter(|path| path.extension().is_some_and(|end| end == "json")).collect();
        assert!(!files.is_empty());
        assert_of_schema("result.schema.json", &files);
    }
}

/// Checks JSON files against a schema of ours.
fn assert_of_schema(schema: &str, files: &[PathBuf]) {
    let script = r#"
import json, pathlib, sys
from jsonschema import Draft202012Validator
schema = json.loads(pathlib.Path(sys.argv[1]).read_text())
Draft202012Validator.check_schema(schema)
for path in map(pathlib.Path, sys.argv[2:]):
    for error in Draft202012Validator(schema).iter_errors(json.loads(path.read_text())):
        sys.exit(f"{path.name}: {error.json_path}: {error.message}")
"#;
    let schema = Path::new(env!("CARGO_MANIFEST_DIR")).join("schemas").join(schema);
    let output = interpreter().args(["-c", script]).arg(schema).args(files).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

fn check_numbers(text: &str, of: &Path) {
    let words = text.split(|c: char| !c.is_alphanumeric());
    let none = words.map(str::to_lowercase).find(|word| matches!(word.as_str(), "nan" | "inf" | "infinity"));
    assert_eq!(none, None, "{}:\n{text}", of.display());
}
