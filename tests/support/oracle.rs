//! Checks the results of a bench against scripts/oracle.py and the published schema.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;
use tempfile::TempDir;

use crate::support::common::python::interpreter;
use crate::support::harness::Finished;

/// What a bench on the embedded store left behind.
pub(crate) struct Results {
    directory: TempDir,
    /// The standard output of the bench, and the text of its report.
    pub(crate) stdout: String,
}

impl Results {
    /// Runs a bench with these flags. It must succeed, and all of its figures must be finite.
    pub(crate) fn from_bench(flags: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut command = Command::new(crate::PROGRAM);
        command
            .args(["bench", "--raw-output", "--quiet", "--output-dir", "."])
            .args(flags.split_whitespace());
        let output = command
            .env_clear()
            .current_dir(directory.path())
            .output()
            .unwrap();
        assert!(output.status.success(), "{command:?}: {output:?}");

        let details = Finished::report_text(directory.path());
        let results = Self {
            directory,
            stdout: String::from_utf8(output.stdout).unwrap() + &details,
        };
        results.assert_all_finite();
        results
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn json(&self, rate: &str) -> Value {
        serde_json::from_slice(&fs::read(self.path(&format!("{rate}.json"))).unwrap()).unwrap()
    }

    /// Checks that no result file and no output has a NaN or an infinity.
    fn assert_all_finite(&self) {
        for entry in fs::read_dir(self.directory.path()).unwrap() {
            let path = entry.unwrap().path();
            // A histogram log is skipped, since its Base64 may spell any word.
            if path
                .extension()
                .is_some_and(|extension| extension != "hlog")
            {
                assert_finite(&fs::read_to_string(&path).unwrap(), &path);
            }
        }
        assert_finite(&self.stdout, Path::new("standard output"));
    }

    /// Checks that the files and the table of this rate have no latencies, and are valid anyway.
    pub(crate) fn have_nothing_measured(&self, rate: &str) {
        let consumer = &self.json(rate)["result"]["consumer"];
        assert_eq!(consumer["latency"], Value::Null);
        assert_eq!(consumer["stages"], Value::Array(Vec::new()));
        let rows = fs::read_to_string(self.path(&format!("{rate}.csv"))).unwrap();
        assert_eq!(rows, "time_from_start,p50,p75,p85,p95,p99\n");

        // The first two cells of the answer's row are the p50 and the p99.
        let mut table = self
            .stdout
            .lines()
            .skip_while(|line| !line.contains("verdict"));
        let row = table.nth(1).unwrap();
        let latencies: Vec<_> = row.split_whitespace().take(2).collect();
        assert_eq!(latencies, ["-", "-"], "{}", self.stdout);

        self.agree_with_the_oracle(&[rate]);
        self.are_of_the_schema();
    }

    /// Checks that the oracle notices a wrong figure in a file.
    pub(crate) fn disagree_with(&self, file: &str, right: &str, wrong: &str) {
        let path = self.path(file);
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.contains(right), "{file} has no {right:?}:\n{text}");
        // Change the last occurrence, which in `{rate}.csv` is in the final row.
        let (head, tail) = text.rsplit_once(right).unwrap();
        self.assert_oracle_rejects(file, &format!("{head}{wrong}{tail}"))
    }

    /// Checks that the oracle notices if the figure at this pointer of a JSON file is `wrong`.
    pub(crate) fn disagree_where(&self, file: &str, pointer: &str, wrong: i64) {
        let mut document: Value =
            serde_json::from_slice(&fs::read(self.path(file)).unwrap()).unwrap();
        *document.pointer_mut(pointer).unwrap() = wrong.into();
        self.assert_oracle_rejects(file, &document.to_string())
    }

    /// Checks that the oracle disagrees while a file has this text, and then restores the file.
    fn assert_oracle_rejects(&self, file: &str, wrong_text: &str) {
        let path = self.path(file);
        let original_text = fs::read_to_string(&path).unwrap();
        fs::write(&path, wrong_text).unwrap();
        let output = self.run_oracle();
        let stdout = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(1), "{file}: {stdout}");
        assert!(stdout.contains("DISAGREE"), "{file}: {stdout}");
        fs::write(&path, original_text).unwrap();
    }

    fn run_oracle(&self) -> Output {
        let script = Path::new(crate::ROOT).join("scripts/oracle.py");
        interpreter()
            .arg(script)
            .arg(self.directory.path())
            .output()
            .unwrap()
    }

    /// Checks that the oracle compares every file of these rates, and finds no difference.
    pub(crate) fn agree_with_the_oracle(&self, rates: &[&str]) {
        let output = self.run_oracle();
        let stdout = String::from_utf8_lossy(&output.stdout);
        assert!(
            output.status.success(),
            "{stdout}\n{}",
            String::from_utf8_lossy(&output.stderr)
        );
        for rate in rates {
            for extension in ["json", "csv", "intervals.csv", "hlog"] {
                assert_compared(&stdout, &format!("{rate}.{extension}"));
            }
            assert_compared(&stdout, &format!("summary.csv, rate {rate}"));
        }
        // With `--nocapture`, this shows how closely the figures agree.
        println!("{stdout}");
    }

    /// Checks all JSON files and the record against their published schemas.
    pub(crate) fn are_of_the_schema(&self) {
        let files = fs::read_dir(self.directory.path())
            .unwrap()
            .flatten()
            .map(|entry| entry.path());
        let files: Vec<_> = files
            .filter(|path| path.extension().is_some_and(|end| end == "json"))
            .collect();
        assert!(!files.is_empty());
        assert_of_schema("result.schema.json", &files);
        let record = self.directory.path().join("bench.record");
        assert_of_schema("record.schema.json", &[record]);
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
    let schema = Path::new(crate::ROOT).join("schemas").join(schema);
    let output = interpreter()
        .args(["-c", script])
        .arg(schema)
        .args(files)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

/// Checks that the oracle's output has a line on this file.
fn assert_compared(stdout: &str, file: &str) {
    let is_compared = stdout
        .lines()
        .any(|line| line.starts_with(&format!("{file}: ")) && line.contains("agree"));
    assert!(is_compared, "{file} was not compared:\n{stdout}");
}

/// Checks that no word of a text is a NaN or an infinity.
fn assert_finite(text: &str, source: &Path) {
    let words = text.split(|c: char| !c.is_alphanumeric());
    let non_finite = words
        .map(str::to_lowercase)
        .find(|word| matches!(word.as_str(), "nan" | "inf" | "infinity"));
    assert_eq!(non_finite, None, "{}:\n{text}", source.display());
}
