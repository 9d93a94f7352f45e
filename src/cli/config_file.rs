//! `--config FILE` and `--print-config`: the options of a command as a TOML file, with their names
//! as keys.

use std::collections::BTreeMap;
use std::error::Error;
use std::ffi::OsString;
use std::fmt::Write;
use std::path::Path;
use std::sync::OnceLock;

use clap::error::ContextKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};
use toml::{Spanned, Value};

use super::definition::first_name;
use super::failure::Failure;
use super::{Cli, given_file, mistakes};
use crate::input;
use crate::model::kafka::{Property, is_secret};
use crate::output::console::warn;
use s3mq_server::read_toml;

const CONFIG: &str = "config";
const PRINT_CONFIG: &str = "print-config";
const KAFKA_CONFIG: &str = "kafka-config";
/// The options whose conditions decide the exit code. A flag that overrides one silently would
/// weaken a gate.
const GATES: [&str; 3] = ["assert", "slo", "fail-on"];
const HEADING: &str = "Configuration file";

/// Whether a command takes `--config` and `--print-config`.
pub(super) fn with_file(command: &Command) -> bool {
    ["bench", "plan", "capacity", "tune", "check"].contains(&command.get_name())
}

/// The definitions of both options.
pub(super) fn options() -> [Arg; 2] {
    let config = Arg::new(CONFIG).long(CONFIG).value_name("FILE").help(
        "Read options from this TOML file, with lines such as message-size = \"300B\". Flags and variables override it",
    );
    let print = Arg::new(PRINT_CONFIG)
        .long(PRINT_CONFIG)
        .action(ArgAction::SetTrue)
        .help(
            "Print the current options as a file for --config, with defaults as comments, and exit",
        );
    [config, print].map(|option| option.help_heading(HEADING))
}

/// The command line with the options of its `--config` file, if it names one.
pub(super) fn expanded(
    mut line: Vec<OsString>,
    definition: &Command,
) -> Result<Vec<OsString>, Failure> {
    // Errors in the command line are reported when it is parsed again.
    let Ok(matches) = definition
        .clone()
        .ignore_errors(true)
        .try_get_matches_from(&line)
    else {
        return Ok(line);
    };
    let Some((name, matches)) = matches.subcommand() else {
        return Ok(line);
    };
    let Some((file, command)) = file_of(matches).zip(definition.find_subcommand(name)) else {
        return Ok(line);
    };
    let file = Path::new(&file);
    let flags = given_file::read("--config", file, |text| {
        flags_of_file(file, text, definition, command, matches)
    })?;
    // Kafka's properties may come from both the file and the command line. The option then counts
    // as typed.
    let is_typed = |flag: &str| {
        let option = name_in(flag).and_then(|name| option_named(command, name));
        option.and_then(|option| matches.value_source(option.get_id().as_str()))
            == Some(ValueSource::CommandLine)
    };
    FLAGS_OF_FILE.get_or_init(|| {
        flags
            .iter()
            .filter(|flag| !is_typed(flag))
            .cloned()
            .collect()
    });
    // The file's flags go after the names of the program and the command.
    line.splice(2..2, flags.into_iter().map(OsString::from));
    Ok(line)
}

/// The options of a file as flags of `command`, except those that flags and variables override.
fn flags_of_file(
    file: &Path,
    text: &str,
    definition: &Command,
    command: &Command,
    given: &ArgMatches,
) -> Result<Vec<String>, String> {
    let mut entries = Vec::from_iter(read_toml::<BTreeMap<Spanned<String>, Value>>(text)?);
    entries.sort_by_key(|(key, _)| key.span().start);
    let clash = |one: &Arg, other: &Arg| one == other || conflict(command, one, other);
    let (mut flags, mut taken) = (Vec::new(), Vec::<(_, &Arg)>::new());
    for (key, value) in &entries {
        let name = key.get_ref();
        let wrong = |problem: &str| {
            let line = input::line_at(text.as_bytes(), key.span().start);
            format!("line {line}: `{name}` {problem}").replace(char::is_control, "?")
        };
        let Some(option) = option_named(command, name) else {
            // The same file may have options for other commands that take `--config`.
            match definition
                .get_subcommands()
                .any(|other| with_file(other) && option_named(other, name).is_some())
            {
                true => continue,
                false if value.is_table() => {
                    return Err(wrong("is a section; put its options at the top level"));
                }
                false => {
                    let commands = definition
                        .get_subcommands()
                        .filter(|other| with_file(other));
                    let meant = mistakes::meant(name, commands.flat_map(mistakes::option_names));
                    let tip = meant
                        .map(|name| format!("; did you mean `{name}`?"))
                        .unwrap_or_default();
                    return Err(wrong(&format!(
                        "is no option of s3mq bench, plan, capacity, tune or check{tip}"
                    )));
                }
            }
        };
        // An option that conflicts with a given one is overridden too, such as a range if a single
        // rate is given.
        let is_overridden = command
            .get_arguments()
            .any(|other| is_given(given, other) && clash(option, other));
        if is_overridden && option.get_long() != Some(KAFKA_CONFIG) {
            if let Some(gate) = option.get_long().filter(|long| GATES.contains(long)) {
                warn(&format!(
                    "--{gate} replaces the whole list `{name}` of {}; repeat the conditions that should still count",
                    file.display()
                ));
            }
            continue;
        }
        let mut own = flags_of_value(
            option,
            resolve_beside_config(file, option, value)
                .as_ref()
                .unwrap_or(value),
        )
        .map_err(|problem| wrong(&problem))?;
        let values = Vec::from_iter(own.iter().filter_map(|flag| Some(flag.split_once('=')?.1)));
        mistakes::warn_of_missing_unit(name, &values.join(","));
        if is_overridden {
            merge_properties(&mut own, option, given);
        }
        if !own.is_empty() && !is_repeatable(option) {
            if let Some((earlier, _)) = taken.iter().find(|(_, other)| clash(option, other)) {
                return Err(wrong(&format!(
                    "conflicts with `{earlier}`; remove one of them"
                )));
            }
            taken.push((name, option));
        }
        flags.extend(own);
    }
    Ok(flags)
}

