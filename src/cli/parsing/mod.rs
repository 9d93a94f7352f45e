//! Turns the command line, the environment and a `--config` file into the options of a command.
//!
//! `sources` reads all three as entries, and `resolve` decides which of those hold. clap then parses
//! the entries in force as one command line.

mod clients;
pub(super) mod definition;
pub(super) mod entry;
pub(super) mod file_marks;
pub(super) mod given_options;
pub(super) mod help;
pub(super) mod mistakes;
pub(super) mod options;
mod print_config;
mod resolve;
pub(super) mod secrets;
pub(super) mod sources;
mod transports;
pub(super) mod values;
pub(super) mod vary;

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{ArgMatches, Command, FromArgMatches};

use self::entry::{Entry, OptionOrigin};
use self::given_options::GivenOptions;
use self::options::PRINT_CONFIG;
use self::resolve::Resolved;
use self::sources::{Sources, Variables};
use self::vary::Combination;
use super::{Cli, Job};
use crate::base::exit::{Exit, Failure};
use crate::console::terminal;

/// Parses a command from the words that were `typed`, the `variables` and the `--config` file.
pub(super) fn parse_command(typed: &[OsString], variables: &Variables) -> Result<Job, Failure> {
    let definition = Cli::definition();
    let usage = |error| Ok(Job::Done(print_usage(error, typed, &definition)));

    let flags = match parse_typed(typed, &definition) {
        Ok(matches) => matches,
        Err(error) => return usage(error),
    };
    let Some((command, flags)) = chosen_command(&flags, &definition) else {
        return Err(Failure::usage("give a command; `s3mq --help` lists them"));
    };
    let entries = Sources::new(command, &definition).read(&flags, variables)?;
    let resolved = Resolved::new(command, entries)?;

    let line = command_line(typed, &resolved.entries)?;
    let mut parsed = Vec::new();
    let mut combinations = Vec::new();
    for choice in vary::choices(&resolved.entries)? {
        let mut line = line.clone();
        line.extend(choice.words.iter().map(OsString::from));
        let whole = match definition.clone().try_get_matches_from(line) {
            Ok(whole) => whole,
            Err(error) => return usage(error),
        };
        if let Some((_, matches)) = chosen_command(&whole, &definition) {
            let variant = choice.variant;
            combinations.push(Combination { variant, matches });
        }
        parsed.push(whole);
    }

    let given = GivenOptions {
        command: command.clone(),
        matches: combinations[0].matches.clone(),
        entries: resolved.entries.clone(),
        combinations,
        dropped: resolved.dropped.clone(),
    };
    let left_out = clients::fit_deltalake(&given)?;
    resolved.check_needs()?;
    for clause in given.dropped.iter().chain(&left_out) {
        terminal::eprint_warning(clause);
    }
    mistakes::warn(&given, typed, variables, &definition);
    transports::refuse_unused(&given)?;

    if given.origin(PRINT_CONFIG) != OptionOrigin::Default {
        terminal::print_verbatim(print_config::as_toml(&given).trim_end());
        return Ok(Job::Done(Exit::Ok));
    }
    match Cli::from_arg_matches(&parsed[0]) {
        Ok(cli) => Ok(Job::Command(Box::new(cli.command), Box::new(given))),
        Err(error) => usage(error),
    }
}

/// Parses the `typed` words alone. A missing option and a conflict are left for later, when the
/// other entries are known.
fn parse_typed(typed: &[OsString], definition: &Command) -> Result<ArgMatches, clap::Error> {
    let error = match definition.clone().try_get_matches_from(typed) {
        Ok(matches) => return Ok(matches),
        Err(error) => error,
    };
    let parser = match error.kind() {
        ErrorKind::MissingRequiredArgument | ErrorKind::ArgumentConflict => {
            definition.clone().ignore_errors(true)
        }
        ErrorKind::DisplayHelp => help::for_line(definition.clone(), typed),
        _ => return Err(error),
    };
    parser.try_get_matches_from(typed)
}

/// The command that the `matches` of a whole line name, and its own matches.
fn chosen_command<'a>(
    matches: &ArgMatches,
    definition: &'a Command,
) -> Option<(&'a Command, ArgMatches)> {
    let (name, own) = matches.subcommand()?;
    Some((definition.find_subcommand(name)?, own.clone()))
}

/// The `typed` words, with those of the file and the variables after the name of the command.
fn command_line(typed: &[OsString], entries: &[Entry]) -> Result<Vec<OsString>, Failure> {
    let (names, options) = typed.split_at(typed.len().min(2));
    let mut line = names.to_vec();
    for entry in entries {
        if entry.origin() != OptionOrigin::Flag && !entry.is_varied {
            let words = entry.words(&entry.values)?;
            line.extend(words.into_iter().map(OsString::from));
        }
    }
    line.extend_from_slice(options);
    Ok(line)
}

/// Prints the help, the version or a usage error. clap returns all three as errors.
fn print_usage(error: clap::Error, typed: &[OsString], definition: &Command) -> Exit {
    if let Some(message) = secrets::rewritten_error(&error) {
        terminal::eprint_error(&message);
        return Exit::Usage;
    }
    let error = mistakes::with_tip(error, typed, definition);
    terminal::print_clap_message(&error);
    if error.use_stderr() {
        Exit::Usage
    } else {
        Exit::Ok
    }
}
