//! Finds the settings that a command doesn't use. It says so where a reader might believe that they
//! held, and refuses those that would have changed its result.

use std::collections::BTreeMap;

use clap::Arg;

use super::config_file::{FileOptions, list_text, property_key};
use super::definition::variable_of;
use super::given_options::{GivenOptions, OptionOrigin};
use super::options::{has_properties, is_given, is_switch, option_named, overrides, setting_of};
use super::transports::TransportChoice;
use super::vary::{SharedAxis, shared_axes, split_axis, varied_list};
use crate::base::amounts::listed;
use crate::base::exit::Failure;
use crate::cli::declarations::commands::RUNS;
use crate::cli::declarations::reasons::LIMITS_OF_A_PLAN;
use crate::cli::declarations::{self, declaration_of, declared};
use crate::cli::storage::variable;
use crate::spec::setting::Setting;
use crate::spec::variant::VariedOption;

/// A clause for each dropped setting of the `--config` file or of a variable.
pub(super) fn dropped_settings(
    given: &GivenOptions,
    file: &FileOptions,
) -> Result<Vec<String>, Failure> {
    let command = given.command.get_name();
    let mut clauses = Vec::new();
    if !RUNS.contains(&command) {
        return Ok(clauses);
    }

    for axis in shared_axes(file) {
        clauses.extend(dropped_axis(&axis, given)?);
    }
    for declaration in declarations::all() {
        let name = declaration.name;
        let mut value = file.value_of(name).map(list_text);
        match option_named(&given.command, name) {
            Some(option) if is_given(&given.matches, option) => continue,
            Some(_) => {}
            None => value = value.or(variable(&variable_of(name))),
        }
        if let Some(value) = value
            && let Some(skip) = declaration.skip_of(command, &value)
            && skip.warns
        {
            clauses.push(format!("`{name}` is ignored, since {}", skip.reason));
        }
    }
    Ok(clauses)
}

/// A clause for each reason why options have no effect on a plan. A plan takes them anyway, so that
/// it can be asked with the options of a bench. Those of a file or a variable are named only if the
/// real bill may depend on them.
pub(crate) fn unplanned_options(given: &GivenOptions) -> Vec<String> {
    let mut flags_by_reason: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for own in given.values() {
        let name = own.name();
        if let Some(reason) = declared(name).unplanned
            && (given.origin(name) == OptionOrigin::Flag || LIMITS_OF_A_PLAN.contains(&reason))
        {
            flags_by_reason
                .entry(reason)
                .or_default()
                .push(format!("--{name}"));
        }
    }

    let mut clauses = Vec::new();
    for (reason, flags) in flags_by_reason {
        let has = if flags.len() == 1 { "has" } else { "have" };
        clauses.push(format!(
            "{} {has} no effect, since {reason}",
            listed(&flags)
        ));
    }
    clauses
}

/// Says what the command uses instead of an `OPTION=LIST`; `None` if it uses that list. Fails if the
/// command would fall back on a default.
fn dropped_axis(axis: &SharedAxis, given: &GivenOptions) -> Result<Option<String>, Failure> {
    let Some((name, list)) = split_axis(&axis.text) else {
        return Ok(None);
    };
    let Some(option) = option_named(&given.command, name) else {
        return Ok(None);
    };
    let Some(setting) = setting_of(option) else {
        return Ok(None);
    };
    let command = given.command.get_name();
    let varies = format!("{} varies {setting}", axis.source);

    let instead = if given.varied.contains(&setting) {
        let used = varied_list(setting.flag(), given).unwrap_or(list);
        if values_of(setting, used) == values_of(setting, list) {
            return Ok(None);
        }
        format!("this command uses other values: {used}")
    } else if TransportChoice::new(given).skips(declaration_of(option)) {
        "this command's transport has no such option".to_owned()
    } else if let Some(used) = given_value(option, list, given) {
        format!("this command uses {used}")
    } else if let Some(skip) = declaration_of(option).skip_of(command, list) {
        skip.reason.to_owned()
    } else if declaration_of(option).can_vary_in(command) {
        return Err(Failure::usage(format!(
            "{varies}, but --vary replaces that list; vary {setting} there too, or give --{setting}"
        )));
    } else {
        return Err(Failure::usage(format!(
            "{varies}, but `s3mq {command}` takes only one value; choose it with --{setting}"
        )));
    };
    Ok(Some(format!("{varies}, but {instead}")))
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

/// The value that the user has given to the option, or to another one that takes its place.
fn given_value(option: &Arg, list: &str, given: &GivenOptions) -> Option<String> {
    let mut options = given.values().into_iter();
    let mut used = options.find(|other| overrides(other.option, option))?;
    if has_properties(option) {
        // Each property is a setting of its own.
        used.values
            .retain(|property| property_key(property) == property_key(list));
        used.values.first()?;
    }
    if is_switch(used.option) {
        return Some(format!("the value {}", used.values.concat()));
    }
    Some(used.flags().join(" "))
}
