//! `--config FILE` and `--print-config`: the options of a command as a TOML file, with their names
//! as keys.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};
use toml::{Spanned, Value};

use super::given_options::{GivenOptions, OptionValues, option_values};
use super::options::{
    conflict, has_properties, is_given, is_on_command_line, is_repeatable, is_switch, name_in,
    option_named, overrides,
};
use super::values::{is_boolean, is_switched_off, parse_switch, trim_choice};
use super::vary::{VARY, split_axis};
use super::{mistakes, secrets};
use crate::base::exit::Failure;
use crate::base::input;
use crate::cli::commands::bench::CommitIntervals;
use crate::cli::declarations::commands::{RUNS, TUNE};
use crate::cli::declarations::{ValueKind, declaration_of, declared};
use crate::cli::given_file;
use crate::console::terminal::eprint_warning;
use crate::spec::kafka::Property;
use crate::spec::setting::Setting;
use s3mq_queue::admin::s3::user_text::trim_file_marks;
use s3mq_server::read_toml;

pub(crate) const CONFIG: &str = "config";
pub(crate) const PRINT_CONFIG: &str = "print-config";

/// The definitions of `--config` and `--print-config`.
pub(crate) fn options() -> [Arg; 2] {
    let config = Arg::new(CONFIG).long(CONFIG).value_name("FILE").help(
        "Read options from this TOML file, with lines such as message-size = \"300B\". Flags and \
         variables override it",
    );
    let print = Arg::new(PRINT_CONFIG)
        .long(PRINT_CONFIG)
        .action(ArgAction::SetTrue)
        .help(
            "Print the current options as a file for --config, with defaults as comments, and exit",
        );
    [config, print]
}

/// The options of a `--config` file.
#[derive(Default)]
pub(super) struct FileOptions {
    /// The options that nothing overrides, as flags.
    pub(super) flags: Vec<String>,
    /// The names of the options that only the file gives.
    pub(super) names: Vec<String>,
    /// All entries of the file, including those that this command doesn't use.
    entries: BTreeMap<String, Value>,
}

impl FileOptions {
    pub(super) fn value_of(&self, name: &str) -> Option<&Value> {
        let alias = name.parse().ok().and_then(Setting::pathway_flag);
        for (key, value) in &self.entries {
            let key = key.replace('_', "-").to_ascii_lowercase();
            if key == name || Some(key.as_str()) == alias {
                return Some(value);
            }
        }
        None
    }

    /// Keeps the option called `name` from the command.
    pub(super) fn remove(&mut self, name: &str) {
        self.flags.retain(|flag| name_in(flag) != Some(name));
        self.names.retain(|other| other != name);
    }

    /// The strings of an entry that has one string or a list.
    pub(super) fn texts_of(&self, name: &str) -> Vec<&str> {
        match self.value_of(name) {
            Some(Value::Array(items)) => items.iter().filter_map(Value::as_str).collect(),
            other => Vec::from_iter(other.and_then(Value::as_str)),
        }
    }
}

/// Reads the `--config` file of a command line, if it names one.
pub(super) fn read(line: &[OsString], definition: &Command) -> Result<FileOptions, Failure> {
    // Errors in the command line are reported when it is parsed again.
    let Ok(matches) = definition
        .clone()
        .ignore_errors(true)
        .try_get_matches_from(line)
    else {
        return Ok(FileOptions::default());
    };
    let Some((name, matches)) = matches.subcommand() else {
        return Ok(FileOptions::default());
    };
    let Ok(Some(path)) = matches.try_get_one::<String>(CONFIG) else {
        return Ok(FileOptions::default());
    };
    let Some(command) = definition.find_subcommand(name) else {
        return Ok(FileOptions::default());
    };

    let file = ConfigFile {
        path: Path::new(path),
        definition,
        command,
        given: matches,
    };
    let (flags, entries) = given_file::read("--config", file.path, |text| {
        Ok::<_, String>((file.flags(text)?, read_toml(text)?))
    })?;

    // `--kafka-config` may be both in the file and on the command line. In that case it is not
    // recorded as coming from the file.
    let only_in_file = flags.iter().filter(|flag| !file.is_also_typed(flag));
    let names = only_in_file
        .filter_map(|flag| name_in(flag))
        .map(str::to_owned)
        .collect();
    Ok(FileOptions {
        flags,
        names,
        entries,
    })
}

