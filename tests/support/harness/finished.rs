//! Checks the output and the files of a command that has ended.

use std::collections::HashMap;
use std::fmt::{self, Display};
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::{Arc, LazyLock};

use regex::Regex;
use serde_json::Value;
use tempfile::TempDir;

use super::{SLOW_BUILD, event, files_below, s3mq};

/// A command that has ended.
pub(crate) struct Finished {
    pub(crate) command: String,
    pub(crate) status: ExitStatus,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    pub(crate) directory: Arc<TempDir>,
}

impl Finished {
    /// Fails the test unless the condition holds.
    #[track_caller]
    pub(crate) fn check(&self, holds: bool, what: impl Display) -> &Self {
        if !holds {
            self.fail(what);
        }
        self
    }

    /// Fails the test, and shows the command with its exit status, its output and its files.
    #[track_caller]
    pub(super) fn fail(&self, what: impl Display) -> ! {
        panic!("{what}\n{self}")
    }

    /// Asserts that the command ended with this exit code.
    #[track_caller]
    pub(crate) fn exits(&self, code: i32) -> &Self {
        self.check(
            self.status.code() == Some(code),
            format_args!("expected exit code {code}"),
        )
    }

    /// The verdict of the command's answer on one line, without the mark and in lower case.
    #[track_caller]
    pub(crate) fn verdict(&self) -> String {
        let verdict = self
            .stdout
            .split("\n\n")
            .find_map(|part| part.strip_prefix(['✓', '✗', '?', '•']));
        let Some(verdict) = verdict else {
            self.fail("there is no verdict");
        };
        let words: Vec<_> = verdict.split_whitespace().collect();
        words.join(" ").to_lowercase()
    }

    /// The answer's mark and headline, on one line; `None` if the command printed no answer.
    pub(crate) fn marked_headline(&self) -> Option<String> {
        let mut paragraphs = self.stdout.split("\n\n");
        let headline = paragraphs.find(|part| part.starts_with(['✓', '✗', '?', '•']))?;
        Some(headline.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    /// Runs another command in this command's working directory.
    pub(crate) fn then(&self, arguments: &str) -> Finished {
        s3mq(arguments).in_directory_of(self).run()
    }

    /// The command's standard output, and the [text of its report](Self::report_text).
    #[track_caller]
    pub(crate) fn said(&self) -> String {
        let report = self
            .stdout
            .lines()
            .find_map(|line| line.strip_prefix("Report: "));
        let Some(results_directory) = report.and_then(|file| Path::new(file).parent()) else {
            self.fail("it names no report");
        };

        self.stdout.clone() + &Self::report_text(&self.path("").join(results_directory))
    }

    /// The Markdown of these results, and the details and calls of their HTML report, without
    /// escapes.
    #[track_caller]
    pub(crate) fn report_text(directory: &Path) -> String {
        let markdown = s3mq("report --markdown").arg(directory).run();
        let html = s3mq("report")
            .arg(directory)
            .run()
            .exits(0)
            .read("report.html");

        let mut text = markdown.exits(0).stdout.replace('\\', "");
        let preformatted = Regex::new("<pre[^>]*>([^<]*)</pre>").unwrap();
        for block in preformatted.captures_iter(&html) {
            text += &format!("\n{}\n", &block[1]);
        }
        for (entity, character) in [
            ("&lt;", "<"),
            ("&gt;", ">"),
            ("&quot;", "\""),
            ("&amp;", "&"),
        ] {
            text = text.replace(entity, character);
        }
        text
    }

    /// The lines of standard error, without progress and the warnings that a slow machine or build
    /// causes.
    pub(crate) fn complaints(&self) -> Vec<&str> {
        self.stderr.lines().filter(|line| !is_noise(line)).collect()
    }

    /// Asserts that standard error has one line, with all of these words.
    #[track_caller]
    pub(crate) fn complains(&self, words: &[&str]) -> &Self {
        let is_one_line = matches!(self.complaints()[..], [line] if line.starts_with("error: "));
        self.check(is_one_line, "expected one line on standard error");
        for word in words {
            self.check(
                self.stderr.contains(word),
                format_args!("standard error does not say `{word}`"),
            );
        }
        self
    }

    /// Asserts that the command refused its input with these words before it did anything.
    #[track_caller]
    pub(crate) fn refuses(&self, words: &[&str]) -> &Self {
        self.exits(2);
        let reason = self.refusal_reason();
        self.check(
            reason.starts_with("error: "),
            "standard error does not begin with `error: `",
        );
        for word in words {
            self.check(
                reason.contains(word),
                format_args!("the reason does not say `{word}`"),
            );
        }
        self.check(
            self.stdout.is_empty(),
            "it said something on standard output",
        );
        self.check(self.files().is_empty(), "it left something behind")
    }

    /// The reason on standard error. It must be a single line, unless clap has refused the input:
    /// clap may add the usage and a pointer to the help, which are left out.
    #[track_caller]
    fn refusal_reason(&self) -> &str {
        const HELP_POINTER: &str = "\n\nFor more information, try '--help'.";
        if let Some((message, "\n")) = self.stderr.split_once(HELP_POINTER) {
            return message.split("\n\nUsage: ").next().unwrap_or_default();
        }
        self.check(
            self.stderr.lines().count() == 1,
            "expected one line on standard error",
        );
        self.stderr.trim_end()
    }

    /// The last event of this name on standard output.
    #[track_caller]
    pub(crate) fn event(&self, name: &str) -> Value {
        match self.stdout.lines().rev().find_map(|line| event(line, name)) {
            Some(event) => event,
            None => self.fail(format_args!("no event `{name}`")),
        }
    }

    /// A file in the command's directory.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// The text of a file in the command's directory.
    #[track_caller]
    pub(crate) fn read(&self, name: &str) -> String {
        match fs::read_to_string(self.path(name)) {
            Ok(text) => text,
            Err(_) => self.fail(format_args!("cannot read {name}")),
        }
    }

    /// A JSON file in the command's directory.
    #[track_caller]
    pub(crate) fn json(&self, name: &str) -> Value {
        serde_json::from_str(&self.read(name)).unwrap()
    }

    /// The result file of a bench at this rate.
    #[track_caller]
    pub(crate) fn result(&self, rate: impl Display) -> Value {
        self.json(&format!("benchmark-results/{rate}.json"))
    }

    /// The rows of a CSV file of a bench.
    #[track_caller]
    pub(crate) fn rows(&self, name: &str) -> Vec<HashMap<String, String>> {
        let text = self.read(&format!("benchmark-results/{name}"));
        csv::Reader::from_reader(text.as_bytes())
            .deserialize()
            .map(Result::unwrap)
            .collect()
    }

    /// How many messages the consumers of a bench received at this rate.
    #[track_caller]
    pub(crate) fn received(&self, rate: &str) -> Value {
        self.result(rate)["result"]["consumer"]["received"].take()
    }

    /// All files below the command's directory, sorted.
    pub(crate) fn files(&self) -> Vec<String> {
        files_below(self.directory.path())
    }
}

impl Display for Finished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let signal = match self.status.signal() {
            Some(signal) => format!(" by signal {signal}"),
            None => String::new(),
        };
        writeln!(f, "command: s3mq {}", self.command)?;
        writeln!(f, "ended: {}{signal}", self.status)?;
        writeln!(f, "--- standard output\n{}", shortened(&self.stdout))?;
        writeln!(f, "--- standard error\n{}", shortened(&self.stderr))?;
        writeln!(f, "--- files\n{}", self.files().join("\n"))
    }
}

