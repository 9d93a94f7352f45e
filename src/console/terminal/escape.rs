//! Makes control characters visible. Errors and results quote text from brokers, stores and file
//! names, and a terminal would obey the escape sequences in such text.

use std::borrow::Cow;
use std::fmt;

use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};

/// Replaces each control character other than a line feed or a tab with an escape, such as
/// `\u001b`. The escapes are those of JSON, so a line of JSON keeps its meaning.
pub(super) fn escaped(text: &str) -> Cow<'_, str> {
    if !text.contains(needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut visible = String::with_capacity(text.len());
    for character in text.chars() {
        if character == '\r' {
            visible.push_str("\\r");
        } else if needs_escape(character) {
            visible.push_str(&format!("\\u{:04x}", u32::from(character)));
        } else {
            visible.push(character);
        }
    }
    Cow::Owned(visible)
}

fn needs_escape(character: char) -> bool {
    character.is_control() && !matches!(character, '\n' | '\t')
}

/// Escapes the message and the fields of a log line. The whole line can't be escaped, because its
/// time and level may have colours.
pub(crate) struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(
        &self,
        mut writer: Writer<'writer>,
        fields: R,
    ) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&escaped(&text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_control_character_is_escaped_and_json_keeps_its_meaning() {
        let all: String = ('\0'..='\u{ff}').collect();
        let left: String = escaped(&all).matches(char::is_control).collect();
        assert_eq!(left, "\t\n");

        let json = serde_json::to_string(&all).unwrap();
        assert_eq!(
            serde_json::from_str::<String>(&escaped(&json)).unwrap(),
            all
        );
    }
}
