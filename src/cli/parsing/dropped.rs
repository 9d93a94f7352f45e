//! Finds the settings of a `--config` file or a variable that a command doesn't use, although they
//! would change its answer.

use clap::Arg;

use super::config_file::{FileOptions, list_text};
use super::definition::variable_of;
use super::given_options::{FILE_SOURCE, GivenOptions, option_values};
use super::options::{clash, is_given, is_switch, option_named, setting_of};
use super::transports::TransportChoice;
use super::vary::{shared_axes, split_axis, varied_list};
use crate::cli::declarations::commands::RUNS;
use crate::cli::declarations::{self, IfUnused, declaration_of};
use crate::cli::storage::variable;
use crate::spec::setting::Setting;
use crate::spec::variant::VariedOption;

/// A clause for each dropped setting.
pub(super) fn dropped_settings(given: &GivenOptions, file: &FileOptions) -> Vec<String> {
    let command = given.command.get_name();
    let mut clauses = Vec::new();
    if !RUNS.contains(&command) {
        return clauses;
    }

    for axis in shared_axes(file) {
        clauses.extend(dropped_axis(&axis.text, &axis.source, given));
    }

    for (key, value) in &file.entries {
        clauses.extend(replaced_entry(key, &list_text(value), given));
    }

    for option in declarations::all() {
        if option.if_unused != IfUnused::Warn || option.is_taken_by(command) {
            continue;
        }
        let name = option.name;
        let is_set = file.value_of(name).is_some() || variable(&variable_of(name)).is_some();
        if is_set {
            clauses.push(format!("`{name}` is ignored, since only a bench takes it"));
        }
    }
    clauses
}

/// Says what the command uses instead of a `value` in the file that only a bench takes.
fn replaced_entry(key: &str, value: &str, given: &GivenOptions) -> Option<String> {
    let option = option_named(&given.command, key)?;
    let is_replaced = declaration_of(option).is_replaced_by(given.command.get_name(), value);
    if !is_replaced || is_given(&given.matches, option) {
        return None;
    }
    let used = used_value(option, given);
    Some(format!(
        "{FILE_SOURCE} has `{key} = {value}` for a bench, but this command uses {used}"
    ))
}

/// Says what the command uses instead of an `OPTION=LIST`; `None` if it uses that list.
fn dropped_axis(axis: &str, source: &str, given: &GivenOptions) -> Option<String> {
    let (name, list) = split_axis(axis)?;
    let mut option = option_named(&given.command, name)?;
    let name = setting_of(option)?;

    if given.varied.contains(&name) {
        let used = varied_list(name.flag(), given)?;
        if values_of(name, used) == values_of(name, list) {
            return None;
        }
        return Some(format!(
            "{source} varies {name}, but this command uses other values: {used}"
        ));
    }

    if TransportChoice::new(given).skips(declaration_of(option)) {
        return Some(format!(
            "{source} varies {name}, but this command's transport has no such option"
        ));
    }

    if name == Setting::CommitInterval {
        // `tune` has a list of its own.
        option = option_named(&given.command, "commit-intervals").unwrap_or(option);
    }
    let used = used_value(option, given);
    Some(format!(
        "{source} varies {name}, but this command uses {used}"
    ))
}

/// Whether each of the `values` of a setting is in the `list`, in any spelling.
pub(super) fn includes_all(setting: Setting, list: &str, values: &str) -> bool {
    let listed = values_of(setting, list);
    values_of(setting, values)
        .iter()
        .all(|value| listed.contains(value))
}

fn values_of(setting: Setting, list: &str) -> Vec<VariedOption> {
    list.split(',')
        .map(|value| VariedOption::new(setting, value.trim()))
        .collect()
}

/// The option's value in this command, or the option that takes its place.
fn used_value(option: &Arg, given: &GivenOptions) -> String {
    for other in given.values() {
        if other.option != option && clash(&given.command, option, other.option) {
            return other.flags().join(" ");
        }
    }
    for own in option_values(&given.matches, &given.command) {
        if own.option == option && !own.values.is_empty() {
            if is_switch(option) {
                return format!("the value {}", own.values[0]);
            }
            return own.flags().join(" ");
        }
    }
    match setting_of(option).and_then(Setting::default_in_words) {
        Some(default) => format!("its default ({default})"),
        None => "its default".to_owned(),
    }
}
