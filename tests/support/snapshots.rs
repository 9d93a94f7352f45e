//! Whole texts as snapshots. After a rewording, `INSTA_UPDATE=always cargo test-quick` writes them
//! again.

use std::sync::LazyLock;

use regex::Regex;

use super::harness::Finished;

/// Compares a list of texts with the test's file in `snapshots/`.
#[macro_export]
macro_rules! snapshot {
    ($texts:expr) => {{
        let text = $crate::support::snapshots::redacted(&Vec::from_iter($texts).join("\n\n"));
        insta::with_settings!({ omit_expression => true }, { insta::assert_snapshot!(text) });
    }};
}

/// Replaces what differs from one run, build or machine to the next.
pub(crate) fn redacted(text: &str) -> String {
    static VARYING: LazyLock<Vec<(Regex, &str)>> = LazyLock::new(|| {
        let patterns = [
            (r"/[^\s`'=]*\.tmp[[:alnum:]]{6}", "[TEMP]"),
            (r"(127\.0\.0\.\d+|localhost|\[::1\]):\d{5}", "$1:[PORT]"),
            (
                r"[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}",
                "[UUID]",
            ),
            (r"\d{4}-\d\d-\d\dT[\d:]{8}\.\d+Z", "[TIME]"),
            (r"(begun|committed at) [0-9T:-]+Z", "$1 [TIME]"),
            (r" in [0-9]+\.[0-9]+[mµ]?s", " in [TIME]"),
            (
                r"[0-9]{20}_[[:xdigit:]]{8}_[^ ]+\.parquet",
                "[BATCH].parquet",
            ),
            (r"process \d+( (of|on) [\w.-]*\w)?", "[PROCESS]"),
        ];
        patterns
            .map(|(pattern, name)| (Regex::new(pattern).unwrap(), name))
            .into()
    });
    let text = text
        .replace(crate::PROGRAM, "s3mq")
        .replace(s3mq::cli::VERSION, "[VERSION]");
    let text = text.replace(
        &format!("s3mq/{}", s3mq::cli::VERSION.split(' ').next().unwrap()),
        "s3mq/[VERSION]",
    );
    // Only at the start of a path, since a checkout may be at `/s3mq`.
    let text = masked(
        &text,
        &format!("(^|[ `'=]){}/", regex::escape(crate::ROOT)),
        "$1[ROOT]/",
    );
    VARYING.iter().fold(text, |text, (pattern, name)| {
        pattern.replace_all(&text, *name).into_owned()
    })
}

/// Replaces what varies in the text of one test, such as a measured time.
pub(crate) fn masked(text: &str, pattern: &str, replacement: &str) -> String {
    Regex::new(pattern)
        .unwrap()
        .replace_all(text, replacement)
        .into_owned()
}

impl Finished {
    /// The command with its standard output, its warnings and errors, and its exit status.
    pub(crate) fn transcript(&self) -> String {
        self.transcript_with(&self.stdout)
    }

    /// Like `transcript`, without the standard output.
    pub(crate) fn errors(&self) -> String {
        self.transcript_with("")
    }

    /// Like `errors`, and asserts that the command failed with this exit code and one line.
    #[track_caller]
    pub(crate) fn failure(&self, code: i32) -> String {
        self.exits(code).complains(&[]).errors()
    }

    /// Like `errors`, and asserts that the command refused its input before it did anything.
    #[track_caller]
    pub(crate) fn refusal(&self) -> String {
        self.refuses(&[]).errors()
    }

    fn transcript_with(&self, stdout: &str) -> String {
        let stderr = String::from_iter(
            self.complaints()
                .iter()
                .map(|line| format!("! {line}").trim_end().to_owned() + "\n"),
        );
        format!("$ s3mq {}\n{stdout}{stderr}[{}]", self.command, self.status)
    }
}
