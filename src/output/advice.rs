//! Writes the commands that messages advise, so that a user can paste them into a shell.
//!
//! An advised command repeats some options of the running command. Without `--endpoint`, for
//! example, an advised `s3mq clean` would delete a table on another store.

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

/// All options of the running command by name, each with the flags that repeat the user's values.
/// This stays unset in the child of a bench, and in a simulated process.
static FLAGS_BY_OPTION: OnceLock<BTreeMap<String, Vec<String>>> = OnceLock::new();

/// Keeps the options of the running command. An option that wasn't given has no flags.
pub(crate) fn remember_options(flags_by_option: BTreeMap<String, Vec<String>>) {
    // Simulated processes would share the options of whichever process came first.
    if !s3mq_seam::is_simulated() {
        FLAGS_BY_OPTION.get_or_init(|| flags_by_option);
    }
}

/// Whether a message may advise this option, because the running command has it or is unknown.
pub(crate) fn may_advise(option: &str) -> bool {
    FLAGS_BY_OPTION
        .get()
        .is_none_or(|options| options.contains_key(option))
}

/// Whether the user has given this option to the running command.
pub(crate) fn is_given(option: &str) -> bool {
    !given_flags(option).is_empty()
}

/// The flags that repeat what the user has given for this option.
pub(crate) fn given_flags(option: &str) -> &'static [String] {
    match FLAGS_BY_OPTION
        .get()
        .and_then(|options| options.get(option))
    {
        Some(flags) => flags,
        None => &[],
    }
}

/// Appends to `command` those of `options` that the running command was given.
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
