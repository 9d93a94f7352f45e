//! Guesses whether a line of the format `lines` is only a part of a row of CSV.

use memchr::{memchr_iter, memchr2_iter, memmem, memrchr};

use super::csv::{DELIMITERS, RowScan};

/// Returns the delimiter if the line looks like a CSV header, that is, if it consists of two or
/// more column names.
pub(super) fn delimiter_of_header(line: &[u8]) -> Option<u8> {
    b",;".iter().copied().find(|delimiter| {
        let mut fields = line.split(|byte| byte == delimiter);
        line.contains(delimiter) && fields.all(is_column_name)
    })
}

/// Whether a field, with or without quotes, looks like the name of a column.
fn is_column_name(field: &[u8]) -> bool {
    let name = match field {
        [b'"', quoted @ .., b'"'] => quoted,
        _ => field,
    };
    let is_letter = |byte: &u8| byte.is_ascii_alphabetic() || !byte.is_ascii();
    let is_allowed = |byte: &u8| is_letter(byte) || byte.is_ascii_digit() || b"_-. ".contains(byte);
    name.first().is_some_and(is_letter) && name.iter().all(is_allowed)
}

/// Whether a line ends within a quoted field, given that it is CSV with this delimiter.
pub(super) fn ends_within_quotes(line: &[u8], delimiter: u8) -> bool {
    if !line.contains(&b'"') {
        return false;
    }
    let mut scan = RowScan::new(Some(delimiter));
    scan.find_end(line);
    scan.is_quoted()
}

/// What a pair of quotes encloses.
#[derive(Clone, Copy, PartialEq)]
enum Quoted {
    /// A field of CSV, whose quote comes first in the line or follows a delimiter.
    Field,
    /// Other text, such as the value in `query="SELECT 1;"`.
    Phrase,
}

/// Whether a line of unknown kind seems to end within a quoted field of CSV. Logs and JSON also
/// have quotes after a comma or a semicolon, but those close a phrase.
///
/// The guess covers dialects that we don't read: `|` as delimiter, a space after the delimiter, and
/// `\"` within a field.
pub(super) fn seems_cut(line: &[u8]) -> bool {
    // The last quote of a cut row opens a field, or is escaped. That rules out most lines quickly.
    let Some(last) = memrchr(b'"', line) else {
        return false;
    };
    let is_escaped = matches!(line[..last], [.., b'"' | b'\\']);
    if !is_escaped && !is_start_of_field(&line[..last]) {
        return false;
    }

    let escapes_by_backslash = has_backslash_escape(line);
    let mut has_json = false;
    let mut open = None;
    let mut last_closed = None;
    for offset in memchr_iter(b'"', line) {
        let before = &line[..offset];
        match (open, before) {
            (Some(Quoted::Phrase), _) if ends_with_escape(before) => {}
            (Some(Quoted::Field), _) if escapes_by_backslash && ends_with_escape(before) => {}
            (Some(_), _) => last_closed = open.take(),
            (None, _) if is_start_of_field(before) => open = Some(Quoted::Field),
            (None, [.., b'"']) => open = last_closed,
            // Such a quote opens nothing, as in `5" nail`.
            (None, [.., byte]) if byte.is_ascii_alphanumeric() => last_closed = None,
            (None, _) => {
                has_json |= matches!(before, [.., b'[' | b'{']);
                open = Some(Quoted::Phrase);
            }
        }
    }
    // A logger may truncate JSON within a string that follows a comma.
    let is_truncated_json = has_json && has_unclosed_bracket(&line[..last]);
    open == Some(Quoted::Field) && !is_truncated_json
}

/// Whether the line escapes its quotes with backslashes. The sign is a `\"` with text after it,
/// because in RFC 4180 a quote within a field is either doubled or ends the field.
fn has_backslash_escape(line: &[u8]) -> bool {
    memmem::find_iter(line, br#"\""#).any(|offset| match line.get(offset + 2) {
        Some(&next) => next != b'"' && !is_delimiter(next),
        None => false,
    })
}

/// Whether the text ends with a backslash that is not escaped itself.
fn ends_with_escape(text: &[u8]) -> bool {
    let backslashes = text.iter().rev().take_while(|byte| **byte == b'\\');
    backslashes.count() % 2 == 1
}

fn has_unclosed_bracket(text: &[u8]) -> bool {
    let opened = memchr2_iter(b'[', b'{', text).count();
    let closed = memchr2_iter(b']', b'}', text).count();
    opened > closed
}

/// Whether a field of some dialect may begin after this beginning of a line.
fn is_start_of_field(before: &[u8]) -> bool {
    match before {
        [] => true,
        [.., byte, b' '] | [.., byte] => is_delimiter(*byte),
    }
}

fn is_delimiter(byte: u8) -> bool {
    byte == b'|' || DELIMITERS.contains(&byte)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_a_header_only_from_column_names() {
        assert_eq!(delimiter_of_header(b"id,\"first name\""), Some(b','));
        assert_eq!(delimiter_of_header("id;größe".as_bytes()), Some(b';'));
        for line in ["id", "Hello, world", "1,2", "{\"a\":1,\"b\":2}", "a,"] {
            assert_eq!(delimiter_of_header(line.as_bytes()), None, "{line}");
        }
    }

    #[test]
    fn only_a_quote_at_the_start_of_a_field_opens_it() {
        for (row, is_open) in [
            ("1,\"a", true),
            ("\"a\"\",", true),
            ("1,\"a,\"\"b\"\"\"", false),
            ("5\" nail,2", false),
            ("\"\",", false),
        ] {
            assert_eq!(ends_within_quotes(row.as_bytes(), b','), is_open, "{row}");
        }
    }

    #[test]
    fn a_cut_row_is_told_from_a_line_of_a_log() {
        for line in [
            r#"0,1,"two"#,
            r#""two"#,
            r#"1;"a";"say ""hi"""#,
            "1\t\"two",
            r#"5" nail,"two"#,
            r#"{7},"two"#,
            r#"1, "two"#,
            r#"1|"two"#,
            r#"1,"","say \"hi\" and"#,
            r#"0,"say \""hi\"" and"#,
            r#"1,"{""t"":""say \""hi\""""}","two"#,
            r#"1,"say \"hi\" and"#,
            r#"1,"say \"hi\""#,
            r#"1,"he said \"hi\", then"#,
            r#"1,"say \"hi\"","two"#,
            r#"1,"\"a\" C:\\","two"#,
            r#"1,["a"],"two"#,
            r#"1;{"a":1};"two {"#,
        ] {
            assert!(seems_cut(line.as_bytes()), "{line}");
        }
        for line in [
            r#"0,"a ""b"", c",1"#,
            r#"level=info query="SELECT 1;""#,
            r#"msg="say \"hi\" now;""#,
            r#"::1 "GET /a, HTTP/1.1" 200 "-" "agent;""#,
            r#"INFO {"a":"x,","b":"y,"}"#,
            r#"["a","b\""]"#,
            r#"{"a":1,"b"#,
            r#"WARN unexpected "token"#,
            r#"app: got ["a","b..."#,
            r#"1,"C:\",2,"D:\""#,
            r#"a | "b" | "c, ""#,
            r#"1,"x","\"a\",""#,
            r#"1,"\"a\" C:\\""#,
            r#"app: got {"a":[1],"b..."#,
        ] {
            assert!(!seems_cut(line.as_bytes()), "{line}");
        }
    }
}
