//! Reads TOML files that users write.

use serde::de::DeserializeOwned;

/// Parses the text of a file. Text that is nested too deeply is refused too: the `toml` crate
/// limits recursion.
///
/// # Errors
/// Says on one line what is wrong and at which line of the file.
pub fn read_toml<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    toml::from_str(text).map_err(|mut error| {
        // Detach the input, so that the error's message names the key instead of quoting the line.
        error.set_input(None);
        let offset = error.span().map_or(0, |span| span.start);
        let problem = at_line(&one_line(&error), text, offset);
        match likely_cause(error.message(), text, offset) {
            Some(cause) => format!("{problem}; {cause}"),
            None => problem,
        }
    })
}

/// A cause that the parser's `message` doesn't name, for an error at the byte `offset` of `text`.
fn likely_cause(message: &str, text: &str, offset: usize) -> Option<&'static str> {
    let earlier_lines = text.get(..offset)?.matches('\n').count();
    let line = text.lines().nth(earlier_lines)?;
    let is_about_escape = message.contains("escape") || message.contains("unicode");
    if is_about_escape && line.contains('\\') {
        Some("a backslash in double quotes starts an escape, so put a path in single quotes")
    } else if line.contains('\u{a0}') {
        Some("that line has a no-break space, so try a plain space in its place")
    } else {
        None
    }
}

/// Appends a line number to `problem`: the line of `text` that contains the byte at `offset`.
pub(super) fn at_line(problem: &str, text: &str, offset: usize) -> String {
    let newlines = text.bytes().take(offset).filter(|byte| *byte == b'\n');
    let line = newlines.count() + 1;
    format!("{problem} at line {line}")
}

/// An error's message without line breaks and control characters, which a key may contain.
pub(super) fn one_line(error: &toml::de::Error) -> String {
    let message = error
        .to_string()
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    message.replace(char::is_control, "?")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use serde_json::Value;

    #[test]
    fn a_file_is_read_or_refused_on_one_line() {
        let value: Value = read_toml("a.b = [{ c = 0.5 }]\n[d.e]\nf = 'x'\n").unwrap();
        assert_eq!(value["a"]["b"][0]["c"], 0.5);
        assert_eq!(value["d"]["e"]["f"], "x");

        for text in [
            "a = 1\nb",
            "a = 1\nb = ",
            "a = 1\na = 2",
            "a = 1\n[b\n",
            "b = 1\na = \"\n\"",
        ] {
            let error = read_toml::<Value>(text).unwrap_err();
            assert!(error.contains(" at line "), "{error}");
            assert!(!error.contains('\n'), "{error}");
        }

        let error =
            read_toml::<BTreeMap<String, BTreeMap<String, u8>>>("\n[a]\nb = 'x'\n").unwrap_err();
        assert!(error.ends_with(" in `a.b` at line 3"), "{error}");
    }

    #[test]
    fn backslashes_and_no_break_spaces_are_named() {
        for (line, cause) in [
            (r#"b = "C:\Users\me""#, "single quotes"),
            (r#"b = "my\data""#, "single quotes"),
            ("b =\u{a0}5", "no-break space"),
        ] {
            let error = read_toml::<Value>(&format!("a = 1\n{line}\n")).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }

    /// A parser without a limit overflows the stack, which ends the process.
    #[test]
    fn deeply_nested_toml_is_refused() {
        let many = 200_000;
        for text in [
            format!("a = {}", "[".repeat(many)),
            format!("a = {}", "{a=".repeat(many)),
            format!("{}a = 1", "a.".repeat(many)),
            format!("[{}a]", "a.".repeat(many)),
            format!("a = {{ b = 1, {}c = 1 }}", "a.".repeat(many)),
        ] {
            let error = read_toml::<Value>(&text).unwrap_err();
            assert!(error.contains("recurs"), "{error}");
        }
    }
}
