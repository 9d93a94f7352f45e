//! How the options of all commands read switches, choices and paths. Numbers are read by
//! [`crate::base::units`].

use std::any::TypeId;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use clap::builder::{PathBufValueParser, PossibleValue, TypedValueParser};
use clap::{Arg, Command};

use crate::base::units::{parse_count, parse_number};
use crate::cli::Cli;
use crate::cli::declarations::{ValueKind, declaration_of};
use s3mq_queue::StartAt;
use s3mq_queue::admin::s3::user_text;
use s3mq_queue::storage::{LakePath, Prefix};

/// Gives an option the value parser and the parsing rules that all options of its type share.
pub(crate) fn with_common_parser(mut option: Arg) -> Arg {
    if is_boolean(&option) {
        option = option.value_parser(SwitchParser);
    }
    if has_type::<StartAt>(&option) {
        option = option.value_parser(parse_start);
    }
    if is_output(&option) {
        option = option.value_parser(PathBufValueParser::new().try_map(refuse_dash));
    }
    if option.get_action().takes_values() {
        // Allowing negative numbers makes clap report `-1` as an invalid value, and not as an
        // unknown option.
        option = option.allow_negative_numbers(true).ignore_case(true);
    }
    option
}

/// Whether an option is a switch, or takes a boolean as in `--group-commit=false`.
pub(crate) fn is_boolean(option: &Arg) -> bool {
    has_type::<bool>(option)
}

/// Whether an option names a place that is created if it doesn't exist, on a disk or in a bucket.
pub(crate) fn is_destination(option: &Arg) -> bool {
    is_output(option) || has_type::<LakePath>(option) || has_type::<Prefix>(option)
}

fn is_output(option: &Arg) -> bool {
    has_type::<PathBuf>(option) && declaration_of(option).value == ValueKind::OutputPath
}

pub(super) fn has_type<T: 'static>(option: &Arg) -> bool {
    option.get_value_parser().type_id() == TypeId::of::<T>()
}

/// Accepts all spellings of a boolean, and offers the usual two in the help and in completions.
#[derive(Clone)]
struct SwitchParser;

impl TypedValueParser for SwitchParser {
    type Value = bool;

    fn parse_ref(
        &self,
        command: &Command,
        option: Option<&Arg>,
        value: &OsStr,
    ) -> Result<bool, clap::Error> {
        TypedValueParser::parse_ref(&parse_switch, command, option, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        let values = ["true", "false"].map(PossibleValue::new);
        Some(Box::new(values.into_iter()))
    }
}

pub(crate) fn parse_switch(text: &str) -> Result<bool, &'static str> {
    user_text::parse_switch(text).ok_or("must be true or false")
}

/// Parses a start position in a queue. A version number is parsed like any count, except that it
/// can't have a suffix, because `5m` means five minutes ago.
pub(crate) fn parse_start(text: &str) -> Result<StartAt, String> {
    if !text.contains(char::is_alphabetic)
        && let Some(version) = parse_count(text)
    {
        return Ok(StartAt::Version(version));
    }
    // `stats` groups the digits of an age, as in `1,200 s`.
    let number = text.trim_end_matches(|c: char| c.is_alphabetic() || c.is_whitespace());
    let mut text = text.to_owned();
    if parse_number(number).is_some() {
        text = text.replace(',', "");
    }
    text.parse::<StartAt>().map_err(|error| error.to_string())
}

/// Trims the spaces around `value` if the option called `name` has a fixed list of possible values.
/// This happens before parsing, because clap has no way to wrap the parser of an option.
pub(crate) fn trim_choice<'a>(name: &str, value: &'a str) -> &'a str {
    let trimmed = value.trim();
    if trimmed != value && takes_choice(name) {
        trimmed
    } else {
        value
    }
}

fn takes_choice(name: &str) -> bool {
    let name = name.to_lowercase().replace('_', "-");
    let definition = Cli::definition();
    definition
        .get_subcommands()
        .flat_map(Command::get_arguments)
        .filter(|option| option.get_long() == Some(name.as_str()))
        .any(|option| {
            option.get_action().takes_values() && !option.get_possible_values().is_empty()
        })
}

/// Refuses `-` as an output path. By convention it means standard output, but s3mq already prints
/// its events and results there.
fn refuse_dash(path: PathBuf) -> Result<PathBuf, &'static str> {
    if path.as_os_str() == "-" {
        return Err("`-` doesn't stand for standard output here; give a path");
    }
    Ok(path)
}

/// Normalizes the value of an option that takes either a built-in name or a file. Built-in names
/// are case-insensitive, so `text` is lowercased unless it names an existing file.
pub(crate) fn built_in_name(text: &str) -> String {
    if Path::new(text).exists() {
        text.to_owned()
    } else {
        text.to_lowercase()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn an_age_may_be_written_as_stats_prints_it() {
        let age = StartAt::Age(Duration::from_secs(1_200));
        assert_eq!(parse_start("1,200 s"), Ok(age));
        assert!(parse_start("1,2 s").is_err());
    }
}
