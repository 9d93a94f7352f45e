//! The options that the running command was given: where each came from, and how to type it again.

use std::collections::BTreeMap;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};

use super::config_file::{CONFIG, PRINT_CONFIG};
use super::options::{has_properties, is_given, is_on_command_line, is_switch, option_named};
use super::secrets::redact_value;
use super::vary::Combination;
use crate::console::advice::quoted;
use crate::spec::kafka::Property;
use crate::spec::setting::Setting;

/// What messages call the file of `--config`.
pub(super) const FILE_SOURCE: &str = "the --config file";

/// Where an option has its value from. A later origin overrides an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OptionOrigin {
    Default,
    File,
    Variable,
    Flag,
}

/// The options of one command.
pub(crate) struct GivenOptions {
    pub(crate) command: Command,
    /// The values of the options. A varied option has its first value.
    pub(crate) matches: ArgMatches,
    /// The names of the options that only the `--config` file gives.
    pub(super) from_file: Vec<String>,
    /// The settings in `--vary`, in the order in which they were given.
    pub(crate) varied: Vec<Setting>,
    /// The options for each combination of the varied values. Without `--vary`, there is one.
    pub(crate) combinations: Vec<Combination>,
    /// A clause for each setting that the command, or one of its clients, doesn't use.
    pub(crate) dropped: Vec<String>,
}

impl GivenOptions {
    /// Takes the command's options from the `matches` of a whole command line; `None` if that line
    /// names no command.
    pub(crate) fn new(
        definition: &Command,
        matches: &ArgMatches,
        from_file: &[String],
    ) -> Option<Self> {
        let (name, matches) = matches.subcommand()?;
        Some(Self {
            command: definition.find_subcommand(name)?.clone(),
            matches: matches.clone(),
            from_file: from_file.to_vec(),
            varied: Vec::new(),
            combinations: Vec::new(),
            dropped: Vec::new(),
        })
    }

    pub(crate) fn origin(&self, name: impl AsRef<str>) -> OptionOrigin {
        let name = name.as_ref();
        let Some(option) = option_named(&self.command, name) else {
            return OptionOrigin::Default;
        };
        match self.matches.value_source(option.get_id().as_str()) {
            // The file's options reach clap as flags.
            Some(ValueSource::CommandLine) if self.from_file.iter().any(|other| other == name) => {
                OptionOrigin::File
            }
            Some(ValueSource::CommandLine) => OptionOrigin::Flag,
            Some(ValueSource::EnvVariable) => OptionOrigin::Variable,
            _ => OptionOrigin::Default,
        }
    }

    pub(crate) fn varies(&self, name: &str) -> bool {
        self.varied.iter().any(|setting| setting.flag() == name)
    }

    /// The file or the variable that gives the option; `None` for a flag or a default.
    pub(super) fn source_of(&self, option: &Arg) -> Option<String> {
        match self.origin(option.get_long()?) {
            OptionOrigin::File => Some(FILE_SOURCE.to_owned()),
            OptionOrigin::Variable => Some(option.get_env()?.to_string_lossy().into_owned()),
            OptionOrigin::Default | OptionOrigin::Flag => None,
        }
    }

    /// The options that a flag, a variable or the file gives. Secrets are redacted.
    pub(super) fn values(&self) -> Vec<OptionValues<'_>> {
        let mut options = option_values(&self.matches, &self.command);
        options.retain(|own| is_given(&self.matches, own.option));
        options
    }

    /// The values of an option with their secrets, which must not be printed.
    pub(super) fn raw_values(&self, option: &Arg) -> Vec<String> {
        let values = self.matches.get_raw(option.get_id().as_str());
        values
            .into_iter()
            .flatten()
            .map(|value| value.to_string_lossy().into_owned())
            .collect()
    }

    /// Whether the command line itself has an option whose name `is_wanted` accepts.
    pub(crate) fn has_flag(&self, is_wanted: impl Fn(&str) -> bool) -> bool {
        let mut names = self.command.get_arguments().filter_map(Arg::get_long);
        names.any(|name| is_wanted(name) && self.origin(name) == OptionOrigin::Flag)
    }

    /// Formats the options from the command line and the `--config` file as shell-quoted flags.
    /// Only options whose name satisfies `is_wanted` are included.
    pub(crate) fn typed_flags(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
        let mut flags = Vec::new();
        for given in option_values(&self.matches, &self.command) {
            if is_on_command_line(&self.matches, given.option) && is_wanted(given.name()) {
                flags.extend(given.flags());
            }
        }
        flags
    }

    /// Maps the name of each option to the flags that would reproduce the user's values. The list
    /// is empty for an option that wasn't given.
    pub(super) fn flags_by_option(&self) -> BTreeMap<String, Vec<String>> {
        let mut flags = BTreeMap::new();
        for name in self.command.get_arguments().filter_map(Arg::get_long) {
            flags.insert(name.to_owned(), Vec::new());
        }
        for given in self.values() {
            flags.insert(given.name().to_owned(), given.flags());
        }
        flags
    }
}

/// An option, and its values as text.
pub(crate) struct OptionValues<'a> {
    pub(crate) option: &'a Arg,
    pub(crate) values: Vec<String>,
}

impl OptionValues<'_> {
    pub(super) fn name(&self) -> &str {
        self.option.get_long().unwrap_or_default()
    }

    /// Formats the option and its values as shell-quoted flags.
    pub(super) fn flags(&self) -> Vec<String> {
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
        if has_properties(option) {
            values.retain(|property| Property::from(property.as_str()).is_safe_to_print());
        }
        options.push(OptionValues { option, values });
    }
    options
}

/// An option with its value, as it is typed in a shell.
pub(crate) fn flag(name: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!("--{name}{separator}{}", quoted(value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;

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
