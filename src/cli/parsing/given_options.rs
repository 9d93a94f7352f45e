//! The options that the running command was given: where each came from, and how to type it again.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use clap::{Arg, ArgMatches, Command};

use super::config_file::{CONFIG, KAFKA_CONFIG, PRINT_CONFIG};
use super::options::{is_given, is_on_command_line, is_switch, name_in};
use super::secrets::redact_value;
use crate::cli::Cli;
use crate::model::kafka::Property;
use crate::output::advice::{self, quoted};

/// The options of the running command. They are kept because `--config` may be a pipe, which can't
/// be read again.
static RUNNING: OnceLock<ArgMatches> = OnceLock::new();

/// The flags that came from the `--config` file.
static FLAGS_OF_FILE: OnceLock<Vec<String>> = OnceLock::new();

/// Whether the option of this name has its value from the `--config` file.
pub(crate) fn is_from_file(name: &str) -> bool {
    let mut flags = FLAGS_OF_FILE.get().into_iter().flatten();
    flags.any(|flag| name_in(flag) == Some(name))
}

/// Keeps the options of the running command for [`typed_options`] and for [`advice`].
pub(crate) fn remember(matches: &ArgMatches, definition: &Command) {
    RUNNING.get_or_init(|| matches.clone());
    if let Some((name, matches)) = matches.subcommand()
        && let Some(command) = definition.find_subcommand(name)
    {
        advice::remember_options(flags_by_option(matches, command));
    }
}

/// Maps the name of each option to the flags that would reproduce the user's values. The list is
/// empty for an option that wasn't given.
fn flags_by_option(matches: &ArgMatches, command: &Command) -> BTreeMap<String, Vec<String>> {
    let mut flags = BTreeMap::new();
    for name in command.get_arguments().filter_map(Arg::get_long) {
        flags.insert(name.to_owned(), Vec::new());
    }
    for given in option_values(matches, command) {
        if is_given(matches, given.option) {
            flags.insert(given.name().to_owned(), given.flags());
        }
    }
    flags
}

/// Keeps the flags that came from the `--config` file for [`is_from_file`].
pub(crate) fn remember_file_flags(flags: Vec<String>) {
    FLAGS_OF_FILE.get_or_init(|| flags);
}

/// An option, and its values as text.
pub(crate) struct OptionValues<'a> {
    pub(crate) option: &'a Arg,
    pub(crate) values: Vec<String>,
}

impl OptionValues<'_> {
    fn name(&self) -> &str {
        self.option.get_long().unwrap_or_default()
    }

    /// Formats the option and its values as shell-quoted flags.
    fn flags(&self) -> Vec<String> {
        let name = self.name();
        if is_switch(self.option) {
            return vec![format!("--{name}")];
        }
        let mut flags = Vec::new();
        for value in &self.values {
            if self.option.is_require_equals_set() {
                flags.push(format!("--{name}={}", quoted(value)));
            } else {
                flags.push(flag(name, value));
            }
        }
        flags
    }
}

/// Lists the options that have a value, except `--config` and `--print-config`. Secrets are
/// redacted.
pub(crate) fn option_values<'a>(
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
pub(crate) fn is_typed(is_wanted: impl Fn(&str) -> bool) -> bool {
    typed_options(&Cli::definition())
        .iter()
        .filter_map(|typed| typed.option.get_long())
        .any(is_wanted)
}

/// Formats the options from the command line and the `--config` file as shell-quoted flags. Only
/// options whose name satisfies `is_wanted` are included.
pub(crate) fn given_flags(is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
    let mut flags = Vec::new();
    for typed in typed_options(&Cli::definition()) {
        if is_wanted(typed.name()) {
            flags.extend(typed.flags());
        }
    }
    flags
}

/// An option with its value, as it is typed in a shell.
pub(crate) fn flag(name: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!("--{name}{separator}{}", quoted(value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::parsing::options::option_named;

    #[test]
    fn a_printed_flag_parses_to_its_value() {
        for (name, value) in [
            ("subscription", "-g"),
            ("group-commit", "false"),
            ("faults", "=1+1.toml"),
            ("tag", "who=it's \"$USER\" *"),
            ("assert", "p99<1s"),
        ] {
            let definition = Cli::definition();
            let option = option_named(definition.find_subcommand("bench").unwrap(), name).unwrap();
            let values = vec![value.to_owned()];
            let flags = OptionValues { option, values }.flags();
            let words = shlex::split(&format!("s3mq bench {}", flags.join(" "))).unwrap();
            let matches = definition.clone().try_get_matches_from(words).unwrap();
            let parsed = matches
                .subcommand()
                .unwrap()
                .1
                .get_raw(option.get_id().as_str());
            assert_eq!(Vec::from_iter(parsed.unwrap()), [value]);
        }
    }
}
