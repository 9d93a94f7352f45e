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
        at_line(&one_line(&error), text, offset)
    })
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
            assert!(
                error.contains(" at line ") && !error.contains('\n'),
                "{error}"
            );
        }
        let error =
            read_toml::<BTreeMap<String, BTreeMap<String, u8>>>("\n[a]\nb = 'x'\n").unwrap_err();
        assert!(error.ends_with(" in `a.b` at line 3"), "{error}");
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
