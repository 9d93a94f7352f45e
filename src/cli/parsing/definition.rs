//! Completes the definition that clap derives for the commands: it adds the aliases, the common
//! parsers and the layout of the help.

use std::sync::LazyLock;

use clap::{Arg, ArgAction, CommandFactory};

use super::options::{CONFIG, PRINT_CONFIG};
use super::{help, values};
use crate::base::units;
use crate::cli::Cli;
use crate::cli::declarations::declared;

impl Cli {
    /// The definition of all commands and their arguments.
    pub(crate) fn definition() -> clap::Command {
        static DEFINITION: LazyLock<clap::Command> = LazyLock::new(|| {
            help::with_grouped_commands(Cli::command())
                .mut_subcommands(with_config_file)
                .mut_subcommands(|command| command.mut_args(with_common_settings))
                .mut_subcommands(help::arranged)
        });
        DEFINITION.clone()
    }
}

/// Adds `--config` and `--print-config` to the commands that take them.
fn with_config_file(command: clap::Command) -> clap::Command {
    if !declared(CONFIG).is_taken_by(command.get_name()) {
        return command;
    }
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
    command.arg(config).arg(print)
}

/// Accepts underscores for the hyphens in an option's names.
fn with_aliases(option: Arg) -> Arg {
    let names = option
        .get_long_and_visible_aliases()
        .into_iter()
        .flatten()
        .filter(|name| name.contains('-'));
    let underscored: Vec<&'static str> =
        names.map(|name| &*name.replace('-', "_").leak()).collect();
    option.aliases(underscored)
}

/// Sets what the options of all commands have in common: their spellings, the unit in the help, and
/// the parsing of values.
pub(crate) fn with_common_settings(option: Arg) -> Arg {
    let option = with_aliases(option);
    let option = with_unit_in_help(option);
    values::with_common_parser(option)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_arguments_are_well_defined() {
        Cli::definition().debug_assert();
    }
}
