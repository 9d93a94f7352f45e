//! Detects CSV rows with a line break in a quoted field. Each line is sent as a message, which
//! would cut such a row in two.

/// Returns the delimiter if the line looks like a CSV header, that is, if it consists of two or
/// more column names.
pub(super) fn delimiter_of_header(line: &[u8]) -> Option<u8> {
    [b',', b';'].into_iter().find(|delimiter| {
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

/// Whether a row ends within a quoted field (RFC 4180). A quote in the middle of a field is text.
pub(super) fn ends_within_quotes(row: &[u8], delimiter: u8) -> bool {
    if !row.contains(&b'"') {
        return false;
    }

    let mut is_quoted = false;
    let mut quote_may_open = true;
    for &byte in row {
        let opens_or_closes = byte == b'"' && (is_quoted || quote_may_open);
        if opens_or_closes {
            is_quoted = !is_quoted;
        }
        // An escaped quote (`""`) is handled as a closing quote followed by an opening quote.
        quote_may_open = opens_or_closes || byte == delimiter;
    }
    is_quoted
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
}