/// Each of Kafka's properties is a setting of its own, so a given one overrides only the file's
/// flag for the same key.
fn merge_properties(flags: &mut Vec<String>, option: &Arg, given: &ArgMatches) {
    let (id, prefix) = (option.get_id().as_str(), format!("--{KAFKA_CONFIG}="));
    let values = Vec::from_iter(
        given
            .get_raw(id)
            .into_iter()
            .flatten()
            .map(|value| value.to_string_lossy()),
    );
    let key = |text: &str| Property::from(text).split().map(|(key, _)| key.to_owned());
    flags.retain(|flag| {
        values
            .iter()
            .all(|value| key(value) != flag.strip_prefix(&prefix).and_then(key))
    });
    // clap ignores the variable of an option that has a flag.
    if !flags.is_empty() && given.value_source(id) == Some(ValueSource::EnvVariable) {
        flags.extend(values.iter().map(|value| format!("{prefix}{value}")));
    }
}

pub(super) fn conflict(command: &Command, one: &Arg, other: &Arg) -> bool {
    command.get_arg_conflicts_with(one).contains(&other)
        || command.get_arg_conflicts_with(other).contains(&one)
}

/// The option's name in `--NAME` or `--NAME=VALUE`.
pub(super) fn name_in(flag: &str) -> Option<&str> {
    flag.split('=').next()?.strip_prefix("--")
}

/// The option that has this name or alias.
pub(super) fn option_named<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    command
        .get_arguments()
        .filter(|option| option.get_id() != CONFIG)
        .find(|option| {
            let aliases = option.get_all_aliases().unwrap_or_default();
            option
                .get_long()
                .into_iter()
                .chain(aliases)
                .any(|own| own.eq_ignore_ascii_case(name))
        })
}

/// The path of a file that an option names, if it is beside `config` and not in the working
/// directory.
fn resolve_beside_config(config: &Path, option: &Arg, value: &Value) -> Option<Value> {
    let (kind, text) = (option.get_value_names()?.first()?, value.as_str()?);
    // A bare word is one of the option's names, such as `r2`.
    let takes_file = kind == "FILE" || (kind.ends_with("|FILE") && text.contains(['.', '/']));
    let named = Path::new(text);
    let beside = config.with_file_name(named);
    (takes_file && !named.exists() && beside.is_file()).then_some(beside.to_str()?.into())
}

fn flags_of_value(option: &Arg, value: &Value) -> Result<Vec<String>, String> {
    let name = option.get_long().unwrap_or_default();
    if is_switch(option) {
        let is_on = value
            .as_bool()
            .ok_or("must be true or false, without quotes")?;
        return Ok(Vec::from_iter(is_on.then(|| format!("--{name}"))));
    }
    let as_text = |value: &Value| match value {
        Value::String(text) => Ok(text.clone()),
        Value::Integer(_) | Value::Float(_) | Value::Boolean(_) => Ok(value.to_string()),
        _ => Err("must be a text, a number, true or false, or a list of them"),
    };
    let values = value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice);
    let mut texts = values.iter().map(as_text).collect::<Result<Vec<_>, _>>()?;
    if texts.len() > 1 && !is_repeatable(option) {
        if option
            .get_value_names()
            .is_none_or(|names| names != ["LIST"])
        {
            return Err("takes one value, not a list".to_owned());
        }
        texts = vec![texts.join(",")];
    }
    texts
        .iter()
        .map(|text| check_value(option, text).map(|()| format!("--{name}={text}")))
        .collect()
}

