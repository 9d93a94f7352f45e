//! Reads text that a user has typed, and prepares it for messages. The library and the command
//! share these rules.

const BYTE_ORDER_MARK: char = '\u{feff}';
const QUOTES: [char; 6] = ['"', '\'', '“', '”', '‘', '’'];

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
    for character in redact_address(value).chars() {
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
pub fn redact_url(text: &str) -> String {
    if let Some((scheme, rest)) = text.split_once("://")
        && let Some((before_at, host)) = rest.rsplit_once('@')
        && may_be_credentials(scheme, before_at)
    {
        return format!("{scheme}://***@{host}");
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

/// Like [`redact_url`], for text that is meant as the address of a server. Its scheme may be
/// missing. Its query is hidden too, because a presigned URL has a signature and a token there.
pub fn redact_address(text: &str) -> String {
    let before_scheme_end = text.split("://").next().unwrap_or_default();
    if let Some((credentials, _)) = before_scheme_end.rsplit_once('@')
        && credentials.contains(':')
    {
        let host = text.rsplit('@').next().unwrap_or_default();
        return format!("***@{host}");
    }

    let redacted = redact_url(text);
    match redacted.split_once('?') {
        Some((url, _query)) if url.contains("://") => format!("{url}?***"),
        _ => redacted,
    }
}
