//! The options that the running command was given: where each came from, and how to type it again.

use std::sync::OnceLock;

use clap::{Arg, ArgMatches, Command};

use super::Cli;
use super::config_file::{CONFIG, KAFKA_CONFIG, PRINT_CONFIG};
use super::options::{is_on_command_line, is_switch, name_in, option_named};
use super::secrets::redact_value;
use crate::model::kafka::Property;

/// The options of the running command. They are kept because `--config` may be a pipe, which can't
/// be read again.
static RUNNING: OnceLock<ArgMatches> = OnceLock::new();

/// The flags that came from the `--config` file.
static FLAGS_OF_FILE: OnceLock<Vec<String>> = OnceLock::new();

/// Whether the option of this name has its value from the `--config` file.
pub(super) fn is_from_file(name: &str) -> bool {
    let mut flags = FLAGS_OF_FILE.get().into_iter().flatten();
    flags.any(|flag| name_in(flag) == Some(name))
}

/// Keeps the options of the running command for [`typed_options`].
pub(super) fn remember(matches: &ArgMatches) {
    RUNNING.get_or_init(|| matches.clone());
}

/// Keeps the flags that came from the `--config` file for [`is_from_file`].
pub(super) fn remember_file_flags(flags: Vec<String>) {
    FLAGS_OF_FILE.get_or_init(|| flags);
}

/// An option, and its values as text.
pub(super) struct OptionValues<'a> {
    pub(super) option: &'a Arg,
    pub(super) values: Vec<String>,
}

/// The options that have a value, without secrets, `--config` and `--print-config`.
pub(super) fn option_values<'a>(
    matches: &ArgMatches,
    command: &'a Command,
) -> Vec<OptionValues<'a>> {
    let mut options = Vec::new();
    for option in command.get_arguments() {
        let Some(name) = option.get_long() else {
            continue;
        };
        if name == CONFIG || name == PRINT_CONFIG {
            continue;
        }
        let Ok(Some(raw_values)) = matches.try_get_raw(option.get_id().as_str()) else {
            continue;
        };

        let mut values: Vec<String> = raw_values
            .map(|value| redact_value(option, &value.to_string_lossy()))
            .collect();
        if name == KAFKA_CONFIG {
            values.retain(|property| Property::from(property.as_str()).is_safe_to_print());
        }
        options.push(OptionValues { option, values });
    }
    options
}

/// The options on the command line of the running command and in its `--config` file.
fn typed_options(definition: &Command) -> Vec<OptionValues<'_>> {
    let Some((name, matches)) = RUNNING.get().and_then(ArgMatches::subcommand) else {
        return Vec::new();
    };
    let Some(command) = definition.find_subcommand(name) else {
        return Vec::new();
    };
    let mut options = option_values(matches, command);
    options.retain(|given| is_on_command_line(matches, given.option));
    options
}

/// Whether the command line or the `--config` file has an option whose name `is_wanted` accepts.
/// Environment variables don't count.
pub(super) fn is_typed(is_wanted: impl Fn(&str) -> bool) -> bool {
    typed_options(&Cli::definition())
        .iter()
        .filter_map(|typed| typed.option.get_long())
        .any(is_wanted)
}

/// The wanted options of the command line and the `--config` file, as flags for a shell.
pub(super) fn given_flags(is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
    let mut flags = Vec::new();
    for OptionValues { option, values } in typed_options(&Cli::definition()) {
        let name = option.get_long().unwrap_or_default();
        if !is_wanted(name) {
            continue;
        }
        if is_switch(option) {
            flags.push(format!("--{name}"));
        } else {
            flags.extend(values.iter().map(|value| flag(name, value)));
        }
    }
    flags
}

/// An option with its value, as it is typed in a shell.
pub(super) fn flag(name: &str, value: &str) -> String {
    let definition = Cli::definition();
    let mut options = definition
        .get_subcommands()
        .filter_map(|command| option_named(command, name));
    let needs_equals = value.starts_with('-') || options.any(Arg::is_require_equals_set);
    // Quoting fails only for a NUL, which no shell can pass on.
    let value = shlex::try_quote(value).unwrap_or_default();
    let separator = if needs_equals { '=' } else { ' ' };
    format!("--{name}{separator}{value}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_printed_flag_parses_to_its_value() {
        for (name, value) in [
            ("subscription", "-g"),
            ("group-commit", "false"),
            ("faults", "=1+1.toml"),
            ("tag", "who=it's \"$USER\" *"),
            ("assert", "p99<1s"),
        ] {
            let words = shlex::split(&format!("s3mq bench {}", flag(name, value))).unwrap();
            let definition = Cli::definition();
            let matches = definition.clone().try_get_matches_from(words).unwrap();
            let option = option_named(definition.find_subcommand("bench").unwrap(), name).unwrap();
            let parsed = matches
                .subcommand()
                .unwrap()
                .1
                .get_raw(option.get_id().as_str());
            assert_eq!(Vec::from_iter(parsed.unwrap()), [value]);
        }
    }
}
