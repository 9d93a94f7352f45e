//! Completes the definition that clap derives for the commands: it adds the environment variables,
//! the aliases and the layout of the help.

use std::ffi::OsString;
use std::sync::LazyLock;

use clap::{Arg, CommandFactory, Id};
use strum::IntoEnumIterator;

use super::options::{command_in, name_in, option_named, overrides};
use super::{config_file, help, secrets, values};
use crate::base::units;
use crate::cli::declarations::{declaration_of, declared};
use crate::cli::{Cli, storage};
use crate::spec::setting::Setting;

impl Cli {
    /// The definition of all commands and their arguments.
    pub(crate) fn definition() -> clap::Command {
        static DEFINITION: LazyLock<clap::Command> = LazyLock::new(|| {
            help::with_grouped_commands(Cli::command())
                .mut_subcommands(with_config_file)
                .mut_subcommands(|command| command.mut_args(with_common_settings))
                .mut_subcommands(without_variables_of_benches)
                .mut_subcommands(|command| command.mut_args(secrets::hidden_in_help))
                .mut_subcommands(help::arranged)
        });
        DEFINITION.clone()
    }
}

/// Adds `--config` and `--print-config` to the commands that take them.
fn with_config_file(command: clap::Command) -> clap::Command {
    if declared(config_file::CONFIG).is_taken_by(command.get_name()) {
        command.args(config_file::options())
    } else {
        command
    }
}

/// The name that an option has in Pathway's benchmark, or else its only name.
fn pathway_name(option: &Arg) -> Option<&str> {
    let name = option.get_long()?;
    let renamed = name.parse().ok().and_then(Setting::pathway_flag);
    Some(renamed.unwrap_or(name))
}

/// The environment variable for an option's name.
pub(crate) fn variable_of(name: &str) -> String {
    format!("S3MQ_{}", name.to_uppercase().replace('-', "_"))
}

/// Makes the usual name primary and Pathway's name an alias, and accepts underscores for hyphens.
fn with_aliases(mut option: Arg) -> Arg {
    for setting in Setting::iter() {
        if let Some(alias) = setting.pathway_flag()
            && option.get_long() == Some(alias)
        {
            option = option.long(setting.flag()).visible_alias(alias);
        }
    }

    let names = option
        .get_long_and_visible_aliases()
        .into_iter()
        .flatten()
        .filter(|name| name.contains('-'));
    let underscored: Vec<&'static str> =
        names.map(|name| &*name.replace('-', "_").leak()).collect();
    option.aliases(underscored)
}

/// Sets what the options of all commands have in common: the environment variable, the unit in the
/// help, and the parsing of values.
pub(crate) fn with_common_settings(option: Arg) -> Arg {
    let option = with_aliases(option);
    let option = with_variable(option);
    let option = with_unit_in_help(option);
    values::with_common_parser(option)
}

/// Lets an environment variable set the option. An empty variable counts as not set.
fn with_variable(option: Arg) -> Arg {
    let Some(name) = variable_for(&option) else {
        return option;
    };
    if std::env::var_os(&name).is_some_and(|value| value.is_empty()) {
        return option;
    }
    // clap would count a switch that is off as given, and refuse the options that conflict with it.
    if values::is_switched_off(&option) {
        return option;
    }
    // clap needs a `'static` name. Leaking it is fine, since a process builds the definition only
    // once.
    option.env(&*name.leak())
}

/// The environment variable that an option reads. If the option has two names, the variable of
/// Pathway's name wins.
fn variable_for(option: &Arg) -> Option<String> {
    let of_pathway = variable_of(pathway_name(option)?);
    if storage::variable(&of_pathway).is_some() {
        return Some(of_pathway);
    }
    option.get_long().map(variable_of)
}

/// Adds the unit of the option's value to its help, if the value has a unit.
fn with_unit_in_help(option: Arg) -> Arg {
    if let Some([value_name, ..]) = option.get_value_names()
        && let Some(unit) = units::units_help(value_name)
        && let Some(help) = option.get_help()
    {
        let help = format!("{help} [unit: {unit}]");
        return option.help(help);
    }
    option
}

/// Makes a command ignore the environment variables that users export for their benches, such as
/// `S3MQ_GROUP_COMMIT` for `send`.
fn without_variables_of_benches(command: clap::Command) -> clap::Command {
    let name = command.get_name().to_owned();
    without_variables(command, |option| {
        !declaration_of(option).reads_variable_in(&name)
    })
}

/// Disables the environment variable of each option that satisfies `is_chosen`.
pub(super) fn without_variables(
    command: clap::Command,
    is_chosen: impl Fn(&Arg) -> bool,
) -> clap::Command {
    command.mut_args(|option| {
        if is_chosen(&option) {
            option.env(None::<&str>)
        } else {
            option
        }
    })
}

/// Lets a flag override the environment variables of the options that it replaces. For
/// example, `--range-start` makes the command ignore `S3MQ_RATE`.
pub(crate) fn without_overridden_variables(
    definition: clap::Command,
    typed: &[OsString],
) -> clap::Command {
    let Some(command) = command_in(typed, &definition) else {
        return definition;
    };
    let overridden = overridden_options(command, typed);
    if overridden.is_empty() {
        return definition;
    }
    let name = command.get_name().to_owned();
    definition.mut_subcommand(name, |command| {
        without_variables(command, |option| overridden.contains(option.get_id()))
    })
}

/// The options whose variable is set, and which a `typed` flag replaces.
fn overridden_options(command: &clap::Command, typed: &[OsString]) -> Vec<Id> {
    let flags: Vec<&Arg> = typed
        .iter()
        .filter_map(|word| name_in(word.to_str()?))
        .filter_map(|name| option_named(command, name))
        .collect();

    let mut overridden = Vec::new();
    for option in command.get_arguments() {
        let is_variable_set = option.get_env().and_then(std::env::var_os).is_some();
        if is_variable_set
            && flags
                .iter()
                .any(|flag| *flag != option && overrides(flag, option))
        {
            overridden.push(option.get_id().clone());
        }
    }
    overridden
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_arguments_are_well_defined() {
        Cli::definition().debug_assert();
    }
}
