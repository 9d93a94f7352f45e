//! Likely mistakes in the input: mistyped names, and numbers whose unit isn't the expected one.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue};

use super::definition::{PATHWAY_NAMES, variable_of};
use super::storage;
use crate::output::console::warn;

/// The name that `typed` is a misspelling of. clap's own suggestions go further, and take
/// `--commit-period` for `--checkpoint-interval`.
pub(super) fn meant<'a>(typed: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let typed = typed.to_lowercase().replace('_', "-");
    let max_edits = if typed.len() < 8 { 1 } else { 2 };
    let (edits, name) = names
        .into_iter()
        .map(|name| (strsim::osa_distance(&typed, name), name))
        .min()?;
    (edits <= max_edits).then_some(name)
}

/// The names of the options that a command's help shows.
pub(super) fn option_names(command: &Command) -> impl Iterator<Item = &str> {
    let shown = command
        .get_arguments()
        .filter(|option| !option.is_hide_set());
    shown.flat_map(|option| option.get_long_and_visible_aliases().unwrap_or_default())
}

/// Adds the name that was meant to an error about an unknown command, option or value.
pub(super) fn with_suggestion(
    mut error: clap::Error,
    line: &[OsString],
    definition: &Command,
) -> clap::Error {
    use ContextKind::*;
    let command = line
        .get(1)
        .and_then(|name| definition.find_subcommand(name))
        .unwrap_or(definition);
    let (typed, suggested, prefix, names): (_, _, _, Vec<&str>) =
        match (error.kind(), error.get(ValidValue)) {
            (clap::error::ErrorKind::UnknownArgument, _) => (
                InvalidArg,
                SuggestedArg,
                "--",
                option_names(command).chain(["help"]).collect(),
            ),
            (_, Some(ContextValue::Strings(values))) => (
                InvalidValue,
                SuggestedValue,
                "",
                values.iter().map(String::as_str).collect(),
            ),
            _ => {
                let shown = command
                    .get_subcommands()
                    .filter(|command| !command.is_hide_set());
                (
                    InvalidSubcommand,
                    SuggestedSubcommand,
                    "",
                    shown.map(Command::get_name).collect(),
                )
            }
        };
    if let Some(name) = error
        .get(typed)
        .and_then(|typed| meant(typed.to_string().trim_start_matches('-'), names))
    {
        let name = format!("{prefix}{name}");
        error.insert(suggested, ContextValue::String(name));
    }
    error
}

/// Warns about flags and variables that are accepted or ignored, but probably don't do what was
/// meant.
pub(super) fn warn_of_misreadings(line: &[OsString], definition: &Command) {
    // Hidden commands are started by s3mq, which has warned already.
    let command = line
        .get(1)
        .and_then(|name| definition.find_subcommand(name));
    let Some(command) = command.filter(|command| !command.is_hide_set()) else {
        return;
    };
    let words = Vec::from_iter(
        line.iter()
            .flat_map(|word| word.to_str().unwrap_or_default().splitn(2, '=')),
    );
    for pair in words.windows(2).filter(|pair| pair[0].starts_with("--")) {
        warn_of_missing_unit(pair[0], pair[1]);
    }
    let is_known = |variable: &str| {
        let mut options = definition
            .get_subcommands()
            .flat_map(Command::get_arguments);
        options.any(|option| option.get_env().is_some_and(|name| name == variable))
    };
    for variable in std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
        let name = variable
            .strip_prefix("S3MQ_")
            .and_then(|typed| meant(typed, option_names(command)));
        let Some((name, value)) = name.zip(storage::variable(&variable)) else {
            continue;
        };
        if is_known(&variable) {
            warn_of_missing_unit(&variable, &value);
        } else if variable != variable_of(name) {
            warn(&format!(
                "the variable {variable} is ignored; did you mean {}?",
                variable_of(name)
            ));
        } else if let Some((_, released)) = PATHWAY_NAMES.iter().find(|(usual, _)| *usual == name) {
            warn(&format!(
                "the variable {variable} is ignored, since {} is set too",
                variable_of(released)
            ));
        }
    }
}

/// Warns if the flag, variable or key `name` gives a commit interval as a number that could be
/// meant as seconds. Every other bare duration is in seconds, or has `ms` in its name.
pub(super) fn warn_of_missing_unit(name: &str, value: &str) {
    const MAX_LIKELY_SECONDS: u32 = 60;
    let is_doubtful = |value: &str| {
        value
            .trim()
            .parse()
            .is_ok_and(|number: u32| number <= MAX_LIKELY_SECONDS)
    };
    let first = value.split(',').next().unwrap_or_default().trim();
    // In `50,100` the second number shows that milliseconds are meant, but in `1,5s` it doesn't.
    let may_be_seconds = |value: &str| is_doubtful(value.trim_end_matches('s'));
    if name
        .to_lowercase()
        .replace('_', "-")
        .contains("commit-interval")
        && is_doubtful(first)
        && value.split(',').all(may_be_seconds)
    {
        warn(&format!(
            "{name} {first} has no unit, so it means a commit every {first} ms; write {first}ms or {first}s"
        ));
    }
}
