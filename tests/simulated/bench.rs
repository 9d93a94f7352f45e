//! A bench of one rate on the embedded store, and checks of the figures that it stores.

use std::collections::HashMap;
use std::fs;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use s3mq_testkit::process::cut_off;
use serde_json::Value;
use tokio::time::sleep;

use crate::support::common::TestStore;
use crate::support::harness::{Finished, S3mq, s3mq};
use crate::support::stalls::nothing_is_missing;

/// A bench that can be run or planned.
#[derive(Clone)]
pub(crate) struct Bench {
    rate: String,
    flags: String,
    rules: String,
    /// The contents of the input files, by name.
    files: HashMap<&'static str, String>,
    seed: usize,
}

impl Bench {
    pub(crate) fn at(rate: impl ToString, flags: &str) -> Self {
        Self {
            rate: rate.to_string(),
            flags: flags.to_owned(),
            rules: String::new(),
            files: HashMap::new(),
            seed: 0,
        }
    }

    /// A copy with further flags.
    pub(crate) fn with(&self, flags: &str) -> Self {
        let mut bench = self.clone();
        bench.flags += &format!(" {flags}");
        bench
    }

    /// Adds an input file, and the option of the same name.
    pub(crate) fn file(mut self, option: &'static str, content: String) -> Self {
        self.files.insert(option, content);
        self.with(&format!("--{option} {option}"))
    }

    /// Seeds the world, and the random draws of the fault rules.
    pub(crate) fn seeded(self, seed: usize) -> Self {
        Self { seed, ..self }
    }

    /// Adds a fault rule. Its times count from the start of the store, which is a little before the first message is due.
    pub(crate) fn rule(mut self, rule: &str) -> Self {
        self.rules += &format!("[[rule]]\n{rule}\n");
        self
    }

    pub(crate) fn delaying(self, method: &str, key: &str, ms: u32) -> Self {
        self.rule(&format!(
            "method = '{method}'\nkey = '{key}'\naction = 'delay'\ndelay_ms = {ms}"
        ))
    }

    fn command(&self, start: &str) -> S3mq {
        let command = s3mq(&format!("{start} --rate {} {}", self.rate, self.flags));
        for (name, content) in &self.files {
            fs::write(command.path(name), content).unwrap();
        }
        command.env("SIMULATION_SEED", &self.seed.to_string())
    }

    /// The JSON of the plan with the same flags.
    #[track_caller]
    pub(crate) fn plan(&self) -> Value {
        let plan = self.command("plan --json").run();
        serde_json::from_str(&plan.exits(0).stdout).unwrap()
    }

    #[track_caller]
    pub(crate) fn run(&self) -> Measured {
        self.run_to_exit(0)
    }

    #[track_caller]
    pub(crate) fn run_to_exit(&self, code: i32) -> Measured {
        let mut command = self.command("bench --quiet");
        if !self.rules.is_empty() {
            let faults = format!("seed = {}\n{}", self.seed, self.rules);
            fs::write(command.path("faults.toml"), faults).unwrap();
            command = command.arg("--faults=faults.toml");
        }
        let finished = command.run();
        finished.exits(code);
        Measured::read(finished, &self.rate)
    }

    /// Runs the bench on `store`, below the prefix `p`. The role with this `argument`, which is its
    /// kind or its number, can't reach the store during these `seconds`.
    pub(crate) async fn run_with_partition(
        &self,
        store: &TestStore,
        argument: &str,
        seconds: Range<f64>,
    ) -> Measured {
        let directory = tempfile::tempdir().unwrap();
        let results = directory.path().join("benchmark-results");
        let bench = store.spawn(&format!(
            "bench --rate {} {} --prefix p --output-dir {}",
            self.rate,
            self.flags,
            results.display()
        ));

        sleep(Duration::from_secs_f64(seconds.start)).await;
        let length = Duration::from_secs_f64(seconds.end - seconds.start);
        cut_off(argument, length).await;

        let finished = Finished {
            directory: Arc::new(directory),
            ..bench.finish().await
        };
        Measured::read(finished, &self.rate)
    }
}

/// A finished rate.
pub(crate) struct Measured {
    pub(crate) finished: Finished,
    /// The object `result` of the rate's JSON file.
    pub(crate) result: Value,
    /// The rate's row of summary.csv.
    pub(crate) summary: HashMap<String, String>,
}

impl Measured {
    #[track_caller]
    fn read(finished: Finished, rate: &str) -> Self {
        Self {
            result: finished.result(rate)["result"].take(),
            summary: finished.rows("summary.csv").remove(0),
            finished,
        }
    }

    #[track_caller]
    pub(crate) fn number(&self, pointer: &str) -> f64 {
        number(&self.result, pointer)
    }

    #[track_caller]
    pub(crate) fn has(&self, pointer: &str, range: RangeInclusive<f64>) {
        let number = self.number(pointer);
        self.finished.check(
            range.contains(&number),
            format_args!("{pointer} is {number}, not {range:?}"),
        );
    }

    /// Checks that a number differs from `expected` by at most the share `tolerance`.
    #[track_caller]
    pub(crate) fn has_about(&self, pointer: &str, expected: f64, tolerance: f64) {
        let least = (1.0 - tolerance) * expected;
        let most = (1.0 + tolerance) * expected;
        self.has(pointer, least..=most);
    }

    /// The answer and the report, with single spaces between their words.
    pub(crate) fn text(&self) -> String {
        let report = self.finished.read("benchmark-results/report.html");
        let text = format!("{} {report}", self.finished.stdout);
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    #[track_caller]
    pub(crate) fn says(&self, words: &str) {
        self.finished.check(
            self.text().contains(words),
            format_args!("neither the answer nor the report says `{words}`"),
        );
    }

    #[track_caller]
    pub(crate) fn is(&self, outcome: &str) {
        let verdict = &self.result["verdict"];
        self.finished.check(verdict["outcome"] == outcome, verdict);
    }

    /// Checks that each message came once and in order.
    #[track_caller]
    pub(crate) fn received(&self, messages: u64) {
        nothing_is_missing(&self.finished, &self.result["consumer"], messages);
    }
}

/// The number at a JSON pointer.
#[track_caller]
pub(crate) fn number(json: &Value, pointer: &str) -> f64 {
    let Some(number) = json.pointer(pointer).and_then(Value::as_f64) else {
        panic!("no number at {pointer} of {json}")
    };
    number
}
