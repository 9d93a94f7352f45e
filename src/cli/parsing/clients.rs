//! Handles the options and the commands that the client `deltalake` doesn't work with.
//!
//! Beside our client, the library runs the nearest workload, and the answer says what it left out.
//! Alone, it refuses such an option wherever that comes from. Skipping the option would measure
//! only another workload than the user has described.

use clap::ArgMatches;

use super::entry::{OptionOrigin, shell_flags};
use super::given_options::{GivenOptions, OptionValues, option_values};
use super::options::is_given;
use super::transports::TransportChoice;
use crate::base::amounts::listed;
use crate::base::exit::Failure;
use crate::cli::declarations::{BesideOurs, Lack, declaration_of, declared};
use crate::spec::client::Client;
use crate::spec::setting::Setting;
use crate::spec::variant::distinct;

/// A value of an option that the library lacks.
struct LackedOption {
    flags: String,
    /// Where the option is given, unless that is its own flag.
    source: Option<String>,
    lack: Lack,
}

/// Fails if the command can't run the client `deltalake` with its options. Otherwise returns a
/// clause on what that client leaves out, if it leaves anything out.
pub(super) fn fit_deltalake(given: &GivenOptions) -> Result<Option<String>, Failure> {
    let command = given.command.get_name();
    let client = declared(Setting::Client);
    if !client.is_taken_by(command) || !TransportChoice::new(command, &given.entries).has_delta {
        return Ok(None);
    }

    let predicts = client.is_hidden_in(command);
    let mut has_our_client = false;
    let mut lacked = Vec::new();
    for combination in &given.combinations {
        let matches = &combination.matches;
        if matches.get_one::<Client>(Setting::Client.flag()) != Some(&Client::Deltalake) {
            has_our_client = true;
        } else if predicts {
            return Err(cannot_predict(
                command,
                source_of(Setting::Client.flag(), given),
            ));
        } else {
            lacked.extend(lacked_options(matches, given));
        }
    }

    let is_refused =
        |option: &LackedOption| !has_our_client || option.lack.beside_ours == BesideOurs::Refused;
    let refused: Vec<_> = lacked.extract_if(.., |option| is_refused(option)).collect();
    if !refused.is_empty() {
        return Err(refusal(&refused, command));
    }
    Ok(left_out_clause(&lacked))
}

fn cannot_predict(command: &str, source: Option<String>) -> Failure {
    Failure::usage(format!(
        "`s3mq {command}` can't answer for --client deltalake{}, whose commits slow down as the \
         log grows, so that no short run or formula predicts it; measure it with `s3mq bench`, or \
         give --client s3mq",
        from(source)
    ))
}

/// The values in the `matches` of a variant that only our own client takes.
fn lacked_options(matches: &ArgMatches, given: &GivenOptions) -> Vec<LackedOption> {
    let mut lacked = Vec::new();
    for OptionValues { option, values } in option_values(matches, &given.command) {
        if !is_given(matches, option) {
            continue;
        }
        let declaration = declaration_of(option);
        for value in values {
            let Some(lack) = declaration.lack_of_deltalake(&value) else {
                continue;
            };
            lacked.push(LackedOption {
                flags: shell_flags(option, &[value]).join(" "),
                source: source_of(declaration.name, given),
                lack,
            });
        }
    }
    lacked
}

/// One error for all `refused` options, of which there must be at least one.
fn refusal(refused: &[LackedOption], command: &str) -> Failure {
    let mut groups = Vec::new();
    for source in distinct(refused.iter().map(|option| &option.source)) {
        let of_source = refused.iter().filter(|option| option.source == *source);
        let flags = distinct(of_source.map(|option| option.flags.as_str()));
        groups.push(flags.join(" ") + &from(source.clone()));
    }
    let reasons = distinct(refused.iter().map(|option| option.lack.reason));
    let is_single = distinct(refused.iter().map(|option| &option.flags)).len() == 1;
    let verb = if is_single { "doesn't" } else { "don't" };
    let pronoun = if is_single { "it" } else { "them" };

    let runs_beside_ours = refused
        .iter()
        .all(|option| option.lack.beside_ours != BesideOurs::Refused);
    let alternative = if runs_beside_ours && declared(Setting::Client).can_vary_in(command) {
        "measure both clients with --vary client=s3mq,deltalake"
    } else {
        "measure only --client s3mq"
    };
    Failure::usage(format!(
        "{} {verb} go with --client deltalake, {}; leave {pronoun} out, or {alternative}",
        listed(&groups),
        reasons.join(", and ")
    ))
}

fn left_out_clause(lacked: &[LackedOption]) -> Option<String> {
    let mut names = Vec::new();
    for option in lacked {
        if let BesideOurs::LeftOut(name) = option.lack.beside_ours {
            names.push(name.to_owned());
        }
    }
    if names.is_empty() {
        return None;
    }
    let names = listed(&distinct(names));
    Some(format!("deltalake runs without {names}"))
}

/// Where the option called `name` is given, unless that is its own flag.
fn source_of(name: &str, given: &GivenOptions) -> Option<String> {
    let entry = given.entry(name)?;
    if entry.origin() == OptionOrigin::Flag && !entry.is_varied {
        return None;
    }
    Some(entry.source.to_string())
}

fn from(source: Option<String>) -> String {
    match source {
        Some(source) => format!(" (from {source})"),
        None => String::new(),
    }
}
