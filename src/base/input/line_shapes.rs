//! Heuristics that detect, from a single line, input that doesn't have one record per line, such as
//! pretty-printed JSON, XML or binary data.

/// A guess that a line is no whole record. The guess may be wrong, and then the other lines are
/// fine. The text completes the sentence "line 7 ...".
#[derive(Clone, Copy, Debug, PartialEq, thiserror::Error)]
pub(crate) enum LineDoubt {
    #[error(
        "ends within a quoted CSV field, so its row may be cut; write one record a line, or give \
         `--format csv` (for a payload file, `--payload-format csv`)"
    )]
    CutRow,
    #[error("looks like UTF-16 without a byte order mark; save it as UTF-8")]
    Utf16,
    #[error("is a Markdown code fence; remove it")]
    CodeFence,
    #[error("is not text; binary records need the format `length-prefixed`")]
    Binary,
    #[error("ends with CR alone; save it with LF or CRLF line endings")]
    CarriageReturns,
}

/// Describes the problem if the first line begins JSON or XML of several lines. The text completes
/// the sentence "line 1 ...".
pub(super) fn document_problem(line: &[u8]) -> Option<&'static str> {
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
        _ => None,
    }
}

/// The doubt about a first line that doesn't look like plain text.
pub(super) fn first_line_doubt(line: &[u8]) -> Option<LineDoubt> {
    match line.trim_ascii() {
        [b' '..=b'~', 0, b' '..=b'~', 0, ..] | [0, b' '..=b'~', 0, b' '..=b'~', ..] => {
            Some(LineDoubt::Utf16)
        }
        [b'`', b'`', b'`', ..] => Some(LineDoubt::CodeFence),
        line if line.contains(&0) => Some(LineDoubt::Binary),
        _ => None,
    }
}

/// Whether a line seems to begin a multi-line record: it opens a JSON value or an XML element, and
/// ends where a pretty-printer would put a line break.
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

/// Whether a line may be a truncated JSON object: it begins an object, and doesn't end where a
/// pretty-printer would put a line break.
pub(super) fn may_be_cut_object(line: &[u8]) -> bool {
    match line.trim_ascii() {
        [b'{', b'"' | b' ', .., last] => !b"{[,".contains(last),
        _ => false,
    }
}

/// Whether a line begins a JSON value that continues on the next line.
fn is_unfinished_json(line: &[u8]) -> bool {
    // A line that ends inside a string is a truncated record, and doesn't continue on the next
    // line. Appending a line feed makes the parser report such a string as a syntax error, and not
    // as an unexpected end of input.
    let json = [line, b"\n"].concat();
    serde_json::from_slice::<serde::de::IgnoredAny>(&json).is_err_and(|error| error.is_eof())
}
