//! An option as a flag, a variable or a file gives it. The rules on settings see only these entries,
//! so they are the same for all three.

use std::fmt::Display;
use std::path::PathBuf;

use clap::{Arg, Command};

use super::options::{has_properties, is_repeatable, is_switch, overrides, value_name};
use super::secrets;
use super::values::{parse_switch, trim_choice};
use crate::base::exit::Failure;
use crate::cli::commands::bench::CommitIntervals;
use crate::cli::declarations::{Declaration, declaration_of};
use crate::cli::given_file::cannot_use;
use crate::console::advice::quoted;
use crate::console::terminal::eprint_warning;
use crate::spec::kafka::Property;
use crate::spec::variant::distinct;

/// Where an option has its value from. A later origin overrides an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OptionOrigin {
    Default,
    File,
    Variable,
    Flag,
}

/// The place at which the user has written an entry.
#[derive(Clone)]
pub(super) enum Source {
    File {
        path: PathBuf,
        line: usize,
        /// The option's name as the file spells it.
        key: String,
    },
    Variable(String),
    /// A flag, by its name without dashes.
    Flag(String),
}

impl Source {
    /// The error for a `problem` with what is written here. The problem continues a sentence whose
    /// subject is the key, the variable or the flag.
    pub(super) fn error(&self, problem: impl Display) -> Failure {
        match self {
            Self::File { path, line, key } => {
                let text = format!("line {line}: `{key}` {problem}");
                cannot_use("--config", path, &text.replace(char::is_control, "?"))
            }
            Self::Variable(_) | Self::Flag(_) => Failure::usage(format!("{self} {problem}")),
        }
    }
}

/// `--keys`, `S3MQ_KEYS` or `` `keys` in topic.toml ``.
impl Display for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::File { path, key, .. } => write!(f, "`{key}` in {}", path.display()),
            Self::Variable(name) => f.write_str(name),
            Self::Flag(name) => write!(f, "--{name}"),
        }
    }
}

/// An option and its values. This type isn't `Debug`, since the values may hold secrets.
#[derive(Clone)]
pub(super) struct Entry {
    pub(super) option: Arg,
    pub(super) values: Vec<String>,
    /// Whether this is a list of `--vary`, whose values take turns.
    pub(super) is_varied: bool,
    pub(super) source: Source,
}

impl Entry {
    pub(super) fn name(&self) -> &str {
        self.option.get_long().unwrap_or_default()
    }

