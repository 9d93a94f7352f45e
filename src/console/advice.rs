//! Builds the commands that s3mq suggests in its messages, ready to paste into a shell.
//!
//! A suggested command repeats some options of the running command. Without `--endpoint`, for
//! example, a suggested `s3mq clean` would delete a table on another store.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::OnceLock;

/// The options that say how to reach a store.
const STORE_OPTIONS: [&str; 7] = [
    "s3-backend",
    "endpoint",
    "bucket",
    "region",
    "addressing",
    "ca-cert",
    "insecure",
];

/// Maps each option of the running command to the arguments that reproduce the user's value. This
/// stays unset in a bench's child process, and in a simulated process.
static FLAGS_BY_OPTION: OnceLock<BTreeMap<String, Vec<String>>> = OnceLock::new();

/// Keeps the options of the running command. An option that wasn't given has no flags.
pub(crate) fn remember_options(flags_by_option: BTreeMap<String, Vec<String>>) {
    // Simulated processes share this static, so they would all see the first process's options.
    if !s3mq_seam::is_simulated() {
        FLAGS_BY_OPTION.get_or_init(|| flags_by_option);
    }
}

/// Whether a message may suggest this option. True if the running command accepts it, or if the
/// command's options were never recorded.
pub(crate) fn may_advise(option: &str) -> bool {
    FLAGS_BY_OPTION
        .get()
        .is_none_or(|options| options.contains_key(option))
}

/// Whether the user has given this option to the running command.
pub(crate) fn is_given(option: &str) -> bool {
    !given_flags(option).is_empty()
}

/// The command-line arguments that reproduce the user's value for this option.
pub(crate) fn given_flags(option: &str) -> &'static [String] {
    match FLAGS_BY_OPTION
        .get()
        .and_then(|options| options.get(option))
    {
        Some(flags) => flags,
        None => &[],
    }
}

/// Appends each of `options` to `command` with the user's value. Options not given are skipped.
pub(crate) fn repeating(command: &str, options: &[&str]) -> String {
    let mut words = vec![command.to_owned()];
    for option in options {
        words.extend_from_slice(given_flags(option));
    }
    words.join(" ")
}

/// Like [`repeating`], and also appends the options that lead to the running command's store.
pub(crate) fn on_same_store(command: &str, options: &[&str]) -> String {
    repeating(&repeating(command, options), &STORE_OPTIONS)
}

/// Quotes a value, if a shell wouldn't otherwise read it as one word.
pub(crate) fn quoted(value: &str) -> Cow<'_, str> {
    // Quoting fails only for a NUL, which no shell can pass on.
    shlex::try_quote(value).unwrap_or_default()
}
