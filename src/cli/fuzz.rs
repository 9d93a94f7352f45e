//! See [`crate::fuzz`].

use clap::FromArgMatches;

use super::Cli;

/// Parses a command line without running it.
///
/// # Errors
/// The error message of clap.
pub fn command_line(arguments: &[&str]) -> Result<(), String> {
    let line = ["s3mq"].iter().chain(arguments);
    let matches = Cli::definition()
        .try_get_matches_from(line)
        .map_err(|error| error.to_string())?;
    Cli::from_arg_matches(&matches).map_err(|error| error.to_string())?;
    Ok(())
}