/// A `--config` file, and the command line that it adds options to.
struct ConfigFile<'a> {
    path: &'a Path,
    /// The definition of all commands.
    definition: &'a Command,
    /// The command that is being run.
    command: &'a Command,
    /// The options that the command has without the file.
    given: &'a ArgMatches,
}

/// A key of the file that has set an option which can't be repeated.
struct UsedKey<'a> {
    name: &'a str,
    option: &'a Arg,
}

impl<'a> ConfigFile<'a> {
    /// Turns the file's `text` into flags, except for options that flags and variables override.
    fn flags(&self, text: &str) -> Result<Vec<String>, String> {
        let table: BTreeMap<Spanned<String>, Value> = read_toml(text)?;
        let mut entries: Vec<_> = table.iter().collect();
        entries.sort_by_key(|(key, _)| key.span().start);

        // In the directory of a bench, `tune` would replace that bench's report. `capacity` keeps the
        // directory, because scripts for its releases look for the results there.
        let is_of_a_bench = table
            .iter()
            .any(|(key, value)| self.is_only_for_benches(key.get_ref(), value));
        if is_of_a_bench
            && TUNE.contains(&self.command.get_name())
            && let Some(output_dir) = option_named(self.command, "output-dir")
        {
            entries
                .retain(|(key, _)| option_named(self.command, key.get_ref()) != Some(output_dir));
            if entries.len() < table.len() && !self.is_overridden(output_dir) {
                eprint_warning(&format!(
                    "`output-dir` is ignored, since {} describes a bench; give --output-dir to \
                     choose the directory",
                    self.path.display()
                ));
            }
        }

        let mut flags = Vec::new();
        let mut used_keys = Vec::new();
        for (key, value) in entries {
            let entry_flags = self
                .flags_of_entry(key.get_ref(), value, &mut used_keys)
                .map_err(|problem| error_at_key(text, key, &problem))?;
            flags.extend(entry_flags);
        }
        Ok(flags)
    }

    /// Turns one entry into flags. Fails if it conflicts with one of the `used_keys`.
    fn flags_of_entry(
        &self,
        name: &'a str,
        value: &Value,
        used_keys: &mut Vec<UsedKey<'a>>,
    ) -> Result<Vec<String>, String> {
        let Some(option) = option_named(self.command, name) else {
            self.check_foreign_entry(name, value)?;
            return Ok(Vec::new());
        };
        let is_overridden = self.is_overridden(option);
        if is_overridden && !has_properties(option) {
            self.warn_of_replaced_gate(name, option);
            return Ok(Vec::new());
        }

        if let Some(of_bench) = self.option_of_bench(name)
            && self.is_only_for_benches(name, value)
        {
            // A mistake is reported by whichever command reads the file first.
            flags_of_value(of_bench, value)?;
            return Ok(Vec::new());
        }

        let resolved_path = resolve_beside_config(self.path, option, value);
        let mut flags = flags_of_value(option, resolved_path.as_ref().unwrap_or(value))?;
        let values: Vec<&str> = flags
            .iter()
            .filter_map(|flag| flag.split_once('='))
            .map(|(_, value)| value)
            .collect();
        mistakes::warn_of_missing_unit(name, &values.join(","));
        if is_overridden {
            merge_properties(&mut flags, option, self.given);
        }

        if !flags.is_empty() && !is_repeatable(option) {
            if let Some(earlier) = used_keys
                .iter()
                .find(|key| option == key.option || conflict(self.command, option, key.option))
            {
                return Err(format!(
                    "conflicts with `{}`; remove one of them",
                    earlier.name
                ));
            }
            used_keys.push(UsedKey { name, option });
        }
        Ok(flags)
    }

    /// Whether the command must skip this entry, which a bench would use.
    fn is_only_for_benches(&self, name: &str, value: &Value) -> bool {
        match option_named(self.command, name) {
            Some(option) => self.skips(option, value),
            None => self.option_of_bench(name).is_some(),
        }
    }

    fn skips(&self, option: &Arg, value: &Value) -> bool {
        let skip = declaration_of(option).skip_of(self.command.get_name(), &list_text(value));
        skip.is_some()
    }

