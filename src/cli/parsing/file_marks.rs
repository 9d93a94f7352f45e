//! Trims line endings and byte order marks from flags and environment variables. A script or a
//! `.env` file that was saved on Windows leaves them there. Spaces are trimmed too if the option
//! has a fixed list of possible values.

use std::collections::BTreeMap;
use std::ffi::OsString;

use super::options::name_in;
use super::values::trim_choice;
use s3mq_queue::admin::s3::user_text::trim_file_marks;

/// The prefixes of the environment variables that configure s3mq.
const VARIABLE_PREFIXES: [&str; 4] = ["S3MQ_", "MINIO_S3_", "AWS_", "RUST_LOG"];

/// This variable's value is never trimmed, because a delimiter may really end with a carriage
/// return.
const DELIMITER_VARIABLE: &str = "S3MQ_KEY_DELIMITER";

/// Returns the trimmed name and value of each environment variable that has a stray line ending or
/// byte order mark. The program writes them back to the environment at startup, because the AWS
/// SDK reads it directly.
pub fn corrected_variables() -> BTreeMap<String, String> {
    let mut corrected = BTreeMap::new();
    for (given_name, given_value) in std::env::vars_os() {
        // A file's byte order mark becomes part of the name of its first variable.
        let name = trim_file_marks(given_name.to_str().unwrap_or_default());
        let is_ours = VARIABLE_PREFIXES
            .iter()
            .any(|prefix| name.starts_with(prefix));
        let is_shadowed = name != given_name && std::env::var_os(name).is_some();
        if !is_ours || is_shadowed {
            continue;
        }
        let Some(mut value) = given_value.to_str() else {
            continue;
        };
        if name != DELIMITER_VARIABLE {
            value = trim_file_marks(value);
        }
        if name != given_name || value != given_value {
            corrected.insert(name.to_owned(), value.to_owned());
        }
    }
    corrected
}

/// Trims line endings and byte order marks from each argument, except from the value of
/// `--key-delimiter`.
pub(crate) fn corrected_line(line: &[OsString]) -> Vec<OsString> {
    let mut corrected = Vec::new();
    let mut previous = "";
    for word in line {
        let text = word.to_str().unwrap_or_default();
        let is_delimiter = is_delimiter_flag(text) || is_followed_by_delimiter(previous);
        // An argument that trimming would leave empty is kept, so that the error can show it.
        if is_delimiter || trim_file_marks(text).is_empty() {
            corrected.push(word.clone());
        } else {
            corrected.push(corrected_word(previous, text).into());
        }
        previous = text;
    }
    corrected
}

fn corrected_word(previous: &str, word: &str) -> String {
    if let Some((flag, value)) = word.split_once('=')
        && let Some(name) = name_in(flag)
    {
        return format!("{flag}={}", trim_choice(name, trim_file_marks(value)));
    }
    let value = trim_file_marks(word);
    match previous.strip_prefix("--") {
        Some(name) => trim_choice(name, value).to_owned(),
        None => value.to_owned(),
    }
}

/// Whether a word is `--key-delimiter` or `-K`, with or without a value.
fn is_delimiter_flag(word: &str) -> bool {
    match name_in(word) {
        Some(name) => name.replace('_', "-") == "key-delimiter",
        // Short flags can be combined, as in `-fK`.
        None => word.starts_with('-') && word.contains('K'),
    }
}

/// Whether `word` is `--key-delimiter` or `-K` with its value in the next argument.
fn is_followed_by_delimiter(word: &str) -> bool {
    is_delimiter_flag(word) && (word.ends_with("delimiter") || word.ends_with('K'))
}