    pub(super) fn declaration(&self) -> &'static Declaration {
        declaration_of(&self.option)
    }

    pub(super) fn origin(&self) -> OptionOrigin {
        match self.source {
            Source::File { .. } => OptionOrigin::File,
            Source::Variable(_) => OptionOrigin::Variable,
            Source::Flag(_) => OptionOrigin::Flag,
        }
    }

    /// Whether the entry gives nothing, as `resume = false` and `subscription = []` do.
    pub(super) fn is_empty(&self) -> bool {
        match self.values.as_slice() {
            [] => true,
            [value] => is_switch(&self.option) && parse_switch(value) == Ok(false),
            _ => false,
        }
    }

    /// Whether this entry says what `other` says, in the same way or in another.
    pub(super) fn stands_for(&self, other: &Self) -> bool {
        if self.name() != other.name() {
            return !self.is_empty() && overrides(&self.option, &other.option);
        }
        if has_properties(&self.option) {
            let keys = self.property_keys();
            return keys.len() == 1 && keys == other.property_keys();
        }
        true
    }

    /// The keys of the entry's `KEY=VALUE` pairs, each once.
    pub(super) fn property_keys(&self) -> Vec<String> {
        let mut keys = Vec::new();
        for text in &self.values {
            if let Some((key, _)) = Property::from(text.as_str()).split() {
                keys.push(key.to_owned());
            }
        }
        distinct(keys)
    }

    /// Names the entry as the user wrote it.
    pub(super) fn place(&self) -> String {
        match &self.source {
            Source::Flag(_) if self.is_varied => format!("{} {}", self.source, self.name()),
            source if self.is_varied => format!("the list of {} in {source}", self.name()),
            source => source.to_string(),
        }
    }

    /// The error for a `problem` with the entry's values.
    pub(super) fn error(&self, problem: impl Display) -> Failure {
        if self.is_varied {
            let name = self.name();
            return self.source.error(format!("has `{name}`, which {problem}"));
        }
        self.source.error(problem)
    }

    /// The entry as flags for a shell, without its secrets.
    pub(super) fn shown(&self) -> Vec<String> {
        let values = secrets::printable_values(&self.option, &self.values);
        shell_flags(&self.option, &values)
    }

    /// The words that give `values` to the entry's option on a command line. Each value is checked
    /// here, because clap's error would call its place a flag.
    pub(super) fn words(&self, values: &[String]) -> Result<Vec<String>, Failure> {
        let name = self.name();
        if is_switch(&self.option) {
            let is_on = parse_switch(&values.concat()).map_err(|problem| self.error(problem))?;
            if !is_on {
                return Ok(Vec::new());
            }
            return Ok(vec![format!("--{name}")]);
        }

        let mut values = values.to_vec();
        if values.len() > 1 && !is_repeatable(&self.option) {
            values = vec![self.joined(&values)?];
        }
        let mut words = Vec::new();
        for value in &values {
            let value = trim_choice(name, value);
            check_value(&self.option, value).map_err(|problem| self.error(problem))?;
            words.push(format!("--{name}={value}"));
        }
        Ok(words)
    }

    /// Several `items` as the one value of an option that takes a list.
    fn joined(&self, items: &[String]) -> Result<String, Failure> {
        let name = self.name();
        match value_name(&self.option) {
            "LIST" => {
                if let Some(item) = items.iter().find(|item| item.contains(',')) {
                    eprint_warning(&format!(
                        "the item \"{item}\" of `{name}` counts as several items; write it without \
                         a comma"
                    ));
                }
                Ok(items.join(","))
            }
            // Without the space, `[1, 500]` would become the single interval `1,500`.
            CommitIntervals::VALUE_NAME => Ok(items.join(", ")),
            _ => Err(self.error(format!(
                "takes one value in this command, not a list; choose one with --{name}"
            ))),
        }
    }
}

/// Runs the option's parser. It gets a command of its own, because clap only runs a parser as part
/// of a command.
fn check_value(option: &Arg, text: &str) -> Result<(), String> {
    let alone = Arg::new("value")
        .value_parser(option.get_value_parser().clone())
        .value_delimiter(option.get_value_delimiter())
        .ignore_case(option.is_ignore_case_set());
    let command = Command::new("s3mq").arg(alone);
    let Err(error) = command.try_get_matches_from(["s3mq", "--", text]) else {
        return Ok(());
    };
    let reason = secrets::why_invalid(&error, text);
    Err(format!("is invalid: {reason}"))
}

/// An option and its values, as they are typed in a shell.
pub(super) fn shell_flags(option: &Arg, values: &[String]) -> Vec<String> {
    let name = option.get_long().unwrap_or_default();
    if is_switch(option) {
        return vec![format!("--{name}")];
    }
    let mut flags = Vec::new();
    for value in values {
        if option.is_require_equals_set() {
            flags.push(format!("--{name}={}", quoted(value)));
        } else {
            flags.push(flag(name, value));
        }
    }
    flags
}

/// An option with one value, as it is typed in a shell.
pub(crate) fn flag(name: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!("--{name}{separator}{}", quoted(value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;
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
            let flags = shell_flags(option, &[value.to_owned()]);
            let words = shlex::split(&format!("s3mq bench {}", flags.join(" "))).unwrap();
            let matches = definition.clone().try_get_matches_from(words).unwrap();
            let (_, of_bench) = matches.subcommand().unwrap();
            let parsed = of_bench.get_raw(option.get_id().as_str());
            assert_eq!(Vec::from_iter(parsed.unwrap()), [value]);
        }
    }
}
