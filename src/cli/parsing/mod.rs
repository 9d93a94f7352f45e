//! Turns the command line, the environment and a `--config` file into the options of a command.

mod clients;
pub(super) mod config_file;
pub(super) mod definition;
pub(super) mod dropped;
pub(super) mod file_marks;
pub(super) mod given_options;
pub(super) mod help;
mod merged;
pub(super) mod mistakes;
pub(super) mod options;
pub(super) mod secrets;
mod transports;
pub(super) mod values;
pub(super) mod vary;

use std::ffi::OsString;

use clap::FromArgMatches;
use clap::error::ErrorKind;

use self::given_options::GivenOptions;
use self::vary::{Combination, Variation};
use super::{Cli, Job};
use crate::base::exit::{Exit, Failure};
use crate::console::{advice, terminal};

/// Parses a command from the words that were `typed`, the environment and the `--config` file.
pub(super) fn parse_command(typed: &[OsString]) -> Result<Job, Failure> {
    let definition = definition::without_overridden_variables(Cli::definition(), typed);
    let mut file = config_file::read(typed, &definition)?;
    let variation = Variation::read(typed, &file, &definition)?;
    variation.override_file(&mut file);
    let mut parser = variation.override_variables(definition.clone());
    if typed.iter().any(|word| word == "-h") {
        parser = help::shortened(parser);
    }

    let options_in = |matches: &clap::ArgMatches| {
        let Some(mut given) = GivenOptions::new(&definition, matches, &file.names) else {
            return Err(Failure::usage("give a command; `s3mq --help` lists them"));
        };
        given.varied = variation.settings();
        Ok(given)
    };
    let mut combinations = Vec::new();
    for choice in variation.choices() {
        let mut line = with_flags(typed, &file.flags);
        line.extend(choice.flags.iter().map(OsString::from));
        match parser.clone().try_get_matches_from(&line) {
            Ok(matches) => combinations.push(Combination {
                variant: choice.variant,
                matches,
            }),
            Err(error) => {
                // clap would call every option a flag, wherever it was given.
                if error.kind() == ErrorKind::ArgumentConflict
                    && let Ok(matches) = parser.ignore_errors(true).try_get_matches_from(line)
                {
                    merged::refuse_conflicts(&options_in(&matches)?)?;
                }
                return Ok(Job::Done(print_usage(error, typed, &definition)));
            }
        }
    }
    let matches = combinations[0].matches.clone();
    let mut given = options_in(&matches)?;
    given.combinations = combinations;
    let left_out = clients::fit_deltalake(&given, &file)?;
    given.dropped = dropped::dropped_settings(&given, &file)?;
    merged::check_needs(&given)?;
    given.dropped.extend_from_slice(&variation.dropped);

    // An answer names these settings by itself, so its record needs no clause for them.
    let mut others = variation.replaced;
    others.extend(left_out);
    for clause in given.dropped.iter().chain(&others) {
        terminal::eprint_warning(clause);
    }
    mistakes::warn_of_misreadings(typed, &definition);
    mistakes::warn_of_odd_paths(&given);
    mistakes::warn_of_misread_lists(&given);
    mistakes::warn_of_reversed_objectives(&given.matches);
    advice::remember_options(given.flags_by_option());
    transports::refuse_unused(&given)?;
    if let Some(file) = config_file::printed(&given) {
        terminal::print_verbatim(file.trim_end());
        return Ok(Job::Done(Exit::Ok));
    }

    match Cli::from_arg_matches(&matches) {
        Ok(cli) => Ok(Job::Command(Box::new(cli.command), Box::new(given))),
        Err(error) => Ok(Job::Done(print_usage(error, typed, &definition))),
    }
}

/// The `typed` words, with `flags` after the names of the program and the command.
fn with_flags(typed: &[OsString], flags: &[String]) -> Vec<OsString> {
    let (names, options) = typed.split_at(typed.len().min(2));
    let mut line = names.to_vec();
    line.extend(flags.iter().map(OsString::from));
    line.extend_from_slice(options);
    line
}

/// Prints the help, the version or a usage error. clap returns all three as errors.
fn print_usage(error: clap::Error, typed: &[OsString], definition: &clap::Command) -> Exit {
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
