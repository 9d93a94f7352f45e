//! The rules for the words of every answer.

use regex::Regex;

use crate::support::harness::Finished;

/// Two lines of a terminal, and a little more for the names of variants and directories.
const MAX_HEADLINE_CHARS: usize = 260;
/// The stored values, and other forms of doubt than `~` and "undecided".
const OTHER_WORDS: &str =
    r"(?i)degrading|collapsed|tentative|slow client|so far|can't tell|still open|keeps up";
/// A signed zero, the noise of a calculation, and a rate whose digits aren't grouped.
const RAW_NUMBERS: &str = r"[-+]0\.0 %|\d\.\d{12}|\d{4}(\.\d)?( messages/s| a second)";

/// Checks the answer that a command has printed.
pub(in super::super) fn check_wording(command: &Finished) {
    let headline = command.marked_headline().unwrap();
    let matches = |pattern: &str, text: &str| Regex::new(pattern).unwrap().is_match(text);

    command.check(headline.split(". ").count() <= 2, "at most two sentences");
    command.check(
        headline.chars().count() <= MAX_HEADLINE_CHARS,
        "a short headline",
    );
    command.check(!headline.contains("times as"), "no comparison of variants");
    let is_comparison = command.stdout.contains("  change  ");
    command.check(
        is_comparison || matches(r"\d( messages)?/s|no rate", &headline),
        "the limit that was found",
    );

    let gives_reason = matches(
        r"^\? (Undecided|Partial|These figures are outdated), since [^:]+: ",
        &headline,
    );
    command.check(
        gives_reason == headline.starts_with('?'),
        "a reason exactly if the answer is undecided",
    );
    command.check(headline.matches("since").count() <= 1, "one reason");

    let printed = format!("{}\n{}", command.stdout, command.stderr);
    command.check(!matches(OTHER_WORDS, &printed), "one word for an outcome");
    command.check(!matches(RAW_NUMBERS, &printed), "numbers for people");
}
