//! Reads the entries of a command from its flags, its variables and its `--config` file.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;

use clap::{Arg, ArgMatches, Command};
use toml::{Spanned, Value};

use super::entry::{Entry, Source};
use super::mistakes;
use super::options::{
    CONFIG, VARY, has_properties, is_given, option_named, raw_values, value_name, variable_of,
};
use crate::base::exit::Failure;
use crate::base::input;
use crate::cli::declarations::commands::RUNS;
use crate::cli::declarations::declared;
use crate::cli::given_file;
use crate::console::terminal::eprint_warning;
use s3mq_queue::admin::s3::user_text::trim_file_marks;
use s3mq_server::read_toml;

/// The values of the environment variables that begin with `S3MQ_`, by name.
pub(crate) type Variables = BTreeMap<String, OsString>;

/// The variables of this process. An empty variable counts as not set.
pub(crate) fn variables_of_process() -> Variables {
    let mut variables = Variables::new();
    for (name, value) in std::env::vars_os() {
        if let Some(name) = name.to_str()
            && name.starts_with("S3MQ_")
            && !value.is_empty()
        {
            variables.insert(name.to_owned(), value);
        }
    }
    variables
}

/// The sources of one command's entries.
pub(super) struct Sources<'a> {
    /// The running command, and then the commands that may share its file.
    commands: Vec<&'a Command>,
}

impl<'a> Sources<'a> {
    pub(super) fn new(command: &'a Command, definition: &'a Command) -> Self {
        let takes_file = |command: &Command| declared(CONFIG).is_taken_by(command.get_name());
        let mut commands = vec![command];
        if takes_file(command) {
            let sharing = definition.get_subcommands();
            commands.extend(sharing.filter(|other| takes_file(other)));
        }
        Self { commands }
    }

    /// All entries, also those that only the other commands take. Each list of `vary` and each of
    /// Kafka's properties is an entry of its own.
    pub(super) fn read(
        &self,
        typed: &ArgMatches,
        variables: &Variables,
    ) -> Result<Vec<Entry>, Failure> {
        let mut written = self.flags(typed);
        written.extend(self.variables(variables)?);
        if let Some(config) = written.iter().find(|entry| entry.name() == CONFIG) {
            let path = config.values.concat();
            written.extend(self.file(Path::new(&path))?);
        }

        let mut entries = Vec::new();
        for entry in written {
            if entry.name() == VARY && RUNS.contains(&self.commands[0].get_name()) {
                for text in &entry.values {
                    entries.push(self.varied(text, &entry.source)?);
                }
            } else if has_properties(&entry.option) {
                for property in &entry.values {
                    entries.push(Entry {
                        values: vec![property.clone()],
                        ..entry.clone()
                    });
                }
            } else {
                entries.push(entry);
            }
        }
        for entry in &mut entries {
            find_files_beside_config(entry);
        }
        Ok(entries)
    }

    fn flags(&self, typed: &ArgMatches) -> Vec<Entry> {
        let mut entries = Vec::new();
        for option in self.commands[0].get_arguments() {
            if let Some(name) = option.get_long()
                && is_given(typed, option)
            {
                entries.push(Entry {
                    option: option.clone(),
                    values: raw_values(typed, option),
                    is_varied: false,
                    source: Source::Flag(name.to_owned()),
                });
            }
        }
        entries
    }

    fn variables(&self, variables: &Variables) -> Result<Vec<Entry>, Failure> {
        let mut entries: Vec<Entry> = Vec::new();
        for option in self.all_options() {
            let Some(name) = variable_for(option, variables) else {
                continue;
            };
            let is_read = |entry: &Entry| entry.option.get_long() == option.get_long();
            if entries.iter().any(is_read) {
                continue;
            }

            let source = Source::Variable(name.clone());
            let Some(value) = variables[&name].to_str() else {
                return Err(source.error("is not valid UTF-8; correct it, or unset it"));
            };
            let usual = variable_of(option.get_long().unwrap_or_default());
            if usual != name && variables.contains_key(&usual) {
                eprint_warning(&format!(
                    "the variable {usual} is ignored, since {name} is set too"
                ));
            }
            entries.push(Entry {
                option: option.clone(),
                values: vec![value.to_owned()],
                is_varied: false,
                source,
            });
        }
        Ok(entries)
    }