    fn option_of_bench(&self, name: &str) -> Option<&'a Arg> {
        option_named(self.definition.find_subcommand("bench")?, name)
    }

    /// Checks an entry that isn't an option of this command. The commands that take `--config` may
    /// share one file, but one that measures or plans needs a reason to skip an entry.
    fn check_foreign_entry(&self, name: &str, value: &Value) -> Result<(), String> {
        let commands: Vec<&Command> = self
            .definition
            .get_subcommands()
            .filter(|command| declared(CONFIG).is_taken_by(command.get_name()))
            .collect();
        let own = self.command.get_name();
        if let Some(option) = commands
            .iter()
            .find_map(|command| option_named(command, name))
        {
            if RUNS.contains(&own) && !self.skips(option, value) {
                return Err(format!(
                    "is no option of s3mq {own}, and can't be ignored; remove it"
                ));
            }
            return Ok(());
        }
        if value.is_table() {
            return Err("is a section; put its options at the top level".to_owned());
        }

        let mut problem = "is no option of s3mq bench, plan, capacity, tune or check".to_owned();
        let known_names = commands.into_iter().flat_map(mistakes::option_names);
        if let Some(intended) = mistakes::intended_name(name, known_names) {
            problem += &format!("; did you mean `{intended}`?");
        }
        Err(problem)
    }

    /// Whether a flag or a variable sets this option, or an option that replaces it. For
    /// example, a given rate overrides the file's range.
    fn is_overridden(&self, option: &Arg) -> bool {
        if is_switched_off(option) {
            return true;
        }
        self.command
            .get_arguments()
            .filter(|other| is_given(self.given, other))
            .any(|other| overrides(other, option))
    }

    /// Warns if the overridden option, whose key is `name`, has conditions that decide the exit
    /// code. Those checks would otherwise be dropped unnoticed.
    fn warn_of_replaced_gate(&self, name: &str, option: &Arg) {
        if let Some(gate) = option.get_long()
            && declared(gate).value == ValueKind::Conditions
        {
            eprint_warning(&format!(
                "--{gate} replaces the whole list `{name}` of {}; repeat the conditions that \
                 should still count",
                self.path.display()
            ));
        }
    }

    /// Whether the command line has the same option as this `flag` of the file.
    fn is_also_typed(&self, flag: &str) -> bool {
        let option = name_in(flag).and_then(|name| option_named(self.command, name));
        option.is_some_and(|option| is_on_command_line(self.given, option))
    }
}

/// An error message that names a key and its line in the file's `text`.
fn error_at_key(text: &str, key: &Spanned<String>, problem: &str) -> String {
    let name = key.get_ref();
    let line = input::line_at(text.as_bytes(), key.span().start);
    format!("line {line}: `{name}` {problem}").replace(char::is_control, "?")
}

/// Merges the file's `--kafka-config` flags with the properties from the command line or the
/// environment. Each property is a separate setting, so it overrides only the file's property with
/// the same key.
fn merge_properties(flags: &mut Vec<String>, option: &Arg, given: &ArgMatches) {
    let id = option.get_id().as_str();
    let prefix = format!("--{}=", option.get_long().unwrap_or_default());
    let raw_values = given.get_raw(id).into_iter().flatten();
    let properties: Vec<_> = raw_values.map(|value| value.to_string_lossy()).collect();

    let given_keys: Vec<_> = properties.iter().map(|text| property_key(text)).collect();
    flags.retain(|flag| {
        let key = flag.strip_prefix(&prefix).and_then(property_key);
        !given_keys.contains(&key)
    });

    // Properties from the environment variable are turned into flags too, because clap ignores an
    // option's variable once the option is given as a flag.
    if !flags.is_empty() && given.value_source(id) == Some(ValueSource::EnvVariable) {
        for property in &properties {
            flags.push(format!("{prefix}{property}"));
        }
    }
}

/// The key in `KEY=VALUE`.
pub(super) fn property_key(text: &str) -> Option<String> {
    Property::from(text).split().map(|(key, _)| key.to_owned())
}

/// Resolves a file name in `value` relative to the directory of the `config` file. Returns `None`
/// unless the named file exists there and does not exist in the working directory.
pub(super) fn resolve_beside_config(config: &Path, option: &Arg, value: &Value) -> Option<Value> {
    let kind = option.get_value_names()?.first()?;
    let text = value.as_str()?;
    // Some options take either a built-in name, such as `r2`, or a file. A value without `.` or `/`
    // counts as a name.
    let takes_file = kind == "FILE" || (kind.ends_with("|FILE") && text.contains(['.', '/']));
    let named = Path::new(text);
    let beside = config.with_file_name(named);
    if !takes_file || named.exists() || !beside.is_file() {
        return None;
    }
    beside.to_str().map(Value::from)
}

