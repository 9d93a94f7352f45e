//! Reads text that a user has typed, and prepares it for messages. The library and the command
//! share these rules.

const BYTE_ORDER_MARK: char = '\u{feff}';
const QUOTES: [char; 6] = ['"', '\'', '“', '”', '‘', '’'];

/// How the names of properties and variables end if their value is a secret.
const SECRET_NAME_ENDINGS: [&str; 10] = [
    "password",
    ".secret",
    "_secret",
    "secret_key",
    "access_key",
    ".token",
    "_token",
    "jaas.config",
    "key.pem",
    "user.info",
];

/// Removes line endings and byte order marks from both ends of a value. They come from the file
/// that the value was kept in, such as a `.env` file that was saved on Windows.
pub fn trim_file_marks(value: &str) -> &str {
    value.trim_matches(['\r', '\n', BYTE_ORDER_MARK])
}

/// Parses a boolean in any spelling that deltalake or clap accepts.
pub fn parse_switch(value: &str) -> Option<bool> {
    match value.trim().to_ascii_lowercase().as_str() {
        "1" | "true" | "t" | "on" | "yes" | "y" => Some(true),
        "0" | "false" | "f" | "off" | "no" | "n" => Some(false),
        _ => None,
    }
}

/// A warning for a path that is valid, but probably names another place than the user meant.
pub fn path_warning(path: &str) -> Option<String> {
    let has_outer_space = |segment: &str| segment.trim() != segment;
    let stray = if path.starts_with(QUOTES) || path.ends_with(QUOTES) {
        "quotes"
    } else if path.split('/').any(has_outer_space) {
        "spaces"
    } else if path.contains(is_invisible) {
        "invisible characters"
    } else if starts_with_login(path) {
        "credentials"
    } else {
        return None;
    };
    Some(format!(
        "the {stray} in `{}` are part of the path; remove them if you didn't mean that",
        printable(path)
    ))
}

/// A value as an error repeats it: without secrets, and with invisible characters as escapes.
pub fn printable(value: &str) -> String {
    let mut text = String::new();
    for character in redact_refused(value).chars() {
        if is_invisible(character) {
            text.extend(character.escape_default());
        } else {
            text.push(character);
        }
    }
    text
}

fn is_invisible(character: char) -> bool {
    const NO_BREAK_SPACE: char = '\u{a0}';
    const ZERO_WIDTH_SPACE: char = '\u{200b}';
    character.is_control()
        || matches!(
            character,
            BYTE_ORDER_MARK | NO_BREAK_SPACE | ZERO_WIDTH_SPACE
        )
}

/// Replaces the credentials in `SCHEME://USER:PASSWORD@HOST` with `***`. Other text is unchanged.
///
/// A URL parser wouldn't find all credentials, because a secret key may contain slashes.
pub(super) fn redact_url(text: &str) -> String {
    // The `@` before the digest of a container image doesn't end any credentials.
    let (url, digest) = text.split_at(text.rfind("@sha256:").unwrap_or(text.len()));
    if let Some((scheme, rest)) = url.split_once("://")
        && let Some((before_at, host)) = rest.rsplit_once('@')
        && may_be_credentials(scheme, before_at)
    {
        return format!("{scheme}://***@{host}{digest}");
    }
    text.to_owned()
}

/// Whether the text between a URL's `://` and its last `@` may be credentials. It is a host and a
/// path in `s3://bucket/ann@home`, and a container in Azure's `abfss://container@account`.
fn may_be_credentials(scheme: &str, before_at: &str) -> bool {
    let is_http = scheme.contains("http");
    let Some((authority, _path)) = before_at.split_once('/') else {
        // An HTTP URL may have a token in place of a user and a password.
        return is_http || before_at.contains(':');
    };
    if authority.contains('@') {
        return true;
    }
    let Some((_host, after_colon)) = authority.rsplit_once(':') else {
        return false;
    };
    let is_port = is_http && after_colon.parse::<u16>().is_ok();
    !is_port
}

/// Hides what is a secret in any text: the credentials of a URL, the query of a presigned URL, and
/// the value in an assignment such as `sasl.password=VALUE`.
pub fn redact_secrets(text: &str) -> String {
    let mut text = redact_url(text);
    if is_presigned(&text) {
        text = redact_query(&text);
    }
    for (offset, _) in text.match_indices('=') {
        let (name, _value) = text.split_at(offset);
        if ends_with_secret_name(name) {
            return format!("{name}=***");
        }
    }
    text
}

/// Whether a text ends with the name of a property or a variable that holds a secret.
pub fn ends_with_secret_name(text: &str) -> bool {
    let text = text.trim_end().to_ascii_lowercase();
    SECRET_NAME_ENDINGS
        .iter()
        .any(|ending| text.ends_with(ending))
}

fn is_presigned(text: &str) -> bool {
    let Some((_url, query)) = text.split_once('?') else {
        return false;
    };
    let query = query.to_ascii_lowercase();
    ["signature=", "sig=", "credential=", "security-token="]
        .iter()
        .any(|parameter| query.contains(parameter))
}

fn redact_query(text: &str) -> String {
    match text.split_once('?') {
        Some((url, _query)) => format!("{url}?***"),
        None => text.to_owned(),
    }
}

/// Like [`redact_secrets`], for a value that is wrong where it stands. It may be a misplaced
/// address, so a login without a scheme and any query of a URL are hidden too.
pub fn redact_refused(text: &str) -> String {
    let redacted = redact_secrets(text);
    if starts_with_login(&redacted) {
        return redact_address(&redacted);
    }
    if redacted.contains("://") {
        return redact_query(&redacted);
    }
    redacted
}

/// Whether a text has the form `USER:PASSWORD@HOST`. There is no login in a path such as
/// `a/12:00/ann@home`, or before a rate as in `p99:1s@20k`.
fn starts_with_login(text: &str) -> bool {
    let before_scheme_end = text.split("://").next().unwrap_or_default();
    let Some((login, host)) = before_scheme_end.rsplit_once('@') else {
        return false;
    };
    let Some((user, _password)) = login.split_once(':') else {
        return false;
    };
    let digits = host
        .trim_end_matches(['k', 'K', 'M'])
        .replace(['_', ','], "");
    let is_rate = digits.parse::<f64>().is_ok();
    !user.contains('/') && !is_rate
}

/// Like [`redact_secrets`], for text that is meant as the address of a server. Its query is hidden.
/// So is everything between the scheme and the last `@`, because a malformed URL doesn't show where
/// its password begins.
pub fn redact_address(text: &str) -> String {
    let text = redact_secrets(text);
    let Some((_, host)) = text.rsplit_once('@') else {
        return redact_query(&text);
    };
    let scheme = ["http://", "https://"]
        .into_iter()
        .find(|scheme| text.starts_with(scheme));
    let host = redact_query(host);
    format!("{}***@{host}", scheme.unwrap_or_default())
}
