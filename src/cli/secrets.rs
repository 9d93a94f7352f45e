//! Keeps credentials out of what the command line prints, whichever option they were given to.

use std::error::Error;

use clap::Arg;
use clap::error::ContextKind;

use s3mq_queue::command::user_text::{printable, redact_address, redact_url};

/// The options that name a server or a bucket.
const ADDRESSES: [&str; 4] = ["bucket", "endpoint", "kafka-bootstrap", "proxy"];

/// An option's value without credentials.
pub(super) fn redact_value(option: &Arg, value: &str) -> String {
    if ADDRESSES.contains(&option.get_long().unwrap_or_default()) {
        redact_address(value)
    } else {
        redact_url(value)
    }
}

/// Keeps the help from showing the value of an option's variable, if that value has credentials.
pub(super) fn hidden_in_help(option: Arg) -> Arg {
    if let Some(name) = option.get_env()
        && let Ok(value) = std::env::var(name)
        && redact_value(&option, &value) != value
    {
        return option.hide_env_values(true);
    }
    option
}

/// A message without the credentials of its URLs.
pub(super) fn redact_message(message: &str) -> String {
    message
        .split_inclusive(char::is_whitespace)
        .map(redact_url)
        .collect()
}

/// The text to print in place of an error of clap, if the word that clap has rejected has
/// credentials or invisible characters.
pub(super) fn rewritten_error(error: &clap::Error) -> Option<String> {
    let rejected = error
        .get(ContextKind::InvalidValue)
        .or(error.get(ContextKind::InvalidSubcommand))
        .or(error.get(ContextKind::InvalidArg))?
        .to_string();
    let shown = printable(&rejected);
    if shown == rejected {
        return None;
    }
    if error.get(ContextKind::InvalidValue).is_none() {
        return Some(format!("unexpected argument '{shown}' found"));
    }
    let option = error.get(ContextKind::InvalidArg)?;
    Some(format!(
        "invalid value '{shown}' for '{option}': {}",
        why_invalid(error, &rejected)
    ))
}

/// Why clap has refused `value`, in words that are safe to print.
pub(super) fn why_invalid(error: &clap::Error, value: &str) -> String {
    let reason = match (error.source(), error.get(ContextKind::ValidValue)) {
        (Some(reason), _) => reason.to_string(),
        _ if value.is_empty() => "a value is required".to_owned(),
        (None, Some(choices)) => format!("must be one of {choices}"),
        (None, None) => error.kind().to_string(),
    };
    let reason = reason.replace(value, &printable(value));

    // A parser may also repeat a part of the value, such as its beginning.
    if redact_address(value) != value && !reason.contains("***") && reason.contains(['`', '"']) {
        return "this option takes no credentials; see its help".to_owned();
    }
    reason
}