    fn file(&self, path: &Path) -> Result<Vec<Entry>, Failure> {
        let text = given_file::read("--config", path, |text| Ok::<_, !>(text.to_owned()))?;
        let table: BTreeMap<Spanned<String>, Value> =
            read_toml(&text).map_err(|error| given_file::cannot_use("--config", path, &error))?;
        let mut pairs: Vec<_> = table.iter().collect();
        pairs.sort_by_key(|(key, _)| key.span().start);

        let mut entries = Vec::new();
        for (key, value) in pairs {
            let name = key.get_ref();
            let source = Source::File {
                path: path.to_owned(),
                line: input::line_at(text.as_bytes(), key.span().start),
                key: name.clone(),
            };
            let option = match self.option_named(name) {
                Some(option) => option,
                None if value.is_table() => {
                    return Err(source.error("is a section; put its options at the top level"));
                }
                None => return Err(source.error(self.unknown(name))),
            };
            entries.push(Entry {
                option: option.clone(),
                values: texts_of(value).map_err(|problem| source.error(problem))?,
                is_varied: false,
                source,
            });
        }
        Ok(entries)
    }

    /// The entry for an `OPTION=LIST` of `vary`.
    fn varied(&self, text: &str, source: &Source) -> Result<Entry, Failure> {
        let Some((name, list)) = text.split_once('=') else {
            return Err(source.error("needs an option and its values, such as producers=1,4"));
        };
        let name = name.trim().trim_start_matches('-');
        let Some(option) = self.option_named(name) else {
            let shown = name.escape_debug();
            return Err(source.error(format!("has `{shown}`, which {}", self.unknown(name))));
        };
        Ok(Entry {
            option: option.clone(),
            values: list.split(',').map(str::to_owned).collect(),
            is_varied: true,
            source: source.clone(),
        })
    }

    fn all_options(&self) -> impl Iterator<Item = &'a Arg> {
        self.commands
            .iter()
            .flat_map(|command| command.get_arguments())
    }

    fn option_named(&self, name: &str) -> Option<&'a Arg> {
        self.commands
            .iter()
            .find_map(|command| option_named(command, name))
    }

    /// Says that no command has an option of this name.
    fn unknown(&self, name: &str) -> String {
        let problem = "is no option of s3mq bench, plan, capacity or check";
        let commands = self.commands.iter().copied();
        match mistakes::intended_name(name, commands.flat_map(mistakes::option_names)) {
            Some(intended) => format!("{problem}; did you mean `{intended}`?"),
            None => format!("{problem}; remove it"),
        }
    }
}

/// Lets an entry of a `--config` file name a file that lies beside it, unless the working directory
/// has a file of that name.
fn find_files_beside_config(entry: &mut Entry) {
    let Source::File { path, .. } = &entry.source else {
        return;
    };
    let kind = value_name(&entry.option);
    for value in &mut entry.values {
        // Some options take either a built-in name, such as `r2`, or a file. A value without `.` or
        // `/` counts as a name.
        let takes_file = kind == "FILE" || (kind.ends_with("|FILE") && value.contains(['.', '/']));
        let beside = path.with_file_name(value.trim());
        if takes_file && !Path::new(value).exists() && beside.is_file() {
            *value = beside.display().to_string();
        }
    }
}

/// The name of the option's variable, if that is set. Of an option's two names, Pathway's wins.
fn variable_for(option: &Arg, variables: &Variables) -> Option<String> {
    let names = option.get_long_and_visible_aliases()?;
    let mut candidates = names.into_iter().map(variable_of);
    candidates.rfind(|name| variables.contains_key(name))
}

/// A TOML value, or each value of a list, as it would be typed on a command line.
fn texts_of(value: &Value) -> Result<Vec<String>, &'static str> {
    let items = match value {
        Value::Array(items) => items.as_slice(),
        single => std::slice::from_ref(single),
    };
    let mut texts = Vec::new();
    for item in items {
        match item {
            Value::String(text) => texts.push(trim_file_marks(text).to_owned()),
            Value::Integer(_) | Value::Float(_) | Value::Boolean(_) => texts.push(item.to_string()),
            _ => return Err("must be a text, a number, true or false, or a list of them"),
        }
    }
    Ok(texts)
}
