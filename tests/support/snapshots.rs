//! Whole texts as snapshots. After a rewording, a run with `INSTA_UPDATE=always` writes them
//! again.

use std::sync::LazyLock;

use regex::Regex;

use super::harness::Finished;

/// Compares a list of texts with the test's file in `snapshots/`.
#[macro_export]
macro_rules! snapshot {
    ($texts:expr) => {{
        let joined = $texts.into_iter().collect::<Vec<_>>().join("\n\n");
        let text = $crate::support::snapshots::redacted(&joined);
        insta::with_settings!({ omit_expression => true }, { insta::assert_snapshot!(text) });
    }};
}

/// Replaces what differs from one run, build or machine to the next.
pub(crate) fn redacted(text: &str) -> String {
    static VARYING: LazyLock<Vec<(Regex, &str)>> = LazyLock::new(|| {
        let patterns = [
            (r"/[^\s`'=]*\.tmp[[:alnum:]]{6}", "[TEMP]"),
            (r"\S*s3mq-unsent-[[:alnum:]]{6}", "[UNSENT]"),
            (r"(127\.0\.0\.\d+|localhost|\[::1\]):\d{5}", "$1:[PORT]"),
            (
                r"[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}",
                "[UUID]",
            ),
            (r"\d{4}-\d\d-\d\dT[\d:]{8}\.\d+Z", "[TIME]"),
            (
                r"(begun|since|committed at|commit: ) [0-9T:-]+Z",
                "$1 [TIME]",
            ),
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

    let version_number = s3mq::cli::VERSION.split(' ').next().unwrap();
    let mut text = text
        .replace(crate::PROGRAM, "s3mq")
        .replace(s3mq::cli::VERSION, "[VERSION]")
        .replace(&format!("s3mq/{version_number}"), "s3mq/[VERSION]");

    // The root is replaced only at the start of a path. A checkout may be at `/s3mq`, which also
    // occurs inside other paths.
    let root_pattern = format!("(^|[ `'=]){}/", regex::escape(crate::ROOT));
    text = masked(&text, &root_pattern, "$1[ROOT]/");

    for (pattern, placeholder) in VARYING.iter() {
        text = pattern.replace_all(&text, *placeholder).into_owned();
    }
    text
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
        let mut stderr = String::new();
        for line in self.complaints() {
            stderr.push_str(format!("! {line}").trim_end());
            stderr.push('\n');
        }
        format!("$ s3mq {}\n{stdout}{stderr}[{}]", self.command, self.status)
    }
}
