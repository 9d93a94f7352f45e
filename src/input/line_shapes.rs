//! Tells from a single line that the input doesn't have one record a line, as with pretty-printed
//! JSON, XML or binary data.

/// What is wrong with input that begins with `line`, if its lines evidently aren't its records. The
/// text completes the sentence "line 1 ...".
pub(super) fn first_line_problem(line: &[u8]) -> Option<&'static str> {
    match line.trim_ascii() {
        line @ [b'[', ..] if is_unfinished_json(line) => {
            Some("begins a JSON array; write one record a line, as `jq -c '.[]'` does")
        }
        line @ [b'{', ..] if is_unfinished_json(line) => {
            Some("begins pretty-printed JSON; write one record a line, as `jq -c .` does")
        }
        line if line.starts_with(b"<?xml") && line.ends_with(b"?>") => Some(
            "begins an XML document; write one record a line, or use the format `length-prefixed`",
        ),
        [b' '..=b'~', 0, b' '..=b'~', 0, ..] | [0, b' '..=b'~', 0, b' '..=b'~', ..] => {
            Some("looks like UTF-16 without a byte order mark; save it as UTF-8")
        }
        [b'`', b'`', b'`', ..] => Some("is a Markdown code fence; remove it"),
        line if line.contains(&0) => {
            Some("is not text; binary records need the format `length-prefixed`")
        }
        _ => None,
    }
}

/// Whether a line opens JSON or an XML element, and ends where a formatter would break it.
#[inline]
pub(super) fn begins_longer_record(line: &[u8]) -> bool {
    match line.trim_ascii() {
        [b'{' | b'['] => true,
        line @ [b'{' | b'[', .., b'{' | b'[' | b','] => is_unfinished_json(line),
        [b'<', tag @ .., b'>'] => {
            tag.first().is_some_and(u8::is_ascii_alphabetic)
                && !tag.contains(&b'>')
                && !tag.ends_with(b"/")
        }
        _ => false,
    }
}

/// Whether a line begins an object, and doesn't end where a formatter would break it.
pub(super) fn may_be_cut_object(line: &[u8]) -> bool {
    match line.trim_ascii() {
        [b'{', b'"' | b' ', .., last] => !b"{[,".contains(last),
        _ => false,
    }
}

/// Whether a line is JSON that goes on in the next one.
fn is_unfinished_json(line: &[u8]) -> bool {
    // A line that ends within a string is a record that was cut short, and doesn't go on. The added
    // line feed makes such a string a syntax error instead of an early end.
    let json = [line, b"\n"].concat();
    serde_json::from_slice::<serde::de::IgnoredAny>(&json).is_err_and(|error| error.is_eof())
}
