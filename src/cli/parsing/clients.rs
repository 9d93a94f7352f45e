//! Refuses the options and the commands that the client `deltalake` doesn't work with.
//!
//! An option is refused wherever it comes from. Skipping it in a file or a variable would measure
//! another workload than the user has described.

use clap::{ArgMatches, ValueEnum};

use super::config_file::FileOptions;
use super::given_options::{GivenOptions, OptionValues, option_values};
use super::options::{is_given, option_named};
use super::transports::TransportChoice;
use super::vary::{shared_axes, split_axis};
use crate::cli::declarations::{declaration_of, declared};
use crate::exit::Failure;
use crate::model::client::Client;

const CLIENT: &str = "client";

/// Fails if some variant has the client `deltalake`, and its command or one of its options needs
/// our own client.
pub(super) fn refuse_unsupported(given: &GivenOptions, file: &FileOptions) -> Result<(), Failure> {
    let command = given.command.get_name();
    let client = declared(CLIENT);
    if !client.is_taken_by(command) || !TransportChoice::new(given).has_delta {
        return Ok(());
    }

    let predicts = client.is_hidden_in(command);
    if predicts && let Some(source) = source_of_varied_deltalake(given, file) {
        return Err(cannot_predict(command, Some(source)));
    }
    for combination in &given.combinations {
        let Some((_, matches)) = combination.matches.subcommand() else {
            continue;
        };
        if matches.get_one::<Client>(CLIENT) != Some(&Client::Deltalake) {
            continue;
        }
        if predicts {
            return Err(cannot_predict(command, source_of(CLIENT, given)));
        }
        refuse_options(matches, given)?;
    }
    Ok(())
}

/// The file or the variable whose `vary` names the client `deltalake`, unless something that
/// overrides it chooses the client. It counts even if the command ignores that `vary`.
fn source_of_varied_deltalake(given: &GivenOptions, file: &FileOptions) -> Option<String> {
    for axis in shared_axes(file) {
        if let Some((name, list)) = split_axis(&axis.text)
            && name.eq_ignore_ascii_case(CLIENT)
            && list.split(',').any(is_deltalake)
            && given.origin(CLIENT) <= axis.origin
        {
            return Some(axis.source);
        }
    }
    None
}

fn is_deltalake(value: &str) -> bool {
    Client::from_str(value.trim(), true) == Ok(Client::Deltalake)
}

fn cannot_predict(command: &str, source: Option<String>) -> Failure {
    Failure::usage(format!(
        "`s3mq {command}` can't answer for --client deltalake{}, whose commits slow down as the \
         log grows, so that no short run or formula predicts it; measure it with `s3mq bench`, or \
         give --client s3mq",
        from(source)
    ))
}

/// Refuses the first value in the `matches` of a variant that only our own client takes.
fn refuse_options(matches: &ArgMatches, given: &GivenOptions) -> Result<(), Failure> {
    for OptionValues { option, values } in option_values(matches, &given.command) {
        if !is_given(matches, option) {
            continue;
        }
        let declaration = declaration_of(option);
        for value in values {
            let Some(reason) = declaration.why_deltalake_lacks(&value) else {
                continue;
            };
            let refused = OptionValues {
                option,
                values: vec![value],
            };
            return Err(Failure::usage(format!(
                "{}{} doesn't go with --client deltalake, {reason}; leave it out, or measure only \
                 --client s3mq",
                refused.flags().join(" "),
                from(source_of(declaration.name, given))
            )));
        }
    }
    Ok(())
}

/// Where the option called `name` is given, unless that is its own flag.
fn source_of(name: &str, given: &GivenOptions) -> Option<String> {
    if given.varied.iter().any(|varied| varied == name) {
        return Some("--vary".to_owned());
    }
    given.source_of(option_named(&given.command, name)?)
}

fn from(source: Option<String>) -> String {
    match source {
        Some(source) => format!(" (from {source})"),
        None => String::new(),
    }
}
