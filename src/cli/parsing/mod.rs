//! Turns the command line, the environment and a `--config` file into the options of a command.

pub(super) mod config_file;
pub(super) mod definition;
pub(super) mod file_marks;
pub(super) mod given_options;
pub(super) mod help;
pub(super) mod mistakes;
pub(super) mod options;
pub(super) mod secrets;
pub(super) mod values;

use std::ffi::OsString;

use clap::FromArgMatches;

use super::flags::transport;
use super::{Cli, Job};
use crate::exit::{Exit, Failure};
use crate::output::console;

/// Parses a command from the words that were `typed`, the environment and the `--config` file.
pub(super) fn parse_command(typed: &[OsString]) -> Result<Job, Failure> {
    let definition = definition::without_overridden_variables(Cli::definition(), typed);
    let line = config_file::expanded(typed.to_vec(), &definition)?;
    let wants_summary = line.iter().any(|word| word == "-h");
    let parser = if wants_summary {
        help::shortened(definition.clone())
    } else {
        definition.clone()
    };
    let matches = match parser.try_get_matches_from(line) {
        Ok(matches) => matches,
        Err(error) => return Ok(Job::Done(print_usage(error, typed, &definition))),
    };

    mistakes::warn_of_misreadings(typed, &definition);
    mistakes::warn_of_odd_paths(&matches, &definition);
    mistakes::warn_of_reversed_objectives(&matches);
    given_options::remember(&matches, &definition);
    transport::refuse_unused(&matches, &definition)?;
    if let Some(file) = config_file::printed(&matches, &definition) {
        console::print_verbatim(file.trim_end());
        return Ok(Job::Done(Exit::Ok));
    }

    match Cli::from_arg_matches(&matches) {
        Ok(cli) => Ok(Job::Command(Box::new(cli.command), matches)),
        Err(error) => Ok(Job::Done(print_usage(error, typed, &definition))),
    }
}

/// Prints the help, the version or a usage error. clap returns all three as errors.
fn print_usage(error: clap::Error, typed: &[OsString], definition: &clap::Command) -> Exit {
    if let Some(message) = secrets::rewritten_error(&error) {
        console::eprint_error(&message);
        return Exit::Usage;
    }
    let error = mistakes::with_suggestion(error, typed, definition);
    console::print_clap_message(&error);
    if error.use_stderr() {
        Exit::Usage
    } else {
        Exit::Ok
    }
}
