//! Draws topics, and holds what plans and benches say about their cost against each other.

mod benches;
mod payloads;
mod plans;

use std::collections::BTreeMap;
use std::fs;
use std::rc::Rc;

use rand::prelude::*;
use serde_json::Value;

use super::scenario::pick;
use crate::support::harness::{Finished, S3mq, s3mq};

/// The options of a command.
#[derive(Clone, Default)]
struct Options {
    by_name: BTreeMap<String, String>,
    /// The lines of the payload file `events`.
    records: Rc<[String]>,
}

impl Options {
    /// Draws a topic whose commits fit on one table of S3 Standard.
    fn draw(random: &mut SmallRng, rates: &[u32]) -> Self {
        let choices: [&[&str]; 8] = [
            &["--commit-interval 500ms", "--commit-interval 1s"],
            &["--arrival uniform", "--arrival poisson", "--arrival burst"],
            &["", "--retention 6h", "--retention 7d"],
            &["", "", "--data-compression zstd", "--data-compression lz4"],
            &[
                "--message-size 200 --compression-ratio 2",
                "--message-size 2000 --compression-ratio 5",
                "--payload-file events",
            ],
            &[
                "",
                "--producers 2",
                "--producers 3 --group-commit=true",
                "--producers 4 --group-commit=false",
            ],
            &[
                "--keys 1000",
                "--keys 1000 --partition-by key",
                "--keys 3 --key-distribution zipf --partition-by key",
            ],
            &[
                "",
                "--consumers 2",
                "--subscription a",
                "--subscription a,b --subscription-type key_shared --consumers 2",
            ],
        ];
        let mut options = Self::default().with(&format!("--rate {}", pick(random, rates)));
        for choice in choices {
            options = options.with(pick(random, choice));
        }
        if options.by_name.contains_key("payload-file") {
            return options.sending(payloads::draw(random));
        }
        options
    }

    /// A copy in which a payload file with these records replaces the messages.
    fn sending(&self, records: Vec<String>) -> Self {
        let mut options = self.with("--payload-file events");
        options.by_name.remove("message-size");
        options.by_name.remove("compression-ratio");
        options.records = records.into();
        options
    }

    /// A copy in which `flags` replace the options of the same names.
    fn with(&self, flags: &str) -> Self {
        let mut options = self.clone();
        for flag in flags.split("--").skip(1).map(str::trim) {
            let (name, value) = flag.split_once([' ', '=']).unwrap_or((flag, "true"));
            options.by_name.insert(name.to_owned(), value.to_owned());
        }
        options
    }

    fn command(&self, start: &str) -> S3mq {
        let mut line = start.to_owned();
        for (name, value) in &self.by_name {
            line += &format!(" --{name}={value}");
        }
        println!("s3mq {line}");

        let command = s3mq(&line);
        if !self.records.is_empty() {
            fs::write(command.path("events"), self.records.join("\n")).unwrap();
            fs::write(command.path("schema"), payloads::schema()).unwrap();
        }
        fs::write(command.path("kafka.toml"), "[kafka]\nzones = 2").unwrap();
        command
    }

    fn plan(&self) -> Value {
        let plan = self.command("plan --json").run();
        serde_json::from_str(&plan.exits(0).stdout).unwrap()
    }

    fn plan_text(&self) -> String {
        unwrapped(&self.command("plan --verbose").run())
    }
}

/// The output of a successful command, with single spaces between its words.
fn unwrapped(command: &Finished) -> String {
    let words: Vec<_> = command.exits(0).stdout.split_whitespace().collect();
    words.join(" ")
}

#[track_caller]
fn number(json: &Value, pointer: &str) -> f64 {
    json.pointer(pointer)
        .and_then(Value::as_f64)
        .expect(pointer)
}

/// The ends of a bill, in dollars a month.
#[derive(Clone, Copy, Debug)]
struct Bill {
    low: f64,
    high: f64,
}

impl Bill {
    fn of_plan(plan: &Value) -> Self {
        Self {
            low: number(plan, "/bill/0/usd_per_month"),
            high: number(plan, "/bill/1/usd_per_month"),
        }
    }

    /// Reads `$1,250` or `~$79 to $100`.
    fn parse(text: &str) -> Self {
        let digits = text.replace(['~', '$', ','], "");
        let (low, high) = digits.split_once(" to ").unwrap_or((&digits, &digits));
        Self {
            low: low.parse().unwrap(),
            high: high.parse().unwrap(),
        }
    }
}

/// A pattern that captures what [`Bill::parse`] reads.
const AMOUNT: &str = r"(~?\$[\d,.]*\d(?: to \$[\d,.]*\d)?)";

/// The first group of `pattern` in `text`.
#[track_caller]
fn capture<'a>(text: &'a str, pattern: &str) -> &'a str {
    let Some(found) = regex::Regex::new(pattern).unwrap().captures(text) else {
        panic!("`{pattern}` is not in {text:.3000}");
    };
    found.get(1).unwrap().as_str()
}

#[track_caller]
fn assert_within(share: f64, found: f64, expected: f64, what: &str) {
    let is_close = (found - expected).abs() <= share * expected;
    assert!(is_close, "{what}: {found} for {expected}");
}

#[track_caller]
fn assert_rounds_to(exact: f64, shown: f64) {
    assert!((exact - shown).abs() <= 0.51, "{shown} for {exact}");
}

/// The side that a text calls cheaper, under the name that it has in a plan's JSON.
fn named_side(text: &str) -> Option<&'static str> {
    let phrases = [
        ("a month less than", "store"),
        ("a month more than", "kafka"),
        ("Kafka costs less if", "kafka"),
        ("is cheaper for this topic", "store"),
        ("run Kafka, this topic is cheaper there", "kafka"),
        (
            "tuned Kafka, this topic is cheaper there",
            "depends_on_cluster",
        ),
        ("depends on the cluster", "depends_on_cluster"),
        ("too close to tell", "too_close"),
    ];
    let mut found = phrases.iter().filter(|(phrase, _)| text.contains(phrase));
    let side = found.next().map(|(_, side)| *side);
    assert_eq!(found.next(), None, "a second verdict in {text:.3000}");
    side
}