/// The flags that give `option` this value, or each value of a list.
pub(super) fn flags_of_value(option: &Arg, value: &Value) -> Result<Vec<String>, String> {
    let name = option.get_long().unwrap_or_default();
    if is_switch(option) {
        let is_on = parse_switch(&text_of(value).unwrap_or_default())?;
        let flags = if is_on {
            vec![format!("--{name}")]
        } else {
            Vec::new()
        };
        return Ok(flags);
    }

    let mut texts = match value {
        Value::Array(values) => values.iter().map(text_of).collect::<Result<_, _>>()?,
        value => vec![text_of(value)?],
    };
    if texts.len() > 1 && !is_repeatable(option) {
        if let Some(item) = texts.iter().find(|text| text.contains(','))
            && list_separator(option) == Some(",")
        {
            eprint_warning(&format!(
                "the item \"{item}\" of `{name}` counts as several items; write it without a comma"
            ));
        }
        let separator = list_separator(option).ok_or_else(|| {
            format!("takes one value in this command, not a list; choose one with --{name}")
        })?;
        texts = vec![texts.join(separator)];
    }

    let mut flags = Vec::new();
    for text in &texts {
        let text = trim_choice(name, text);
        check_value(option, text)?;
        flags.push(format!("--{name}={text}"));
    }
    Ok(flags)
}

/// What separates the items of a list in the option's value; `None` if it takes no list.
fn list_separator(option: &Arg) -> Option<&'static str> {
    match option.get_value_names()?.first()?.as_str() {
        "LIST" => Some(","),
        // Without the space, `[1, 500]` would become the single interval `1,500`.
        CommitIntervals::VALUE_NAME => Some(", "),
        _ => None,
    }
}

/// A single TOML value as it would be typed on a command line.
fn text_of(value: &Value) -> Result<String, &'static str> {
    match value {
        Value::String(text) => Ok(trim_file_marks(text).to_owned()),
        Value::Integer(_) | Value::Float(_) | Value::Boolean(_) => Ok(value.to_string()),
        _ => Err("must be a text, a number, true or false, or a list of them"),
    }
}

/// A value or a list of them as one text. It is empty if no option takes such a value.
pub(super) fn list_text(value: &Value) -> String {
    match value {
        Value::Array(items) => Vec::from_iter(items.iter().map(list_text)).join(", "),
        single => text_of(single).unwrap_or_default(),
    }
}

/// Parses a value early, so that an error can name its line in the file. The option's parser gets a
/// command of its own, because clap only runs a parser as part of a command.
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
    let reason = secrets::why_invalid(&error, text);
    Err(format!("is invalid: {reason}"))
}

/// The options in force as a TOML file, if `--print-config` asks for it.
pub(super) fn printed(given: &GivenOptions) -> Option<String> {
    let GivenOptions {
        command, matches, ..
    } = given;
    let Ok(Some(true)) = matches.try_get_one::<bool>(PRINT_CONFIG) else {
        return None;
    };

    let mut text = String::new();
    for OptionValues { option, mut values } in option_values(matches, command) {
        let key = option.get_long().unwrap_or_default();
        if key == VARY {
            // A list that a flag has replaced would take that flag's place in the printed file.
            values.retain(|axis| is_in_force(axis, given));
        }
        if !has_properties(option) && given.varies(key) {
            continue;
        }
        let values: Vec<_> = values
            .iter()
            .map(|value| toml_value(option, value))
            .collect();
        let value = match values.as_slice() {
            // A single subscription is printed as a string and not as a list, because earlier
            // releases printed it that way.
            [one] if !is_repeatable(option) || option.get_id() == "subscription" => one.to_string(),
            several => Value::Array(several.to_vec()).to_string(),
        };
        let comment = if is_given(matches, option) { "" } else { "# " };
        text += &format!("{comment}{key} = {value}\n");
    }
    Some(text)
}

fn is_in_force(axis: &str, given: &GivenOptions) -> bool {
    let option = split_axis(axis).and_then(|(name, _)| option_named(&given.command, name));
    option
        .and_then(Arg::get_long)
        .is_some_and(|name| given.varies(name))
}

/// An option's value as TOML. It becomes an integer only if TOML prints that as exactly this text.
fn toml_value(option: &Arg, text: &str) -> Value {
    if is_boolean(option)
        && let Ok(is_on) = parse_switch(text)
    {
        return Value::Boolean(is_on);
    }
    match text.parse::<i64>() {
        Ok(number) if number.to_string() == text => Value::Integer(number),
        _ => Value::String(text.to_owned()),
    }
}