/// Runs the parser of an option while the line of its value is known. clap only runs a parser as
/// part of a command.
fn check_value(option: &Arg, text: &str) -> Result<(), String> {
    let alone = Arg::new("value")
        .value_parser(option.get_value_parser().clone())
        .value_delimiter(option.get_value_delimiter())
        .ignore_case(option.is_ignore_case_set());
    let Err(error) = Command::new("s3mq")
        .arg(alone)
        .try_get_matches_from(["s3mq", "--", text])
    else {
        return Ok(());
    };
    let reason = match (error.source(), error.get(ContextKind::ValidValue)) {
        (Some(reason), _) => reason.to_string(),
        (None, Some(values)) if !text.is_empty() => format!("must be one of {values}"),
        _ => "a value is required".to_owned(),
    };
    Err(format!("is invalid: {reason}"))
}

fn is_repeatable(option: &Arg) -> bool {
    matches!(option.get_action(), ArgAction::Append)
}

fn file_of(matches: &ArgMatches) -> Option<String> {
    matches.try_get_one::<String>(CONFIG).ok()?.cloned()
}

/// Whether an option is given by a flag or a variable.
fn is_given(matches: &ArgMatches, option: &Arg) -> bool {
    let source = matches
        .try_contains_id(option.get_id().as_str())
        .ok()
        .and_then(|_| matches.value_source(option.get_id().as_str()));
    source.is_some_and(|source| source != ValueSource::DefaultValue)
}

fn is_switch(option: &Arg) -> bool {
    matches!(option.get_action(), ArgAction::SetTrue)
}

/// The options in force as a TOML file, if `--print-config` asks for it.
pub(super) fn printed(matches: &ArgMatches, definition: &Command) -> Option<String> {
    let (name, matches) = matches.subcommand()?;
    if !matches
        .try_get_one::<bool>(PRINT_CONFIG)
        .is_ok_and(|print| print == Some(&true))
    {
        return None;
    }
    let mut text = String::new();
    for (option, values) in options_of(matches, definition.find_subcommand(name)?) {
        let values: Vec<_> = values.iter().map(|value| literal(value)).collect();
        let value = match values.as_slice() {
            // Releases that took only one subscription printed it as text.
            [one] if !is_repeatable(option) || option.get_id() == "subscription" => one.to_string(),
            several => Value::Array(several.to_vec()).to_string(),
        };
        let comment = if is_given(matches, option) { "" } else { "# " };
        // Writing to a string can't fail.
        let _ = writeln!(
            text,
            "{comment}{} = {value}",
            first_name(option).unwrap_or_default()
        );
    }
    Some(text)
}

/// The options that have a value, with their values as text, without secrets.
fn options_of<'a>(matches: &ArgMatches, command: &'a Command) -> Vec<(&'a Arg, Vec<String>)> {
    let of_option = |option: &'a Arg| {
        let name = option.get_long()?;
        let values = matches.try_get_raw(option.get_id().as_str()).ok()??;
        let values = values.map(|value| value.to_string_lossy().into_owned());
        let is_shown = |value: &String| {
            name != KAFKA_CONFIG
                || value
                    .split_once('=')
                    .is_some_and(|(key, _)| !is_secret(key))
        };
        let values = values.filter(is_shown).collect();
        (![CONFIG, PRINT_CONFIG].contains(&name)).then_some((option, values))
    };
    command.get_arguments().filter_map(of_option).collect()
}

/// The text as a TOML value.
fn literal(text: &str) -> Value {
    match text {
        "true" | "false" => Value::Boolean(text == "true"),
        _ => match text.parse::<i64>() {
            Ok(number) if number.to_string() == text => Value::Integer(number),
            _ => Value::String(text.to_owned()),
        },
    }
}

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

/// The options on the command line of the running command and in its `--config` file, with their
/// values.
fn typed_options() -> Vec<(Arg, Vec<String>)> {
    let definition = Cli::definition();
    let Some((name, matches)) = RUNNING.get().and_then(ArgMatches::subcommand) else {
        return Vec::new();
    };
    let options = definition
        .find_subcommand(name)
        .into_iter()
        .flat_map(|command| options_of(matches, command));
    let is_typed = |option: &Arg| {
        matches.value_source(option.get_id().as_str()) == Some(ValueSource::CommandLine)
    };
    options
        .filter(|(option, _)| is_typed(option))
        .map(|(option, values)| (option.clone(), values))
        .collect()
}

/// Whether the command line or its file, and not just a variable, has an option with such a name.
pub(super) fn is_typed(is_it: impl Fn(&str) -> bool) -> bool {
    typed_options()
        .iter()
        .filter_map(|(option, _)| option.get_long())
        .any(is_it)
}

/// The wanted options of the command line and the `--config` file, as flags for a shell.
pub(super) fn given_flags(is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
    let mut flags = Vec::new();
    for (option, values) in typed_options() {
        match option.get_long().unwrap_or_default() {
            name if !is_wanted(name) => {}
            name if is_switch(&option) => flags.push(format!("--{name}")),
            name => flags.extend(values.iter().map(|value| flag(name, value))),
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
    format!("--{name}{}{value}", if needs_equals { '=' } else { ' ' })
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
