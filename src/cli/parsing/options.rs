//! Looks up commands and options in clap's definitions and matches.

use std::ffi::OsString;

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};

use crate::cli::declarations::{ValueKind, declaration_of};
use crate::spec::setting::Setting;

pub(super) const CONFIG: &str = "config";
pub(super) const PRINT_CONFIG: &str = "print-config";
pub(super) const VARY: &str = "vary";

/// The environment variable for an option's name.
pub(crate) fn variable_of(name: &str) -> String {
    format!("S3MQ_{}", name.to_uppercase().replace('-', "_"))
}

/// Looks up the subcommand that the first argument of a command line names.
pub(crate) fn command_in<'a>(line: &[OsString], definition: &'a Command) -> Option<&'a Command> {
    definition.find_subcommand(line.get(1)?)
}

/// Whether either option is declared to conflict with the other.
pub(crate) fn conflict(command: &Command, one: &Arg, other: &Arg) -> bool {
    command.get_arg_conflicts_with(one).contains(&other)
        || command.get_arg_conflicts_with(other).contains(&one)
}

/// Whether `one` is another way to say what `other` says.
pub(crate) fn overrides(one: &Arg, other: &Arg) -> bool {
    let name = other.get_long().unwrap_or_default();
    declaration_of(one).replaces.contains(&name)
}

/// The option's name in `--NAME` or `--NAME=VALUE`.
pub(crate) fn name_in(flag: &str) -> Option<&str> {
    flag.split('=').next()?.strip_prefix("--")
}

/// The option that has this name or alias. `--config` itself is never found.
pub(crate) fn option_named<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    command
        .get_arguments()
        .find(|option| option.get_id() != CONFIG && has_name(option, name))
}

/// The setting that an option gives; `None` if results don't record it.
pub(crate) fn setting_of(option: &Arg) -> Option<Setting> {
    option.get_long()?.parse().ok()
}

/// What the help calls the option's value, such as `FILE`.
pub(super) fn value_name(option: &Arg) -> &str {
    match option.get_value_names() {
        Some([name, ..]) => name.as_str(),
        _ => "",
    }
}

pub(crate) fn is_repeatable(option: &Arg) -> bool {
    matches!(option.get_action(), ArgAction::Append)
}

pub(crate) fn is_switch(option: &Arg) -> bool {
    matches!(option.get_action(), ArgAction::SetTrue)
}

/// Whether each value of the option is a setting of its own, as in `--kafka-config linger.ms=5`.
pub(crate) fn has_properties(option: &Arg) -> bool {
    declaration_of(option).value == ValueKind::Properties
}

/// Whether an option has a value other than its default in `matches`.
pub(crate) fn is_given(matches: &ArgMatches, option: &Arg) -> bool {
    let id = option.get_id().as_str();
    if matches.try_contains_id(id).is_err() {
        return false;
    }
    matches
        .value_source(id)
        .is_some_and(|source| source != ValueSource::DefaultValue)
}

/// A command line that gives the `parser` those of its options which `matches` has.
pub(crate) fn line_for(parser: &Command, matches: &ArgMatches) -> Vec<OsString> {
    let mut line = vec![OsString::from(parser.get_name())];
    for option in parser.get_arguments() {
        if !is_given(matches, option) {
            continue;
        }
        let values = matches.get_raw(option.get_id().as_str());
        for value in values.into_iter().flatten() {
            let mut word = OsString::from("--");
            word.push(option.get_long().unwrap_or_default());
            if !is_switch(option) {
                word.push("=");
                word.push(value);
            }
            line.push(word);
        }
    }
    line
}

/// The values of an option as they were given, with their secrets.
pub(crate) fn raw_values(matches: &ArgMatches, option: &Arg) -> Vec<String> {
    let values = matches.get_raw(option.get_id().as_str());
    values
        .into_iter()
        .flatten()
        .map(|value| value.to_string_lossy().into_owned())
        .collect()
}

/// Whether `name` is the option's name or one of its aliases, ignoring case.
fn has_name(option: &Arg, name: &str) -> bool {
    let mut names = option.get_all_aliases().unwrap_or_default();
    names.extend(option.get_long());
    names.iter().any(|known| known.eq_ignore_ascii_case(name))
}
