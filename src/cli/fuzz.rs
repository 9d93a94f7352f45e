//! See [`crate::fuzz`].

use clap::FromArgMatches;

use super::Cli;

/// Parses a command line without running it.
///
/// # Errors
/// The error message of clap.
pub fn command_line(arguments: &[&str]) -> Result<(), String> {
    let matches = Cli::definition().try_get_matches_from(["s3mq"].iter().chain(arguments));
    matches
        .and_then(|matches| Cli::from_arg_matches(&matches))
        .map(drop)
        .map_err(|error| error.to_string())
}
