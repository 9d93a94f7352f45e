//! Keeps credentials out of what the command line prints, whichever option they were given to.

use std::error::Error;

use clap::Arg;
use clap::error::{ContextKind, ErrorKind};

use crate::cli::declarations::{ValueKind, declaration_of};
use crate::spec::kafka::Property;
use s3mq_queue::admin::s3::user_text::{
    ends_with_secret_name, printable, redact_address, redact_refused, redact_secrets,
    trim_file_marks,
};

/// An option's values without credentials.
pub(super) fn printable_values(option: &Arg, values: &[String]) -> Vec<String> {
    let mut printable = Vec::new();
    for value in values {
        match declaration_of(option).value {
            ValueKind::Address => printable.push(redact_address(value)),
            ValueKind::Properties if !Property::from(value.as_str()).is_safe_to_print() => {}
            _ => printable.push(redact_secrets(value)),
        }
    }
    printable
}

/// Redacts the secrets in any command-line values that `message` quotes.
pub(crate) fn redact_message(message: &str) -> String {
    // A secret may have spaces, and only the command line shows where such a secret ends.
    let mut message = message.to_owned();
    for word in typed_words() {
        let value = match word.split_once('=') {
            Some((flag, value)) if flag.starts_with("--") => value,
            _ => word.as_str(),
        };
        message = message.replace(value, &redact_secrets(value));
    }

    let mut redacted = String::new();
    for piece in message.split_inclusive(char::is_whitespace) {
        let word = piece
            .trim_end()
            .trim_end_matches([':', ';', ',', '`', '\'', '"', ')']);
        let (_, punctuation) = piece.split_at(word.len());
        redacted.push_str(&redact_secrets(word));
        redacted.push_str(punctuation);
    }
    redacted
}

fn typed_words() -> Vec<String> {
    std::env::args_os()
        .map(|word| trim_file_marks(&word.to_string_lossy()).to_owned())
        .collect()
}

/// Whether a `rejected` word was typed after the name of a secret, as in `sasl.password WORD`.
fn follows_secret_name(rejected: &str) -> bool {
    let words = typed_words();
    let mut pairs = words.iter().zip(words.iter().skip(1));
    pairs.any(|(name, word)| {
        word.starts_with(rejected) && ends_with_secret_name(name.trim_end_matches('='))
    })
}

/// Returns a sanitized replacement for clap's error message, if the rejected argument contains
/// credentials or invisible characters.
pub(crate) fn rewritten_error(error: &clap::Error) -> Option<String> {
    let rejected = error
        .get(ContextKind::InvalidValue)
        .or(error.get(ContextKind::InvalidSubcommand))
        .or(error.get(ContextKind::InvalidArg))?
        .to_string();
    if error.kind() == ErrorKind::UnknownArgument && follows_secret_name(&rejected) {
        return Some("unexpected argument '***' found; give KEY=VALUE without spaces".to_owned());
    }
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
pub(crate) fn why_invalid(error: &clap::Error, value: &str) -> String {
    let reason = match (error.source(), error.get(ContextKind::ValidValue)) {
        (Some(reason), _) => reason.to_string(),
        _ if value.is_empty() => "a value is required".to_owned(),
        (None, Some(choices)) => format!("must be one of {choices}"),
        (None, None) => error.kind().to_string(),
    };
    let reason = reason.replace(value, &printable(value));

    // A parser's error may quote just a fragment of a secret, which redaction would miss.
    if redact_refused(value) != value && !reason.contains("***") && reason.contains(['`', '"']) {
        return "this option takes no credentials; see its help".to_owned();
    }
    reason
}
