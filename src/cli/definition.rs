//! Completes the definition that clap derives for the commands: it adds the environment variables,
//! the aliases and the layout of the help.

use std::ffi::OsString;
use std::sync::LazyLock;

use clap::builder::BoolishValueParser;
use clap::{Arg, ArgAction, CommandFactory};

use super::config_file::{self, conflict, name_in, option_named};
use super::{Cli, help, storage};
use crate::compat::names::with_earlier_options;
use crate::model::units;

impl Cli {
    /// The definition of all commands and their arguments.
    pub(super) fn definition() -> clap::Command {
        static DEFINITION: LazyLock<clap::Command> = LazyLock::new(|| {
            help::with_grouped_commands(Cli::command())
                .mut_subcommands(|command| {
                    with_earlier_options(with_config_file(command).mut_args(common))
                })
                .mut_subcommands(without_variables_of_benches)
                .mut_subcommands(help::arranged)
        });
        DEFINITION.clone()
    }
}

/// Adds `--config` and `--print-config` to the commands that take them.
fn with_config_file(command: clap::Command) -> clap::Command {
    if config_file::with_file(&command) {
        command.args(config_file::options())
    } else {
        command
    }
}

/// The options that Pathway's benchmark names differently, as pairs of the usual name and Pathway's
/// name.
pub(super) const PATHWAY_NAMES: [(&str, &str); 2] = [
    ("commit-interval", "autocommit-duration-ms"),
    ("duration", "seconds-to-stream"),
];

/// The name that an option was first released with, which `--print-config` keeps.
pub(super) fn first_name(option: &Arg) -> Option<&str> {
    let aliases = option.get_visible_aliases().unwrap_or_default();
    PATHWAY_NAMES
        .into_iter()
        .map(|(_, name)| name)
        .find(|name| aliases.contains(name))
        .or(option.get_long())
}

/// The environment variable for an option's name.
pub(super) fn variable_of(name: &str) -> String {
    format!("S3MQ_{}", name.to_uppercase().replace('-', "_"))
}

/// Makes the usual name primary and Pathway's name an alias, and accepts underscores for hyphens.
fn with_aliases(option: Arg) -> Arg {
    let option = match PATHWAY_NAMES
        .into_iter()
        .find(|&(_, name)| option.get_long() == Some(name))
    {
        Some((usual, name)) => option.long(usual).visible_alias(name),
        None => option,
    };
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
pub(super) fn common(option: Arg) -> Arg {
    let option = with_aliases(option);
    let is_empty = |name: &String| std::env::var_os(name).is_some_and(|value| value.is_empty());
    // The released variable comes first, so that an environment with both keeps its meaning.
    let released = first_name(&option)
        .map(variable_of)
        .filter(|name| storage::variable(name).is_some());
    let variable = released.or_else(|| option.get_long().map(variable_of));
    let option = match variable.filter(|name| !is_empty(name)) {
        // clap needs a `'static` name. Leaking it is fine, since a process builds the definition
        // only once.
        Some(name) => option.env(&*name.leak()),
        None => option,
    };
    let unit = option
        .get_value_names()
        .and_then(|names| units::unit(names.first()?));
    let option = match option
        .get_help()
        .zip(unit)
        .map(|(help, unit)| format!("{help} [unit: {unit}]"))
    {
        Some(help) => option.help(help),
        None => option,
    };
    match option.get_action() {
        // Lets a variable also be 1 or 0, yes or no, on or off.
        ArgAction::SetTrue => option.value_parser(BoolishValueParser::new()),
        // This makes clap report `-1` as an invalid value, and not as an unknown option.
        ArgAction::Set => option.allow_negative_numbers(true).ignore_case(true),
        _ => option,
    }
}

/// People export `S3MQ_GROUP_COMMIT`, `S3MQ_METRICS_LISTEN` and `S3MQ_CONFIG` for measuring, so
/// other commands ignore them.
fn without_variables_of_benches(command: clap::Command) -> clap::Command {
    let ignored: &[&str] = match command.get_name() {
        "send" => &["group_commit", "metrics_listen"],
        "receive" => &["metrics_listen"],
        "check" => &["config", "print-config"],
        _ => &[],
    };
    command.mut_args(|option| match ignored.contains(&option.get_id().as_str()) {
        true => option.env(None::<&str>),
        false => option,
    })
}

/// Lets a flag override the variables of the options that it conflicts with, as a range does with
/// `S3MQ_RATE`.
pub(super) fn without_overridden_variables(
    definition: clap::Command,
    typed: &[OsString],
) -> clap::Command {
    let Some(command) = typed
        .get(1)
        .and_then(|name| definition.find_subcommand(name))
    else {
        return definition;
    };
    let flags = Vec::from_iter(
        typed
            .iter()
            .filter_map(|word| option_named(command, name_in(word.to_str()?)?)),
    );
    let is_overridden = |option: &&Arg| {
        option.get_env().and_then(std::env::var_os).is_some()
            && flags.iter().any(|flag| conflict(command, option, flag))
    };
    let overridden = Vec::from_iter(
        command
            .get_arguments()
            .filter(is_overridden)
            .map(Arg::get_id)
            .cloned(),
    );
    if overridden.is_empty() {
        return definition;
    }
    let name = command.get_name().to_owned();
    definition.mut_subcommand(name, |command| {
        command.mut_args(|option| {
            if overridden.contains(option.get_id()) {
                option.env(None::<&str>)
            } else {
                option
            }
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_arguments_are_well_defined() {
        Cli::definition().debug_assert();
    }

    /// The manual lists every timeout option with its actual default.
    #[test]
    fn every_deadline_is_in_the_table_of_its_page() {
        let page = include_str!("../../docs/operating.md");
        let mut deadlines = 0;
        for command in Cli::command().get_subcommands() {
            for argument in command.get_arguments() {
                let long = argument.get_long().unwrap_or_default();
                if !long.ends_with("-timeout-seconds") && long != "grace-seconds" {
                    continue;
                }
                deadlines += 1;
                let default = argument.get_default_values()[0].to_string_lossy();
                let row = format!("\n| `--{long}` | {default} | ");
                let table = page.split("## Every deadline").nth(1).unwrap();
                assert!(table.contains(&row), "{}: no row {row}", command.get_name());
            }
        }
        assert!(deadlines > 10);
    }
}