/// Whether a line of standard error is progress, or a warning that a slow machine or build causes.
fn is_noise(line: &str) -> bool {
    static PROGRESS: LazyLock<Regex> = LazyLock::new(|| {
        let patterns = [
            "^[0-9]+ runs? of .* will take ",
            "^(producer |consumer: |preload|rate ).*[0-9] (messages|versions)(, .* p50 .*)?$",
            "^rate .*[0-9][smh] (left|for all rates)$",
            "^rate .*, waiting for the last messages(, then [0-9]+[smh] more)?$",
            "^rate .*: (sustained|not sustained|undecided|lossy)",
        ];
        Regex::new(&patterns.join("|")).unwrap()
    });
    const DELAY_WARNINGS: [&str; 4] = [
        "GETs take about 40 ms",
        "the store took longer than 2 s",
        "older than this consumer",
        SLOW_BUILD,
    ];
    const STALL_WARNINGS: [&str; 3] = [
        "(the stall timeout)",
        "the store answers again",
        "takes long to ",
    ];

    if line.starts_with("error: ") {
        return false;
    }
    let is_delay = DELAY_WARNINGS.iter().any(|words| line.contains(words));
    let is_stall = STALL_WARNINGS.iter().any(|words| line.contains(words));
    PROGRESS.is_match(line) || is_delay || (is_stall && crate::MAY_BE_STARVED)
}

/// Leaves out the middle of a text that is too long to be read.
fn shortened(text: &str) -> String {
    const LINES_AT_EACH_END: usize = 60;
    let lines: Vec<_> = text.lines().collect();
    let left_out = lines.len().saturating_sub(2 * LINES_AT_EACH_END);
    if left_out == 0 {
        return text.to_owned();
    }
    let head = lines[..LINES_AT_EACH_END].join("\n");
    let tail = lines[lines.len() - LINES_AT_EACH_END..].join("\n");
    format!("{head}\n... {left_out} lines ...\n{tail}")
}
